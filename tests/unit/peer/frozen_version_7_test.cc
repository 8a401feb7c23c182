// The frames that peer protocol 7 adds or extends, as release 0.5.0 sends them. Later releases must read and write the same bytes.
#include <gtest/gtest.h>

#include <fstream>
#include <map>

#include "core/base/hash.h"
#include "tests/unit/peer/any_peer_message.h"

namespace mortar::peer::frozen_version_7_test {
namespace {

using Frames = std::map<std::string, std::string>;  // hex, by name

Frames frozen_frames() {
    std::ifstream file(MORTAR_SOURCE_DIR "/tests/golden/data/peer-7/frames.txt");
    Frames frames;
    for (std::string name, hex; file >> name >> hex;)
        frames[name] = hex;
    return frames;
}

Frames current_frames() {
    Frames frames;
    const auto add = [&frames](const auto& message) {
        frames[std::string(op_name(OP_OF<std::decay_t<decltype(message)>>))] =
            to_hex(encode(message));
    };
    const LeaderEpoch term(9);
    const MonoTime sent_at = MonoTime() + milliseconds(1234);
    const PartitionKey log{TopicId(3), PartitionIndex(2)};
    const LogEnd end{Sequence(70), LeaderEpoch(8)};
    const ClusterMembership membership{5,
                                       {{NodeId(0), "a:7189", 0, true, false},
                                        {NodeId(2), "b:7189", 1, true, true},
                                        {NodeId(4), "c:7189", 2, false, false}},
                                       {NodeId(1), NodeId(3)}};
    add(Proof{NodeId(2), NodeId(4), Lane::BULK, {}, true});
    add(Kafka{as_byte_span("b:7192"), {}, KafkaPlacement{as_byte_span("east"), true}});
    add(Members{term, NodeId(2), membership});
    add(Heartbeat{term, sent_at, true, Sequence(41), LeaderReport{true, 4096}});
    add(HeartbeatOk{
        .leader_epoch = term,
        .sent_at = sent_at,
        .installed_epoch = term,
        .disk = DiskReport{true, false, 7},
        .needs_repair = true,
        .report = FollowerReport{1000, 4096, 12, Resignation::SLOW_LINK, StoreAccess::LOST},
        .missing_bytes = 500});
    add(PromiseGiven{term,
                     LeaderEpoch(8),
                     {},
                     false,
                     {{log, end, Sequence(69), CopyState::INTACT, {}}},
                     membership});
    add(Install{term,
                {},
                Sequence(41),
                {11, 12},
                {{PartitionKey{}, {Sequence(42), LeaderEpoch(8)}}, {log, end}},
                std::vector{PartitionKey{TopicId(5), PartitionIndex(0)}},
                std::vector<std::uint32_t>{60, 200},
                membership});
    add(EpochEndReply{6, FetchOutcome::OK, end, Sequence(69), Sequence(68)});
    add(Probe{sent_at, as_byte_span("pad")});
    add(ProbeReply{sent_at});
    add(ReadIndexRequest{term, 17});
    add(ReadIndexReply{term, 17, true, Sequence(41)});
    return frames;
}

TEST(PeerVersion7, is_written_as_it_was_frozen) {
    Frames frozen = frozen_frames();
    for (const auto& [name, hex] : current_frames())
        EXPECT_EQ(hex, frozen[name]) << "frame " << name << " " << hex;
}

TEST(PeerVersion7, frozen_frames_are_read_whole) {
    const Frames frozen = frozen_frames();
    ASSERT_EQ(frozen.size(), 12u);
    for (const auto& [name, hex] : frozen) {
        ByteVector frame(hex.size() / 2);
        ASSERT_TRUE(from_hex(hex, frame)) << name;
        const Result<ByteVector> again = testing::AllPeerMessages::reencode(
            static_cast<std::uint8_t>(frame.at(4)), ByteSpan(frame).subspan(PEER_HEAD_BYTES));
        ASSERT_TRUE(again.ok()) << name << ": " << again.error().to_string();
        EXPECT_EQ(to_hex(*again), hex) << name;
    }
}

}  // namespace
}  // namespace mortar::peer::frozen_version_7_test
