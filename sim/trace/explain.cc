#include "sim/trace/explain.h"

#include <fmt/format.h>

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "core/replica/replicated_log.h"
#include "sim/base/checker.h"

namespace mortar::sim {
namespace {

// How much a step tells; the least are dropped first, NOTHING always.
enum Weight : int { NOTHING, DETAIL, CONTEXT, STEP, TURN, PROOF };

// Elections and faults without a record to go by: those of the last seconds.
constexpr std::int64_t RECENT_US = 5'000'000;

// What a TraceEvent of a violation is about.
Subject subject_of(const TraceEvent& violation) {
    if (violation.logs.empty()) return {{}, 0, violation.group};
    const LogSpan& record = violation.logs.front();
    return {record.log, record.last, violation.group};
}

// How late on each node something could still reach the violation, by the messages that were read.
class CausalPast {
  public:
    CausalPast(const Trace& trace, const TraceEvent& violation) {
        std::vector<const TraceEvent*> read;
        // At the time of the violation. With real brokers, the messages of several can have the same time.
        std::set<std::string> senders;
        for (const TraceEvent& event : trace.events) {
            if (event.kind != TraceKind::MESSAGE || event.at_us > violation.at_us) continue;
            if (event.at_us == violation.at_us) senders.insert(event.node);
            if (event.until_us != NEVER_US && event.until_us <= violation.at_us)
                read.push_back(&event);
        }
        // Most promises are judged as an answer is sent; the others by somebody who sees all nodes at once.
        for (const auto* names : {&trace.head.brokers, &trace.head.clients}) {
            for (const std::string& name : *names) {
                const bool is_there = senders.empty() || senders.contains(name);
                until_us_[name] = is_there ? violation.at_us : NEVER_US;
            }
        }
        std::sort(read.begin(), read.end(), [](const TraceEvent* a, const TraceEvent* b) {
            return a->until_us > b->until_us;
        });
        for (const TraceEvent* message : read) {
            if (message->until_us > until_us_[message->to]) continue;
            std::int64_t& until_us = until_us_[message->node];
            until_us = std::max(until_us, message->at_us);
        }
    }
    bool has(const TraceEvent& event) const {
        const auto found = until_us_.find(event.node);
        return found == until_us_.end() || event.at_us <= found->second;
    }

  private:
    std::map<std::string, std::int64_t> until_us_;
};

std::string join(const std::set<std::string>& names) {
    std::string text;
    std::size_t left = names.size();
    for (const std::string& name : names) {
        text += name;
        if (--left > 0) text += left == 1 ? " and " : ", ";
    }
    return text;
}

// What a fault does to its node; nothing for those that only make it slow.
std::optional<std::pair<Weight, std::string>> words_of(const TraceEvent& fault) {
    const std::int64_t lasts_ms = (fault.until_us - fault.at_us) / 1000;
    const std::string& family = fault.what;
    if (family == "kill") return {{TURN, "is killed"}};
    if (family == "power" || family == "torn") return {{TURN, "loses power"}};
    if (family == "blackout") return {{TURN, "crashes along with all other brokers"}};
    if (family == "blackout-rot")
        return {{TURN, "crashes along with all others, and its last metadata record is corrupted"}};
    if (family == "slow-file")
        return {{STEP, fmt::format("has writes to some files stalled for {} ms", lasts_ms)}};
    if (family == "late-frames") return {{CONTEXT, "exchanges some frames late with a peer"}};
    if (family == "file-fail") return {{STEP, "has a disk that fails writes to some files"}};
    if (family == "wipe") return {{TURN, "comes back with an empty disk"}};
    if (family == "old-image") return {{TURN, "has its disk copied, or put back to that copy"}};
    if (family == "bitrot" || family == "tail-rot")
        return {{TURN, "has bits of a log flipped on its disk"}};
    if (family == "block-rot") return {{TURN, "loses synced blocks of a file"}};
    if (family == "fsync-fail") return {{STEP, "has a disk that fails syncs or writes"}};
    if (family == "disk-full") return {{CONTEXT, "has a full disk"}};
    if (family == "partition")
        return {{STEP, fmt::format("is cut off, in part or wholly, for {} ms", lasts_ms)}};
    if (family == "pause") return {{STEP, fmt::format("stands still for {} ms", lasts_ms)}};
    if (family == "store-flaky") return {{CONTEXT, "meets errors of the object store"}};
    if (family == "store-outage")
        return {{STEP, fmt::format("is without the object store for {} ms", lasts_ms)}};
    if (family == "store-rot") return {{TURN, "has objects lost or damaged in the store"}};
    if (family == "store-astray") return {{TURN, "has an object store of its own"}};
    if (family == "store-limits") return {{TURN, "finds the store full, or unable to delete"}};
    if (family == "clock" || family == "wild-clock") return {{CONTEXT, "has a clock that drifts"}};
    return std::nullopt;
}

class Story {
  public:
    Story(const Trace& trace, const TraceEvent& violation)
        : trace_(trace),
          violation_(violation),
          subject_(subject_of(violation)),
          past_(trace, violation) {}

