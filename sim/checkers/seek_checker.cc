// 33: after an acknowledged SEEK the group gets exactly the messages from its positions on, under every later leader.
// The liveness checker adds that it gets to the end.
#include <fmt/format.h>

#include <algorithm>
#include <unordered_set>

#include "core/base/assert.h"
#include "core/base/errors.h"
#include "sim/checkers/checkers.h"
#include "sim/checkers/subjects.h"

namespace mortar::sim {
namespace {

class SeekHolds : public Checker {
  public:
    SeekHolds(const WorldView& world, Violations& violations)
        : Checker(33, violations), world_(world) {}

    void on_query(const Query& query) override {
        const auto* seek = std::get_if<wire::Seek>(&query.request);
        if (seek == nullptr) return;
        Name& name = names_[{seek->group, seek->topic_id}];
        name.possible[query.id] = seek->positions;
        if (name.ids.empty()) return;
        for (auto& [key, cursor] : cursors_) {
            if (key.first == *name.ids.rbegin()) cursor.floor_at_seek = cursor.floor.value_or(0);
        }
    }
    void on_query_error(const Query& query, ErrorCode code) override {
        const auto* seek = std::get_if<wire::Seek>(&query.request);
        if (seek != nullptr && error_info(code).outcome != ErrorOutcome::UNKNOWN)
            names_[{seek->group, seek->topic_id}].possible.erase(query.id);
    }
    void on_query_ok(const Query& query, ByteSpan result) override {
        const auto* seek = std::get_if<wire::Seek>(&query.request);
        if (seek == nullptr) return;
        const GroupId group_id = wire::decode_seek_result(result)->group_id;
        judge(sought_.emplace(group_id, seek->positions).second, "each SEEK gives a new group_id",
              [&] {
                  return Seen{fmt::format("{} gets {} again", seek->group, group_id.value),
                              about(seek->group)};
              });
        Name& name = names_[{seek->group, seek->topic_id}];
        name.possible.erase(query.id);
        name.acknowledged = std::max(name.acknowledged, group_id);
        name.ids.insert(group_id);
    }
    void on_group_delete_sent(const std::string& group) override { deleted_.insert(group); }
    void on_group_delete_refused(const std::string& group) override { deleted_.extract(group); }
    void on_admin(const AdminRequest& admin) override {
        const DeclareRequest* request = admin.managing();
        if (request != nullptr && request->manage->policy.drops_unsettled)
            expiring_topics_.insert(request->name);
    }

    void on_msg(const MsgSent& msg) override {
        if (msg.is_last) cursor_of(msg.where).may_be_settled.insert(msg.sequence.value);
        const auto sought = sought_.find(msg.where.group_id);
        if (sought == sought_.end()) return;
        const wire::Position* position = find_position(sought->second, msg.where.key.partition);
        if (position == nullptr) return;
        expect(msg.sequence >= position->sequence,
               "a group gets nothing before the position of its SEEK", msg.where,
               msg.sequence.value, "is sent");
    }
    void on_msg_to_nobody(const GroupPartition& where, Sequence sequence) override {
        cursor_of(where).may_be_settled.insert(sequence.value);
    }
    void on_consumer_request(ConnId, const ConsumerRequest& request) override {
        if (request.kind == ConsumerRequest::Kind::ACK ||
            request.kind == ConsumerRequest::Kind::NACK)
            cursor_of(request.where).may_be_settled.insert(request.sequence.value);
    }

    void on_group_view(const GroupView& view) override {
        const auto found = names_.find({view.group, view.topic_id});
        if (found == names_.end()) return;
        Name& name = found->second;
        name.ids.insert(view.group_id);
        judge_identity(view, name);
        // The group of `dlq replay` holds nothing.
        const bool may_expire =
            expiring_topics_.contains(view.topic) || view.group.ends_with(DLQ_SUFFIX);
        for (const Delivery::PartitionState& state : view.partitions) {
            const GroupPartition where{view.group, {view.topic_id, state.partition}, view.group_id};
            const std::uint64_t start = view.start_after.at(state.partition.value).value;
            judge_kept(where, start, name, may_expire);
            Cursor& cursor = cursor_of(where);
            std::uint64_t floor = cursor.floor.value_or(start);
            for (; floor < state.ack_floor.value; ++floor) {
                if (state.skipped > 0)
                    floor = world_.pass_gap(where.key, floor + 1, state.ack_floor.value + 1) - 1;
                if (floor == state.ack_floor.value) break;
                expect(
                    cursor.may_be_settled.contains(floor + 1) || ++cursor.missed <= state.expired,
                    "a group gets every message from the position of its SEEK on", where, floor + 1,
                    "is settled, though no consumer has ended it");
            }
            cursor.floor = floor;
        }
    }

