#include "io-real/resolver.h"

#include <gtest/gtest.h>

#include <atomic>
#include <semaphore>

#include "tests/unit/io-real/real_world.h"

namespace mortar::resolver_test {
namespace {
using testing::RealWorld;

// A name server that responds only when the test lets it.
struct NameServer {
    NameAnswer look_up() {
        ++lookup_count;
        may_respond.acquire();
        return next;
    }
    void respond(NameAnswer answer) {
        next = std::move(answer);
        may_respond.release();
    }

    std::counting_semaphore<> may_respond{0};
    std::atomic<int> lookup_count = 0;
    NameAnswer next{std::vector<SocketAddress>{}};
};

class SlowNameServer : public ::testing::Test {
  protected:
    static NameAnswer found(const std::string& host) { return {numeric_address({host, 7189})}; }
    static NameAnswer failed(bool is_temporary) {
        return {make_error(ErrorCode::ADDRESS_INVALID, "mq2"), is_temporary};
    }

    // The first address, or the name of the error.
    std::string resolve(Fiber& fiber, Duration patience) {
        const auto addresses = resolver.resolve(fiber, {"mq2", 7189}, world.in(patience));
        return addresses.ok() ? addresses->front().to_string()
                              : std::string(error_info(addresses.error().code).name);
    }
    // Resolves until a new lookup starts, which shows that the last response has been taken.
    std::string resolve_after(Fiber& fiber, NameAnswer response) {
        const int count = server->lookup_count;
        server->respond(std::move(response));
        while (server->lookup_count == count)
            resolve(fiber, milliseconds(2));
        return resolve(fiber, milliseconds(2));
    }
    void start_lookup(Fiber& fiber) {
        while (server->lookup_count == 0)
            EXPECT_EQ(resolve(fiber, milliseconds(2)), "TIMED_OUT");
    }
    void TearDown() override { server->may_respond.release(); }

    std::shared_ptr<NameServer> server = std::make_shared<NameServer>();
    RealWorld world;
    Resolver resolver{world.loop(),
                      [shared = server](const HostPort&) { return shared->look_up(); }};
};

TEST_F(SlowNameServer, calls_share_a_lookup_and_its_late_answer) {
    world.run_fiber([&](Fiber& fiber) {
        start_lookup(fiber);
        for (int i = 0; i < 2 * Resolver::LOOKUPS_MAX; ++i)
            EXPECT_EQ(resolve(fiber, milliseconds(1)), "TIMED_OUT");
        EXPECT_EQ(server->lookup_count, 1);
        EXPECT_EQ(resolve_after(fiber, found("127.0.0.2")), "127.0.0.2:7189");
        EXPECT_EQ(resolve_after(fiber, found("127.0.0.3")), "127.0.0.3:7189");
    });
}

TEST_F(SlowNameServer, only_a_name_that_does_not_exist_loses_its_addresses) {
    world.run_fiber([&](Fiber& fiber) {
        start_lookup(fiber);
        EXPECT_EQ(resolve_after(fiber, found("127.0.0.2")), "127.0.0.2:7189");
        EXPECT_EQ(resolve_after(fiber, failed(true)), "127.0.0.2:7189");
        EXPECT_EQ(resolve_after(fiber, failed(false)), "TIMED_OUT");
        server->respond(failed(false));
        EXPECT_EQ(resolve(fiber, seconds(60)), "ADDRESS_INVALID");
    });
}

}  // namespace
}  // namespace mortar::resolver_test
