// What the shared client scenarios cannot express: exceptions, destructors, stacks, callbacks and process limits.
#include <gtest/gtest.h>
#include <sys/resource.h>

#include "tests/unit/io-real/broker_thread.h"

namespace mortar::client_behavior_test {
namespace {
using namespace std::chrono_literals;
using mortarmq::Client;
using mortarmq::Consumer;
using mortarmq::Message;
using mortarmq::Verdict;
using testing::FakeBroker;
using Published = mortarmq::Result<mortarmq::Receipt>;

// Uses about a megabyte of stack.
int recurse(int depth = 1000) {
    volatile char frame[1024] = {1};
    return depth == 0 ? 0 : recurse(depth - 1) + frame[0];
}

class ClientBehavior : public ::testing::Test {
  protected:
    Client connect() const { return std::move(Client::connect(broker.options()).value()); }
    // Three messages arrive, so two are prefetched.
    static Consumer subscribe(Client& client) {
        return client.subscribe({.topic = "orders", .group = "g"});
    }
    std::size_t failure_count() { return broker.stop().nacks.size(); }
    const FakeBroker::Partition& partition() {
        return broker.stop().topics["orders"].partitions[0];
    }

    testing::BrokerThread broker{[](FakeBroker& fake) {
        fake.add_topic("orders", 1);
        for (const char* value : {"a", "b", "c"})
            fake.append("orders", 0, value);
    }};
};

TEST_F(ClientBehavior, unwinding_past_a_consumer_counts_the_message_in_hand) {
    Client client = connect();
    Message kept;
    const auto work = [&] {
        Consumer consumer = subscribe(client);
        kept = consumer.poll(60s).value();
        throw std::runtime_error("poison");
    };
    EXPECT_THROW(work(), std::runtime_error);
    EXPECT_EQ(failure_count(), 1u);
}

TEST_F(ClientBehavior, an_exception_counts_even_if_the_consumer_outlives_it) {
    Client client = connect();
    Consumer consumer = subscribe(client);
    const auto work = [&] {
        const Message done = consumer.poll(60s).value();
        consumer.ack(done);
        const Message failing = consumer.poll(60s).value();
        throw std::runtime_error("poison");
    };
    EXPECT_THROW(work(), std::runtime_error);
    consumer.close();
    EXPECT_EQ(failure_count(), 1u);
    EXPECT_TRUE(partition().settled.contains(1));
}

TEST_F(ClientBehavior, leaving_the_scope_without_an_exception_counts_nothing) {
    Client client = connect();
    EXPECT_TRUE(subscribe(client).poll(60s).ok());
    EXPECT_EQ(failure_count(), 0u);
}

TEST_F(ClientBehavior, a_handlers_exception_is_reported_and_the_consumer_goes_on) {
    Client client = connect();
    std::promise<void> done;
    std::exception_ptr reported;
    Consumer consumer = client.subscribe(
        {.topic = "orders", .group = "g", .on_handler_error = [&](const Message&, auto error) {
             reported = error;
         }});
    consumer.run([&](const Message& message) {
        if (message.value == "a") throw std::out_of_range("poison");
        consumer.close();
        done.set_value();
        return Verdict::ACK;
    });
    done.get_future().get();
    client.close();
    EXPECT_THROW(std::rethrow_exception(reported), std::out_of_range);
    EXPECT_EQ(failure_count(), 1u);
    EXPECT_TRUE(partition().settled.contains(2)) << "the handler that closes is still settled";
}

TEST_F(ClientBehavior, close_waits_for_a_loop_on_another_thread_which_may_still_publish) {
    Client client = connect();
    Consumer consumer = subscribe(client);
    const Message message = consumer.poll(60s).value();
    std::thread closer([&client] { client.close(); });
    std::thread([&consumer] {
        for (bool is_closing = false; !is_closing;) {
            const auto next = consumer.poll(1ms);
            is_closing = !next.ok() && next.error().is("CONNECTION_CLOSED");
        }
    }).join();
    EXPECT_TRUE(client.publish("orders", "", "result").ok());
    consumer.ack(message);
    closer.join();
    EXPECT_TRUE(partition().settled.contains(1));
}

TEST_F(ClientBehavior, callbacks_have_an_ordinary_stack_and_may_throw) {
    Client client = connect();
    int depth_sum = 0;
    client.publish_async("orders", "", "x", [&](const Published&) {
        depth_sum += recurse();
        throw std::runtime_error("from a callback");
    });
    EXPECT_TRUE(client.flush().ok());
    const auto deep = [&](std::uint16_t) { depth_sum += recurse(); };
    EXPECT_TRUE(
        client.subscribe({.topic = "orders", .group = "g", .on_assigned = deep, .on_revoked = deep})
            .poll(60s)
            .ok());
    EXPECT_EQ(depth_sum, 3000);
}

TEST_F(ClientBehavior, a_callback_may_publish_and_close_but_not_wait) {
    Client client = connect();
    std::promise<Published> chained;
    client.publish_async("orders", "", "x", [&](const Published&) {
        EXPECT_TRUE(client.publish("orders", "", "blocks").error().is("INVALID_ARGUMENT"));
        EXPECT_TRUE(client.flush().error().is("INVALID_ARGUMENT"));
        client.publish_async("orders", "", "y", [&](const Published& receipt) {
            client.close();
            chained.set_value(receipt);
        });
    });
    EXPECT_EQ(chained.get_future().get().value().sequence, 5u);
}

TEST_F(ClientBehavior, the_destructor_flushes) {
    int stored_count = 0;
    {
        Client client = connect();
        for (int i = 0; i < 100; ++i)
            client.publish_async("orders", "", "x",
                                 [&](const Published& r) { stored_count += r.ok(); });
    }
    EXPECT_EQ(stored_count, 100);
}

TEST_F(ClientBehavior, flush_waits_for_acknowledgements) {
    Client client = connect();
    Consumer consumer = subscribe(client);
    consumer.ack(consumer.poll(60s).value());
    EXPECT_TRUE(client.flush().ok());
    EXPECT_TRUE(partition().settled.contains(1));
}

TEST_F(ClientBehavior, the_library_leaves_the_descriptor_limit_and_programs_raise_it) {
    rlimit limit{};
    ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
    const rlimit lowered{limit.rlim_max - 1, limit.rlim_max};
    ASSERT_EQ(setrlimit(RLIMIT_NOFILE, &lowered), 0);
    const Client client = connect();
    ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
    EXPECT_EQ(limit.rlim_cur, lowered.rlim_cur);
    ASSERT_TRUE(RealEnv::create().ok());
    ASSERT_EQ(getrlimit(RLIMIT_NOFILE, &limit), 0);
    EXPECT_EQ(limit.rlim_cur, limit.rlim_max);
}

// An overload or a field in the wrong place would make one of these fail to compile.
TEST_F(ClientBehavior, keeps_the_forms_that_release_0_1_0_allowed) {
    const mortarmq::ClientOptions options{broker.options().addresses, "", 60s, 60s, true, 10, 1000};
    Client client = std::move(Client::connect(options).value());
    const auto publish = &Client::publish;
    const auto [index, sequence, deduplicated] = (client.*publish)("orders", {}, {}).value();
    EXPECT_EQ(std::tuple(index, sequence, deduplicated), std::tuple(0, 4u, false));
    EXPECT_TRUE(client.publish_async("orders", {}, {}).get().ok());
    client.publish_async("orders", {}, {}, {});
    const auto replay = &Client::replay;
    EXPECT_FALSE((client.*replay)("orders", {}, {}).ok());
    EXPECT_EQ((Message{"k", "v", 1, 2, 3, false, false, 4, 5, 6}).session, 6u);
    void (Client::*close)() = &Client::close;
    (client.*close)();
    EXPECT_EQ(partition().log.size(), 6u);
}

}  // namespace
}  // namespace mortar::client_behavior_test
