#include "tools/programs/migrate/record_pump.h"

#include <fmt/format.h>

#include <utility>

namespace mortar::migrate {
namespace {

constexpr std::size_t APPEND_BYTES_MAX = 2U << 20;  // unless one range is larger
constexpr std::size_t APPEND_RANGE_COUNT_MAX = 4096;
// Bounds the time that the broker needs to validate a request whose records compress well.
constexpr std::size_t APPEND_RECORD_COUNT_MAX = 100'000;
constexpr std::size_t APPENDS_IN_FLIGHT_MAX = 2;
// At one offset. A broker that is starting or stopping can fail a fetch.
constexpr int READ_ATTEMPTS_MAX = 3;
constexpr Duration SOURCE_IDLE_AFTER = milliseconds(50);

}  // namespace

Result<void> RecordPump::follow(const TopicPair& topic) {
    const wire::MirrorState& mirror = topic.mirror();
    if (!is_following(topic)) unfollow(topic.name);
    const auto entry = topics_.try_emplace(topic.name, Followed{mirror.topic_id}).first;
    std::vector<std::uint64_t>& positions = entry->second.positions;
    for (auto i = static_cast<std::uint16_t>(positions.size()); i < topic.shared_count(); ++i) {
        positions.push_back(mirror.ends[i]);
        MORTAR_TRY(open_builder(entry, i));
        builder_->skip_to(topic.partitions[i].start);
        MORTAR_TRY(close_builder());
        MORTAR_TRY(reader_.start(topic, i, positions[i]));
    }
    reader_.update_leaders(topic);
    return {};
}

void RecordPump::unfollow(const std::string& topic) {
    MORTAR_ASSERT(builder_ == nullptr);
    const auto entry = topics_.extract(topic);
    for (std::size_t i = 0; !entry.empty() && i < entry.mapped().positions.size(); ++i)
        reader_.stop({topic, static_cast<std::uint16_t>(i)});
}

bool RecordPump::is_following(const TopicPair& topic) const {
    const auto found = topics_.find(topic.name);
    return found != topics_.end() && found->second.topic_id == topic.mirror().topic_id;
}

RecordPump::Followed* RecordPump::find(std::string_view topic) {
    const auto found = topics_.find(topic);
    return found == topics_.end() ? nullptr : &found->second;
}

Result<void> RecordPump::run_until(SteadyClock::time_point deadline) {
    while (SteadyClock::now() < deadline) {
        const SourceEvent* event = MORTAR_TRY(reader_.poll(SOURCE_IDLE_AFTER));
        if (event == nullptr) return flush();
        MORTAR_TRY(take(*event));
    }
    MORTAR_TRY(close_builder());
    return send();
}

Result<void> RecordPump::take(const SourceEvent& event) {
    using Kind = SourceEvent::Kind;
    if (builder_ == nullptr || event.partition != built_partition_ ||
        event.topic != built_topic_->first) {
        const auto topic = topics_.find(event.topic);
        if (topic == topics_.end() || event.partition >= topic->second.positions.size()) return {};
        MORTAR_TRY(open_builder(topic, event.partition));
    }
    if (event.kind == Kind::FAILURE || event.kind == Kind::OUT_OF_RANGE ||
        event.offset < builder_->end()) {
        const std::string cause = fmt::format(
            "partition {} cannot be read at offset {}: {}", event.partition, builder_->end(),
            event.kind == Kind::RECORD ? "its offsets go back" : event.failure);
        const TopicId topic_id = built_topic_->second.topic_id;
        if (event.kind != Kind::OUT_OF_RANGE &&
            ++read_failure_counts_[{topic_id, cause}] >= READ_ATTEMPTS_MAX)
            failures_[topic_id] = cause;
        return make_error(ErrorCode::OUT_OF_RANGE, fmt::format("topic {}: {}", event.topic, cause));
    }
    if (event.offset > builder_->end()) built_topic_->second.has_passed_gap = true;
    if (event.kind == Kind::END) {
        builder_->skip_to(event.offset);
        return {};
    }
    while (!builder_->add(event.offset, event.message))
        MORTAR_TRY(open_builder(built_topic_, built_partition_));
    ++unsent_totals_.record_count;
    return {};
}

Result<void> RecordPump::open_builder(Topics::iterator topic, std::uint16_t partition) {
    MORTAR_TRY(close_builder());
    built_topic_ = topic;
    built_partition_ = partition;
    builder_ = std::make_unique<RangeBuilder>(
        PartitionKey{topic->second.topic_id, PartitionIndex(partition)},
        topic->second.positions[partition]);
    return {};
}

Result<void> RecordPump::close_builder() {
    const std::unique_ptr<RangeBuilder> builder = std::exchange(builder_, nullptr);
    if (builder == nullptr) return {};
    auto& [name, topic] = *built_topic_;
    Result<std::vector<wire::MirrorRange>> ranges =
        builder->finish(codecs_, migration_.options.codec_for(reader_.codec_of(name)));
    if (!ranges.ok()) {
        failures_[topic.topic_id] = ranges.error().detail;
        return ranges.error();
    }
    topic.positions[built_partition_] = builder->end();
    for (wire::MirrorRange& range : *ranges) {
        if (unsent_totals_.stored_bytes + range.batch.size() > APPEND_BYTES_MAX ||
            unsent_totals_.record_count > APPEND_RECORD_COUNT_MAX ||
            unsent_.ranges.size() == APPEND_RANGE_COUNT_MAX)
            MORTAR_TRY(send());
        unsent_totals_.stored_bytes += range.batch.size();
        unsent_.ranges.push_back(std::move(range));
    }
    return {};
}

Result<void> RecordPump::send() {
    if (unsent_.ranges.empty()) return {};
    MORTAR_TRY(
        await_sent(unsent_totals_.stored_bytes > APPEND_BYTES_MAX ? 0 : APPENDS_IN_FLIGHT_MAX - 1));
    sent_.push_back(
        {migration_.target.send(std::exchange(unsent_, {})), std::exchange(unsent_totals_, {})});
    return {};
}

Result<void> RecordPump::await_sent(std::size_t count_left) {
    while (sent_.size() > count_left) {
        Sent oldest = std::move(sent_.front());
        sent_.pop_front();
        MORTAR_TRY(oldest.result.get());
        committed_.record_count += oldest.totals.record_count;
        committed_.stored_bytes += oldest.totals.stored_bytes;
    }
    return {};
}

Result<void> RecordPump::flush() {
    MORTAR_TRY(close_builder());
    MORTAR_TRY(send());
    return await_sent(0);
}

void RecordPump::reset() {
    reader_.stop_all();
    while (!sent_.empty())
        (void)await_sent(0);
    builder_.reset();
    topics_.clear();
    unsent_ = {};
    unsent_totals_ = {};
}

}  // namespace mortar::migrate
