// What all parts of the model of work queues share: its rules, what it remembers across leaders, and its view of a broker.
#pragma once

#include <map>
#include <set>

#include "sim/model/context.h"

namespace mortar::sim::model {

// Each has a checker of its own.
enum class QueueRule : std::uint8_t {
    ONE_LEASE,
    SETTLED_STAYS,
    NOT_BEFORE_DUE,
    NO_IDLE_WORKER,
    ACCOUNTING,
    FAIR_SHARES,
    INNOCENCE
};
inline constexpr std::size_t QUEUE_RULE_COUNT = 7;

enum class Sharing : std::uint8_t { EXCLUSIVE, NATIVE, KAFKA };

// As Kafka numbers them.
enum class ShareAnswer : std::uint8_t { GAP, ACCEPT, RELEASE, REJECT, RENEW };

struct QueuePolicy {
    Sharing sharing = Sharing::EXCLUSIVE;
    Time lease = 30 * SECOND;
    std::uint64_t max_attempts = 5;
    std::uint64_t held_max = UINT64_MAX;
    bool reads_uncommitted = false;
};

// What the leaders so far have done with one partition of a group.
struct QueuePast {
    enum class Fate : std::uint8_t { OPEN, DYING, ACKNOWLEDGED, DEAD };
    struct Committed {
        Fate fate = Fate::OPEN;
        std::uint64_t failures = 0;
        std::uint64_t due_unix_ms = 0;  // of a NACK, until a leader's wall clock has reached it
    };

    std::uint64_t leader_epoch = 0;  // the newest
    std::map<std::uint64_t, Committed> messages;
    // The first sequence and the end of each range that a leader has settled, whether or not that was committed.
    std::map<std::uint64_t, std::uint64_t> maybe_settled;
    // Workers of the newest leader whose lease has run out, and that have answered for none since. They are its last choice.
    std::set<std::string> suspects;
};
// By group id and partition.
using QueueHistory = std::map<std::pair<std::uint64_t, std::uint64_t>, QueuePast>;

class QueueHost : public Host {
  public:
    virtual std::uint64_t wall_unix_ms() const = 0;
    // What its producer has asked for, or 0. Nothing if the producer is not part of the workload.
    virtual std::optional<std::uint64_t> due_time(const Place& message) const = 0;
    // As has_message, for a reader that also gets aborted messages.
    virtual bool has_uncommitted_message(const Place& first, std::uint64_t count) const = 0;
    // A fault of the object store, or a pause, may be keeping this broker from the partition's older messages just now.
    virtual bool is_store_late(const Place& partition) const = 0;
    // Readers of the object store may have to take turns in this broker's cache just now.
    virtual bool is_cache_contended() const = 0;
    // This broker's disk has the whole index of the partition's objects, and returns it.
    virtual bool can_read_index(const Place& partition) const = 0;
    // Some share worker has sent this answer for the message, or the topic's share workers are not part of the workload.
    virtual bool was_sent(ShareAnswer, const Place& /*message*/) const { return true; }
    virtual void on_queue_check(QueueRule rule) = 0;
    virtual void on_queue_violation(QueueRule rule, const char* promise, const Place& place,
                                    const std::string& seen) = 0;

  protected:
    ~QueueHost() = default;
};

class QueueContext : private Context {
  public:
    QueueContext(QueueHost& host, const Settings& settings, std::uint64_t leader_epoch)
        : Context(host, settings, leader_epoch), host_(host) {}

    using Context::is_awake;
    using Context::is_late;
    using Context::leader_epoch;
    using Context::now;
    using Context::settings;
    QueueHost& host() const { return host_; }

    // Returns holds. After a violation the model's state means nothing.
    template <class... Arguments>
    bool expect(QueueRule rule, bool holds, const char* promise, const Place& place,
                fmt::format_string<Arguments...> seen, Arguments&&... arguments) {
        host_.on_queue_check(rule);
        if (holds || has_failed_) return holds;
        has_failed_ = true;
        host_.on_queue_violation(rule, promise, place,
                                 fmt::vformat(seen, fmt::make_format_args(arguments...)));
        return false;
    }
    bool has_failed() const { return has_failed_; }

  private:
    QueueHost& host_;
    bool has_failed_ = false;
};

}  // namespace mortar::sim::model
