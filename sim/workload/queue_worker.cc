#include "sim/workload/queue_worker.h"

#include <array>

#include "core/wire/release.h"

namespace mortar::sim {

QueueWorker::QueueWorker(RunState& state, const client::ClientEnv& env, Rng& rng, JobQueue& queue,
                         TopicId topic_id, const Options& options)
    : state_(state),
      env_(env),
      rng_(rng),
      queue_(queue),
      report_(queue.add_worker(options.group)),
      sub_{.group = options.group,
           .topic_id = topic_id,
           .credit_count = std::array<std::uint16_t, 6>{0, 0, 256, 1, 3, 64}.at(rng.below(6)),
           .credit_bytes = 1 << 20},
      job_ms_max_(std::array{0, 20, 150, 600}.at(rng.below(4))),
      link_(env, options.link, this) {
    if (options.asks_for_sharing) sub_.flags |= wire::SUB_FLAG_SHARED;
    if (rng.one_in(2)) sub_.flags |= wire::SUB_FLAG_RENEW;
}

void QueueWorker::start(Group& fibers) {
    link_.start();
    fibers.spawn("app.queue.member", [this](Fiber& fiber) { (void)keep_membership(fiber); });
    fibers.spawn("app.queue.worker", [this](Fiber& fiber) { (void)work(fiber); });
}

void QueueWorker::set_away(bool is_away) {
    is_away_ = is_away;
    if (!is_away) return;
    if (member_ && rng_.one_in(2)) return heartbeat(wire::HeartbeatState::LEAVE);
    crash();
}

// --- membership

Result<void> QueueWorker::keep_membership(Fiber& fiber) {
    while (!queue_.is_over) {
        if (!member_) subscribe();
        if (member_ && !is_hanging_ && rng_.one_in(2)) heartbeat(wire::HeartbeatState::ACTIVE);
        if (!given_up_.empty() && at_times(2)) acknowledge_late();
        pull();
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(100, 700))));
    }
    has_work_.notify_all();
    link_.close(fiber);
    return {};
}

template <class Request>
void QueueWorker::send(wire::Op op, const Request& request, std::function<void()> on_ok) {
    if (!link_.is_up()) return;
    const auto on_response = [this, op, membership = membership_,
                              on_ok = std::move(on_ok)](const Result<ByteSpan>& result) {
        if (membership != membership_) return;
        if (op == wire::Op::PULL) is_pulling_ = false;
        if (result.is(ErrorCode::UNKNOWN_MEMBER)) end_membership();
        if (result.ok() && on_ok) on_ok();
    };
    link_.send(op, client::encoded(request), on_response, {},
               op == wire::Op::PULL ? seconds(5) : Duration{});
}

void QueueWorker::subscribe() {
    // Behind another request its result could leave after that of a later SUB, which checker 8 does not allow.
    if (is_away_ || !link_.is_up() || link_.unanswered_count() > 0) return;
    link_.send(wire::Op::SUB, client::encoded(sub_), [this](const Result<ByteSpan>& result) {
        if (!result.ok()) return;
        member_ = wire::decode_sub_result(*result).value();
        if (is_away_) heartbeat(wire::HeartbeatState::LEAVE);
    });
}

void QueueWorker::on_notice(const wire::Notice& notice) {
    if (!member_ || member_->member_id != notice.member_id) return;
    group_id_ = notice.group_id;
    member_->membership_epoch = notice.membership_epoch;
    member_->assignment_epoch = notice.assignment_epoch;
    if (notice.kind == wire::NoticeKind::ASSIGN) {
        assigned_.insert(notice.partition);
    } else {
        assigned_.erase(notice.partition);
    }
    send(wire::Op::CONTROL_ACK,
         wire::ControlAck{notice.notice_id, notice.kind, notice.group_id, notice.membership_epoch,
                          notice.assignment_epoch, notice.ownership_epoch},
         [this] { pull(); });
}

