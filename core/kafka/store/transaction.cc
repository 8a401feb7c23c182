#include "core/kafka/store/transaction.h"

namespace mortar::kafka {

Producer Transaction::marker_producer() const {
    MORTAR_ASSERT(is_ending());
    if (shares_epoch()) return previous;
    return {previous.id, static_cast<std::int16_t>(previous.producer_epoch + 1)};
}

Code Transaction::check_producer(Producer claim) const {
    if (claim == producer && !is_in_doubt) return Code::NONE;
    const bool is_known = claim.id >= 0 && (claim.id == producer.id || claim.id == previous.id);
    return is_known ? Code::PRODUCER_FENCED : Code::INVALID_PRODUCER_ID_MAPPING;
}

Transaction::Verdict Transaction::check_init(Producer claim) const {
    MORTAR_ASSERT(!is_ending());
    if (claim == Producer() || check_producer(claim) == Code::NONE) return {};
    // No other producer has the current epoch, and it has not been used (KIP-360).
    const bool may_follow = bump != Bump::NONE && bump != Bump::REPLACED && !is_in_doubt;
    if (claim == previous && may_follow) return {Code::NONE, true};
    return {Code::PRODUCER_FENCED};
}

Transaction::Verdict Transaction::check_end(Producer claim, Ending ending) const {
    MORTAR_ASSERT(!is_ending());
    const Code known = check_producer(claim);
    if (is_in_doubt) return {known};
    const bool agrees = state == (ending.commits ? State::COMMITTED : State::ABORTED);
    const Verdict repeated{agrees ? Code::NONE : Code::INVALID_TXN_STATE, true};
    if (known != Code::NONE) {
        const bool may_follow =
            bump == Bump::ENDED || (bump == Bump::TIMED_OUT && ending.bumps_epoch && agrees);
        return claim == previous && may_follow ? repeated : Verdict{known};
    }
    if (state == State::ONGOING) return {};
    // The producer cannot know whether a batch has arrived, or is still on its way.
    if (ending.bumps_epoch && !ending.commits) return {};
    return shares_epoch() && !ending.bumps_epoch ? repeated : Verdict{Code::INVALID_TXN_STATE};
}

void Transaction::init(Producer claim, std::int32_t new_timeout_ms, const EpochSource& source) {
    MORTAR_ASSERT(!is_ending());
    bump_epoch(claim == Producer() ? Bump::REPLACED : Bump::RENEWED, source);
    // The id may have expired. The request can be repeated all the same.
    if (previous == Producer()) previous = claim;
    // Any later epoch of the old id may be in use.
    if (is_in_doubt) producer = {source.new_id(), 0};
    is_in_doubt = false;
    state = state == State::ONGOING ? State::ABORTING : State::EMPTY;
    timeout_ms = new_timeout_ms;
    started_unix_ms = -1;
}

void Transaction::begin(std::int64_t now_unix_ms, Participants first) {
    MORTAR_ASSERT(is_idle());
    MORTAR_ASSERT(!is_in_doubt);
    state = State::ONGOING;
    bump = Bump::NONE;
    started_unix_ms = now_unix_ms;
    participants = std::move(first);
}

void Transaction::end(Ending ending, const EpochSource& source) {
    MORTAR_ASSERT(state == State::ONGOING || (is_idle() && !ending.commits));
    state = ending.commits ? State::COMMITTING : State::ABORTING;
    previous = producer;
    if (ending.bumps_epoch) bump_epoch(Bump::ENDED, source);
}

void Transaction::time_out(const EpochSource& source) {
    MORTAR_ASSERT(state == State::ONGOING);
    end({}, source);
    bump_epoch(Bump::TIMED_OUT, source);
}

void Transaction::complete() {
    MORTAR_ASSERT(is_ending());
    state = state == State::COMMITTING ? State::COMMITTED : State::ABORTED;
    if (bump == Bump::RENEWED || bump == Bump::REPLACED) state = State::EMPTY;
    participants = {};
    age_ms = 0;
}

void Transaction::bump_epoch(Bump cause, const EpochSource& source) {
    bump = cause;
    previous = producer;
    const bool is_exhausted = producer.producer_epoch >= source.epoch_max;
    MORTAR_SOMETIMES(is_exhausted, "transaction: a producer has used its last epoch");
    if (producer.id < 0 || is_exhausted) {
        producer = {source.new_id(), 0};
    } else {
        ++producer.producer_epoch;
    }
}

}  // namespace mortar::kafka
