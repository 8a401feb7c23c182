// Publishes numbered orders, handles them in a group, and reads the last one again without a group.
// usage: example [ADDRESSES [COUNT]]
#include <mortarmq/client.h>

#include <charconv>
#include <condition_variable>
#include <iostream>
#include <memory>
#include <mutex>
#include <set>
#include <thread>

using namespace std::chrono_literals;

namespace {

int fail(const mortarmq::Error& error) {
    std::cerr << "example: " << error.to_string() << '\n';
    return 1;
}

// Delivery is at least once, so the handler remembers which orders it has seen.
class Kitchen {
  public:
    mortarmq::Verdict handle(const mortarmq::Message& order) {
        const std::lock_guard lock(mutex_);
        if (seen_.insert(order.value).second) std::cout << "handled " << order.value << std::endl;
        changed_.notify_all();
        return mortarmq::Verdict::ACK;
    }
    void end(const mortarmq::Error& error) {
        const std::lock_guard lock(mutex_);
        error_ = error;
        changed_.notify_all();
    }
    // Returns the error that ended the consumer, if one did.
    std::optional<mortarmq::Error> wait_for(std::size_t count) {
        std::unique_lock lock(mutex_);
        changed_.wait(lock, [&] { return seen_.size() >= count || error_; });
        return error_;
    }

  private:
    std::mutex mutex_;
    std::condition_variable changed_;
    std::set<std::string> seen_;
    std::optional<mortarmq::Error> error_;
};

}  // namespace

int main(int argc, char** argv) {
    const std::string addresses = argc > 1 ? argv[1] : "127.0.0.1:7188";
    const std::string_view count_text = argc > 2 ? argv[2] : "10";
    std::size_t count = 0;
    const auto parsed =
        std::from_chars(count_text.data(), count_text.data() + count_text.size(), count);
    if (parsed.ptr != std::to_address(count_text.end()) || count == 0 || argc > 3 ||
        addresses.starts_with("-")) {
        std::cerr << "usage: example [HOST:PORT,... [COUNT]]\n";
        return 2;
    }

    auto client = mortarmq::Client::connect({.addresses = {addresses}});
    if (!client) return fail(client.error());
    if (auto topic = client->create_topic("example", 4); !topic) return fail(topic.error());

    Kitchen kitchen;
    auto consumer = client->subscribe({.topic = "example", .group = "example-kitchen"});
    consumer.run([&](const mortarmq::Message& order) { return kitchen.handle(order); },
                 [&](const mortarmq::Error& error) { kitchen.end(error); });

    std::vector<std::future<mortarmq::Result<mortarmq::Receipt>>> receipts;
    for (std::size_t number = 1; number <= count; ++number) {
        const std::string id = std::to_string(number);
        receipts.push_back(client->send_async({.topic = "example",
                                               .key = "customer-7",
                                               .value = "order " + id,
                                               .headers = {{"trace-id", "trace-" + id}}}));
        std::this_thread::sleep_for(10ms);  // time to stop a broker, and to watch the client go on
    }
    for (auto& pending : receipts) {
        if (const auto receipt = pending.get(); !receipt) return fail(receipt.error());
    }
    if (const auto error = kitchen.wait_for(count)) return fail(*error);
    consumer.close();

    auto reader = client->read({.topic = "example", .start = mortarmq::StartPosition::last(1)});
    if (!reader) return fail(reader.error());
    while (true) {
        const auto next = reader->next(60s);
        if (!next) return fail(next.error());
        const std::optional<mortarmq::Message>& message = *next;
        if (!message) return 0;
        const std::string* trace = message->header("trace-id");
        std::cout << "last: " << message->value << ", sequence " << message->sequence << ", "
                  << (trace != nullptr ? *trace : "no trace") << '\n';
    }
}
