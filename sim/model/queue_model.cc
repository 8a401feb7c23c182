#include "sim/model/queue_model.h"

#include <algorithm>
#include <cstdlib>

namespace mortar::sim::model {
namespace {

// A worker that was woken has this long before the next one is woken too.
constexpr Time WORKER_TURN = 5 * MILLISECOND;
constexpr Time QUEUE_READ_RETRY = SECOND;
constexpr std::uint64_t FULL_SOCKET_BYTES = std::uint64_t{1} << 20;
// A member that asks for less has chosen its credit.
constexpr std::uint64_t LIBRARY_CREDIT = 256;

// 0 for a request that names none.
std::uint64_t subscription_of(const Request& request) {
    return std::visit(
        [](const auto& each) -> std::uint64_t {
            if constexpr (requires { each.from; }) return each.from.subscription;
            if constexpr (requires { each.subscription; }) return each.subscription;
            return 0;
        },
        request);
}

}  // namespace

// --- groups

void QueueModel::on_group_opened(const QueueGroup& identity, bool follows) {
    if (groups_.try_emplace(identity.id, Group{identity, follows, {}, {}}).second)
        on_configured(identity.id, identity.policy);
}

void QueueModel::on_configured(std::uint64_t group, const QueuePolicy& policy) {
    Group& changed = groups_.at(group);
    changed.policy = policy;
    changed.shortest_lease = std::min(changed.shortest_lease, policy.lease);
    changed.longest_lease = std::max(changed.longest_lease, policy.lease);
    end_waits(changed);
}

void QueueModel::on_restored(std::uint64_t group, const Progress& progress) {
    Group* restored = followed(group);
    if (restored == nullptr) return;
    const std::uint64_t index = restored->partitions.size();
    restored->partitions.emplace_back(context_, *restored, index, history_[{group, index}],
                                      progress);
}

void QueueModel::on_group_deleted(std::uint64_t group) {
    Group& deleted = groups_.at(group);
    deleted.is_followed = false;
    deleted.name.clear();
}

QueueModel::Group* QueueModel::followed(std::uint64_t group) {
    const auto found = groups_.find(group);
    return found != groups_.end() && found->second.is_followed ? &found->second : nullptr;
}

QueuePartition* QueueModel::find_partition(std::uint64_t group, std::uint64_t partition) {
    Group* found = followed(group);
    return found != nullptr && partition < found->partitions.size() ? &found->partitions[partition]
                                                                    : nullptr;
}

// --- members

std::shared_ptr<QueueModel::Worker> QueueModel::find_member(Connection connection,
                                                            std::uint64_t subscription) const {
    const auto session = sessions_.find(connection);
    if (session == sessions_.end()) return nullptr;
    const auto found = session->second.members.find(subscription);
    return found == session->second.members.end() ? nullptr : found->second;
}

QueueModel::Worker* QueueModel::find_member(std::uint64_t member) const {
    const auto found = members_.find(member);
    return found == members_.end() ? nullptr : found->second.get();
}

std::uint64_t QueueModel::group_of_member(std::uint64_t member) const {
    const Worker* worker = find_member(member);
    return worker == nullptr ? 0 : worker->group;
}

std::uint64_t QueueModel::group_of_subscription(Connection connection,
                                                std::uint64_t subscription) const {
    const std::shared_ptr<Worker> worker = find_member(connection, subscription);
    return worker == nullptr ? 0 : worker->group;
}

std::uint64_t QueueModel::group_of(Connection connection, const Request& request) const {
    if (const auto* confirm = std::get_if<Confirm>(&request)) return confirm->group;
    const auto* subscribe = std::get_if<Subscribe>(&request);
    if (subscribe == nullptr) return group_of_subscription(connection, subscription_of(request));
    for (auto each = groups_.rbegin(); each != groups_.rend(); ++each) {
        if (each->second.name == subscribe->group) return each->first;
    }
    return 0;
}

const Request* QueueModel::find_request(Connection connection, std::uint64_t slot) const {
    const auto session = sessions_.find(connection);
    if (session == sessions_.end()) return nullptr;
    const auto found = session->second.pending.find(slot);
    return found == session->second.pending.end() ? nullptr : &found->second.request;
}

void QueueModel::add_member(Connection connection, const Subscribe& request,
                            const Subscribed& result) {
    const auto worker = std::make_shared<Worker>();
    worker->name = fmt::format("member {}", result.as.member);
    worker->group = group_of(connection, request);
    worker->connection = connection;
    worker->renews = request.renews;
    worker->credit_count =
        request.credit_count != 0 ? request.credit_count : context_.settings().default_credit_count;
    worker->has_chosen_credit = request.credit_count != 0 &&
                                (request.wants_shared || request.credit_count < LIBRARY_CREDIT);
    sessions_[connection].members[result.as.subscription] = members_[result.as.member] = worker;
    if (Group* group = followed(worker->group)) group->workers.push_back(worker);
}

void QueueModel::end_worker(Worker& worker) {
    worker.has_ended = true;
    if (Group* group = followed(worker.group))
        std::erase_if(group->workers,
                      [&worker](const auto& each) { return each.get() == &worker; });
}

void QueueModel::on_closing(Connection connection) {
    for (const auto& [subscription, worker] : sessions_[connection].members)
        worker->is_unheard = true;
}

void QueueModel::on_closed(Connection connection) {
    for (const auto& [subscription, worker] : sessions_[connection].members)
        end_worker(*worker);
    sessions_.erase(connection);
}

void QueueModel::on_expelled(std::uint64_t member) {
    if (Worker* worker = find_member(member)) end_worker(*worker);
}

void QueueModel::on_notice(const Notice& notice) {
    Worker* worker = find_member(notice.member);
    if (worker == nullptr || followed(worker->group) == nullptr) return;
    if (notice.is_revoke) {
        std::erase_if(worker->assignments,
                      [&notice](const auto& each) { return each.second == notice.partition; });
        worker->served.erase(notice.partition);
        worker->revoked.insert(notice.partition);
        worker->wait.reset();
    } else {
        worker->assignments[notice.id] = notice.partition;
        worker->revoked.erase(notice.partition);
    }
}

void QueueModel::on_confirm(Session& session, const Confirm& request) {
    for (const auto& [subscription, worker] : session.members) {
        const auto assigned = worker->assignments.extract(request.notice);
        if (!assigned.empty() && !request.is_error) worker->served.insert(assigned.mapped());
    }
}

void QueueModel::on_worker_added(std::uint64_t group, std::uint64_t partition, std::uint64_t number,
                                 const std::string& name, std::function<bool()> is_waiting) {
    Group* joined = followed(group);
    if (joined == nullptr) return;
    const bool is_native = joined->policy.sharing != Sharing::KAFKA;
    const auto member =
        is_native ? members_.find(std::strtoull(name.c_str(), nullptr, 10)) : members_.end();
    const auto worker = member != members_.end() ? member->second : std::make_shared<Worker>();
    if (!is_native) {
        worker->name = name;
        worker->group = group;
        worker->served = {partition};
        worker->is_share_waiting = std::move(is_waiting);
        joined->workers.push_back(worker);
    }
    joined->partitions.at(partition).add_holder(number, worker);
}

void QueueModel::on_worker_leaving(std::uint64_t group, std::uint64_t partition,
                                   std::uint64_t number, bool is_clean) {
    Group* left = followed(group);
    if (left == nullptr) return;
    QueuePartition& source = left->partitions.at(partition);
    if (left->policy.sharing == Sharing::KAFKA) {
        const LeaseHolder* holder = source.holders().at(number).get();
        std::erase_if(left->workers, [holder](const auto& each) { return each.get() == holder; });
    }
    source.on_leaving(number, is_clean);
    for (const auto& worker : left->workers) {
        if (!worker->pull) continue;
        worker->pull->worker_count =
            std::min<std::uint64_t>(worker->pull->worker_count, source.holders().size());
    }
}

// --- requests

void QueueModel::on_request(Connection connection, std::uint64_t slot, const Request& request) {
    const std::shared_ptr<Worker> worker = find_member(connection, subscription_of(request));
    sessions_[connection].pending.insert_or_assign(slot, Pending{request, worker});
    last_request_ = {connection, slot};
    if (worker == nullptr || followed(worker->group) == nullptr) return;
    if (const auto* pull = std::get_if<Pull>(&request)) {
        if (!worker->pull) start_pull(*worker, slot, *pull);
    } else if (const auto* settle = std::get_if<Settle>(&request)) {
        QueuePartition* partition = find_partition(worker->group, settle->partition);
        if (partition == nullptr) return;
        partition->on_settle(*settle);
        sessions_[connection].pending.at(slot).is_known_delivery =
            partition->is_known_delivery(*settle);
    } else if (const auto* heartbeat = std::get_if<Heartbeat>(&request)) {
        if (heartbeat->leaves) end_worker(*worker);
    }
}

void QueueModel::start_pull(Worker& worker, std::uint64_t slot, const Pull& request) {
    Pulling& pull = worker.pull.emplace(Pulling{slot, request.min_bytes == 0, 0, UINT64_MAX});
    for (const QueuePartition& partition : groups_.at(worker.group).partitions) {
        pull.settled_count += partition.settled_count();
        pull.worker_count = std::min<std::uint64_t>(pull.worker_count, partition.holders().size());
    }
}

void QueueModel::on_response(Connection connection, std::uint64_t slot, const Response& response) {
    Session& session = sessions_[connection];
    const auto entry = session.pending.extract(slot);
    if (entry.empty()) return;
    const Pending& pending = entry.mapped();
    if (const auto* result = std::get_if<Subscribed>(&response.result))
        return add_member(connection, std::get<Subscribe>(pending.request), *result);
    if (const auto* confirm = std::get_if<Confirm>(&pending.request);
        confirm && response.code == OK)
        return on_confirm(session, *confirm);
    Group* group = pending.worker == nullptr ? nullptr : followed(pending.worker->group);
    if (group == nullptr) return;
    Worker& worker = *pending.worker;
    if (worker.pull && worker.pull->slot == slot) {
        check_waits(*group);
        worker.pull.reset();
        worker.wait.reset();
    } else if (std::holds_alternative<Settle>(pending.request)) {
        judge_settle(pending, response.code);
    } else if (const auto* window = std::get_if<Window>(&response.result)) {
        worker.credit_count = window->count;
    } else if (std::holds_alternative<Heartbeat>(pending.request) && response.code == OK) {
        if (worker.renews && !worker.has_ended) worker.renewed_at = context_.now();
    }
}

void QueueModel::judge_settle(const Pending& pending, Code code) {
    const auto& request = std::get<Settle>(pending.request);
    QueuePartition* partition = find_partition(pending.worker->group, request.partition);
    if (partition == nullptr) return;
    context_.expect(QueueRule::ACCOUNTING, code != "UNKNOWN_DELIVERY" || !pending.is_known_delivery,
                    "an answer for the present delivery is taken, and so is a late ACK",
                    partition->place(request.sequence), "{} gets UNKNOWN_DELIVERY",
                    pending.worker->name);
    if (request.kind == Settle::Kind::PROGRESS) {
        if (code == OK) partition->on_progress(request);
        return;
    }
    if (partition->is_release(request)) return;
    // "Already settled" is a promise too.
    const bool is_committed = code == OK ? pending.mark && *pending.mark <= committed_mark_
                                         : code != "UNKNOWN_DELIVERY" ||
                                               request.kind != Settle::Kind::ACK ||
                                               !partition->is_being_acknowledged(request.sequence);
    context_.expect(QueueRule::SETTLED_STAYS, is_committed,
                    "an ACK or NACK gets its response after its commit",
                    partition->place(request.sequence), "it gets {} before", code);
}

void QueueModel::on_appended(const LedgerEntry& entry, std::uint64_t mark) {
    QueuePartition* partition = find_partition(entry.group, entry.partition);
    if (partition == nullptr) return;
    uncommitted_.emplace_back(mark, entry);
    if (!partition->on_appended(entry)) return;
    Session& session = sessions_[last_request_.first];
    const auto pending = session.pending.find(last_request_.second);
    if (pending != session.pending.end()) pending->second.mark = mark;
}

void QueueModel::on_committed(std::uint64_t mark) {
    committed_mark_ = mark;
    for (; !uncommitted_.empty() && uncommitted_.front().first <= mark && !context_.has_failed();
         uncommitted_.pop_front()) {
        const LedgerEntry& entry = uncommitted_.front().second;
        if (QueuePartition* partition = find_partition(entry.group, entry.partition))
            partition->on_committed(entry);
    }
}

// --- deliveries

void QueueModel::on_delivery(Connection connection, const Delivery& delivery) {
    const std::shared_ptr<Worker> worker = find_member(connection, delivery.subscription);
    Group* group = worker == nullptr ? nullptr : followed(worker->group);
    if (group == nullptr) return;
    QueuePartition& partition = group->partitions.at(delivery.partition);
    const Place where = partition.place(delivery.sequence);
    if (!context_.expect(QueueRule::ONE_LEASE,
                         worker->pull && worker->served.contains(delivery.partition),
                         "a member gets messages only from its partitions, for a PULL", where,
                         "{} gets it", worker->name))
        return;
    ++worker->pull->sent_count;
    check_share(*group, *worker, where);
    const bool is_last =
        partition.on_leased(delivery.sequence, worker, delivery.delivery_id, delivery.attempt);
    context_.expect(QueueRule::INNOCENCE, delivery.is_last == is_last,
                    "LAST announces the final attempt", where, "LAST is {}", delivery.is_last);
}

void QueueModel::on_range_leased(const LedgerEntry& entry, std::uint64_t number,
                                 std::uint64_t attempt) {
    Group* group = followed(entry.group);
    if (group == nullptr) return;
    check_waits(*group);
    end_waits(*group);
    QueuePartition& partition = group->partitions.at(entry.partition);
    for (std::uint64_t i = 0; i < entry.count; ++i)
        partition.on_leased(entry.sequence + i, partition.holders().at(number), 0, attempt);
}

// The broker names a member's prefetch window once the member has given something back.
std::uint64_t QueueModel::held_max(const Worker& worker, std::uint64_t first_prefetch_count) const {
    const QueuePolicy& policy = groups_.at(worker.group).policy;
    if (policy.sharing == Sharing::EXCLUSIVE) return worker.credit_count;
    return std::min({worker.credit_count, policy.held_max,
                     worker.has_chosen_credit
                         ? UINT64_MAX
                         : worker.prefetch_count.value_or(first_prefetch_count)});
}

void QueueModel::check_share(const Group& group, const Worker& worker, const Place& where) {
    const std::uint64_t limit = held_max(worker, UINT64_MAX);
    context_.expect(QueueRule::FAIR_SHARES, worker.held_count < limit,
                    "a worker holds no more than its credit, its window and max.held allow", where,
                    "{} holds {} already", worker.name, worker.held_count);
    const Pulling& pull = *worker.pull;
    if (pull.worker_count < 2 || !pull.ends_with_first_look) return;
    std::uint64_t total = 0;
    for (std::uint64_t index = 0; index < group.partitions.size(); ++index) {
        const std::optional<std::uint64_t> end = context_.host().readable_end(group.topic, index);
        if (!end) return;
        // A new leader may not have heard yet that all is committed which the group has touched.
        total += std::max(*end, group.partitions[index].last_touched());
    }
    const std::uint64_t queued = total - pull.settled_count;
    context_.expect(QueueRule::FAIR_SHARES,
                    (pull.sent_count - 1) * pull.worker_count < std::max<std::uint64_t>(queued, 1),
                    "a PULL gets at most an equal share of the queue", where,
                    "{} gets {} of {} messages, as one of {} workers", worker.name, pull.sent_count,
                    queued, pull.worker_count);
}

// --- waits

void QueueModel::on_prefetch_limit(std::uint64_t member, std::uint64_t count) {
    if (Worker* worker = find_member(member)) worker->prefetch_count = count;
}

void QueueModel::on_read_started(std::uint64_t member) {
    Worker* worker = find_member(member);
    Group* group = worker == nullptr ? nullptr : followed(worker->group);
    if (group == nullptr) return;
    check_waits(*group);
    end_waits(*group);
    worker->is_reading = true;
}

void QueueModel::on_read_ended(std::uint64_t member, bool has_succeeded) {
    Worker* worker = find_member(member);
    if (worker == nullptr) return;
    worker->is_reading = false;
    if (!has_succeeded) worker->resumes_at = context_.now() + QUEUE_READ_RETRY;
}

void QueueModel::on_paced(std::uint64_t member, Time pause) {
    if (Worker* worker = find_member(member))
        worker->resumes_at = std::max(worker->resumes_at.value_or(0), context_.now() + pause);
}

bool QueueModel::is_asking(const Worker& worker) const {
    if (worker.is_share_waiting) return worker.is_share_waiting();
    return worker.pull && !worker.is_unheard && worker.held_count < held_max(worker, 1) &&
           context_.host().queued_bytes(worker.connection) < FULL_SOCKET_BYTES;
}

bool QueueModel::is_waiting(const Worker& worker) const {
    return is_asking(worker) && (!worker.resumes_at || context_.is_late(*worker.resumes_at));
}

// Workers read a partition one at a time. A member that has ended may still be reading.
bool QueueModel::is_reading(const Group& group) const {
    return std::ranges::any_of(members_, [&group](const auto& each) {
        return each.second->is_reading && each.second->group == group.id;
    });
}

void QueueModel::check_waits(Group& group) {
    const Time turns = WORKER_TURN * static_cast<Time>(group.workers.size());
    for (const auto& worker : group.workers) {
        if (!worker->wait) continue;
        const Wait wait = *worker->wait;
        const QueuePartition& partition = group.partitions[wait.partition];
        // The broker reports no read of a share worker. check_cold_waits bounds this wait.
        const bool waits_for_store =
            worker->is_share_waiting && partition.is_behind_store(wait.sequence);
        if (!is_waiting(*worker) || !partition.is_deliverable(wait.sequence) || waits_for_store) {
            worker->wait.reset();
            continue;
        }
        context_.expect(QueueRule::NO_IDLE_WORKER, !context_.is_late(wait.since + turns),
                        "no worker waits with free credit while a message is ready",
                        partition.place(wait.sequence), "{} has waited beside it for {} ms",
                        worker->name, (context_.now() - wait.since) / MILLISECOND);
    }
}

void QueueModel::find_waits(Group& group) {
    if (is_reading(group)) return;
    for (const auto& worker : group.workers) {
        if (worker->wait || !is_waiting(*worker)) continue;
        context_.host().on_queue_check(QueueRule::NO_IDLE_WORKER);
        for (const std::uint64_t index : worker->served) {
            if (const std::optional<std::uint64_t> sequence = group.partitions[index].deliverable())
                worker->wait = {index, *sequence, context_.now()};
        }
    }
}

// A native worker whose reads keep failing counts as waiting here.
void QueueModel::check_cold_waits(Group& group) {
    const bool waits_for_disk = is_reading(group);
    for (std::uint64_t index = 0; index < group.partitions.size(); ++index) {
        const auto awaits = [&](const auto& worker) {
            return worker->served.contains(index) && is_asking(*worker);
        };
        group.partitions[index].check_cold_wait(!waits_for_disk &&
                                                std::ranges::any_of(group.workers, awaits));
    }
}

void QueueModel::end_waits(Group& group) {
    for (const auto& worker : group.workers)
        worker->wait.reset();
}

void QueueModel::check_timers() {
    if (!context_.is_awake()) return;
    for (auto& [id, group] : groups_) {
        if (!group.is_followed) continue;
        for (QueuePartition& partition : group.partitions)
            partition.check_timers();
        check_waits(group);
        find_waits(group);
        check_cold_waits(group);
    }
}

}  // namespace mortar::sim::model
