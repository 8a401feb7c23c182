// ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <string_view>
#include <utility>

#include "core/base/ids.h"
#include "core/wire/messages.h"

namespace mortar::client {

// Beyond this count, the lowest positions are forgotten.
inline constexpr std::size_t UNCONFIRMED_ACKS_MAX = 65'536;

// From the producer's id and sequence, or else from the content: dead letters have no producer, and can share a timestamp.
inline std::uint64_t fingerprint_of(const wire::Msg& msg) {
    constexpr std::uint64_t ODD_MULTIPLIER = 0x9e3779b97f4a7c15;
    if (msg.producer_id != ProducerId())
        return msg.producer_id.value * ODD_MULTIPLIER + msg.producer_seq.value;
    const std::hash<std::string_view> hash;
    return hash(as_string_view(msg.key)) * ODD_MULTIPLIER + hash(as_string_view(msg.value));
}

// The position alone is not enough: after a restore, another message can have the same one.
struct MessageIdentity {
    PartitionIndex partition;
    Sequence sequence;
    std::uint64_t fingerprint = 0;
    std::uint64_t timestamp_unix_ms = 0;  // 0 if it came over wire version 1

    bool matches(const MessageIdentity& other) const {
        const bool has_timestamps = timestamp_unix_ms != 0 && other.timestamp_unix_ms != 0;
        return partition == other.partition && sequence == other.sequence &&
               fingerprint == other.fingerprint &&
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
