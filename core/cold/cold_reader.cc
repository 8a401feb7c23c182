#include "core/cold/cold_reader.h"

#include <fmt/format.h>

#include <bit>

#include "core/base/work.h"
#include "core/fiber/deadline.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition.h"

namespace mortar {
namespace {

// Each further attempt needs another change of the index to overtake the search.
constexpr int LOCATE_ATTEMPTS_MAX = 8;
constexpr std::int64_t RECHECK_FAULT_MEMORY_COUNT = 3;
constexpr std::uint32_t FIRST_WINDOW_BLOCK_COUNT = 2;
// When a reader had to wait for a block that was being fetched ahead.
constexpr std::uint32_t WINDOW_GROWTH_FACTOR = 4;

ColdRecords take_records(const ColdBlock& block, Sequence from, Sequence through,
                         std::uint64_t bytes_max) {
    const std::size_t first = block.index_of(from);
    const std::size_t last =
        block.covers(through) ? block.index_of(through) : block.record_count() - 1;
    std::size_t end = first + 1;
    while (end <= last && block.bytes_of(first, end).size() < bytes_max)
        ++end;
    ByteSpan rest = block.bytes_of(first, end);
    std::shared_ptr<const ByteVector> owner = block.owner();
    if (2 * rest.size() < owner->capacity()) {
        count_work(&WorkCounts::bytes, rest.size());
        owner = std::make_shared<const ByteVector>(rest.begin(), rest.end());
        rest = *owner;
    }
    ColdRecords result;
    result.records.reserve(end - first);
    while (!rest.empty()) {
        const Record record = parse_unverified_record(rest).value();
        result.add(record, owner, owner->capacity());
        rest = rest.subspan(record_bytes(record));
    }
    result.aborted =
        block.aborted().overlapping(result.records.front().sequence, result.records.back().last());
    return result;
}

bool is_look_up(const StoreWait* wait) {
    return wait != nullptr && wait->purpose() == StoreWait::Purpose::LOOK_UP;
}

Error removed_meanwhile(PartitionKey key, Sequence sequence) {
    return make_error(ErrorCode::TRIMMED, fmt::format("retention has removed sequence {} of {}",
                                                      sequence.value, log_name(key)));
}

}  // namespace

ColdReader::ColdReader(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                       const ColdOptions& options, std::shared_ptr<MemoryAccount> account)
    : env_(env),
      metadata_(metadata),
      options_(options),
      index_(partitions, options.index_cache_bytes),
      cache_(env.clock, options_, std::move(account)),
      fetcher_(env, options_, cache_),
      faults_(env, std::bind_front(&ColdReader::is_retained, this)) {}

void ColdReader::run(Fiber& fiber) {
    Group rechecking(env_.scheduler);
    rechecking.spawn("cold.recheck", [this](Fiber& own) {
        while (recheck_faults(own).ok()) {
        }
    });
    fetcher_.run(fiber);
    rechecking.cancel_and_join(fiber);
}

// Its readers may have gone, or moved to another leader, by the time an operator restores an object.
Result<void> ColdReader::recheck_faults(Fiber& fiber) {
    if (faults_.open().empty()) MORTAR_TRY(faults_.added().wait(fiber));
    MORTAR_TRY(env_.scheduler.sleep_until(
        fiber, deadline_after(env_.clock, options_.fault_memory * RECHECK_FAULT_MEMORY_COUNT)));
    for (const FaultLog::Place& place : faults_.open()) {
        if (!place.block) continue;
        StoreWait wait(StoreWait::Purpose::LOOK_UP);
        const MonoTime deadline = deadline_after(env_.clock, options_.request_timeout);
        while (cache_.find(*place.block) == nullptr &&
               fetcher_.demand(*place.block, place.sequence, wait).ok()) {
            const Result<void> woken = wait.wait(fiber, deadline);
            if (woken.is(ErrorCode::TIMED_OUT)) return {};
            MORTAR_TRY(woken);
        }
        if (cache_.find(*place.block) != nullptr) faults_.on_read(*place.block);
    }
    return {};
}

bool ColdReader::is_retained(PartitionKey key, Sequence sequence) const {
    const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
    return topic != nullptr && sequence > topic->retention.trimmed_through(key.partition.value);
}

Result<IndexedObject> ColdReader::locate(Fiber& fiber, PartitionKey key, Sequence sequence) {
    for (int attempt = 0; attempt < LOCATE_ATTEMPTS_MAX; ++attempt) {
        if (!is_retained(key, sequence)) return removed_meanwhile(key, sequence);
        const IndexPlace place = index_place_of(metadata_.catalog(), key);
        const Result<ObjectIndex::Found> found = index_.by_sequence(fiber, place, sequence);
        if (found.ok() && *found && (*found)->entry->first() <= sequence) return **found;
        if (found.is(ErrorCode::CANCELLED)) return found.error();
        if (index_place_of(metadata_.catalog(), key) != place) continue;
        if (found.ok())
            return report(key, sequence, {},
                          make_error(ErrorCode::OBJECT_MISSING, "its index lists no object there"));
        return is_object_fault(found.error()) ? report(key, sequence, {}, found.error())
                                              : found.error();
    }
    return changed_meanwhile(key);
}

Result<ColdRecords> ColdReader::read(Fiber& fiber, PartitionKey key, Sequence from,
                                     Sequence through, std::uint64_t bytes_max, StoreWait* wait) {
    const IndexedObject object = MORTAR_TRY(locate(fiber, key, from));
    const BlockRef ref{object.entry, object.entry->block_of(from)};
    BlockCache::Slot& slot = *MORTAR_TRY(load(fiber, key, ref, from, wait));
    if (!slot.first_read) {
        if (!slot.was_awaited) ++hit_count_;
        faults_.on_read(ref);
    }
    ColdRecords result = take_records(slot.data, from, through, bytes_max);
    const Sequence next = result.records.back().last().next();
    const std::uint32_t window = is_look_up(wait) ? 0 : take_window(slot, from, next);
    cache_.on_read(ref, from, next);
    read_ahead(fiber, key, ref, window);
    return result;
}

Result<BlockCache::Slot*> ColdReader::load(Fiber& fiber, PartitionKey key, const BlockRef& ref,
                                           Sequence from, StoreWait* wait) {
    const std::string& name = ref.object->name;
    if (env_.objects == nullptr) {
        return report(
            key, from, ref,
            make_error(ErrorCode::OBJECT_MISSING,
                       "this node has no object store to read it from: set object_store"));
    }
    StoreWait own;
    MonoTime deadline = NEVER;
    while (true) {
        if (BlockCache::Slot* slot = cache_.find(ref, from)) return slot;
        const Result<BlockFetcher::Pending> pending =
            fetcher_.demand(ref, from, wait != nullptr ? *wait : own);
        if (!pending.ok()) return report(key, from, ref, pending.error());
        deadline = std::min(deadline, pending->since + STORE_WAIT_MAX);
        const bool is_overdue = env_.clock.now() >= deadline;
        if (wait != nullptr || is_overdue) {
            std::string detail = pending->last_failure
                                     ? pending->last_failure->detail
                                     : "the object store has not sent " + name + " yet";
            if (is_overdue) faults_.on_overdue(name, detail);
            // Whoever waits for a look-up may hold up others, and has waited long enough.
            const bool gives_up = is_overdue && is_look_up(wait);
            return make_error(gives_up ? ErrorCode::TIMED_OUT : ErrorCode::STORE_UNAVAILABLE,
                              std::move(detail));
        }
        const Result<void> woken = own.wait(fiber, deadline);
        if (woken.is(ErrorCode::CANCELLED)) return woken.error();
    }
}

// The object of a sequence that retention has removed may well be gone.
Error ColdReader::report(PartitionKey key, Sequence sequence, const std::optional<BlockRef>& block,
                         const Error& fault) {
    if (!is_retained(key, sequence)) return removed_meanwhile(key, sequence);
    const std::string& topic = metadata_.catalog().find_topic(key.topic_id)->name;
    const std::string object = block ? block->object->name : "";
    const bool is_named = fault.detail.find(object) != std::string::npos;
    Error error =
        make_error(fault.code, fmt::format("sequence {} of partition {} of {} cannot be read{}: {}",
                                           sequence.value, key.partition.value, topic,
                                           is_named ? "" : " from object " + object, fault.detail));
    faults_.on_fault({key, sequence, block}, error);
    return error;
}

// A reader counts as sequential when it reads on within a block, or reaches its end.
std::uint32_t ColdReader::take_window(BlockCache::Slot& slot, Sequence from, Sequence next) const {
    const BlockDemand& demand = slot.demand;
    const bool reads_on = slot.first_read && *slot.first_read < from && from <= demand.position;
    if (slot.has_read_ahead || (demand.window == 0 && !reads_on && next <= slot.ref.entry().last))
        return 0;
    slot.has_read_ahead = true;
    const std::uint64_t wanted = std::max(
        demand.window * (slot.was_awaited ? WINDOW_GROWTH_FACTOR : 1), FIRST_WINDOW_BLOCK_COUNT);
    const std::size_t reader_count =
        std::max<std::size_t>(cache_.reader_count() + fetcher_.awaited_count(), 1);
    const std::uint64_t share = options_.cache_bytes / 2 / reader_count / slot.ref.memory_bytes();
    return static_cast<std::uint32_t>(
        std::min<std::uint64_t>({wanted, share, options_.read_ahead_block_count}));
}

void ColdReader::read_ahead(Fiber& fiber, PartitionKey key, BlockRef ref, std::uint32_t window) {
    // The window moves in steps of about a quarter, whose blocks share a GET.
    const std::uint64_t step_bytes = std::clamp<std::uint64_t>(
        std::bit_floor(std::uint64_t{window} * ref.entry().size_bytes / 4), 1, GET_SPAN_BYTES);
    const auto is_inside_step = [&] {
        const std::vector<BlockEntry>& blocks = ref.object->blocks;
        return ref.index + 1 < blocks.size() &&
               blocks[ref.index + 1].offset / step_bytes == ref.entry().offset / step_bytes;
    };
    for (std::uint32_t i = 0; i < window || is_inside_step(); ++i) {
        const Sequence next = ref.entry().last.next();
        const Topic* topic = metadata_.catalog().find_topic(key.topic_id);
        if (topic == nullptr || next > topic->tier.local_after(key.partition.value)) return;
        if (++ref.index == ref.object->blocks.size()) {
            const Result<ObjectIndex::Found> found =
                index_.by_sequence(fiber, index_place_of(metadata_.catalog(), key), next);
            if (!found.ok() || !*found) return;
            ref = {(*found)->entry, 0};
        }
        fetcher_.fetch_ahead(ref, window);
    }
}

Result<LeaderEpoch> ColdReader::epoch_at(Fiber& fiber, PartitionKey key, Sequence sequence) {
    return MORTAR_TRY(locate(fiber, key, sequence)).entry->epoch_at(sequence);
}

Result<std::optional<BlockEntry>> ColdReader::find_block(Fiber& fiber, PartitionKey key,
                                                         Sequence from,
                                                         std::int64_t RecordTotals::*time,
                                                         std::int64_t unix_ms) {
    const auto find_in = [&](const ObjectEntry& entry) -> std::optional<BlockEntry> {
        for (const BlockEntry& block : entry.blocks) {
            if (block.last >= from && block.totals.*time >= unix_ms) return block;
        }
        return std::nullopt;
    };
    const IndexedObject first = MORTAR_TRY(locate(fiber, key, from));
    if (const std::optional<BlockEntry> block = find_in(*first.entry)) return block;
    IndexPlace later = index_place_of(metadata_.catalog(), key);
    later.first = std::max(later.first, first.position.next());
    const ObjectIndex::Found found = MORTAR_TRY(index_.by_time(fiber, later, time, unix_ms));
    return found ? find_in(*found->entry) : std::nullopt;
}

Result<std::int64_t> ColdReader::event_time_bound(Fiber& fiber, PartitionKey key,
                                                  Sequence through) {
    return MORTAR_TRY(locate(fiber, key, through)).entry->running_totals().highest_event_unix_ms;
}

Result<ColdReader::WholeBlocks> ColdReader::sum_blocks(Fiber& fiber, PartitionKey key,
                                                       Sequence from, Sequence through) {
    const Sequence position = MORTAR_TRY(locate(fiber, key, from)).position;
    IndexPlace place = index_place_of(metadata_.catalog(), key);
    place.first = position;
    WholeBlocks sum{from};
    MORTAR_TRY(index_.scan(fiber, place, [&](const ObjectEntry& entry) {
        for (const BlockEntry& block : entry.blocks) {
            if (block.last < from) continue;
            if (block.first != sum.next || block.last > through) return true;
            sum = {block.last.next(),
                   std::max(sum.highest_event_unix_ms, block.totals.highest_event_unix_ms)};
        }
        return false;
    }));
    return sum;
}

Sequence ColdReader::unreadable_through(PartitionKey key, Sequence sequence) {
    const ObjectIndex::Found object =
        index_.cached(index_place_of(metadata_.catalog(), key).log, sequence);
    if (!object) return {};
    if (env_.objects == nullptr) return Sequence(UINT64_MAX);
    const BlockRef ref{object->entry, object->entry->block_of(sequence)};
    if (fetcher_.is_faulty(ref)) return ref.entry().last;
    return env_.clock.now() - STORE_WAIT_MAX >= fetcher_.awaited_since(ref) ? Sequence(UINT64_MAX)
                                                                            : Sequence(0);
}

ColdStatus ColdReader::status() const {
    ColdStatus status = faults_.status();
    status.cache_bytes = cache_.used_bytes();
    status.cache_bytes_max = options_.cache_bytes;
    status.hit_count = hit_count_;
    status.miss_count = fetcher_.miss_count();
    return status;
}

}  // namespace mortar
