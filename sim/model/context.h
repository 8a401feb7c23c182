// What all parts of the model of one leader's term share: the settings, a view of the broker's surroundings, and the verdict.
#pragma once

#include <fmt/format.h>

#include "sim/model/events.h"

namespace mortar::sim::model {

// What a rule was broken for. 0 means no single topic or message.
struct Place {
    std::string_view group;
    std::uint64_t topic = 0;
    std::uint64_t partition = 0;
    std::uint64_t sequence = 0;
};

// One broker, seen from outside its delivery code.
class Host {
  public:
    virtual Time now() const = 0;
    // How long the process has been running since its last pause.
    virtual Time awake_for() const = 0;
    // The last message that is committed, on this broker's disk and before any open transaction.
    // Nothing while the log is closed or corrupt.
    virtual std::optional<std::uint64_t> readable_end(std::uint64_t topic,
                                                      std::uint64_t partition) const = 0;
    // The last message in this broker's log, committed or not. Nothing as above.
    virtual std::optional<std::uint64_t> log_end(std::uint64_t topic,
                                                 std::uint64_t partition) const = 0;
    // The last message that retention has removed.
    virtual std::uint64_t trimmed_through(std::uint64_t /*topic*/,
                                          std::uint64_t /*partition*/) const {
        return 0;
    }
    // Whether a consumer must get any of these sequences.
    virtual bool has_message(const Place& /*first*/, std::uint64_t /*count*/) const { return true; }
    virtual bool is_compacted(const Place&) const { return false; }
    // It is only in the object store.
    virtual bool is_cold(const Place&) const { return false; }
    // The broker's present process has found an object missing or corrupt.
    virtual bool has_met_lost_object() const { return false; }
    virtual bool is_told_to_stop() const { return false; }
    // Also for a reason of its own.
    virtual bool is_stopping() const { return false; }
    // The broker has applied the revocation of a token since the last request of any consumer.
    virtual bool has_just_revoked() const { return false; }
    // The cluster's nodes have changed so recently that the broker may still be closing the connections that know the old ones.
    virtual bool has_just_changed_members() const { return false; }
    // Bytes that the connection's socket has taken, and bytes that wait for it.
    virtual std::uint64_t written_bytes(Connection connection) const = 0;
    virtual std::uint64_t queued_bytes(Connection connection) const = 0;
    // A majority of the disks would keep this entry of the present term through a power loss.
    virtual bool is_durable(const LedgerEntry& entry) = 0;
    virtual void on_violation(const char* rule, const Place& place, const std::string& seen) = 0;

  protected:
    ~Host() = default;
};

class Context {
  public:
    Context(Host& host, const Settings& settings, std::uint64_t leader_epoch)
        : host_(host), settings_(settings), leader_epoch_(leader_epoch) {}

    Host& host() const { return host_; }
    const Settings& settings() const { return settings_; }
    std::uint64_t leader_epoch() const { return leader_epoch_; }
    Time now() const { return host_.now(); }
    bool is_awake() const { return host_.awake_for() > 2 * TIMER_SLACK; }
    // What was due at this time should have happened.
    bool is_late(Time due) const { return due < now() - TIMER_SLACK && is_awake(); }

    // Returns holds. After a violation the model's state means nothing.
    template <class... Arguments>
    bool expect(bool holds, const char* rule, const Place& place,
                fmt::format_string<Arguments...> seen, Arguments&&... arguments) {
        ++check_count_;
        if (!holds) fail(rule, place, seen, fmt::make_format_args(arguments...));
        return holds;
    }
    bool has_failed() const { return has_failed_; }
    std::uint64_t check_count() const { return check_count_; }

  private:
    // Timers are rounded to a millisecond, and wait 20 ms after a stall.
    static constexpr Time TIMER_SLACK = 25 * MILLISECOND;

    void fail(const char* rule, const Place& place, fmt::string_view seen,
              fmt::format_args arguments) {
        if (!has_failed_) host_.on_violation(rule, place, fmt::vformat(seen, arguments));
        has_failed_ = true;
    }

    Host& host_;
    const Settings& settings_;
    std::uint64_t leader_epoch_;
    std::uint64_t check_count_ = 0;
    bool has_failed_ = false;
};

}  // namespace mortar::sim::model
