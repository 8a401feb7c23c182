#include "tools/programs/bench/versus/generator.h"

#include <sys/prctl.h>
#include <unistd.h>
#include <algorithm>
#include <cctype>
#include <optional>

#include "io-real/real_rng.h"
#include "tools/programs/bench/schedule.h"
#include "tools/programs/bench/versus/driver.h"

namespace mortar::bench::versus {
namespace {

// Drivers have no timers of their own, so they get a turn at least this often.
constexpr Duration TURN_MAX = milliseconds(10);
constexpr std::size_t TOPIC_BYTES_MAX = 200;
constexpr Duration LEADER_PATIENCE = seconds(60);
constexpr Duration PROGRESS_PATIENCE = seconds(30);
constexpr useconds_t LEADER_POLL_US = 100'000;
// For the consumer's last acknowledgements, so that the next run is not sent those messages again.
constexpr Duration LINGER = milliseconds(100);
// A fixed rate that is not reached is given up this long after the time is over.
constexpr Duration OVERTIME = seconds(5);
constexpr unsigned long TIMER_SLACK_NS = 1000;  // the kernel's own would make each message late

class Generator final : private Listener {
  public:
    explicit Generator(const Options& options)
        : options_(options),
          publishes_(options.action != "consume"),
          consumes_(options.action != "publish"),
          count_max_(options.count == 0 ? UINT64_MAX : options.count),
          target_{options.addresses, options.topic, options.partitions,
                  ByteVector(options.value_bytes)} {
        Rng rng = RealRng().stream("bench.versus");
        run_id_ = rng.next() | 1;
        for (std::byte& byte : target_.filler)
            byte = static_cast<std::byte>(rng.next());
        const auto make = options.protocol == "nats"    ? make_nats_driver
                          : options.protocol == "kafka" ? make_kafka_driver
                                                        : make_mortarmq_driver;
        driver_ = make(network_, target_);
    }

    Result<Report> run() {
        MORTAR_TRY(wait_for_leaders());
        if (options_.action == "drop") {
            MORTAR_TRY(driver_->drop_topic());
            return Report{};
        }
        if (publishes_) producers_.resize(options_.connections);
        for (std::size_t i = 0; i < producers_.size(); ++i)
            MORTAR_TRY(driver_->add_producer());
        if (consumes_)
            MORTAR_TRY(driver_->add_consumer(publishes_ ? StartAt::END : StartAt::FIRST));
        MORTAR_TRY(measure());
        Report measured = report();
        for (const std::int64_t until_ns = now_ + LINGER.ns;
             publishes_ && consumes_ && now_ < until_ns;)
            MORTAR_TRY(turn(until_ns));
        return measured;
    }

  private:
    struct Producer {
        std::size_t outstanding = 0;
        std::uint64_t sent_count = 0;
    };

    Result<void> wait_for_leaders() {
        const std::int64_t give_up_ns = now_ns() + LEADER_PATIENCE.ns;
        while (true) {
            Result<void> found = driver_->find_leaders();
            network_.close_all();
            const bool is_final = found.is(ErrorCode::CONNECTION_REFUSED) ||
                                  found.is(ErrorCode::ADDRESS_INVALID) ||
                                  found.is(ErrorCode::MALFORMED_PAYLOAD) ||
                                  found.is(ErrorCode::TOPIC_EXISTS_MISMATCH);
            if (found.ok() || is_final || now_ns() > give_up_ns) return found;
            ::usleep(LEADER_POLL_US);
        }
    }

    Result<void> measure() {
        ::prctl(PR_SET_TIMERSLACK, TIMER_SLACK_NS, 0, 0, 0);
        now_ = began_ns_ = last_progress_ns_ = now_ns();
        until_ns_ = began_ns_ + options_.duration.ns;
        if (options_.per_second > 0) schedule_.emplace(began_ns_, options_.per_second);
        while (!is_done()) {
            const std::int64_t wake_ns = schedule_ ? publish_due() : publish_all();
            if (publishes_ && is_settled()) last_progress_ns_ = now_;
            if (now_ - last_progress_ns_ > PROGRESS_PATIENCE.ns) {
                return make_error(
                    ErrorCode::TIMED_OUT,
                    "no progress after " +
                        std::to_string(published_.latency.count() - abandoned_count_) +
                        " acknowledgements and " + std::to_string(delivered_count_) +
                        " deliveries");
            }
            MORTAR_TRY(turn(wake_ns));
        }
        return {};
    }

    Result<void> turn(std::int64_t wake_ns) {
        driver_->write();
        MORTAR_TRY(network_.exchange(std::min(wake_ns, now_ + TURN_MAX.ns)));
        now_ = now_ns();
        return driver_->read(*this);
    }

    bool has_more() const {
        const std::uint64_t index = sent_count_ + abandoned_count_;
        return publishes_ && index < count_max_ &&
               (schedule_ ? schedule_->intended_ns(index) : now_) < until_ns_;
    }

    bool is_settled() const {
        return acknowledged_count_ == sent_count_ &&
               (!consumes_ || delivered_count_ >= sent_count_);
    }

    bool is_done() const {
        return publishes_ ? !has_more() && is_settled()
                          : now_ >= until_ns_ || delivered_count_ >= count_max_;
    }

