#include "sim/cli/list.h"

#include <fmt/format.h>

#include "sim/base/checker_names.h"
#include "sim/base/params.h"
#include "sim/base/rare_events.h"
#include "sim/run/run.h"

namespace mortar::sim {
namespace {

using Rows = std::vector<std::pair<std::string, std::string>>;

Rows workload_help() {
    return {
        {"producers",
         "publish unique payloads in bursts, with and without producer_id, then flush"},
        {"consumers",
         "settle what they get; NACK, acknowledge twice, leave, stall and die as drawn"},
        {"churn", "clients that create topics and groups, use them, and delete them while in use"},
        {"hostile",
         "clients that break the rules: noise, lengths that cannot be, frames that never end"},
        {"intruder",
         "a client that poses as a peer without the key, and publishes into the ledger"},
        {"operator", "orderly restarts and jumps of the wall clock"},
        {"the end",
         "faults heal, groups drain, copies are compared, all brokers are asked to stop"}};
}

std::string format_rows(const Rows& rows) {
    std::string text;
    for (const auto& [name, meaning] : rows)
        text += fmt::format("  {:<26} {}\n", name, meaning);
    return text;
}

std::string nemeses() {
    return "nemeses (--nemesis a,b; a swarm draws some of them):\n" + format_rows(nemesis_help());
}
std::string workload() {
    return "workload (its numbers are parameters):\n" + format_rows(workload_help());
}
std::string parameters() {
    std::string text =
        "parameters (--set name=value pins one; how it is drawn else, what it may be):\n";
    for (const Params::HelpPart& part : Params::help())
        text += " " + part.title + "\n" + format_rows(part.rows);
    return text;
}
std::string checkers() {
    Rows rows;
    for (const CheckerInfo& checker : checker_list())
        rows.emplace_back(fmt::format("{:<2} {}", checker.number, checker.name), checker.invariant);
    return "checkers (a run uses those that its cluster and workload can reach):\n" +
           format_rows(rows);
}
std::string rare() {
    std::string text = fmt::format(
        "rare events (expected within {} swarm seeds: 1 = of one broker, 3 = of three, w = with "
        "wide=1):\n",
        RARE_EVENT_SEEDS);
    for (const RareEvent& event : rare_events()) {
        text += fmt::format("  {}{} {}\n      {}\n", event.is_of_one() ? '1' : ' ',
                            event.is_of_three()               ? '3'
                            : event.of == RareEvent::Of::WIDE ? 'w'
                                                              : ' ',
                            event.name, event.meaning);
    }
    return text;
}

}  // namespace

std::string list_text(const std::string& section) {
    static constexpr std::pair<const char*, std::string (*)()> SECTIONS[] = {
        {"nemeses", nemeses},   {"workload", workload}, {"parameters", parameters},
        {"checkers", checkers}, {"rare", rare},
    };
    std::string text;
    for (const auto& [name, format] : SECTIONS) {
        if (!section.empty() && section != name) continue;
        text += (text.empty() ? "" : "\n") + format();
    }
    return text;
}

}  // namespace mortar::sim
