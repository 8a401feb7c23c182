#include "core/replica/peer_contact.h"

#include <gtest/gtest.h>

namespace mortar::peer_contact_test {

MonoTime at(std::int64_t second) {
    return MonoTime{} + seconds(second);
}

TEST(PeerContact, of_three_nodes_needs_one_peer) {
    PeerContact contact(2, at(1));
    EXPECT_EQ(contact.majority_heard_at(), at(1));
    contact.on_heard(NodeId(2), at(5));
    EXPECT_EQ(contact.majority_heard_at(), at(5));
}

TEST(PeerContact, of_five_nodes_needs_two_peers_or_a_leader) {
    PeerContact contact(3, at(1));
    contact.on_heard(NodeId(2), at(5));
    EXPECT_EQ(contact.majority_heard_at(), at(1));
    contact.on_heard(NodeId(3), at(6));
    contact.on_heard(NodeId(3), at(7));
    EXPECT_EQ(contact.majority_heard_at(), at(5));
    contact.on_leader_heard(at(8));
    contact.on_heard(NodeId(3), at(9));
    EXPECT_EQ(contact.majority_heard_at(), at(8));
}

}  // namespace mortar::peer_contact_test
