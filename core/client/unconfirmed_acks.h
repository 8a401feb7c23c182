// ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <utility>

#include "core/base/ids.h"

namespace mortar::client {

// Beyond this count, the lowest positions are forgotten.
inline constexpr std::size_t UNCONFIRMED_ACKS_MAX = 65'536;

// The position alone is not enough: after a restore, another message can have the same one.
struct MessageIdentity {
    PartitionIndex partition;
    Sequence sequence;
    ProducerId producer_id;
    ProducerSeq producer_seq;
    std::uint64_t timestamp_unix_ms = 0;  // 0 if it came over wire version 1

    bool matches(const MessageIdentity& other) const {
        const bool has_timestamps = timestamp_unix_ms != 0 && other.timestamp_unix_ms != 0;
        return partition == other.partition && sequence == other.sequence &&
               producer_id == other.producer_id && producer_seq == other.producer_seq &&
               (!has_timestamps || timestamp_unix_ms == other.timestamp_unix_ms);
    }
};

class UnconfirmedAcks {
  public:
    void add(const MessageIdentity& message) {
        messages_.insert_or_assign({message.partition, message.sequence}, message);
        if (messages_.size() > UNCONFIRMED_ACKS_MAX) messages_.erase(messages_.begin());
    }
    bool contains(const MessageIdentity& message) const {
        const auto found = messages_.find({message.partition, message.sequence});
        return found != messages_.end() && found->second.matches(message);
    }
    void confirm(PartitionIndex partition, Sequence sequence) {
        messages_.erase({partition, sequence});
    }
    void clear() { messages_.clear(); }

  private:
    std::map<std::pair<PartitionIndex, Sequence>, MessageIdentity> messages_;
};

}  // namespace mortar::client
