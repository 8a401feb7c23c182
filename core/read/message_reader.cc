#include "core/read/message_reader.h"

#include <fmt/format.h>

#include <algorithm>

#include "core/fiber/quota.h"
#include "core/read/decode_cache.h"
#include "core/read/message_collector.h"

namespace mortar {
namespace {

// Such a decoder, as for any native batch, takes less than a read of the log, and does not queue behind large ones.
constexpr std::size_t SMALL_DECODER_BYTES = 32U << 10;

Error oversized_message(PartitionKey key, Sequence sequence) {
    return make_error(
        OVERSIZED_MESSAGE,
        fmt::format("sequence {} of partition {} is too large for the native protocol (15.75 MiB, "
                    "or 65535 bytes of key): read its offset {} with a Kafka client, or seek to "
                    "sequence {}",
                    sequence.value, key.partition.value, sequence.value - 1,
                    sequence.next().value));
}

Error undecodable_batch(PartitionKey key, Sequence sequence, const Error& cause) {
    if (cause.code == ErrorCode::CANCELLED) return cause;
    return make_error(ErrorCode::INTERNAL,
                      fmt::format("the batch at sequence {} of log {} cannot be decoded: {}",
                                  sequence.value, log_name(key), cause.detail));
}

}  // namespace

class MessageReader::Impl {
  public:
    Impl(Env& env, PartitionTable& partitions, StoredReader& stored, std::size_t cache_bytes,
         std::shared_ptr<MemoryAccount> memory, std::shared_ptr<Quota> codec_memory)
        : partitions_(partitions),
          stored_(stored),
          decoding_(codec_memory ? std::move(codec_memory) : std::make_shared<Quota>(cache_bytes)),
          runs_(env.clock, cache_bytes),
          paused_(cache_bytes),
          cached_(std::move(memory), MemoryUse::CODECS) {}

    Result<Messages> read(Fiber& fiber, PartitionKey key, Sequence from, Sequence through,
                          std::uint64_t bytes_max, const ReadFilter& filter) {
        const Partition* partition = partitions_.find(key);
        if (partition == nullptr) return changed_meanwhile(key);
        LogIdentity source{key, partition->shared_log(), partition->log().cut_id(),
                           stored_.pass_of(key, from), filter.visibility};
        MessageCollector result({from, through, filter.count_max, bytes_max},
                                filter.takes_excerpts);
        StoredRecords stored;
        Result<bool> added = add_decoded(fiber, source, nullptr, result);
        if (added.ok() && !*added) {
            ++stats_.log_read_count;
            stored = MORTAR_TRY(stored_.read(fiber, key, from, through, bytes_max, filter));
            source.pass = stored.pass;
            if (std::ranges::none_of(stored.records, has_span, &Record::kind)) {
                const Sequence next = stored.records.back().sequence.next();
                return Messages{std::move(stored), next};
            }
            const Result<void> all = add_stored(fiber, source, stored, result);
            if (!all.ok()) added = all.error();
        }
        // What precedes a batch that cannot be decoded is still served.
        if (added.is(ErrorCode::CANCELLED) || (!added.ok() && result.is_empty()))
            return undecodable_batch(key, from, added.error());
        if (result.is_empty()) return oversized_message(key, from);
        return result.finish(std::move(stored));
    }

    Result<void> visit_times(Fiber& fiber, const Record& batch, const TimeVisitor& visit) {
        Quota::Claim memory(decoding_, BatchExpander::memory_for(batch));
        MORTAR_TRY(memory.wait(fiber));
        ++stats_.decode_count;
        Yielder yielder(fiber);
        BatchExpander expander(batch, &codecs_);
        while (MORTAR_TRY(expander.next(yielder))) {
            if (!visit(expander.sequence(), expander.event_unix_ms())) break;
        }
        return {};
    }

    Stats stats() const {
        Stats stats = stats_;
        stats.cached_bytes = runs_.used_bytes();
        stats.paused_bytes = paused_.used_bytes();
        return stats;
    }

