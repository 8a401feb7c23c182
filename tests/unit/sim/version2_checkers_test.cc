// The checkers of wire version 2, fed through the tap with frames that no broker of ours would send.
#include <gtest/gtest.h>

#include "core/wire/codec.h"
#include "sim/checkers/checkers.h"
#include "sim/observe/tap.h"

namespace mortar::sim::version2_checkers_test {
namespace {

constexpr TopicId TOPIC(1);
constexpr PartitionIndex FIRST(0);
constexpr PartitionIndex SECOND(1);

class Version2Checkers : public ::testing::Test {
  protected:
    Version2Checkers() {
        checkers.push_back(make_properties_checker(violations));
        checkers.push_back(
            make_query_checker(view, std::make_shared<DurableLogs>(view.durable), violations));
        checkers.push_back(make_seek_checker(view, violations));
        connect(2);
    }

    template <class Request>
    void ask(const Request& request) {
        ByteVector frame;
        wire::encode(frame, request);
        tap.on_client_bytes(conn, frame);
    }
    template <class Frame>
    void respond(const Frame& message) {
        ByteVector frame;
        wire::encode(frame, message);
        tap.on_broker_bytes(conn, frame);
    }
    template <class Outcome>
    void accept(const Outcome& result) {
        ByteVector frame;
        wire::encode_ok(frame, result);
        tap.on_broker_bytes(conn, frame);
    }
    void refuse(wire::Op op, ErrorCode code) {
        respond(wire::Err{static_cast<std::uint16_t>(code), static_cast<std::uint8_t>(op), ""});
    }
    void connect(std::uint8_t version) {
        ++conn;
        ask(wire::Connect{.protocol_version = version, .token = {}});
        respond(wire::Ok{wire::Op::CONNECT, {}});
    }
    void publish(std::uint64_t sequence) {
        wire::Pub pub;
        pub.topic_id = TOPIC;
        ask(pub);
        wire::PubResult result;
        result.sequence = Sequence(sequence);
        accept(result);
    }
    void ask_to_read(std::uint16_t count_max = 0) {
        ask(wire::Read{TOPIC, count_max, 0, 0, {{FIRST, Sequence(1)}}});
    }
    void respond_with(std::initializer_list<std::uint64_t> sequences) {
        wire::ReadResultWriter result;
        for (const std::uint64_t sequence : sequences)
            result.add({FIRST, Sequence(sequence), ProducerId(0), ProducerSeq(0), 0, {}, {}, {5}});
        respond(wire::Ok{wire::Op::READ, result.bytes()});
    }
    void ask_to_seek(std::uint64_t sequence) {
        ask(wire::Seek{"g", TOPIC, {{FIRST, Sequence(sequence)}}});
    }
    void seek(std::uint64_t sequence, std::uint16_t group_id) {
        ask_to_seek(sequence);
        respond(wire::Ok{wire::Op::SEEK, wire::encode_result(wire::SeekResult{GroupId(group_id)})});
    }
    void allow_expiry(const std::string& topic) {
        const wire::Manage purge{wire::ManageAction::PURGE, 0, {.drops_unsettled = true}};
        checkers.back()->on_admin({1, DeclareRequest{topic, 0, wire::DECLARE_FLAG_MANAGE, purge}});
    }
    void show_group(std::uint16_t group_id, std::uint64_t start, std::uint64_t floor,
                    std::uint64_t second_start = 0, std::uint64_t second_expired = 0) {
        GroupView group;
        group.group = "g";
        group.topic = "t";
        group.group_id = GroupId(group_id);
        group.topic_id = TOPIC;
        group.start_after = {Sequence(start), Sequence(second_start)};
        group.partitions.resize(2);
        group.partitions[0].ack_floor = Sequence(floor);
        group.partitions[1].partition = SECOND;
        group.partitions[1].ack_floor = Sequence(second_start + second_expired);
        group.partitions[1].expired = second_expired;
        checkers.back()->on_group_view(group);
    }
    // The promise that was broken first, or nothing.
    std::string broken() const { return violations.any() ? violations.all().front().promise : ""; }

