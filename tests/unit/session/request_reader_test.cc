#include "core/frontend/request_reader.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <string>

#include "tests/unit/wire/scripted_conn.h"

namespace mortar::request_reader_test {
namespace {

using namespace mortar::testing;

constexpr std::size_t LARGE_BYTES = 1u << 20;

ByteVector frame_of(wire::Op op, std::size_t frame_bytes) {
    ByteVector frame;
    ByteWriter writer(frame);
    writer.u32(static_cast<std::uint32_t>(frame_bytes - wire::LENGTH_BYTES));
    writer.u8(static_cast<std::uint8_t>(op));
    frame.resize(frame_bytes, std::byte{0x5A});
    return frame;
}

class RequestReaderTest : public ::testing::Test {
  protected:
    struct Client {
        explicit Client(RequestReaderTest& test)
            : conn(test.world), reader(conn, test.world.clock, test.budget, test.reserve) {}
        ScriptedConn conn;
        RequestReader reader;
        std::vector<std::string> got;  // each frame's size, or an error
    };

    // The second half of the frame arrives at `completed`, and the reader goes on until the connection ends.
    Client& send(const ByteVector& frame, Duration began, Duration completed,
                 const ByteVector& next = {}) {
        Client& client = clients.emplace_back(*this);
        client.conn.send_at(began, ByteSpan(frame).first(frame.size() / 2));
        ByteVector rest(frame.begin() + std::ssize(frame) / 2, frame.end());
        rest.insert(rest.end(), next.begin(), next.end());
        client.conn.send_at(completed, rest);
        client.conn.close_at(completed);
        world.scheduler.spawn("test.reader", [this, &client](Fiber& fiber) {
            while (read_one(fiber, client))
                client.reader.release();
        });
        return client;
    }
    bool read_one(Fiber& fiber, Client& client) {
        const Result<wire::FrameView> frame =
            client.reader.read(fiber, {wire::MAX_FRAME_LEN, world.clock.time + seconds(45)});
        std::size_t held_bytes = 0;
        for (const Client& each : clients)
            held_bytes += each.reader.frames().capacity_bytes();
        most_held_bytes = std::max(most_held_bytes, held_bytes);
        if (frame.is(ErrorCode::CONNECTION_CLOSED)) return false;
        if (!frame.ok()) {
            client.got.emplace_back(error_name(frame.error().code));
            return frame.is(ErrorCode::BACKPRESSURE);
        }
        EXPECT_EQ(std::ranges::count(frame->payload, std::byte{0x5A}), std::ssize(frame->payload));
        client.got.push_back(std::to_string(wire::FRAME_HEAD_BYTES + frame->payload.size()));
        return true;
    }

    using Got = std::vector<std::string>;
    const ByteVector pub = frame_of(wire::Op::PUB, LARGE_BYTES);
    ManualWorld world;
    wire::FrameBudget budget{LARGE_BYTES / 4};
    std::shared_ptr<Quota> reserve = std::make_shared<Quota>(LARGE_BYTES);
    std::deque<Client> clients;
    std::size_t most_held_bytes = 0;
};

TEST_F(RequestReaderTest, completes_frames_that_together_exceed_the_memory) {
    for (int i = 0; i < 40; ++i)
        send(pub, {}, seconds(1));
    world.scheduler.run_all();
    for (const Client& client : clients)
        EXPECT_EQ(client.got, Got{"1048576"});
    EXPECT_LE(most_held_bytes,
              2 * LARGE_BYTES + clients.size() * wire::FrameReader::CAPACITY_BYTES_STEADY);
    EXPECT_EQ(budget.used_bytes(), 0u);
    EXPECT_EQ(reserve->used(), 0u);
}

TEST_F(RequestReaderTest, skips_a_pub_that_finds_no_memory_and_reads_on) {
    const Client& slow = send(pub, {}, FRAME_WAIT_MAX + milliseconds(1500));
    const Client& refused = send(pub, seconds(1), seconds(1), frame_of(wire::Op::PUB, 100));
    const Client& small = send(frame_of(wire::Op::PUB, 60'000), seconds(2), seconds(3));
    world.scheduler.run_all();
    EXPECT_EQ(slow.got, Got{"1048576"});
    EXPECT_EQ(refused.got, (Got{"BACKPRESSURE", "100"}));
    EXPECT_EQ(small.got, Got{"60000"});
    EXPECT_EQ(budget.used_bytes(), 0u);
}

TEST_F(RequestReaderTest, reserves_nothing_for_a_large_frame_that_is_not_a_pub_or_too_long) {
    ASSERT_TRUE(budget.try_charge(budget.free_bytes()));
    const Client& ping = send(frame_of(wire::Op::PING, LARGE_BYTES), {}, seconds(1));
    ByteVector too_long = frame_of(wire::Op::PUB, 100);
    too_long[0] = std::byte{0x7F};
    const Client& announcer = send(too_long, {}, seconds(1));
    world.scheduler.run_all();
    EXPECT_EQ(ping.got, Got{"LIMIT_REACHED"});
    EXPECT_EQ(announcer.got, Got{"BAD_LENGTH"});
    EXPECT_EQ(reserve->used(), 0u);
}

}  // namespace
}  // namespace mortar::request_reader_test