    std::vector<Reason> tell() {
        for (const TraceEvent& event : trace_.events) {
            if (event.at_us > violation_.at_us) break;
            if (event.kind == TraceKind::SYNC) {
                on_sync(event);
            } else if (past_.has(event)) {
                on_event(event);
            }
        }
        return shortest();
    }

  private:
    struct Line {
        std::int64_t at_us;
        int weight;
        std::string text;
        bool is_of_cluster = false;  // a fault or an election
        int count = 1;
    };

    bool has_record() const { return subject_.log && subject_.sequence != 0; }
    // Before the record there is nothing to tell of it.
    bool has_begun(const TraceEvent& event) const {
        return has_record() ? is_published_ : event.at_us + RECENT_US > violation_.at_us;
    }
    bool is_broker(const std::string& name) const {
        const std::vector<std::string>& brokers = trace_.head.brokers;
        return std::find(brokers.begin(), brokers.end(), name) != brokers.end();
    }
    // Of the founders: a trace does not say who the voters are after a change.
    std::size_t majority() const {
        const auto founders = trace_.head.parameters.find("nodes");
        return (founders == trace_.head.parameters.end() ? trace_.head.brokers.size()
                                                         : founders->second) /
                   2 +
               1;
    }

    std::size_t add(const TraceEvent& event, int weight, std::string text) {
        const bool is_of_cluster = event.kind == TraceKind::FAULT || event.kind == TraceKind::ROLE;
        lines_.push_back({event.at_us, weight, std::move(text), is_of_cluster, 1});
        return lines_.size() - 1;
    }

    void on_event(const TraceEvent& event) {
        switch (event.kind) {
            case TraceKind::ROLE:
                return on_role(event);
            case TraceKind::FAULT:
                return on_fault(event);
            case TraceKind::LEASE:
                leases_until_us_[event.node] = event.until_us;
                return;
            case TraceKind::COMMIT:
                return on_commit(event);
            case TraceKind::MESSAGE:
                if (event.is_message("INSTALL")) return on_install(event);
                if (event.is_message("PROMISE")) return on_promise(event);
                if (has_record()) on_message(event);
                return;
            default:
                return;
        }
    }

    // --- who leads
    // ", though ...": another one's lease is still valid.
    std::string held_against(const std::string& candidate, std::int64_t at_us) const {
        for (const auto& [node, until_us] : leases_until_us_) {
            if (node == candidate || until_us <= at_us) continue;
            return fmt::format(", though the lease of {} runs on to {:.3f} s", node,
                               static_cast<double>(until_us) / 1e6);
        }
        return {};
    }
    void on_role(const TraceEvent& role) {
        if (role.what != "in office") {
            leases_until_us_.erase(role.node);
            return;
        }
        std::string text = fmt::format("{} leads in epoch {}", role.node, role.leader_epoch);
        if (!has_begun(role)) {
            leader_before_ = Line{role.at_us, CONTEXT, std::move(text)};
            return;
        }
        const auto base = bases_.find(role.node);
        const bool lacks_it =
            has_record() && base != bases_.end() && base->second < subject_.sequence;
        if (lacks_it) {
            text += fmt::format(", and its copy of {} ends at {}: without the record",
                                log_name(*subject_.log), base->second);
        }
        const std::string against = held_against(role.node, role.at_us);
        add(role, lacks_it || !against.empty() ? PROOF : TURN, text + against);
    }
    void on_install(const TraceEvent& install) {
        if (!subject_.log) return;
        std::uint64_t& last = bases_[install.node];
        last = 0;
        for (const LogSpan& span : install.logs) {
            if (span.log == *subject_.log) last = span.last;
        }
    }
    void on_promise(const TraceEvent& promise) {
        if (has_record() || !has_begun(promise)) return;
        const std::string against = held_against(promise.to, promise.at_us);
        add(promise, against.empty() ? STEP : PROOF,
            fmt::format("{} promises epoch {} to {}{}", promise.node, promise.leader_epoch,
                        promise.to, against));
    }
    void on_fault(const TraceEvent& fault) {
        if (!has_begun(fault) && fault.what == "fsync-fail") failing_disks_.push_back(&fault);
        if (!has_begun(fault) || !is_broker(fault.node)) return;
        const auto words = words_of(fault);
        if (!words) return;
        const bool holds_it = has_record() && on_disk_.contains(fault.node);
        add(fault, words->first + (holds_it && words->first == TURN ? 0 : -1),
            fault.node + " " + words->second);
    }