    Violations violations{[] { return MonoTime{}; }};
    WorldView view;
    std::vector<std::unique_ptr<Checker>> checkers;
    Tap tap{checkers};
    ConnId conn = 0;
};

TEST_F(Version2Checkers, a_version_1_connection_must_not_get_the_properties_that_it_asks_for) {
    wire::Sub sub;
    sub.group = "g";
    sub.flags = wire::SUB_FLAG_PROPERTIES;
    wire::Msg msg;
    msg.flags = wire::MSG_FLAG_PROPERTIES;
    msg.properties = wire::Properties{5};
    for (const std::uint8_t version : {wire::WIRE_VERSION_MAX, wire::WIRE_VERSION}) {
        EXPECT_EQ(broken(), "");
        connect(version);
        ask(sub);
        accept(wire::SubResult{});
        respond(msg);
    }
    EXPECT_EQ(broken(), "a MSG has properties exactly if a version 2 SUB asked for them");
}

TEST_F(Version2Checkers, a_read_may_lack_only_what_came_later_or_does_not_fit) {
    publish(1);
    ask_to_read();
    connect(2);
    publish(2);
    --conn;
    respond_with({1});
    ask_to_read(1);
    respond_with({1});
    EXPECT_EQ(broken(), "");
    ask_to_read(2);
    respond_with({1});
    EXPECT_EQ(broken(),
              "a query includes every message that was acknowledged or delivered before it");
}

TEST_F(Version2Checkers, a_read_must_not_show_what_no_majority_has) {
    publish(1);
    ask_to_read();
    respond_with({1, 2});
    EXPECT_EQ(broken(), "a query shows only committed messages");
}

TEST_F(Version2Checkers, the_next_sequence_is_not_out_of_range) {
    publish(1);
    ask_to_seek(3);
    refuse(wire::Op::SEEK, ErrorCode::OUT_OF_RANGE);
    EXPECT_EQ(broken(), "");
    ask_to_seek(2);
    refuse(wire::Op::SEEK, ErrorCode::OUT_OF_RANGE);
    EXPECT_EQ(broken(),
              "OUT_OF_RANGE is only for a sequence that is neither stored nor the next one");
}

TEST_F(Version2Checkers, an_acknowledged_seek_must_last) {
    seek(4, 1);
    show_group(1, 3, 3);
    seek(2, 2);
    EXPECT_EQ(broken(), "");
    show_group(1, 3, 3);
    EXPECT_EQ(broken(), "an acknowledged SEEK is never undone");
}

TEST_F(Version2Checkers, a_seek_may_take_effect_after_an_unknown_outcome_but_not_after_a_refusal) {
    seek(1, 1);
    ask_to_seek(2);
    refuse(wire::Op::SEEK, ErrorCode::MUTATION_FENCED);
    show_group(2, 1, 1);
    EXPECT_EQ(broken(), "");
    ask_to_seek(3);
    refuse(wire::Op::SEEK, ErrorCode::METADATA_READ_ONLY);
    show_group(3, 2, 2);
    EXPECT_EQ(broken(), "a SEEK that was refused moves nothing");
}

TEST_F(Version2Checkers, a_moved_group_must_not_pass_a_message_that_nobody_settled) {
    seek(2, 1);
    show_group(1, 1, 2);
    EXPECT_EQ(broken(), "a group gets every message from the position of its SEEK on");
}

TEST_F(Version2Checkers, a_partition_without_a_position_must_not_skip_ahead) {
    seek(1, 1);
    show_group(1, 0, 0, 5);
    seek(1, 2);
    show_group(2, 0, 0, 5);
    EXPECT_EQ(broken(), "");
    seek(1, 3);
    show_group(3, 0, 0, 6);
    EXPECT_EQ(broken(), "a partition without a position continues at its first unsettled message");
}

TEST_F(Version2Checkers, expiry_in_another_topic_does_not_let_a_seek_skip_messages) {
    allow_expiry("other");
    seek(1, 1);
    show_group(1, 0, 0, 5);
    seek(1, 2);
    show_group(2, 0, 0, 6);
    EXPECT_EQ(broken(), "a partition without a position continues at its first unsettled message");
}

TEST_F(Version2Checkers, a_seek_may_bring_back_only_what_expired_while_it_was_pending) {
    allow_expiry("t");
    seek(1, 1);
    show_group(1, 0, 0, 5);
    ask_to_seek(1);
    show_group(1, 0, 0, 5, 2);
    respond(wire::Ok{wire::Op::SEEK, wire::encode_result(wire::SeekResult{GroupId(2)})});
    show_group(2, 0, 0, 5, 1);
    EXPECT_EQ(broken(), "");
    seek(1, 3);
    show_group(3, 0, 0, 5);
    EXPECT_EQ(broken(), "a partition without a position continues at its first unsettled message");
}

}  // namespace
}  // namespace mortar::sim::version2_checkers_test
