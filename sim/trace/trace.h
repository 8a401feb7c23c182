// trace: what happened in a run, event by event, as JSON lines and for the picture.
// Shape:    a TraceEvent is one line; which fields it has follows from its kind (docs/simulator, "The trace"). Whoever watches a
//           cluster can fill one: the simulator does it by TraceRecorder and TraceProbe.
// Units:    *_us in microseconds of simulated time; NEVER_US: it did not happen, or has no end yet.
// Owns:     its events.
// Source:   design 6 (results).
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "core/base/ids.h"

namespace mortar::sim {

inline constexpr std::int64_t NEVER_US = -1;

enum class TraceKind : std::uint8_t {
    NODE,       // what becomes of a process: starts, serves, down, ...
    ROLE,       // a broker's part in its cluster, and the leader_epoch that goes with it
    LEASE,      // a leader may answer until then
    COMMIT,     // a leader knows that a log is committed up to here
    SYNC,       // a disk holds a log up to here, whatever happens
    PATH,       // no packet gets from one node to another, or again
    FAULT,      // of a nemesis
    MESSAGE,    // a frame between two nodes
    VIOLATION,  // a broken promise
};
std::string_view trace_kind_name(TraceKind kind);

// Records of one log, first to last. first 0: everything up to last.
struct LogSpan {
    PartitionKey log;
    std::uint64_t first = 0;
    std::uint64_t last = 0;
    std::uint64_t commit_seq = 0;  // APPEND: what its receiver may take for committed
    bool has(PartitionKey other, std::uint64_t sequence) const {
        return log == other && sequence != 0 && sequence >= first && sequence <= last;
    }
};

struct TraceEvent {
    TraceKind kind = TraceKind::NODE;
    std::int64_t at_us = 0;            // MESSAGE: its last byte was sent
    std::int64_t until_us = NEVER_US;  // LEASE, FAULT: its end; MESSAGE: its last byte was read
    std::string node;                  // MESSAGE: the sender
    std::string to;                    // MESSAGE, PATH
    std::string
        what;  // NODE, ROLE, PATH: the new state; FAULT: the family; MESSAGE: "PUB", "PUB OK"
    std::string text;  // more, in words
    std::vector<LogSpan> logs;
    std::string
        group;  // MESSAGE: of SUB, MSG, ACK, NACK and their answers; VIOLATION: that it is about
    std::uint64_t id = 0;          // MESSAGE: from 1
    std::uint64_t answers = 0;     // MESSAGE: the id of what was asked
    std::uint64_t connection = 0;  // MESSAGE
    std::uint64_t leader_epoch = 0;
    std::uint64_t producer_id = 0;
    std::uint64_t producer_seq = 0;
    std::uint64_t delivery_id = 0;
    std::uint64_t attempt = 0;
    std::uint64_t bytes = 0;  // MESSAGE: on the wire
    int checker = 0;          // VIOLATION

    bool has(PartitionKey log, std::uint64_t sequence) const;
    bool is_message(std::string_view name) const {
        return kind == TraceKind::MESSAGE && what == name;
    }
};

// A step on the way to a violation.
struct Reason {
    std::int64_t at_us = 0;
    std::string text;
};

// What belongs to the run as a whole: its first line.
struct TraceHead {
    std::uint64_t seed = 0;
    std::vector<std::string> brokers;
    std::vector<std::string> clients;
    std::map<std::string, std::uint64_t> parameters;
    std::string repeat;                 // the command that gives the same run
    std::vector<Reason> because;        // what led to the violation
    std::int64_t messages_from_us = 0;  // of a page: older ones are left out
};

// Without a line break; the text contains no '<', so that it may stand inside a page.
std::string trace_line(const TraceHead& head);
std::string trace_line(const TraceEvent& event);

class Trace {
  public:
    TraceHead head;
    std::vector<TraceEvent> events;

    TraceEvent& add(TraceEvent event) {
        events.push_back(std::move(event));
        return events.back();
    }
    // By time; of one instant commits first, the rest in the order in which it was added.
    void sort();
    // Calls each with every line, the head first.
    void lines(const std::function<void(const std::string&)>& each) const;
};

}  // namespace mortar::sim
