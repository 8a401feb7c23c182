// A process that may start no more threads goes on with those that it has.
#include <gtest/gtest.h>
#include <pthread.h>

#include <atomic>
#include <semaphore>

#include "io-real/resolver.h"
#include "io-real/thread_pool.h"
#include "tests/unit/io-real/real_world.h"

namespace mortar::thread_limit_test {
namespace {

// While it lives, a new thread finds no room for its stack.
class NoNewThreads {
  public:
    NoNewThreads() {
        EXPECT_EQ(pthread_getattr_default_np(&before_), 0);
        pthread_attr_t huge;
        pthread_attr_init(&huge);
        EXPECT_EQ(pthread_attr_setstacksize(&huge, std::size_t{1} << 60), 0);
        EXPECT_EQ(pthread_setattr_default_np(&huge), 0);
        pthread_attr_destroy(&huge);
    }
    ~NoNewThreads() {
        pthread_setattr_default_np(&before_);
        pthread_attr_destroy(&before_);
    }
    NoNewThreads(const NoNewThreads&) = delete;
    NoNewThreads& operator=(const NoNewThreads&) = delete;

  private:
    pthread_attr_t before_{};
};

TEST(ThreadLimit, a_disk_job_waits_for_a_thread_that_exists) {
    testing::RealWorld world;
    std::binary_semaphore may_finish{0};
    std::atomic<int> done_count = 0;
    ThreadPool pool(world.loop(), 4);
    world.run_fiber([&](Fiber& fiber) {
        pool.run_detached([&] { may_finish.acquire(); });
        const NoNewThreads limit;
        pool.run_detached([&] { ++done_count; });
        may_finish.release();
        pool.run(fiber, [&] { ++done_count; });
    });
    EXPECT_EQ(done_count, 2);
}

TEST(ThreadLimit, a_lookup_fails_or_gives_the_known_addresses) {
    testing::RealWorld world;
    Resolver resolver{world.loop(), [](const HostPort&) {
                          return NameAnswer{numeric_address({"127.0.0.2", 1})};
                      }};
    world.run_fiber([&](Fiber& fiber) {
        const auto resolve = [&](const char* host) {
            return resolver.resolve(fiber, {host, 1}, world.in(seconds(60)));
        };
        ASSERT_TRUE(resolve("known").ok());
        {
            const NoNewThreads limit;
            EXPECT_TRUE(resolve("known").ok());
            EXPECT_TRUE(resolve("new").is(ErrorCode::LIMIT_REACHED));
        }
        EXPECT_TRUE(resolve("new").ok());
    });
}

}  // namespace
}  // namespace mortar::thread_limit_test