    // --- the record
    // A disk that fails already is part of its story.
    void begin_with(const TraceEvent& first) {
        is_published_ = true;
        for (const TraceEvent* fault : std::exchange(failing_disks_, {})) {
            if (fault->until_us >= first.at_us) on_fault(*fault);
        }
    }
    void on_sync(const TraceEvent& sync) {
        for (const LogSpan& span : sync.logs) {
            if (!has_record() || span.log != *subject_.log) continue;
            if (span.last < subject_.sequence) {
                if (on_disk_.erase(sync.node) > 0)
                    add(sync, PROOF, sync.node + " has it no more: its log was cut");
            } else if (on_disk_.insert(sync.node).second && is_published_) {
                synced_lines_[sync.node] =
                    add(sync, is_committed_ ? DETAIL : STEP, sync.node + " has it on its disk");
            }
        }
    }
    // "broker2 answers OK", and whether it may.
    void add_judged(const TraceEvent& event, int weight, const std::string& text) {
        const bool is_safe = on_disk_.size() >= majority();
        const std::string held =
            on_disk_.empty() ? std::string("no disk") : "the disk of " + join(on_disk_) + " only";
        add(event, is_safe ? weight : PROOF, is_safe ? text : text + ", with it on " + held);
    }
    void on_commit(const TraceEvent& commit) {
        if (!has_record() || !commit.has(*subject_.log, subject_.sequence) || is_committed_) return;
        is_committed_ = true;
        add_judged(commit, STEP, commit.node + " takes it for committed");
    }
    void on_message(const TraceEvent& message) {
        const PartitionKey log = *subject_.log;
        if (message.is_message("FLUSHED")) return on_flushed(message);
        if (!message.has(log, subject_.sequence)) return;
        const std::string name = fmt::format("{}:{}", log_name(log), subject_.sequence);
        const bool is_lost = message.until_us == NEVER_US || message.until_us > violation_.at_us;
        if (message.is_message("PUB")) {
            const std::string again = is_published_ ? " once more" : "";
            add(message, is_published_ ? DETAIL : TURN,
                fmt::format("{} publishes {}{} to {}", message.node, name, again, message.to));
            begin_with(message);
        } else if (message.is_message("PUB OK")) {
            add_judged(message, subject_.group.empty() ? TURN : STEP,
                       fmt::format("{} answers OK to {}", message.node, message.to));
        } else if (message.is_message("APPEND") || message.is_message("FETCHED")) {
            // Of the ledger, the metadata, a dead letter: no PUB has brought it.
            if (!is_published_)
                add(message, TURN, fmt::format("{} appends {}", message.node, name));
            begin_with(message);
            on_copy(message, is_lost);
        } else if (message.group == subject_.group || subject_.group.empty()) {
            on_delivery(message, subject_.group.empty() ? DETAIL : PROOF);
        }
    }
    void on_copy(const TraceEvent& copy, bool is_lost) {
        if (!is_lost) copied_.insert(copy.to);
        std::set<std::string>& receivers = receivers_[copy.node];
        if (!receivers.insert(copy.to).second) return;
        if (receivers.size() == 1) copy_lines_[copy.node] = add(copy, STEP, {});
        lines_[copy_lines_[copy.node]].text =
            fmt::format("{} sends it to {}", copy.node, join(receivers));
    }
    void on_flushed(const TraceEvent& flushed) {
        const bool covers =
            std::any_of(flushed.logs.begin(), flushed.logs.end(), [this](const LogSpan& span) {
                return span.log == *subject_.log && span.last >= subject_.sequence;
            });
        if (!covers || !copied_.contains(flushed.node)) return;
        if (!confirmed_.insert(flushed.node).second) return;
        if (!on_disk_.contains(flushed.node)) {
            add(flushed, PROOF, flushed.node + " confirms it, and has not synced it");
            return;
        }
        const auto synced = synced_lines_.find(flushed.node);
        if (synced != synced_lines_.end()) lines_[synced->second].text += " and confirms it";
    }
    void on_delivery(const TraceEvent& message, int weight) {
        const std::string group = message.group.empty() ? "" : " of " + message.group;
        if (message.is_message("MSG")) {
            add(message, weight,
                fmt::format("{} delivers {}:{} to {}{}", message.node, log_name(*subject_.log),
                            subject_.sequence, message.to, group));
        } else if (message.is_message("ACK") || message.is_message("NACK")) {
            add(message, weight - 1,
                fmt::format("{} {} it", message.node,
                            message.what == "ACK" ? "acknowledges" : "gives back"));
        } else if (message.answers != 0) {
            const std::string unsafe = message.is_message("ACK OK") ? not_written(message) : "";
            if (message.is_message("ACK OK") && !subject_.group.empty()) forget_what_was_before();
            add(message, weight,
                fmt::format("{} answers {}{}{}", message.node, message.what,
                            message.text.empty() ? "" : ": " + message.text, unsafe));
        }
    }

