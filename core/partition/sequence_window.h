// SequenceWindow holds the log sequences of one producer's last 4,096 messages.
// Shape:     runs of consecutive sequences. The newest are kept as they are, and the others are bit-packed in blocks, which have
//            the same bytes in memory and on disk. Regular turns cost almost nothing, and random turns of N producers about
//            log2(N) + 3 bits a message.
// Invariant: only the oldest block holds messages that have left the window. There are unpacked runs unless it is empty.
#pragma once

#include <optional>
#include <vector>

#include "core/base/bytes.h"
#include "core/base/ids.h"

namespace mortar {

inline constexpr std::uint64_t PRODUCER_WINDOW_COUNT = 4096;

struct SequenceRun {
    Sequence first;
    std::uint64_t count = 0;
};

class SequenceWindow {
  public:
    // The run comes after all earlier ones.
    void append(SequenceRun run);
    // age: how many messages have followed the wanted one.
    std::optional<Sequence> find(std::uint64_t age) const;
    std::uint64_t count_after(Sequence last) const;
    bool has_any_through(Sequence last) const;
    std::vector<SequenceRun> runs_through(Sequence last) const;

    struct Size {
        std::size_t run_count = 0;
        std::size_t packed_bytes = 0;
    };
    // Unpacks nothing, so it counts whole blocks.
    Size estimate_through(Sequence last) const;

    std::size_t memory_bytes() const;

    // Needs has_any_through(last).
    void pack_through(ByteWriter& writer, Sequence last) const;
    // Null if the bytes are invalid.
    static std::optional<SequenceWindow> unpack(ByteReader& reader);

  private:
    struct Block {
        Sequence first;
        std::uint64_t count = 0;  // of messages
        ByteVector bytes;
    };
    void forget_oldest();
    std::size_t blocks_before(Sequence last) const;
    std::vector<SequenceRun> runs_of(std::size_t block_index) const;

    std::vector<Block> blocks_;
    std::vector<SequenceRun> newest_;
    std::uint64_t count_ = 0;  // of the messages in both
};

}  // namespace mortar
