// The C++ client against a real broker: use after fork, and a producer that the broker has evicted.
// client_identity_test.py runs each test with a new broker, whose address is in MORTAR_TEST_BROKER.
#include <gtest/gtest.h>
#include <sys/wait.h>
#include <unistd.h>

#include <atomic>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <functional>
#include <future>
#include <iostream>
#include <optional>
#include <string>
#include <vector>

#include "io-real/client.h"

namespace mortar::process::client_identity_test {
namespace {

using Millis = std::chrono::milliseconds;

class ClientIdentity : public ::testing::Test {
  protected:
    void SetUp() override { ASSERT_NE(address, nullptr) << "client_identity_test.py runs this"; }

    mortarmq::Client connect() const {
        mortarmq::ClientOptions options;
        options.addresses = {std::string(address)};
        return std::move(mortarmq::Client::connect(options).value());
    }

    const char* address = std::getenv("MORTAR_TEST_BROKER");
};

// The child's wait status: 0 if none of its expectations failed, SIGALRM if it hung.
int run_in_child(const std::function<void()>& body) {
    (void)std::fflush(nullptr);
    const pid_t pid = fork();
    if (pid == 0) {
        alarm(20);
        body();
        (void)std::fflush(nullptr);
        const int code = ::testing::Test::HasFailure() ? 1 : 0;
#ifdef MORTAR_ASAN
        _exit(code);  // the leak check cannot see the stacks of the parent's threads
#else
        std::exit(code);
#endif
    }
    int status = -1;
    waitpid(pid, &status, 0);
    return status;
}

void expect_fork_error(const mortarmq::Error& error) {
    EXPECT_EQ(error.outcome, mortarmq::Outcome::NOT_EXECUTED);
    EXPECT_NE(error.text.find("fork"), std::string::npos) << error.to_string();
}

TEST_F(ClientIdentity, every_call_on_an_inherited_client_fails_and_names_the_fork) {
    mortarmq::Client client = connect();
    ASSERT_TRUE(client.create_topic("t", 1).ok());
    ASSERT_TRUE(client.publish("t", "", "a").ok());
    int reported_count = 0;
    const auto report = [&reported_count](const mortarmq::Error& error) {
        expect_fork_error(error);
        ++reported_count;
    };
    mortarmq::ConsumerOptions options{.topic = "t", .group = "g"};
    options.on_settle_refused = [&](auto, auto, const mortarmq::Error& error) { report(error); };
    mortarmq::Consumer consumer = client.subscribe(options);
    const mortarmq::Message message = consumer.poll(Millis(20'000)).value();

    EXPECT_EQ(run_in_child([&] {
                  expect_fork_error(client.publish("t", "", "child").error());
                  expect_fork_error(client.replay("t", "", "child").error());
                  expect_fork_error(client.flush().error());
                  expect_fork_error(client.lookup_topic("t").error());
                  expect_fork_error(client.subscribe(options).poll(Millis(1)).error());
                  expect_fork_error(consumer.poll(Millis(1)).error());
                  expect_fork_error(consumer.ack_and_wait(message).error());
                  consumer.ack(message);
                  consumer.run([](const auto&) { return mortarmq::Verdict::ACK; }, report);
                  EXPECT_EQ(reported_count, 2);
              }),
              0);
    EXPECT_EQ(client.publish("t", "", "b").value().sequence, 2u);
}

TEST_F(ClientIdentity, a_child_can_destroy_what_it_inherited_and_connect_again) {
    std::optional<mortarmq::Client> client = connect();
    ASSERT_TRUE(client->create_topic("t", 1).ok());
    ASSERT_TRUE(client->publish("t", "", "a").ok());
    std::atomic<int> revoked_count = 0;
    mortarmq::ConsumerOptions options{.topic = "t", .group = "g"};
    options.on_revoked = [&revoked_count](auto) { ++revoked_count; };
    std::optional<mortarmq::Consumer> consumer = client->subscribe(options);
    std::optional<mortarmq::Consumer> running = client->subscribe({.topic = "t", .group = "h"});
    running->run([](const auto&) { return mortarmq::Verdict::ACK; });
    const mortarmq::Message message = consumer->poll(Millis(20'000)).value();

    for (const std::uint64_t sequence : {2u, 3u}) {
        EXPECT_EQ(run_in_child([&] {
                      running.reset();
                      consumer.reset();
                      client = connect();
                      EXPECT_EQ(client->publish("t", "", "child").value().sequence, sequence);
                      client.reset();
                  }),
                  0);
    }
    EXPECT_EQ(client->publish("t", "", "b").value().sequence, 4u);
    EXPECT_TRUE(consumer->ack_and_wait(message).ok());
    EXPECT_EQ(consumer->poll(Millis(20'000)).value().sequence, 2u);
    EXPECT_EQ(revoked_count, 0);
}

TEST_F(ClientIdentity, an_idle_producer_continues_in_order_after_it_was_evicted) {
    constexpr std::uint64_t OTHER_COUNT = 1100;
    mortarmq::Client client = connect();
    const auto topic_id = client.create_topic("t", 1).value().topic_id;
    ASSERT_TRUE(client.publish("t", "", "a").ok());
    // The script publishes one message for each of these producers, and then answers.
    std::cout << "other producers: " << topic_id << ' ' << OTHER_COUNT << '\n' << std::flush;
    std::string answer;
    std::getline(std::cin, answer);
    ASSERT_EQ(answer, "published");

    // More than the window: some are in flight at the refusal and some are queued.
    std::vector<std::future<mortarmq::Result<mortarmq::Receipt>>> receipts(1500);
    for (auto& receipt : receipts)
        receipt = client.publish_async("t", "", "b");
    std::uint64_t sequence = 1 + OTHER_COUNT;
    for (auto& future : receipts) {
        const mortarmq::Result<mortarmq::Receipt> receipt = future.get();
        ASSERT_TRUE(receipt.ok()) << receipt.error().to_string();
        ASSERT_EQ(receipt->sequence, ++sequence);
    }
}

}  // namespace
}  // namespace mortar::process::client_identity_test