    // What goes wrong with a settled message does so after it was answered: how it was stored does not matter, nor who led.
    void forget_what_was_before() {
        for (Line& line : lines_) {
            if (line.is_of_cluster || line.weight <= STEP) line.weight = NOTHING;
        }
    }
    // What an ACK OK lacks: its record in the ledger must be on a majority of disks by then.
    std::string not_written(const TraceEvent& ack_ok) const {
        if (trace_.head.brokers.size() == 1) return {};  // nobody is sent the ledger
        if (ack_ok.logs.size() < 2) return ", and tells no other broker that it is settled";
        const LogSpan& record = ack_ok.logs.back();
        std::set<std::string> holders;
        for (const TraceEvent& event : trace_.events) {
            if (event.at_us > ack_ok.at_us) break;
            if (event.kind != TraceKind::SYNC || event.logs.front().log != record.log) continue;
            if (event.logs.front().last >= record.last) {
                holders.insert(event.node);
            } else {
                holders.erase(event.node);
            }
        }
        if (holders.size() >= majority()) return {};
        return ", with that written down on " + (holders.empty()
                                                     ? std::string("no disk")
                                                     : "the disk of " + join(holders) + " only");
    }

    void drop_nothing() {
        std::erase_if(lines_, [](const Line& line) { return line.weight == NOTHING; });
    }
    // A node that is struck in the same way again and again, while nothing else is to be told, is one line: the last.
    void merge_repeated() {
        std::map<std::string, std::size_t> struck;
        for (std::size_t i = 0; i < lines_.size(); ++i) {
            if (!lines_[i].is_of_cluster) {
                struck.clear();
                continue;
            }
            const auto [last, is_first] = struck.try_emplace(lines_[i].text, i);
            if (is_first) continue;
            lines_[i].count += lines_[last->second].count;
            lines_[last->second].weight = NOTHING;
            last->second = i;
        }
        drop_nothing();
    }
    std::vector<Reason> shortest() {
        if (leader_before_) lines_.push_back(*leader_before_);
        drop_nothing();
        std::stable_sort(lines_.begin(), lines_.end(),
                         [](const Line& a, const Line& b) { return a.at_us < b.at_us; });
        merge_repeated();
        while (lines_.size() > EXPLANATION_LINES_MAX) {
            // Of equal ones the oldest goes, but not where all began.
            const auto least =
                std::min_element(lines_.begin() + 1, lines_.end(),
                                 [](const Line& a, const Line& b) { return a.weight < b.weight; });
            lines_.erase(least);
        }
        std::vector<Reason> reasons;
        for (Line& line : lines_) {
            if (line.count > 1) line.text += fmt::format(" ({} times)", line.count);
            reasons.push_back({line.at_us, std::move(line.text)});
        }
        return reasons;
    }

    const Trace& trace_;
    const TraceEvent& violation_;
    Subject subject_;
    CausalPast past_;
    std::vector<Line> lines_;
    std::optional<Line> leader_before_;
    std::map<std::string, std::int64_t> leases_until_us_;
    std::map<std::string, std::uint64_t> bases_;    // by new leader: where its copy of the log ends
    std::vector<const TraceEvent*> failing_disks_;  // before the record
    bool is_published_ = false;
    bool is_committed_ = false;
    std::set<std::string> on_disk_;  // brokers that hold the record, come what may
    std::set<std::string> copied_;
    std::set<std::string> confirmed_;
    std::map<std::string, std::set<std::string>> receivers_;  // by sender
    std::map<std::string, std::size_t> copy_lines_;
    std::map<std::string, std::size_t> synced_lines_;
};

// Nothing if anything else has happened since.
std::vector<Reason> last_events_of_script(const Trace& trace, const TraceEvent& violation) {
    std::vector<Reason> reasons;
    for (const TraceEvent& event : trace.events) {
        if (&event == &violation) break;
        const std::size_t begin = event.what.find(SCRIPT_CLUSTER);
        if (begin == std::string::npos) {
            reasons.clear();
            continue;
        }
        reasons.push_back({event.at_us, event.what.substr(begin)});
        if (reasons.size() > EXPLANATION_LINES_MAX) reasons.erase(reasons.begin());
    }
    return reasons;
}

}  // namespace

std::vector<Reason> explain(const Trace& trace) {
    const auto violation =
        std::find_if(trace.events.begin(), trace.events.end(),
                     [](const TraceEvent& event) { return event.kind == TraceKind::VIOLATION; });
    if (violation == trace.events.end()) return {};
    const std::vector<Reason> of_script = last_events_of_script(trace, *violation);
    return of_script.empty() ? Story(trace, *violation).tell() : of_script;
}

}  // namespace mortar::sim
