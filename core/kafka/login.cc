#include "core/kafka/login.h"

#include "core/fiber/deadline.h"
#include "core/session/limits.h"

namespace mortar::kafka {
namespace {

constexpr std::string_view SASL_MECHANISM = "PLAIN";
constexpr std::int16_t FLEXIBLE_API_VERSIONS = 3;
constexpr std::size_t LOGGED_CLIENT_ID_BYTES_MAX = 128;

}  // namespace

void write_api_versions(ByteVector& into, std::int16_t version) {
    // A client that is too new gets the list in version 0, and asks again.
    const bool is_known = version >= 0 && version <= FLEXIBLE_API_VERSIONS;
    Writer out(into, version == FLEXIBLE_API_VERSIONS ? Encoding::FLEXIBLE : Encoding::FIXED);
    out.code(is_known ? Code::NONE : Code::UNSUPPORTED_VERSION);
    out.count(all_apis().size());
    for (const Api& api : all_apis()) {
        out.i16(static_cast<std::int16_t>(api.key));
        // librdkafka compresses only if Produce version 0 is listed.
        out.i16(api.key == ApiKey::PRODUCE ? std::int16_t{0} : api.version_min);
        out.i16(api.version_max);
        out.no_tags();
    }
    if (is_known && version >= 1) out.throttle_time();
    out.no_tags();
}

Result<Access*> Login::access(std::string_view client_id) {
    if (access_) return &*access_;
    if (!principal_)
        return make_error(ErrorCode::NOT_AUTHENTICATED,
                          "a token is needed: use SASL/PLAIN with the token as the password");
    step_ = Step::DONE;
    return &access_.emplace(node_.env, auth_, peer_, *principal_,
                            std::string(client_id.substr(0, LOGGED_CLIENT_ID_BYTES_MAX)));
}

Result<void> Login::on_handshake(Writer& out, std::int16_t version, std::string_view mechanism) {
    if (step_ != Step::HANDSHAKE) {
        out.code(Code::ILLEGAL_SASL_STATE);
        out.count(0);
        return {};
    }
    out.code(mechanism == SASL_MECHANISM ? Code::NONE : Code::UNSUPPORTED_SASL_MECHANISM);
    out.count(1);
    out.string(SASL_MECHANISM);
    if (mechanism != SASL_MECHANISM)
        return make_error(ErrorCode::AUTH_FAILED, "the only SASL mechanism is PLAIN");
    principal_.reset();
    step_ = version == 0 ? Step::BARE_MESSAGE : Step::MESSAGE;
    return {};
}

Result<void> Login::on_authenticate(Fiber& fiber, Writer& out, std::int16_t version,
                                    ByteSpan message) {
    Status status{Code::ILLEGAL_SASL_STATE, "SaslAuthenticate must follow SaslHandshake"};
    Result<void> accepted;
    if (step_ == Step::MESSAGE) {
        accepted = on_message(fiber, message);
        if (!accepted.ok() && !accepted.is(ErrorCode::AUTH_FAILED)) return accepted;
        status = accepted.ok() ? Status()
                               : Status{Code::SASL_AUTHENTICATION_FAILED, accepted.error().detail};
    }
    out.code(status.code);
    out.message(status);
    out.bytes({});
    if (version >= 1) out.i64(0);  // the session does not expire
    return accepted;
}

Result<void> Login::on_message(Fiber& fiber, ByteSpan message) {
    step_ = Step::DONE;
    // RFC 4616: two names and the password, separated by NUL. The token alone says who the client is.
    const std::string_view text = as_string_view(message);
    if (std::ranges::count(text, '\0') != 2)
        return make_error(ErrorCode::AUTH_FAILED, "the SASL/PLAIN message is malformed");
    const std::string_view token = text.substr(text.rfind('\0') + 1);
    principal_ = authenticate(auth_, as_byte_span(token));
    if (principal_) return {};
    MORTAR_TRY(node_.env.scheduler.sleep_until(
        fiber, deadline_after(node_.env.clock, AUTH_FAILURE_DELAY)));
    if (token.starts_with(NAMED_TOKEN_PREFIX)) {
        MORTAR_TRY(node_.controller.catch_up(fiber));
        principal_ = authenticate(auth_, as_byte_span(token));
        if (principal_) return {};
    }
    node_.env.log.warn("auth_failed", {{"peer", peer_}});
    return make_error(ErrorCode::AUTH_FAILED, "the password is not a valid token");
}

}  // namespace mortar::kafka
