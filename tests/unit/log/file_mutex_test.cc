#include "core/log/file_mutex.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "tests/unit/env/manual_scheduler.h"

namespace mortar::file_mutex_test {
namespace {

using testing::ManualWorld;

TEST(FileMutex, serves_a_waiter_before_a_holder_that_locks_again) {
    ManualWorld world;
    FileMutex mutex;
    std::string order;
    for (const char name : {'a', 'b'}) {
        world.scheduler.spawn("locks", [&, name](Fiber& fiber) {
            for (int i = 0; i < 2; ++i) {
                const FileMutex::Guard guard = mutex.lock(fiber).value();
                order += name;
                fiber.scheduler().yield(fiber);
                order += name;
            }
        });
    }
    world.scheduler.run_all();
    EXPECT_EQ(order, "aabbaabb");
    EXPECT_FALSE(mutex.is_locked());
}

TEST(FileMutex, ends_a_cancelled_wait_unless_it_is_deferred) {
    ManualWorld world;
    FileMutex mutex;
    Event done;
    std::string order;
    world.scheduler.spawn("holds", [&](Fiber& fiber) {
        const FileMutex::Guard guard = mutex.lock(fiber).value();
        ASSERT_TRUE(done.wait(fiber).ok());
        order += "released,";
    });
    world.scheduler.spawn("waits", [&](Fiber& fiber) {
        world.scheduler.cancel(fiber.id());
        if (mutex.lock(fiber).is(ErrorCode::CANCELLED)) order += "cancelled,";
        done.notify_all();
        if (mutex.lock(fiber, CancelMode::DEFERRED).ok()) order += "locked";
    });
    world.scheduler.run_all();
    EXPECT_EQ(order, "cancelled,released,locked");
}

TEST(FileMutex, may_die_before_a_killed_holder) {
    ManualWorld world;
    auto mutex = std::make_unique<FileMutex>();
    Event never;
    world.scheduler.spawn("holds", [&](Fiber& fiber) {
        const FileMutex::Guard guard = mutex->lock(fiber).value();
        (void)never.wait(fiber);
    });
    world.scheduler.run_all();
    EXPECT_TRUE(mutex->is_locked());
    mutex.reset();
    world.scheduler.kill_all();
}

}  // namespace
}  // namespace mortar::file_mutex_test
