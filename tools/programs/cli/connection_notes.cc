#include "tools/programs/cli/connection_notes.h"

#include <fmt/format.h>

#include <utility>

#include "core/client/route.h"
#include "tools/programs/cli/port_probe.h"

namespace mortar::cli {

namespace {
constexpr Duration LOOK_EVERY = milliseconds(200);
// A broker that answers within this time is not worth a line.
constexpr Duration QUIET_FOR = seconds(1);

// The error of the link repeats the address, which the line names already.
std::string last_reason(const client::Link& link) {
    const std::optional<Error>& error = link.last_error();
    if (!error) return "no answer";
    const std::size_t at = error->detail.rfind(": ");
    return at == std::string::npos ? error->detail : error->detail.substr(at + 2);
}
}  // namespace

ConnectionNotes::ConnectionNotes(Session& session, client::Link& link)
    : session_(session), link_(link), group_(session.env.scheduler) {}

void ConnectionNotes::start() {
    last_up_ = session_.env.clock.now();
    group_.spawn("cli.notes", [this](Fiber& fiber) { watch(fiber); });
}

void ConnectionNotes::stop(Fiber& fiber) {
    group_.cancel_and_join(fiber);
    if (!link_.fatal_error()) look();
}

void ConnectionNotes::watch(Fiber& fiber) {
    while (!link_.fatal_error()) {
        look();
        check_port(fiber);
        const MonoTime next = session_.env.clock.now() + LOOK_EVERY;
        if (!session_.env.scheduler.sleep_until(fiber, next).ok()) return;
    }
}

void ConnectionNotes::look() {
    if (session_.is_quiet) return;
    // A session may have come and gone before the first look. If a follower ended it, that is no loss.
    if (seen_broker_.empty() && link_.session() != 0 && !link_.is_up() && !is_told_ &&
        !mentions_lost_leader(link_.tried())) {
        seen_session_ = link_.session();
        seen_broker_ = session_.options.clients.text();
    }
    if (seen_session_ == 0 && !link_.is_up() && link_.session() > newest_session_) {
        seen_session_ = link_.session();
        seen_broker_ = link_.broker();
    }
    newest_session_ = link_.session();
    const bool is_lost = seen_session_ != 0 && (!link_.is_up() || link_.session() != seen_session_);
    if (is_lost) tell_loss();
    const MonoTime now = session_.env.clock.now();
    if (!link_.is_up()) {
        if (now - last_up_ >= QUIET_FOR) tell_wait();
        return;
    }
    if (is_told_) complain("connected to " + link_.broker());
    is_told_ = is_election_told_ = is_certificate_told_ = false;
    seen_session_ = link_.session();
    seen_broker_ = link_.broker();
    last_up_ = now;
}

// Another kind of port closes the connection, answers with what is no frame, or waits for the rest of an HTTP request.
void ConnectionNotes::check_port(Fiber& fiber) {
    if (session_.is_quiet || link_.session() != 0) return;
    const std::optional<Error>& error = link_.last_error();
    const bool is_suspect = error ? error->code == ErrorCode::CONNECTION_CLOSED ||
                                        error->code == ErrorCode::BAD_LENGTH ||
                                        error->code == ErrorCode::TIMED_OUT
                                  : session_.env.clock.now() - last_up_ >= QUIET_FOR;
    if (!is_suspect) return;
    const std::string address =
        error ? error->detail.substr(0, error->detail.find(": ")) : link_.broker();
    if (!checked_addresses_.insert(address).second) return;
    const std::string explanation = explain_wrong_port(fiber, session_.env, address);
    if (explanation.empty()) return;
    complain(explanation);
    session_.wrong_ports += "\n" + explanation;
}

// Followers then redirect to a leader that cannot be reached, which would look like an election.
bool ConnectionNotes::tell_refused_certificate() {
    const std::string tried = link_.tried();
    if (tried.find("TLS: the certificate") == std::string::npos) return false;
    if (!std::exchange(is_certificate_told_, true)) complain("waiting for " + tried);
    is_told_ = true;
    return true;
}

void ConnectionNotes::tell_loss() {
    seen_session_ = 0;
    const std::optional<Error>& error = link_.last_error();
    // The command reports a refused token itself, and one outage needs one line.
    if (is_told_ || (error && error->code == ErrorCode::AUTH_FAILED)) return;
    const std::string reason = last_reason(link_);
    // A later attempt, at another node, may have replaced the reason.
    const bool is_its_reason = error && error->detail.starts_with(seen_broker_ + ": ");
    const std::string cause = client::parse_leader_hint(reason) ? "it is not the leader" : reason;
    complain(fmt::format("the connection to {} was lost{}; reconnecting", seen_broker_,
                         is_its_reason ? " (" + cause + ")" : ""));
    is_told_ = true;
}

void ConnectionNotes::tell_wait() {
    if (tell_refused_certificate()) return;
    if (mentions_lost_leader(link_.tried()) && !std::exchange(is_election_told_, true)) {
        complain(
            "no leader is reachable; waiting for the cluster to elect one, which takes a "
            "majority of its nodes");
    } else if (!is_told_) {
        complain(fmt::format("waiting for {} ({}) ..", session_.options.clients.text(),
                             last_reason(link_)));
    }
    is_told_ = true;
}

}  // namespace mortar::cli