// A worker that hangs may go on asking, as a library does whose handler hangs.
void QueueWorker::pull() {
    const bool renews = (sub_.flags & wire::SUB_FLAG_RENEW) != 0;
    if (!member_ || is_pulling_ || assigned_.empty() || !link_.is_up() || (is_hanging_ && renews))
        return;
    is_pulling_ = true;
    const auto count_max = static_cast<std::uint16_t>(at_times(8) ? rng_.between(1, 3) : 0);
    send(wire::Op::PULL,
         wire::Pull{member_->subscription_id,
                    member_->member_id,
                    member_->membership_epoch,
                    member_->assignment_epoch,
                    {},
                    count_max,
                    0,
                    5'000},
         [this] { pull(); });
    report_idleness();
}

void QueueWorker::heartbeat(wire::HeartbeatState state) {
    send(wire::Op::HEARTBEAT,
         wire::Heartbeat{member_->subscription_id, member_->member_id, member_->membership_epoch,
                         member_->assignment_epoch, state});
    if (state == wire::HeartbeatState::LEAVE) end_membership();
}

void QueueWorker::end_membership() {
    member_.reset();
    ++membership_;
    assigned_.clear();
    inbox_.clear();
    given_up_.clear();
    is_pulling_ = false;
    report_idleness();
}

void QueueWorker::on_down(const Error& /*why*/) {
    end_membership();
}

void QueueWorker::crash() {
    if (link_.is_up())
        link_.restart(make_error(ErrorCode::CONNECTION_CLOSED, "the worker crashes"));
    end_membership();
}

void QueueWorker::report_idleness() {
    report_.is_idle = assigned_.size() == queue_.partition_count && inbox_.empty() && !is_hanging_;
}

// --- jobs

void QueueWorker::on_msg(const wire::Msg& msg) {
    if (!member_ || member_->subscription_id != msg.subscription_id) return;
    inbox_.push_back({{msg.subscription_id, msg.topic_id, msg.partition, msg.sequence,
                       msg.delivery_id, msg.ownership_epoch},
                      std::string(as_string_view(msg.value)),
                      membership_});
    has_work_.notify_all();
}

Result<void> QueueWorker::work(Fiber& fiber) {
    while (!queue_.is_over) {
        report_idleness();
        if (inbox_.empty()) {
            MORTAR_TRY(has_work_.wait(fiber));
            continue;
        }
        const Delivery delivery = std::move(inbox_.front());
        inbox_.pop_front();
        MORTAR_TRY(at_times(12) ? misbehave(fiber, delivery) : run_job(fiber, delivery));
    }
    return {};
}

Result<void> QueueWorker::run_job(Fiber& fiber, const Delivery& delivery) {
    const bool is_in_trial = report_.group == JobQueue::SHARED_GROUP;
    if (is_in_trial && delivery.value.starts_with(JobQueue::POISON)) {
        MORTAR_TRY(sleep(fiber, milliseconds(50)));
        crash();
        return {};
    }
    if (is_in_trial && delivery.value.starts_with(JobQueue::LONG)) {
        ++report_.long_job_count;
        MORTAR_TRY(sleep(fiber, JobQueue::LONG_JOB));
    } else if (at_times(1)) {
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, job_ms_max_))));
    }
    if (at_times(7)) {
        give_back(delivery);
    } else {
        acknowledge(delivery);
    }
    return {};
}

Result<void> QueueWorker::misbehave(Fiber& fiber, const Delivery& delivery) {
    if (rng_.one_in(3)) {
        wire::Ack progress = delivery.ack;
        progress.flags = wire::ACK_FLAG_PROGRESS;
        send(wire::Op::ACK, progress);
        MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 200))));
    }
    if (!member_) return {};
    if (rng_.one_in(4)) {
        crash();
    } else if (rng_.one_in(6)) {
        heartbeat(wire::HeartbeatState::LEAVE);
    } else if ((sub_.flags & wire::SUB_FLAG_RENEW) != 0 || !rng_.one_in(3)) {
        // Around its lease, or for longer than a member may be silent.
        is_hanging_ = true;
        MORTAR_TRY(
            sleep(fiber, rng_.one_in(20) ? seconds(11) : queue_.lease * rng_.between(5, 25) / 10));
        is_hanging_ = false;
        return run_job(fiber, delivery);
    } else if (delivery.membership == membership_) {
        given_up_.push_back(delivery);
    }
    return {};
}

void QueueWorker::acknowledge(const Delivery& delivery) {
    if (delivery.membership != membership_) return;
    const GroupPartition where{report_.group, {sub_.topic_id, delivery.ack.partition}, group_id_};
    send(wire::Op::ACK, delivery.ack, [this, where, sequence = delivery.ack.seq] {
        queue_.checkers.on_acknowledged(where, sequence);
    });
    pull();
}

// By now the job may be in its backoff, delayed, ready, with another worker, dead or settled.
void QueueWorker::acknowledge_late() {
    const auto drawn = given_up_.begin() + rng_.between(0, std::ssize(given_up_) - 1);
    const Delivery delivery = std::move(*drawn);
    given_up_.erase(drawn);
    MORTAR_SOMETIMES(true, "queue: a worker acknowledges a job that it has given up");
    acknowledge(delivery);
}

void QueueWorker::give_back(const Delivery& delivery) {
    using enum wire::NackReason;
    if (delivery.membership != membership_) return;
    const wire::Ack& ack = delivery.ack;
    wire::Nack nack{ack.subscription_id,
                    ack.topic_id,
                    ack.partition,
                    ack.seq,
                    ack.delivery_id,
                    ack.ownership_epoch,
                    std::array{RETRY, RETRY, REQUEUE, REQUEUE, REJECT}.at(rng_.below(5))};
    if (nack.reason != REJECT && rng_.one_in(2))
        nack.delay_ms = rng_.below(rng_.one_in(2) ? 9'000 : 500);
    // Also in the NACKs and groups in which the broker must ignore the flag.
    if (rng_.one_in(2)) nack.flags = wire::NACK_FLAG_RELEASE;
    send(wire::Op::NACK, nack, [has_delay = nack.delay_ms.has_value()] {
        MORTAR_SOMETIMES(has_delay, "queue: a NACK with a delay gets its OK");
    });
    if (rng_.one_in(10)) {
        acknowledge(delivery);
    } else if (rng_.one_in(3) && delivery.membership == membership_) {
        given_up_.push_back(delivery);
    }
    pull();
}

bool QueueWorker::at_times(std::uint64_t one_in) {
    return state_.world.now() < state_.faults_end && rng_.one_in(one_in);
}

Result<void> QueueWorker::sleep(Fiber& fiber, Duration duration) {
    return env_.scheduler.sleep_until(fiber, env_.clock.now() + duration);
}

}  // namespace mortar::sim
