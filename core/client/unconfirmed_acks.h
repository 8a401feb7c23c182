// ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application.
#pragma once

#include <cstddef>
#include <map>
#include <utility>

#include "core/client/message_identity.h"

namespace mortar::client {

// Beyond this count, the lowest positions are forgotten.
inline constexpr std::size_t UNCONFIRMED_ACKS_MAX = 65'536;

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