    // These two return when the next message is due.
    std::int64_t publish_all() {
        for (std::size_t i = 0; i < producers_.size(); ++i) {
            while (producers_[i].outstanding < options_.outstanding && has_more())
                publish(i, now_);
        }
        return INT64_MAX;
    }

    std::int64_t publish_due() {
        for (std::size_t full_count = 0; has_more() && full_count < producers_.size();) {
            const std::int64_t intended_ns = schedule_->intended_ns(sent_count_ + abandoned_count_);
            if (intended_ns > now_) return intended_ns;
            if (now_ > until_ns_ + OVERTIME.ns) {
                // What it has waited so far counts, or a broker would gain by falling behind.
                ++abandoned_count_;
                published_.latency.add(age_ns(intended_ns));
                delivered_.latency.add(age_ns(intended_ns));
                continue;
            }
            const std::size_t index = next_producer_++ % producers_.size();
            const bool is_full = producers_[index].outstanding == options_.outstanding;
            full_count = is_full ? full_count + 1 : 0;
            if (!is_full) publish(index, intended_ns);
        }
        return INT64_MAX;
    }

    void publish(std::size_t index, std::int64_t intended_ns) {
        Producer& producer = producers_[index];
        // Producers start evenly apart, so that they do not all write to one partition at a time.
        const std::size_t first = index * options_.partitions / producers_.size();
        const auto partition = static_cast<std::uint16_t>(
            (first + producer.sent_count / options_.run_length) % options_.partitions);
        driver_->publish(index, {partition, {run_id_, intended_ns}});
        ++producer.outstanding;
        ++producer.sent_count;
        ++sent_count_;
    }

    std::uint64_t age_ns(std::int64_t since_ns) const {
        return static_cast<std::uint64_t>(now_ - since_ns);
    }

    void count(Round& round) {
        last_progress_ns_ = now_;
        if (now_ <= until_ns_) ++round.count;
        round.elapsed = Duration{std::min(now_, until_ns_) - began_ns_};
    }

    void on_acknowledged(std::size_t producer, const Message& message) override {
        --producers_[producer].outstanding;
        ++acknowledged_count_;
        published_.latency.add(age_ns(message.stamp.intended_ns));
        count(published_.total);
    }

    void on_delivered(ByteSpan value) override {
        if (publishes_) {
            const Stamp stamp = read_stamp(value);
            if (stamp.run_id != run_id_) return;
            delivered_.latency.add(age_ns(stamp.intended_ns));
        }
        ++delivered_count_;
        count(delivered_.total);
    }

    void on_resent() override { ++resent_count_; }

    Report report() {
        Report report;
        report.facts.emplace_back("protocol", options_.protocol);
        const auto add = [&report](const std::string& name, std::uint64_t value) {
            report.figures.push_back(
                {name, value, value == 0 ? "" : name + ": " + std::to_string(value)});
        };
        add("per_second", (consumes_ ? delivered_ : published_).total.per_second());
        add("acknowledged", acknowledged_count_);
        add("delivered", delivered_count_);
        add("resent", resent_count_);
        add("abandoned", abandoned_count_);
        add("elapsed_ms", static_cast<std::uint64_t>(Duration{now_ - began_ns_}.to_ms()));
        if (publishes_) report.measured.push_back(published_);
        if (publishes_ && consumes_) report.measured.push_back(delivered_);
        return report;
    }

    const Options& options_;
    const bool publishes_;
    const bool consumes_;
    const std::uint64_t count_max_;
    Target target_;
    Network network_;
    std::unique_ptr<Driver> driver_;
    std::uint64_t run_id_ = 0;
    std::vector<Producer> producers_;
    std::size_t next_producer_ = 0;
    std::optional<Schedule> schedule_;
    std::int64_t now_ = 0;  // read once after each exchange
    std::int64_t began_ns_ = 0;
    std::int64_t until_ns_ = 0;
    std::int64_t last_progress_ns_ = 0;
    std::uint64_t sent_count_ = 0;
    std::uint64_t acknowledged_count_ = 0;
    std::uint64_t delivered_count_ = 0;
    std::uint64_t resent_count_ = 0;
    std::uint64_t abandoned_count_ = 0;
    Measured published_{"publish", {}, {}};
    Measured delivered_{"deliver", {}, {}};
};

}  // namespace

std::string conflict_in(const Options& options) {
    const auto is_plain = [](unsigned char c) {
        return std::isalnum(c) != 0 || c == '-' || c == '_';
    };
    if (options.topic.empty() || options.topic.size() > TOPIC_BYTES_MAX ||
        !std::all_of(options.topic.begin(), options.topic.end(), is_plain))
        return "--topic: 1 to " + std::to_string(TOPIC_BYTES_MAX) +
               " letters, digits, - and _, which all brokers accept";
    if (options.value_bytes < STAMP_BYTES)
        return "--size: at least " + std::to_string(STAMP_BYTES) +
               ", each message carries its time";
    if (options.protocol == "nats" && options.partitions > 1)
        return "--partitions: a NATS stream has one";
    if (options.action == "consume" && (options.count == 0 || options.per_second > 0))
        return "--action consume needs --count, the number of messages in the topic, and takes no "
               "--rate";
    return {};
}

Result<Report> generate(const Options& options) {
    return Generator(options).run();
}

}  // namespace mortar::bench::versus
