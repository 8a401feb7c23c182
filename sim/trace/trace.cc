#include "sim/trace/trace.h"

#include <algorithm>
#include <utility>

#include "core/base/json.h"
#include "core/replica/replicated_log.h"
#include "sim/base/checker_names.h"

namespace mortar::sim {
namespace {

// A '<' could end the script element that the line stands in.
std::string fit_for_a_page(const std::string& line) {
    if (line.find('<') == std::string::npos) return line;
    std::string text;
    for (const char c : line) {
        if (c == '<') {
            text += "\\u003c";
        } else {
            text += c;
        }
    }
    return text;
}

void write_strings(JsonWriter& json, std::string_view name, const std::vector<std::string>& texts) {
    json.key(name).begin_array();
    for (const std::string& text : texts)
        json.string(text);
    json.end_array();
}

// What an event does not have is left out.
class Line {
  public:
    explicit Line(std::string_view kind) { json_.begin_object().key("event").string(kind); }
    Line& time(std::string_view name, std::int64_t us) {
        if (us != NEVER_US) json_.key(name).number(static_cast<std::uint64_t>(us));
        return *this;
    }
    Line& text(std::string_view name, std::string_view text) {
        if (!text.empty()) json_.key(name).string(text);
        return *this;
    }
    Line& number(std::string_view name, std::uint64_t value) {
        if (value != 0) json_.key(name).number(value);
        return *this;
    }
    // Many readers of JSON know no whole numbers above 2^53.
    Line& large(std::string_view name, std::uint64_t value) {
        return value == 0 ? *this : text(name, std::to_string(value));
    }
    Line& logs(const std::vector<LogSpan>& spans) {
        if (spans.empty()) return *this;
        json_.key("logs").begin_array();
        for (const LogSpan& span : spans) {
            json_.begin_object().key("log").string(log_name(span.log));
            number("first", span.first).number("last", span.last);
            number("commit_seq", span.commit_seq);
            json_.end_object();
        }
        json_.end_array();
        return *this;
    }
    std::string end() {
        json_.end_object();
        return fit_for_a_page(line_);
    }

  private:
    std::string line_;
    JsonWriter json_{line_};
};

std::string message_line(const TraceEvent& event) {
    return Line("message")
        .number("id", event.id)
        .text("message", event.what)
        .text("from", event.node)
        .text("to", event.to)
        .time("sent_us", event.at_us)
        .time("received_us", event.until_us)
        .logs(event.logs)
        .number("answers", event.answers)
        .text("group", event.group)
        .number("leader_epoch", event.leader_epoch)
        .large("producer_id", event.producer_id)
        .number("producer_seq", event.producer_seq)
        .large("delivery_id", event.delivery_id)
        .number("attempt", event.attempt)
        .text("text", event.text)
        .number("connection", event.connection)
        .number("bytes", event.bytes)
        .end();
}

}  // namespace

std::string_view trace_kind_name(TraceKind kind) {
    static constexpr std::string_view NAMES[] = {"node", "role",  "lease",   "commit",   "sync",
                                                 "path", "fault", "message", "violation"};
    return NAMES[static_cast<std::size_t>(kind)];
}

bool TraceEvent::has(PartitionKey log, std::uint64_t sequence) const {
    return std::any_of(logs.begin(), logs.end(),
                       [&](const LogSpan& span) { return span.has(log, sequence); });
}

std::string trace_line(const TraceHead& head) {
    std::string line;
    JsonWriter json(line);
    json.begin_object().key("event").string("run").key("seed").number(head.seed);
    write_strings(json, "brokers", head.brokers);
    write_strings(json, "clients", head.clients);
    json.key("parameters").begin_object();
    for (const auto& [name, value] : head.parameters)
        json.key(name).number(value);
    json.end_object().key("repeat").string(head.repeat);
    json.key("because").begin_array();
    for (const Reason& reason : head.because) {
        json.begin_object().key("at_us").number(static_cast<std::uint64_t>(reason.at_us));
        json.key("text").string(reason.text).end_object();
    }
    json.end_array();
    if (head.messages_from_us != 0)
        json.key("messages_from_us").number(static_cast<std::uint64_t>(head.messages_from_us));
    json.end_object();
    return fit_for_a_page(line);
}

std::string trace_line(const TraceEvent& event) {
    if (event.kind == TraceKind::MESSAGE) return message_line(event);
    return Line(trace_kind_name(event.kind))
        .time("at_us", event.at_us)
        .time("until_us", event.until_us)
        .text("node", event.node)
        .text("to", event.to)
        .text("what", event.what)
        .number("leader_epoch", event.leader_epoch)
        .logs(event.logs)
        .number("checker", static_cast<std::uint64_t>(event.checker))
        .text("checker_name", event.checker == 0 ? "" : std::string(checker_name(event.checker)))
        .text("text", event.text)
        .end();
}

void Trace::sort() {
    // That something is committed is seen after the step in which the broker learned and answered it: it goes before that
    // answer, and behind the sync that it may have come of.
    const auto place = [](const TraceEvent& event) {
        return std::tuple(event.at_us, event.kind != TraceKind::SYNC,
                          event.kind != TraceKind::COMMIT);
    };
    std::stable_sort(events.begin(), events.end(),
                     [&](const TraceEvent& a, const TraceEvent& b) { return place(a) < place(b); });
}

void Trace::lines(const std::function<void(const std::string&)>& each) const {
    each(trace_line(head));
    for (const TraceEvent& event : events)
        each(trace_line(event));
}

}  // namespace mortar::sim
