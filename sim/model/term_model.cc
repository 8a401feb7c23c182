#include "sim/model/term_model.h"

#include <algorithm>

namespace mortar::sim::model {
namespace {

constexpr unsigned DELIVERY_ID_COUNTER_BITS = 40;
constexpr Time PROPOSAL_RETRY = SECOND;

}  // namespace

// --- groups and members

void TermModel::on_group_opened(const GroupHistory& identity, std::uint64_t previous_member_count) {
    const auto [entry, is_new] = history_.groups.try_emplace(identity.id, identity);
    GroupHistory& group = entry->second;
    // Added partitions start at their beginning. A deposed leader may not know of them.
    std::vector<std::uint64_t> start_after = identity.start_after;
    start_after.resize(std::max(start_after.size(), group.start_after.size()));
    group.start_after.resize(start_after.size());
    while (group.partitions.size() < group.start_after.size()) {
        const auto journal = std::make_shared<Journal>();
        journal->committed.next_first = group.start_after[group.partitions.size()] + 1;
        group.partitions.emplace_back().journal = journal;
    }
    if (is_new) check_start(group);
    context_.expect(group.name == identity.name && group.topic == identity.topic &&
                        group.start_after == start_after,
                    "G2: a group keeps its topic and its start", {identity.name},
                    "group {} has changed", identity.id);
    groups_.try_emplace(identity.id, context_, group, joins_[group.name],
                        is_loaded_ ? 0 : previous_member_count);
}

void TermModel::check_start(const GroupHistory& group) {
    const bool may_start_late = history_.start_policies.contains({group.name, true}) ||
                                history_.sought.contains(group.name);
    for (std::uint64_t index = 0; index < group.start_after.size(); ++index) {
        // A new leader may not have heard yet how much is committed.
        const std::uint64_t end =
            is_loaded_ ? context_.host().log_end(group.topic, index).value_or(UINT64_MAX)
                       : UINT64_MAX;
        context_.expect(group.start_after[index] <=
                            std::max(may_start_late ? end : 0,
                                     context_.host().trimmed_through(group.topic, index)),
                        "G2: a group starts at the beginning, or with LATEST at the end",
                        {group.name, group.topic, index}, "it starts after {}",
                        group.start_after[index]);
    }
}

void TermModel::on_restored(std::uint64_t group, const Progress& progress) {
    groups_.at(group).restore(progress);
}

GroupModel* TermModel::find_group(const std::string& name) {
    for (auto& [id, group] : groups_) {
        if (!group.is_deleted() && group.history().name == name) return &group;
    }
    return nullptr;
}

PartitionModel* TermModel::find_partition(std::uint64_t group, std::uint64_t partition) {
    const auto found = groups_.find(group);
    const bool exists = found != groups_.end() && !found->second.is_deleted() &&
                        partition < found->second.partitions().size();
    context_.expect(exists, "T4: nothing happens in a deleted group", {}, "group {}, partition {}",
                    group, partition);
    return exists ? &found->second.partitions()[partition] : nullptr;
}

void TermModel::on_group_deleted(std::uint64_t group, bool is_topic_deleted) {
    GroupModel& deleted = groups_.at(group);
    deleted.mark_deleted();
    while (!deleted.members().empty()) {
        const std::shared_ptr<Member> member = deleted.members().begin()->second;
        member->state.end(is_topic_deleted ? MemberModel::End::TOPIC_DELETED
                                           : MemberModel::End::GROUP_DELETED);
        if (is_topic_deleted) {
            sessions_.at(member->state.connection())
                .of_deleted_topics.insert(member->state.subscription());
        }
        forget(member);
    }
}

void TermModel::set_aside(std::uint64_t group) {
    const auto found = groups_.find(group);
    if (found == groups_.end()) return;
    found->second.mark_deleted();
    while (!found->second.members().empty())
        forget(std::shared_ptr(found->second.members().begin()->second));
    for (auto& [connection, session] : sessions_) {
        std::erase_if(session.pending, [group](const auto& each) {
            return each.second.member != nullptr && each.second.member->state.group().id == group;
        });
    }
}

void TermModel::on_response_set_aside(Connection connection, std::uint64_t slot, bool is_pull) {
    Session& session = sessions_[connection];
    session.pending.erase(slot);
    if (is_pull) end_pulls(session, slot);
}

void TermModel::forget(const std::shared_ptr<Member>& member) {
    sessions_.at(member->state.connection()).members.erase(member->state.subscription());
    groups_.at(member->state.group().id).remove(*member);
}

void TermModel::on_expelled(std::uint64_t member) {
    const auto found = members_.find(member);
    if (!context_.expect(found != members_.end() && !found->second->state.ended(),
                         "G3: only a member is expelled", {}, "member {}", member))
        return;
    MemberModel& state = found->second->state;
    // Of a connection that is closing the model does not see when PULLs end.
    if (sessions_.at(state.connection()).is_closing) {
        state.end(MemberModel::End::EXPELLED);
    } else {
        state.on_expelled();
    }
    forget(found->second);
}

void TermModel::on_closed(Connection connection, bool is_excused) {
    Session& session = sessions_[connection];
    const Host& host = context_.host();
    if (!session.members.empty()) {
        const Place where = session.members.begin()->second->state.place();
        context_.expect(is_excused || !(session.is_sent_away || host.is_told_to_stop()),
                        "D3: a disconnection that the broker causes is no failure", where,
                        "it counts one although {}",
                        session.is_sent_away ? "it sent the client away" : "it is stopping");
        context_.expect(!is_excused || session.is_sent_away || host.is_stopping() ||
                            host.has_just_revoked() || host.has_just_changed_members(),
                        "D3: a member that disconnects without LEAVE fails its lowest message",
                        where, "the broker takes it for its own doing");
    }
    while (!session.members.empty()) {
        const std::shared_ptr<Member> member = session.members.begin()->second;
        member->state.end(is_excused ? MemberModel::End::DISMISSED
                                     : MemberModel::End::DISCONNECTED);
        forget(member);
    }
    for (const auto& [slot, pending] : session.pending) {
        if (const auto* subscribe = std::get_if<Subscribe>(&pending.request))
            joins_[subscribe->group].has_unseen = true;
    }
    sessions_.erase(connection);
}

void TermModel::on_proposal_ended(bool has_failed) {
    --proposal_count_;
    if (has_failed) proposal_failed_at_ = context_.now();
}

// --- frames

void TermModel::on_delivery(Connection connection, const Delivery& delivery) {
    const Place where{{}, delivery.topic, delivery.partition, delivery.sequence};
    const Session& session = sessions_[connection];
    const auto member = session.members.find(delivery.subscription);
    if (!context_.expect(member != session.members.end(), "G5: an ended member is sent nothing",
                         where, "a MSG for subscription {}", delivery.subscription))
        return;
    context_.expect(delivery.delivery_id > last_delivery_id_ &&
                        delivery.delivery_id >> DELIVERY_ID_COUNTER_BITS == context_.leader_epoch(),
                    "D8: delivery_id is the leader epoch and a rising counter", where,
                    "{} follows {} in epoch {}", delivery.delivery_id, last_delivery_id_,
                    context_.leader_epoch());
    last_delivery_id_ = delivery.delivery_id;
    member->second->pulls.on_delivery(delivery);
}

void TermModel::on_notice(Connection connection, const Notice& notice) {
    const auto found = members_.find(notice.member);
    if (!context_.expect(found != members_.end() && !found->second->state.ended() &&
                             found->second->state.connection() == connection &&
                             notice.id > last_notice_,
                         "G5: a NOTICE has a new id and goes to a member", {},
                         "NOTICE {} for member {}", notice.id, notice.member))
        return;
    last_notice_ = notice.id;
    const GroupHistory& group = found->second->state.group();
    groups_.at(group.id).on_notice(notice, *found->second);
}

// --- logs

void TermModel::on_read_started(std::uint64_t member) {
    members_.at(member)->pulls.on_read_started();
}

void TermModel::on_paced(std::uint64_t member, Time pause) {
    members_.at(member)->pulls.on_paced(pause);
}

void TermModel::on_read_ended(std::uint64_t member, std::uint64_t partition,
                              const std::vector<Record>* records) {
    Member& reader = *members_.at(member);
    reader.pulls.on_read_ended(partition, records != nullptr);
    if (records == nullptr) return;
    for (const Record& record : *records) {
        groups_.at(reader.state.group().id).partitions().at(partition).on_read(record);
        if (record.death) check_dead_letter(reader, partition, record);
    }
}

void TermModel::check_dead_letter(const Member& reader, std::uint64_t partition,
                                  const Record& record) {
    const Death& death = *record.death;
    if (history_.set_aside.contains(death.group)) return;
    const std::uint64_t topic = reader.state.group().topic;
    const Place where{{}, topic, partition, record.sequence};
    const char* const rule = "L1: a dead letter keeps its message and tells how it died";
    const auto group = history_.groups.find(death.group);
    if (!context_.expect(group != history_.groups.end() && group->second.topic == death.topic &&
                             death.topic + 1 == topic && death.partition == partition,
                         rule, where, "it names group {} and partition {}/{}", death.group,
                         death.topic, death.partition))
        return;
    const PartitionHistory& source = group->second.partitions.at(partition);
    if (!context_.expect(
            source.deaths.contains({death.sequence, death.failures}) &&
                death.is_rejected == (death.failures < context_.settings().max_attempts),
            rule, where, "it says that {} was {} after {} failures", death.sequence,
            death.is_rejected ? "rejected" : "given up", death.failures))
        return;
    const Record& original = source.records.at(death.sequence);
    context_.expect(
        death.original_digest == original.content.digest && record.hops == original.hops + 1, rule,
        where, "it has other bytes than {}, or {} hops after {}", death.sequence, record.hops,
        original.hops);
}

void TermModel::on_appended(const LedgerEntry& entry, std::uint64_t mark) {
    PartitionModel* partition = find_partition(entry.group, entry.partition);
    if (partition == nullptr) return;
    uncommitted_.push_back({mark, &groups_.at(entry.group), partition});
    if (!partition->on_appended(entry)) return;
    Session& session = sessions_[last_request_.first];
    const auto pending = session.pending.find(last_request_.second);
    if (context_.expect(pending != session.pending.end() && pending->second.partition == partition,
                        "D1, D4: an ACK or NACK gets its response after its commit",
                        partition->place(entry.sequence), "it got one before it was written"))
        pending->second.mark = mark;
}

void TermModel::on_committed(std::uint64_t mark) {
    committed_mark_ = mark;
    for (; !uncommitted_.empty() && uncommitted_.front().mark <= mark; uncommitted_.pop_front()) {
        if (!uncommitted_.front().group->is_deleted())
            uncommitted_.front().partition->on_committed();
    }
}

void TermModel::check_timers() {
    if (!is_loaded_ || !context_.is_awake()) return;
    const bool is_changing =
        proposal_count_ > 0 ||
        (proposal_failed_at_ && !context_.is_late(*proposal_failed_at_ + PROPOSAL_RETRY));
    bool is_moving = false;
    for (auto& [id, group] : groups_) {
        is_moving =
            is_moving || (!group.is_deleted() &&
                          std::ranges::any_of(group.partitions(), &PartitionModel::is_moving));
    }
    for (auto& [id, group] : groups_) {
        if (group.is_deleted()) continue;
        for (PartitionModel& partition : group.partitions())
            partition.check_timers(is_moving);
        if (!is_changing) group.check_assignment();
    }
    for (auto& [connection, session] : sessions_) {
        if (session.is_closing) continue;
        for (const auto& [subscription, member] : session.members) {
            member->state.check_timers();
            member->pulls.check_timers();
        }
        check_pending(session);
    }
}

}  // namespace mortar::sim::model