  private:
    Result<void> add_stored(Fiber& fiber, const LogIdentity& source, const RecordBatch& stored,
                            MessageCollector& result) {
        for (const Record& record : stored.records) {
            // A gap takes no room. A group that passes it now has no lag after its last message.
            if (result.is_full() && record.kind != RecordKind::GAP) break;
            if (!MORTAR_TRY(result.try_add(record))) {
                MORTAR_TRY(add_decoded(fiber, source, &record, result));
                fiber.scheduler().yield_if_due(fiber);
            }
            if (result.next() <= record.last()) break;
        }
        return {};
    }

    // Adds from a cached run, from a paused decoder, or else from the batch. False if it needs the batch, and that is null.
    Result<bool> add_decoded(Fiber& fiber, const LogIdentity& source, const Record* batch,
                             MessageCollector& result) {
        const Sequence from = result.next();
        const DecodedRun* run = runs_.find(source, from);
        if (run == nullptr) run = MORTAR_TRY(decode(fiber, source, batch, from));
        if (run == nullptr) return false;
        result.add(*run);
        runs_.on_read(source.key, *run, result.next());
        return true;
    }

    Result<const DecodedRun*> decode(Fiber& fiber, const LogIdentity& source, const Record* batch,
                                     Sequence from) {
        constexpr const DecodedRun* NO_RUN = nullptr;
        std::optional<std::size_t> decoder_bytes = paused_.memory_of(source, from);
        if (!decoder_bytes && batch != nullptr)
            decoder_bytes = record_bytes(*batch) + BatchExpander::memory_for(*batch);
        if (!decoder_bytes) return NO_RUN;
        // A message is in the decoder and in the run at once.
        const std::size_t run_bytes = runs_.run_bytes();
        Quota::Claim memory(*decoder_bytes > SMALL_DECODER_BYTES ? decoding_ : nullptr,
                            *decoder_bytes + 2 * run_bytes);
        MORTAR_TRY(memory.wait(fiber));
        if (const DecodedRun* decoded_meanwhile = runs_.find(source, from))
            return decoded_meanwhile;
        std::unique_ptr<BatchDecoder> decoder = paused_.take(source, from);
        if (decoder == nullptr) {
            if (batch == nullptr) return NO_RUN;
            ++stats_.decode_count;
            decoder = std::make_unique<BatchDecoder>(*batch, codecs_, large_message_);
        }
        DecodedRun run = MORTAR_TRY(
            decoder->decode(fiber, from, runs_.next_cached(source.key, from), run_bytes));
        if (decoder->position() <= decoder->last()) paused_.put(source, std::move(decoder));
        const DecodedRun& inserted = runs_.insert(source, std::move(run));
        cached_.set(runs_.used_bytes() + paused_.used_bytes());
        return &inserted;
    }

    PartitionTable& partitions_;
    StoredReader& stored_;
    kafka::CodecPool codecs_;
    std::shared_ptr<Quota> decoding_;  // a decoder that needs more than all of it works alone
    Mutex large_message_;
    RunCache runs_;
    PausedDecoders paused_;
    MemoryCharge cached_;  // for both, as of the last decoding
    Stats stats_;
};

MessageReader::MessageReader(Env& env, const MetadataLog& metadata, PartitionTable& partitions,
                             std::size_t cache_bytes, std::shared_ptr<MemoryAccount> memory,
                             std::shared_ptr<Quota> codec_memory)
    : stored_(metadata, partitions, cache_bytes / 2),
      impl_(std::make_unique<Impl>(env, partitions, stored_, cache_bytes, std::move(memory),
                                   std::move(codec_memory))) {}

MessageReader::~MessageReader() = default;

Result<Messages> MessageReader::read(Fiber& fiber, PartitionKey key, Sequence from,
                                     Sequence through, std::uint64_t bytes_max,
                                     const ReadFilter& filter) {
    MORTAR_ASSERT(from <= through);
    MORTAR_ASSERT(filter.visibility != Visibility::STORED);
    return impl_->read(fiber, key, from, through, std::max<std::uint64_t>(bytes_max, 1), filter);
}

Result<void> MessageReader::visit_times(Fiber& fiber, PartitionKey key, const Record& batch,
                                        const TimeVisitor& visit) {
    const Result<void> visited = impl_->visit_times(fiber, batch, visit);
    return visited.ok() ? visited : undecodable_batch(key, batch.sequence, visited.error());
}

MessageReader::Stats MessageReader::stats() const {
    return impl_->stats();
}

}  // namespace mortar
