#include "core/partition/lost_markers.h"

#include <algorithm>
#include <tuple>

namespace mortar {
namespace {

using Next = Sequel::Next;

// How strong a transaction's claim to a marker in the hole is.
enum class Claim : std::uint8_t {
    CERTAIN,
    NO_LATER_MARKER,
    LATER_MARKER,  // which may be its own
    LATER_HOLE,    // before its producer's next record
};

Claim claim_of(const Interrupted& each, const Hole& hole) {
    if (each.ends_here.value_or(false)) return Claim::CERTAIN;
    if (each.sequel.last_lost > hole.last) return Claim::LATER_HOLE;
    if (each.sequel.next == Next::BATCH_OF_NEW_GENERATION) return Claim::CERTAIN;
    return each.sequel.is_commit.has_value() ? Claim::LATER_MARKER : Claim::NO_LATER_MARKER;
}

// The number of the hole's sequences that are not known to have held something else.
std::uint64_t room_in(const Hole& hole, const std::vector<Interrupted>& transactions) {
    std::uint64_t taken = 0;
    for (const Interrupted& each : transactions) {
        if (each.sequel.hole_count == 1) taken += each.sequel.own_lost_count;
        if (claim_of(each, hole) == Claim::CERTAIN) ++taken;
    }
    return hole.count() - std::min(taken, hole.count());
}

bool goes_on(const Interrupted& each, const Hole& hole, std::uint64_t room) {
    const Sequel& sequel = each.sequel;
    if (each.ends_here.has_value()) return !*each.ends_here;
    if (claim_of(each, hole) == Claim::CERTAIN) return false;
    if (room == 0) return true;
    if (sequel.next == Next::BATCH) return sequel.own_lost_count == sequel.lost_count;
    if (sequel.next != Next::MARKER) return false;
    // If that marker were the next transaction's, a batch would be lost as well as a marker.
    return each.is_commit == sequel.is_commit || (sequel.hole_count == 1 && room == 1);
}

// Without a marker, a transaction shares the outcome of its producer's next one.
MarkerChoice::Verdict leave_open(const Interrupted& each) {
    const bool is_right = each.is_commit.has_value() && each.is_commit == each.sequel.is_commit &&
                          !each.sequel.has_hole_after_next;
    return {each.open, false, each.sequel.is_commit.value_or(false), !is_right};
}

}  // namespace

MarkerChoice choose_markers(const Hole& hole, const std::vector<Interrupted>& transactions) {
    const std::uint64_t room = room_in(hole, transactions);
    std::vector<Interrupted> ending = transactions;
    std::erase_if(ending, [&](const Interrupted& each) { return goes_on(each, hole, room); });
    // Among equal claims, the markers go first to those that would otherwise expose aborted messages.
    const auto may_expose = [](const Interrupted& each) {
        return !each.is_commit.value_or(false) && each.sequel.next != Next::NOTHING &&
               each.sequel.is_commit.value_or(true);
    };
    std::ranges::stable_sort(ending, {}, [&](const Interrupted& each) {
        return std::tuple(claim_of(each, hole), !may_expose(each), !each.is_commit.has_value());
    });
    MarkerChoice choice;
    for (const Interrupted& each : ending) {
        if (choice.verdicts.size() < hole.count()) {
            choice.verdicts.push_back(
                {each.open, true, each.is_commit.value_or(false), !each.is_commit.has_value()});
            continue;
        }
        choice.verdicts.push_back(leave_open(each));
        const Claim claim = claim_of(each, hole);
        if (may_expose(each) && claim != Claim::LATER_HOLE &&
            claim == claim_of(ending[hole.count() - 1], hole))
            choice.has_room = false;
    }
    return choice;
}

}  // namespace mortar
