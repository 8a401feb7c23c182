#include "core/node/super_users.h"

#include <algorithm>
#include <set>

#include "core/base/text_input.h"
#include "core/meta/user_table.h"

namespace mortar {
namespace {

constexpr std::string_view SUPER_USER_PREFIX = "User:";

Result<std::string> parse_super_user(std::string_view entry) {
    const auto refuse = [](std::string why) {
        return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
    };
    if (!entry.starts_with(SUPER_USER_PREFIX)) return refuse("it does not begin with User:");
    const std::string_view name = entry.substr(SUPER_USER_PREFIX.size());
    if (name.find(SUPER_USER_PREFIX) != name.npos)
        return refuse("it holds several users; separate them with semicolons");
    if (name.starts_with(' ')) return refuse("a space follows User:");
    MORTAR_TRY(check_user_name(name));
    return std::string(name);
}

}  // namespace

Result<std::vector<std::string>> parse_super_users(std::string_view text) {
    std::set<std::string> names;
    for (std::size_t number = 1; !text.empty(); ++number) {
        const std::size_t end = std::min(text.find(';'), text.size());
        const std::string_view entry = trim_blanks(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
        if (entry.empty()) continue;
        Result<std::string> name = parse_super_user(entry);
        if (!name.ok())
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "entry " + std::to_string(number) + ": " + name.error().detail);
        names.insert(std::move(*name));
    }
    if (names.size() > SUPER_USER_COUNT_MAX)
        return make_error(ErrorCode::INVALID_ARGUMENT, "it names more than 64 users");
    return std::vector(names.begin(), names.end());
}

std::string super_users_text(const std::vector<std::string>& names) {
    std::string text;
    for (const std::string& name : names)
        text.append(text.empty() ? "" : ";").append(SUPER_USER_PREFIX).append(name);
    return text;
}

}  // namespace mortar
