// What a failed call may have done. The registry gives the outcome of one request, but a call can send none or several.
// An Error has no field for that, so the library says it in a fixed ending of the text, which outcome_of reads.
#pragma once

#include <string_view>

#include "core/base/result.h"

namespace mortar::client {

inline constexpr std::string_view NEVER_SENT_ENDING = "; it was never sent";
inline constexpr std::string_view NO_EFFECT_ENDING = "; nothing was changed";
inline constexpr std::string_view IN_DOUBT_ENDING = "; an earlier attempt may have taken effect";

inline ErrorOutcome outcome_of(const Error& error) {
    // The producer reports SEQ_EXPIRED only for messages that an earlier attempt may have stored.
    if (error.code == ErrorCode::SEQ_EXPIRED || error.detail.ends_with(IN_DOUBT_ENDING))
        return ErrorOutcome::UNKNOWN;
    const bool had_no_effect =
        error.detail.ends_with(NEVER_SENT_ENDING) || error.detail.ends_with(NO_EFFECT_ENDING);
    if (had_no_effect && is_local(error.code)) return ErrorOutcome::NOT_EXECUTED;
    return error_info(error.code).outcome;
}

// For a message that failed before any attempt to send it.
inline Error never_sent(Error error) {
    if (error.detail.ends_with(NO_EFFECT_ENDING))
        error.detail.resize(error.detail.size() - NO_EFFECT_ENDING.size());
    if (outcome_of(error) == ErrorOutcome::UNKNOWN) error.detail += NEVER_SENT_ENDING;
    return error;
}

// For the last error of a call that may have made earlier attempts.
inline Error after_attempts(Error error, bool may_have_taken_effect) {
    const bool says_unknown = outcome_of(error) == ErrorOutcome::UNKNOWN;
    if (may_have_taken_effect && !says_unknown) error.detail += IN_DOUBT_ENDING;
    if (!may_have_taken_effect && says_unknown) error.detail += NO_EFFECT_ENDING;
    return error;
}

}  // namespace mortar::client
