#include "sim/model/member_model.h"

#include <algorithm>

namespace mortar::sim::model {
namespace {

constexpr Time SILENCE_MAX = 10 * SECOND;
constexpr Time NOTICE_WAIT = 10 * SECOND;
constexpr Time RENEWED_REVOKE_WAIT = 3610 * SECOND;
constexpr std::uint64_t DEFAULT_BYTES_PER_MESSAGE = 8192;
constexpr std::uint64_t WINDOW_COUNT_MAX = 65'535;
constexpr std::uint64_t WINDOW_BYTES_MAX = std::uint64_t{512} << 20;
constexpr Code STALE_GENERATION = "STALE_GENERATION";

}  // namespace

MemberModel::MemberModel(Context& context, const GroupHistory& group, Connection connection,
                         const Subscribe& request, const Subscribed& result)
    : context_(context),
      group_(group),
      first_(result.as),
      newest_(result.as),
      renews_(request.renews),
      account_(std::make_shared<Account>()),
      heard_at_(context.now()) {
    const Settings& settings = context.settings();
    account_->connection = connection;
    Window& window = account_->window;
    window.count = request.credit_count != 0 ? request.credit_count : settings.default_credit_count;
    window.bytes = request.credit_bytes != 0
                       ? std::min(request.credit_bytes, WINDOW_BYTES_MAX)
                       : settings.default_credit_count * DEFAULT_BYTES_PER_MESSAGE;
    context.expect(renews_
                       ? result.lease == settings.lease && result.revoke_wait == RENEWED_REVOKE_WAIT
                       : !result.lease,
                   "D9: the result of a SUB reports the lease if, and only if, it has RENEW",
                   place(), "RENEW {}, lease {} ms, wait {} ms", renews_,
                   result.lease.value_or(0) / MILLISECOND, result.revoke_wait / MILLISECOND);
}

bool MemberModel::knows_membership_epoch(std::uint64_t value) const {
    return value >= first_.membership_epoch && value <= newest_.membership_epoch;
}

bool MemberModel::knows_epochs(const Credentials& credentials) const {
    return knows_membership_epoch(credentials.membership_epoch) &&
           credentials.assignment_epoch >= first_.assignment_epoch &&
           credentials.assignment_epoch <= newest_.assignment_epoch;
}

Code MemberModel::on_pull(const Pull& pull) {
    heard_at_ = context_.now();
    if (!knows_epochs(pull.from)) return STALE_GENERATION;
    if (!pull.ownership_epochs.empty()) {
        std::vector<std::uint64_t> owned;
        for (const auto& [index, holding] : holdings_) {
            if (holding.is_confirmed) owned.push_back(holding.ownership_epoch);
        }
        if (pull.ownership_epochs.size() != owned.size())
            return pull.ownership_epochs.size() > owned.size() ? "NOT_OWNER" : STALE_GENERATION;
        if (pull.ownership_epochs != owned)
            return pull.ownership_epochs > owned ? "NOT_OWNER" : STALE_GENERATION;
    }
    return is_pulling_ ? "MAX_WAITING_PULLS" : OK;
}

void MemberModel::set_pulling(bool is_pulling) {
    is_pulling_ = is_pulling;
    heard_at_ = context_.now();
}

Code MemberModel::on_heartbeat(const Heartbeat& heartbeat) {
    if (!knows_epochs(heartbeat.from)) return STALE_GENERATION;
    heard_at_ = context_.now();
    if (heartbeat.leaves) {
        end(End::LEFT);
    } else if (renews_) {
        account_->renewed_at = context_.now();
    }
    return OK;
}

Code MemberModel::on_credit(const Credit& credit) {
    const bool is_held =
        credit.ownership_epoch == 0 || std::ranges::any_of(holdings_, [&credit](const auto& each) {
            return each.second.ownership_epoch == credit.ownership_epoch;
        });
    if (!knows_membership_epoch(credit.membership_epoch) || !is_held) return STALE_GENERATION;
    Window& window = account_->window;
    window.count = std::min(credit.count + (credit.adds ? window.count : 0), WINDOW_COUNT_MAX);
    window.bytes = std::min(credit.bytes + (credit.adds ? window.bytes : 0), WINDOW_BYTES_MAX);
    ++window.changes;
    return OK;
}

Code MemberModel::on_settle(const Settle& settle) {
    heard_at_ = context_.now();
    if (settle.topic != group_.topic) return "UNKNOWN_TOPIC";
    if (settle.partition >= group_.partitions.size()) return "UNKNOWN_PARTITION";
    const auto held = holdings_.find(settle.partition);
    if (held == holdings_.end() || settle.ownership_epoch < held->second.ownership_epoch)
        return "STALE_OWNER";
    return settle.ownership_epoch > held->second.ownership_epoch ? STALE_GENERATION : OK;
}

void MemberModel::on_notice(const Notice& notice, PartitionModel& partition) {
    context_.expect(notice.membership_epoch >= newest_.membership_epoch &&
                        notice.assignment_epoch >= newest_.assignment_epoch,
                    "G4: the epochs that a member is sent never go back", partition.place(),
                    "{} and {} follow {} and {}", notice.membership_epoch, notice.assignment_epoch,
                    newest_.membership_epoch, newest_.assignment_epoch);
    newest_.membership_epoch = notice.membership_epoch;
    newest_.assignment_epoch = notice.assignment_epoch;
    const Time wait = notice.is_revoke && renews_ ? RENEWED_REVOKE_WAIT : NOTICE_WAIT;
    notices_[notice.id] = {notice, context_.now() + wait};
    if (!notice.is_revoke) {
        partition.assign(account_, notice.ownership_epoch);
        holdings_[notice.partition] = {&partition, notice.ownership_epoch};
        return;
    }
    const auto held = holdings_.find(notice.partition);
    if (context_.expect(held != holdings_.end() && !held->second.is_revoked &&
                            held->second.ownership_epoch == notice.ownership_epoch,
                        "G5: the owner of a partition gets one REVOKE", partition.place(),
                        "member {} gets one for ownership_epoch {}", id(), notice.ownership_epoch))
        held->second.is_revoked = true;
}

Code MemberModel::on_confirm(const Confirm& confirm) {
    const Notice notice = notices_.at(confirm.notice).notice;
    if (confirm.is_revoke != notice.is_revoke || confirm.group != notice.group ||
        confirm.ownership_epoch != notice.ownership_epoch)
        return STALE_GENERATION;
    notices_.erase(confirm.notice);
    const auto held = holdings_.find(notice.partition);
    if (notice.is_revoke) {
        held->second.partition->release(true);
        holdings_.erase(held);
    } else if (confirm.is_error) {
        end(End::EXPELLED);
    } else if (held != holdings_.end() && held->second.ownership_epoch == notice.ownership_epoch) {
        held->second.is_confirmed = true;
    }
    return OK;
}

Time MemberModel::expelled_at() const {
    Time at = is_pulling_ ? FOREVER : heard_at_ + SILENCE_MAX;
    for (const auto& [id, pending] : notices_)
        at = std::min(at, pending.deadline);
    return at;
}

void MemberModel::on_expelled() {
    context_.expect(context_.now() >= expelled_at(),
                    "G3, D9: a member is expelled only for silence or an unconfirmed NOTICE",
                    place(), "member {} was last heard {} ms ago and owes {} confirmations", id(),
                    (context_.now() - heard_at_) / MILLISECOND, notices_.size());
    check_timers();
    end(End::EXPELLED);
}

void MemberModel::check_timers() const {
    context_.expect(!context_.is_late(expelled_at()),
                    "G3: a member is expelled after 10 s of silence or without confirming a NOTICE",
                    place(), "member {} was last heard {} ms ago and owes {} confirmations", id(),
                    (context_.now() - heard_at_) / MILLISECOND, notices_.size());
}

void MemberModel::end(End reason) {
    ended_ = reason;
    if (reason == End::DISCONNECTED || reason == End::DISMISSED)
        account_->written_at_close = context_.host().written_bytes(connection());
    for (const auto& [index, holding] : holdings_)
        holding.partition->release(reason != End::DISCONNECTED && reason != End::EXPELLED);
    holdings_.clear();
    notices_.clear();
}

}  // namespace mortar::sim::model
