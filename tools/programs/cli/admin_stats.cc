#include "tools/programs/cli/admin_stats.h"

#include <fmt/format.h>

#include <algorithm>

#include "tools/programs/cli/http_get.h"

namespace mortar::cli {

namespace {
using nlohmann::ordered_json;

constexpr int HTTP_OK = 200;
constexpr int LIST_PAGE = 1000;
constexpr Duration ASK_AGAIN_AFTER = milliseconds(200);
constexpr const char* LEADER_ADMIN = "leader_admin";  // there when another node knows, or nobody

AdminPage ask_node(Fiber& fiber, Session& session, const std::string& address,
                   const std::string& target, const char* member, MonoTime deadline) {
    Result<HttpAnswer> answer = http_get(fiber, session.env, address, target, deadline);
    // The token goes only to a port that asks for it.
    const bool fits_in_header = session.token.find_first_of("\r\n") == std::string::npos;
    if (answer.ok() && answer->status == HTTP_UNAUTHORIZED && !session.token.empty() &&
        fits_in_header)
        answer = http_get(fiber, session.env, address, target, deadline, session.token);
    if (!answer.ok()) {
        return AdminRefusal{EXIT_UNREACHABLE, 0,
                            fmt::format("cannot ask the admin server at {}: {}", address,
                                        answer.error().to_string())};
    }
    ordered_json page = ordered_json::parse(answer->body, nullptr, false);
    if (answer->status == HTTP_OK && page.contains(member)) return page;
    const bool has_reason = page.contains("error") && page["error"].is_string();
    return AdminRefusal{
        EXIT_REFUSED, answer->status,
        fmt::format("the admin server at {} answered {}: {}", address, answer->status,
                    has_reason ? page["error"].get<std::string>() : answer->body)};
}

bool is_known_there(const AdminPage& page) {
    const auto* json = std::get_if<ordered_json>(&page);
    return json != nullptr && !json->contains(LEADER_ADMIN);
}

// Asking again would not change it.
bool is_final_refusal(const AdminPage& page) {
    const auto* refusal = std::get_if<AdminRefusal>(&page);
    return is_denied(page) || (refusal != nullptr && refusal->http_status == HTTP_NOT_FOUND);
}

AdminRefusal nobody_knows(const std::string& leader_admin) {
    return {EXIT_UNREACHABLE, 0,
            leader_admin.empty()
                ? "only the leader knows this, and no node leads, or its admin server cannot be "
                  "reached from other machines (listen_admin)\n`mortarmq leader get` "
                  "says who leads; run this there"
                : fmt::format("only the leader knows this, and its admin server at {} does not "
                              "answer: try again, or run this on the machine of the leader",
                              leader_admin)};
}

// Starts with the server that answered last, so that a node that hangs delays only the first query.
AdminPage ask_any_node(Fiber& fiber, Session& session, const std::string& target,
                       const char* member) {
    constexpr int HTTP_UNAVAILABLE = 503;
    const AddressList& admins = session.options.admins;
    std::vector<std::string> order = admins.entries;
    std::rotate(order.begin(), std::ranges::find(order, session.answered_by.address), order.end());
    const Duration share = session.options.connect_timeout / std::ssize(order);
    AdminRefusal failures{EXIT_UNREACHABLE, 0, {}};
    for (const std::string& address : order) {
        AdminPage page =
            ask_node(fiber, session, address, target, member, session.env.clock.now() + share);
        const auto* refusal = std::get_if<AdminRefusal>(&page);
        const bool may_try_next =
            refusal != nullptr && (refusal->http_status == 0 ||
                                   (refusal->http_status == HTTP_UNAVAILABLE && order.size() > 1));
        if (!may_try_next) {
            session.answered_by = {address, true};
            return page;
        }
        failures.text += refusal->text + "\n";
    }
    failures.text += admins.source == Source::ASSUMED
                         ? "the admin port was assumed to be the client port plus 2; give --admin "
                           "HOST:PORT (listen_admin of the broker)"
                         : "--admin HOST:PORT names another (listen_admin of the broker)";
    return failures;
}

// A follower may not have heard of a new topic or group yet. Its 404 stands only if the leader does not know better.
AdminPage confirm_missing(Fiber& fiber, Session& session, const std::string& target,
                          const char* member, AdminPage missing) {
    const AdminPage list =
        ask_node(fiber, session, session.answered_by.address, "/stats?group=*&limit=1",
                 LEADER_ADMIN, session.connect_deadline());
    const auto* json = std::get_if<ordered_json>(&list);
    if (json == nullptr || !json->at(LEADER_ADMIN).is_string()) return missing;
    AdminPage page = ask_node(fiber, session, json->at(LEADER_ADMIN).get<std::string>(), target,
                              member, session.connect_deadline());
    if (is_known_there(page)) return page;
    return missing;
}

}  // namespace

AdminPage ask_admin_at(Fiber& fiber, Session& session, const std::string& target,
                       const char* member) {
    const MonoTime deadline = session.connect_deadline();
    while (true) {
        AdminPage page = ask_any_node(fiber, session, target, member);
        const auto* refusal = std::get_if<AdminRefusal>(&page);
        if (refusal != nullptr && refusal->http_status == HTTP_NOT_FOUND)
            return confirm_missing(fiber, session, target, member, std::move(page));
        if (refusal != nullptr || is_known_there(page)) return page;
        const ordered_json& leader = std::get<ordered_json>(page)[LEADER_ADMIN];
        const std::string leader_admin = leader.is_string() ? leader.get<std::string>() : "";
        if (!leader_admin.empty()) {
            page =
                ask_node(fiber, session, leader_admin, target, member, session.connect_deadline());
            if (is_known_there(page) || is_final_refusal(page)) return page;
        }
        const MonoTime next = session.env.clock.now() + ASK_AGAIN_AFTER;
        if (next >= deadline || !session.env.scheduler.sleep_until(fiber, next).ok())
            return nobody_knows(leader_admin);
    }
}

AdminPage ask_admin(Fiber& fiber, Session& session, const std::string& query, const char* member) {
    return ask_admin_at(fiber, session, "/stats?" + query, member);
}

AdminPage ask_admin_for_all(Fiber& fiber, Session& session, const char* filter,
                            const char* member) {
    ordered_json all = ordered_json::array();
    std::uint64_t after = 0;
    while (true) {
        AdminPage answer =
            ask_admin(fiber, session,
                      fmt::format("{}=*&limit={}&after={}", filter, LIST_PAGE, after), member);
        auto* page = std::get_if<ordered_json>(&answer);
        if (page == nullptr) return answer;
        for (ordered_json& item : (*page)[member])
            all.push_back(std::move(item));
        if (!page->contains("next_after")) return all;
        after = (*page)["next_after"].get<std::uint64_t>();
    }
}

bool is_denied(const AdminPage& page) {
    const auto* refusal = std::get_if<AdminRefusal>(&page);
    return refusal != nullptr &&
           (refusal->http_status == HTTP_UNAUTHORIZED || refusal->http_status == HTTP_FORBIDDEN);
}

ordered_json field_or_null(const ordered_json& object, const char* name) {
    return object.contains(name) ? object.at(name) : ordered_json();
}

std::string percent_encoded(std::string_view text) {
    std::string encoded;
    for (const char c : text)
        encoded += fmt::format("%{:02X}", static_cast<unsigned char>(c));
    return encoded;
}

int report(const AdminRefusal& refusal) {
    complain(refusal.text);
    return refusal.exit_code;
}

}  // namespace mortar::cli
