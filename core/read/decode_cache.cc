#include "core/read/decode_cache.h"

#include <algorithm>

namespace mortar {
namespace {

constexpr std::size_t RUN_BYTES_MIN = 2U << 10;
constexpr std::size_t RUN_BYTES_MAX = 2U << 20;
constexpr std::size_t RUN_SHARES_MIN = 16;  // a run takes at most this part of the budget
constexpr std::size_t RUN_SLOT_BYTES = 384;
// After this time, the reader of an unfinished run counts as gone.
constexpr Duration RUN_IDLE_MAX = seconds(60);
constexpr std::size_t PAUSED_DECODER_COUNT_MAX = 64;

}  // namespace

bool LogIdentity::is_same(const LogIdentity& other) const {
    return key == other.key && cut_id == other.cut_id && pass == other.pass &&
           visibility == other.visibility && !log.owner_before(other.log) &&
           !other.log.owner_before(log);
}

const DecodedRun* RunCache::find(const LogIdentity& source, Sequence sequence) const {
    const auto found = by_next_.upper_bound({source.key, sequence});
    if (found == by_next_.end()) return nullptr;
    const Slot& slot = *found->second;
    return slot.source.is_same(source) && slot.run.first <= sequence ? &slot.run : nullptr;
}

Sequence RunCache::next_cached(PartitionKey key, Sequence from) const {
    const auto found = by_next_.upper_bound({key, from});
    const bool is_ahead = found != by_next_.end() && found->second->source.key == key &&
                          found->second->run.first > from;
    return is_ahead ? found->second->run.first : Sequence(UINT64_MAX);
}

// Half of an equal share, so that a full cache makes room for more readers than it has.
std::size_t RunCache::run_bytes() const {
    return std::clamp(budget_bytes_ / std::max(RUN_SHARES_MIN, 2 * unfinished_.size()),
                      RUN_BYTES_MIN, RUN_BYTES_MAX);
}

const DecodedRun& RunCache::insert(const LogIdentity& source, DecodedRun run) {
    auto other = by_next_.upper_bound({source.key, run.first});
    while (other != by_next_.end() && other->second->source.key == source.key &&
           other->second->run.first < run.next)
        erase((other++)->second);
    used_bytes_ += RUN_SLOT_BYTES + run.memory_bytes();
    const auto slot = unfinished_.insert(unfinished_.end(), {source, std::move(run)});
    by_next_.emplace(std::pair{source.key, slot->run.next}, slot);
    return slot->run;
}

void RunCache::on_read(PartitionKey key, const DecodedRun& run, Sequence next) {
    const auto slot = by_next_.at({key, run.next});
    const MonoTime now = clock_.recent();
    slot->read_at = now;
    requeue(slot, next >= run.next);
    while (!unfinished_.empty() && unfinished_.front().read_at + RUN_IDLE_MAX <= now)
        requeue(unfinished_.begin(), true);
    while (used_bytes_ > budget_bytes_)
        erase(finished_.empty() ? unfinished_.begin() : finished_.begin());
}

void RunCache::requeue(Slots::iterator slot, bool is_finished) {
    Slots& from = list_of(*slot);
    slot->is_finished = is_finished;
    Slots& to = list_of(*slot);
    to.splice(to.end(), from, slot);
}

void RunCache::erase(Slots::iterator slot) {
    used_bytes_ -= RUN_SLOT_BYTES + slot->run.memory_bytes();
    by_next_.erase({slot->source.key, slot->run.next});
    list_of(*slot).erase(slot);
}

PausedDecoders::Slots::const_iterator PausedDecoders::find(const LogIdentity& source,
                                                           Sequence from) const {
    auto nearest = slots_.end();
    for (auto slot = slots_.begin(); slot != slots_.end(); ++slot) {
        if (!slot->source.is_same(source)) continue;
        const Sequence position = slot->decoder->position();
        if (position > from || slot->decoder->last() < from) continue;
        if (nearest == slots_.end() || position > nearest->decoder->position()) nearest = slot;
    }
    return nearest;
}

std::optional<std::size_t> PausedDecoders::memory_of(const LogIdentity& source,
                                                     Sequence from) const {
    const auto slot = find(source, from);
    return slot == slots_.end() ? std::nullopt : std::optional(slot->decoder->memory_bytes());
}

std::unique_ptr<BatchDecoder> PausedDecoders::take(const LogIdentity& source, Sequence from) {
    const auto slot = find(source, from);
    if (slot == slots_.end()) return nullptr;
    Slots taken;
    taken.splice(taken.end(), slots_, slot);
    return std::move(taken.front().decoder);
}

void PausedDecoders::put(const LogIdentity& source, std::unique_ptr<BatchDecoder> decoder) {
    slots_.push_back({source, std::move(decoder)});
    if (slots_.size() > PAUSED_DECODER_COUNT_MAX) slots_.pop_front();
    std::size_t free_bytes = budget_bytes_;
    bool has_large = false;
    for (auto slot = slots_.end(); slot != slots_.begin();) {
        const std::size_t bytes = (--slot)->decoder->memory_bytes();
        if (bytes <= free_bytes) {
            free_bytes -= bytes;
        } else if (bytes > budget_bytes_ && !has_large) {
            has_large = true;
        } else {
            slot = slots_.erase(slot);
        }
    }
}

std::size_t PausedDecoders::used_bytes() const {
    std::size_t bytes = 0;
    for (const Slot& slot : slots_)
        bytes += slot.decoder->memory_bytes();
    return bytes;
}

}  // namespace mortar
