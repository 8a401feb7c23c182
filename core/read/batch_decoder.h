// BatchDecoder decodes one stored batch into runs of messages, and can be put aside between two runs.
// Owns:     a copy of the batch, so that it holds none of the log's memory.
// Errors:   those of BatchExpander. It cannot be used after one.
// Suspends: decode.
#pragma once

#include "core/batch/expansion.h"
#include "core/fiber/mutex.h"

namespace mortar {

// All the messages of a batch from `first` to before `next`.
struct DecodedRun {
    struct Entry {
        std::uint32_t index = 0;   // in the batch
        std::uint32_t offset = 0;  // of its key, value and extensions in `bytes`
        std::uint32_t value_bytes = 0;
        std::uint32_t extensions_bytes = 0;
        std::uint8_t key_bytes = 0;
        bool is_oversized = false;  // its bytes are then those of its excerpt

        std::size_t size_bytes() const {
            return std::size_t{key_bytes} + value_bytes + extensions_bytes;
        }
    };

    Record batch;  // without its bytes
    Sequence first;
    Sequence next;
    std::vector<Entry> entries = {};
    ByteVector bytes = {};

    Sequence sequence_of(const Entry& entry) const { return batch.sequence.plus(entry.index); }
    std::size_t memory_bytes() const { return entries.size() * sizeof(Entry) + bytes.size(); }
};

class BatchDecoder {
  public:
    // Both outlive it. A decoder holds `large_message` while it reads a message that is larger than its run should be.
    BatchDecoder(const Record& batch, kafka::CodecPool& codecs, Mutex& large_message);

    // position() <= from < end. The run covers `from`, has no message from `end` on, and exceeds bytes_max by at most one message.
    Result<DecodedRun> decode(Fiber& fiber, Sequence from, Sequence end, std::size_t bytes_max);

    // The first sequence that it has not passed.
    Sequence position() const { return position_; }
    Sequence last() const { return batch_.last(); }
    std::size_t memory_bytes() const;

  private:
    Result<void> advance(Yielder& yielder);
    Result<void> add_message(Yielder& yielder, DecodedRun& run);

    Mutex& large_message_;
    ByteVector value_;
    ByteVector extensions_;
    Record batch_;
    std::size_t codec_bytes_;
    BatchExpander expander_;
    bool has_begun_ = false;
    Sequence position_;
    std::size_t largest_message_bytes_ = 0;
    std::size_t largest_extensions_bytes_ = 0;
};

}  // namespace mortar