  private:
    using Positions = std::vector<wire::Position>;
    // The groups that have had one name on one topic.
    struct Name {
        std::map<std::uint64_t, Positions> possible;  // SEEKs with an unknown outcome, by query
        GroupId acknowledged;                         // the newest result of a SEEK
        std::set<GroupId> ids;
    };
    struct Cursor {
        std::unordered_set<std::uint64_t> may_be_settled;
        std::optional<std::uint64_t> floor;  // in the latest view
        std::uint64_t floor_at_seek = 0;     // when the latest SEEK of this group was sent
        std::uint64_t missed = 0;
    };

    static const wire::Position* find_position(const Positions& positions,
                                               PartitionIndex partition) {
        const auto found = std::ranges::find(positions, partition, &wire::Position::partition);
        return found == positions.end() ? nullptr : &*found;
    }
    static bool starts_at(const GroupView& view, const Positions& positions) {
        return std::ranges::all_of(positions, [&view](const wire::Position& position) {
            return position.partition.value < view.start_after.size() &&
                   view.start_after[position.partition.value].next() == position.sequence;
        });
    }
    Cursor& cursor_of(const GroupPartition& where) {
        return cursors_[{where.group_id, where.key.partition}];
    }
    void expect(bool holds, const char* promise, const GroupPartition& where,
                std::uint64_t sequence, const char* otherwise) {
        judge(holds, promise, [&] {
            return Seen{fmt::format("{} sequence {} {}", name_of(where), sequence, otherwise),
                        about(where, sequence)};
        });
    }

    void judge_identity(const GroupView& view, const Name& name) {
        const auto seen = [&view] {
            return Seen{fmt::format("{} has group_id {} in leader_epoch {}", view.group,
                                    view.group_id.value, view.leader_epoch.value),
                        about(view.group)};
        };
        if (world_.clocks_keep_margin && !view.lease_ended_at)
            judge(view.group_id >= name.acknowledged, "an acknowledged SEEK is never undone", seen);
        if (const auto sought = sought_.find(view.group_id); sought != sought_.end()) {
            judge(starts_at(view, sought->second), "a group starts at the positions of its SEEK",
                  seen);
        } else if (view.group_id > *name.ids.begin() && !deleted_.contains(view.group)) {
            MORTAR_SOMETIMES(true, "checker: a SEEK took effect without its OK");
            judge(std::ranges::any_of(
                      name.possible,
                      [&view](const auto& each) { return starts_at(view, each.second); }),
                  "a SEEK that was refused moves nothing", seen);
        }
    }

    // A SEEK with an unknown outcome may have made a group that was never seen.
    static std::optional<GroupId> replaced_by(GroupId group_id, const Name& name) {
        const auto at = name.ids.find(group_id);
        if (at == name.ids.begin()) return std::nullopt;
        const GroupId before = *std::prev(at);
        return before.next() == group_id || name.possible.empty() ? std::optional(before)
                                                                  : std::nullopt;
    }

    void judge_kept(const GroupPartition& where, std::uint64_t start, const Name& name,
                    bool may_expire) {
        const auto sought = sought_.find(where.group_id);
        const std::optional<GroupId> replaced = replaced_by(where.group_id, name);
        if (sought == sought_.end() ||
            find_position(sought->second, where.key.partition) != nullptr || !replaced ||
            deleted_.contains(where.group))
            return;
        const Cursor& old = cursors_[{*replaced, where.key.partition}];
        if (!old.floor) return;
        MORTAR_SOMETIMES(start > 0, "checker: a SEEK keeps the place in a partition");
        const char* const promise =
            "a partition without a position continues at its first unsettled message";
        // Retention goes on expiring messages for the old group until the SEEK is committed. The new group may still get those.
        for (std::uint64_t sequence = start + 1; sequence <= *old.floor; ++sequence) {
            expect((may_expire || world_.is_gap(where.key, sequence)) &&
                       sequence > old.floor_at_seek && !old.may_be_settled.contains(sequence),
                   promise, where, sequence, "was settled, and comes again");
        }
        for (std::uint64_t sequence = *old.floor + 1; sequence <= start && !may_expire; ++sequence)
            expect(old.may_be_settled.contains(sequence) || world_.is_gap(where.key, sequence),
                   promise, where, sequence, "is skipped");
    }

    const WorldView& world_;
    std::map<std::pair<std::string, TopicId>, Name> names_;  // that some SEEK has given
    std::map<GroupId, Positions> sought_;                    // by the result of the SEEK
    std::map<std::pair<GroupId, PartitionIndex>, Cursor> cursors_;
    std::multiset<std::string> deleted_;  // once for each request that was not refused
    std::set<std::string> expiring_topics_;
};

}  // namespace

std::unique_ptr<Checker> make_seek_checker(const WorldView& world, Violations& violations) {
    return std::make_unique<SeekHolds>(world, violations);
}

}  // namespace mortar::sim
