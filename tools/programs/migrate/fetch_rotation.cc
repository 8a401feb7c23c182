#include "tools/programs/migrate/fetch_rotation.h"

#include <algorithm>
#include <utility>

namespace mortar::migrate {
namespace {

constexpr std::ptrdiff_t PARTITIONS_PER_TURN = 32;
// Ending a turn discards what librdkafka has fetched ahead.
constexpr std::chrono::seconds TURN_LENGTH{5};
// A backlog of fewer offsets takes a fetch or two.
constexpr std::uint64_t BACKLOG_OFFSET_COUNT_MIN = 256;

}  // namespace

Result<void> FetchRotation::start(const SourceTopic& topic, std::uint16_t partition,
                                  std::uint64_t offset) {
    const std::uint64_t end = topic.partitions.at(partition).stable_end;
    if (end < offset + BACKLOG_OFFSET_COUNT_MIN) return reader_->start(topic, partition, offset);
    topics_[topic.name] = {topic.name, topic.partitions};
    enqueue({{topic.name, partition}, offset, end});
    return {};
}

void FetchRotation::stop(const TopicPartition& partition) {
    std::erase_if(waiting_, [&](const auto& each) { return each.second.partition == partition; });
    std::erase_if(running_, [&](const Backlog& each) { return each.partition == partition; });
    reader_->stop(partition);
}

void FetchRotation::stop_all() {
    topics_.clear();
    waiting_.clear();
    running_.clear();
    reader_->stop_all();
}

void FetchRotation::update_leaders(const SourceTopic& topic) {
    if (const auto known = topics_.find(topic.name); known != topics_.end())
        known->second.partitions = topic.partitions;
    reader_->update_leaders(topic);
}

Result<const SourceEvent*> FetchRotation::poll(Duration wait) {
    if (!waiting_.empty()) {
        if (std::chrono::steady_clock::now() >= turn_ends_at_) end_turn();
        MORTAR_TRY(fill_places());
    }
    const SourceEvent* event = reader_->poll(wait);
    if (event != nullptr) on_event(*event);
    return event;
}

void FetchRotation::enqueue(Backlog backlog) {
    const std::pair order(backlog.turn_count, backlog.end - backlog.position);
    waiting_.emplace(order, std::move(backlog));
}

// A partition that got nothing may lack a leader, or be fetching a large batch over a slow link. It must not block the others,
// nor lose its fetch.
void FetchRotation::end_turn() {
    for (Backlog& backlog : std::exchange(running_, {})) {
        backlog.is_overdue = !std::exchange(backlog.has_advanced, false);
        if (backlog.is_overdue) {
            running_.push_back(std::move(backlog));
        } else {
            reader_->stop(backlog.partition);
            ++backlog.turn_count;
            enqueue(std::move(backlog));
        }
    }
    turn_ends_at_ = std::chrono::steady_clock::now() + TURN_LENGTH;
}

Result<void> FetchRotation::fill_places() {
    auto taken_count = std::ranges::count(running_, false, &Backlog::is_overdue);
    for (; taken_count < PARTITIONS_PER_TURN && !waiting_.empty(); ++taken_count) {
        const Backlog& backlog =
            running_.emplace_back(std::move(waiting_.extract(waiting_.begin()).mapped()));
        const auto& [topic, partition] = backlog.partition;
        MORTAR_TRY(reader_->start(topics_.at(topic), partition, backlog.position));
    }
    return {};
}

// A partition that has caught up leaves the rotation, and is read on.
void FetchRotation::on_event(const SourceEvent& event) {
    const auto backlog = std::ranges::find_if(running_, [&event](const Backlog& each) {
        return each.partition.second == event.partition && each.partition.first == event.topic;
    });
    if (backlog == running_.end()) return;
    if (event.kind == SourceEvent::Kind::RECORD && event.offset + 1 < backlog->end) {
        backlog->position = event.offset + 1;
        backlog->has_advanced = true;
    } else {
        running_.erase(backlog);
    }
}

}  // namespace mortar::migrate
