#include "core/service/caller.h"

#include <array>
#include <utility>

#include "core/env/audit_event.h"
#include "core/meta/catalog.h"

namespace mortar {
namespace {

// A client that retries in a loop must not fill the log.
constexpr Duration DENIAL_LOG_INTERVAL = seconds(1);

std::string_view action_name(TopicAction action) {
    constexpr std::array NAMES = {"create topic", "alter topic", "add partitions to topic",
                                  "purge topic", "delete topic"};
    return NAMES.at(static_cast<std::size_t>(action));
}

}  // namespace

Result<void> Caller::check_administrator(std::string_view action) {
    const Result<void> allowed =
        require(permissions() == nullptr || permissions()->is_administrator(), action);
    if (allowed.ok()) return {};
    return make_error(ErrorCode::NOT_AUTHORIZED,
                      allowed.error().detail + ": it must administer all topics and groups");
}

Result<void> Caller::require(bool is_allowed, std::string_view action, std::string_view name) {
    if (is_allowed) return {};
    // A name that no topic or group can have is not echoed.
    const std::string shown(check_group_name(name).ok() ? name : std::string_view());
    return deny(action, shown, shown);
}

Result<void> Caller::require(TopicAction action, std::string_view topic) {
    return require(permissions() == nullptr || permissions()->may_administer(topic),
                   action_name(action), topic);
}

Error Caller::deny(std::string_view action, const std::string& logged, const std::string& shown) {
    MORTAR_SOMETIMES(true, "access: a request is denied");
    const MonoTime now = env_.clock.now();
    if (now < quiet_until_) {
        ++unlogged_count_;
    } else {
        quiet_until_ = now + DENIAL_LOG_INTERVAL;
        env_.log.warn("request_denied",
                      {{"token", identity_.token_name},
                       {"peer", identity_.peer},
                       {"action", std::string(action)},
                       {"name", logged},
                       {"not_logged", std::to_string(std::exchange(unlogged_count_, 0))}});
    }
    return make_error(ErrorCode::NOT_AUTHORIZED, "token " + identity_.token_name + " may not " +
                                                     std::string(action) +
                                                     (shown.empty() ? "" : " ") + shown);
}

void Caller::audit_start(std::string_view action, std::string_view name) const {
    log_audit(action, name, "started");
}

void Caller::audit_start(TopicAction action, std::string_view topic) const {
    audit_start(action_name(action), topic);
}

void Caller::audit(std::string_view action, std::string_view name, const Error* refusal) const {
    const bool is_unknown =
        refusal != nullptr && error_info(refusal->code).outcome == ErrorOutcome::UNKNOWN;
    if (refusal == nullptr || is_unknown) log_audit(action, name, is_unknown ? "unknown" : "done");
}

void Caller::audit(TopicAction action, std::string_view topic, const Error* refusal) const {
    audit(action_name(action), topic, refusal);
}

void Caller::log_audit(std::string_view action, std::string_view name, const char* outcome) const {
    env_.log.record(AUDIT_EVENT, {{"token", identity_.token_name},
                                  {"peer", identity_.peer},
                                  {"action", std::string(action)},
                                  {"name", std::string(name.substr(0, GROUP_NAME_BYTES_MAX))},
                                  {"outcome", outcome},
                                  {"client", identity_.client_name}});
}

}  // namespace mortar
