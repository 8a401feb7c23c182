#include "tools/programs/cli/tokens.h"

#include <fmt/format.h>
#include <fmt/ranges.h>
#include <sys/random.h>

#include <array>
#include <cstdio>

#include "core/client/tokens.h"
#include "core/meta/token_table.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"
#include "tools/programs/cli/times.h"

namespace mortar::cli {
namespace {

void warn_if_open(const wire::TokenList& list) {
    if (list.admits_anonymous)
        complain(
            "warning: the broker has no token file, so a client without a token may do everything");
}

// A comma is legal in a name, but more likely meant as a separator.
void warn_of_commas(const Permissions& may) {
    for (const Permissions::Patterns* patterns :
         {&may.publish, &may.consume, &may.administer, &may.groups}) {
        for (const std::string& pattern : *patterns) {
            if (pattern.find(',') == std::string::npos) continue;
            complain(fmt::format("warning: {} is one pattern; repeat the option for several",
                                 displayable(pattern)));
        }
    }
}

nlohmann::ordered_json patterns_column(const Session& session,
                                       const Permissions::Patterns& patterns) {
    if (session.options.json) return patterns;
    if (patterns.empty()) return nullptr;
    return fmt::format("{}", fmt::join(patterns, " "));
}

}  // namespace

int tokens_create(Fiber& fiber, Session& session, const TokensCreate& arguments) {
    if (const Result<void> valid = check_token(arguments.name, arguments.permissions); !valid.ok())
        return refuse(valid.error().detail);
    warn_of_commas(arguments.permissions);
    std::array<std::byte, 32> random{};
    if (::getrandom(random.data(), random.size(), 0) != std::ssize(random))
        return refuse("the system gives no random bytes");
    const std::string secret = std::string(NAMED_TOKEN_PREFIX) + to_hex(random);
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<wire::TokenList> created = client::create_token(
            fiber, session.query(link), arguments.name, secret, arguments.permissions);
        if (created.is(ErrorCode::TIMED_OUT))
            complain("if `mortarmq tokens list` shows the token, revoke it and create it again");
        if (!created.ok()) return report(created.error());
        warn_if_open(*created);
        const std::string line = session.options.json
                                     ? json_line({{"name", arguments.name}, {"token", secret}})
                                     : secret + "\n";
        if (std::fputs(line.c_str(), stdout) == EOF || std::fflush(stdout) != 0) {
            const bool is_revoked =
                client::revoke_token(fiber, session.query(link), arguments.name).ok();
            return refuse(is_revoked ? "cannot write the secret, so the token was revoked again"
                                     : "cannot write the secret: revoke the token");
        }
        print_stderr("created token {}; its secret cannot be shown again\n", arguments.name);
        return EXIT_DONE;
    });
}

int tokens_list(Fiber& fiber, Session& session) {
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<wire::TokenList> list = client::list_tokens(fiber, session.query(link));
        if (!list.ok()) return report(list.error());
        warn_if_open(*list);
        nlohmann::ordered_json rows = nlohmann::ordered_json::array();
        for (const wire::TokenEntry& token : list->tokens) {
            const Permissions& may = token.permissions;
            rows.push_back(
                {{"name", token.name},
                 {"publish", patterns_column(session, may.publish)},
                 {"consume", patterns_column(session, may.consume)},
                 {"administer", patterns_column(session, may.administer)},
                 {"groups", patterns_column(session, may.groups.empty() ? Permissions::Patterns{"*"}
                                                                        : may.groups)},
                 {"monitor", may.may_monitor()},
                 {"created", utc_text(token.created_unix_ms)}});
        }
        print_table(session.options,
                    {"name", "publish", "consume", "administer", "groups", "monitor", "created"},
                    rows);
        return EXIT_DONE;
    });
}

int tokens_revoke(Fiber& fiber, Session& session, const TokensRevoke& arguments) {
    const int confirmed = confirm_deletion(
        session, arguments.name,
        fmt::format("revokes the token {} and closes its connections", arguments.name),
        arguments.yes, "revoke");
    if (confirmed != EXIT_DONE) return confirmed;
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<bool> revoked =
            client::revoke_token(fiber, session.query(link), arguments.name);
        if (revoked.is(ErrorCode::AUTH_FAILED)) {
            complain(
                "the token that this command used is revoked; check with another one and `mortarmq "
                "tokens list`");
            return EXIT_REFUSED;
        }
        if (!revoked.ok()) return report(revoked.error());
        if (!*revoked) {
            complain(fmt::format("there is no token {}: `mortarmq tokens list` shows them",
                                 arguments.name));
            return EXIT_REFUSED;
        }
        print_table(session.options, {"result", "name"},
                    nlohmann::ordered_json{{"result", "revoked"}, {"name", arguments.name}});
        return EXIT_DONE;
    });
}

}  // namespace mortar::cli
