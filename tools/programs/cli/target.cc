#include "tools/programs/cli/target.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>

#include "core/base/text_input.h"
#include "core/base/token_file.h"
#include "core/node/config.h"
#include "core/wire/client_name.h"
#include "tools/programs/common/program.h"

namespace mortar::cli {
namespace {

constexpr std::uint16_t CLIENT_PORT = 7188;
constexpr std::uint16_t ADMIN_PORT = 7190;

Error bad_option(std::string why) {
    return make_error(ErrorCode::INVALID_ARGUMENT, std::move(why));
}

std::string environment(const char* name) {
    const char* value = std::getenv(name);
    return value == nullptr ? "" : value;
}

std::string joined_address(const std::string& host, int port) {
    return host.find(':') == std::string::npos ? fmt::format("{}:{}", host, port)
                                               : fmt::format("[{}]:{}", host, port);
}

// Also accepts a host alone, a port alone, and a URL.
Result<std::string> full_address(const std::string& name, const std::string& typed,
                                 std::uint16_t default_port) {
    const auto bad = [&](std::string_view why) {
        return bad_option(fmt::format("{} \"{}\": {}", name, typed, why));
    };
    std::string text(trim_blanks(typed));
    if (const std::size_t at = text.find("://"); at != std::string::npos) {
        const std::string scheme = text.substr(0, at);
        if (!equals_ignoring_case(scheme, "http") && !equals_ignoring_case(scheme, "tcp") &&
            !equals_ignoring_case(scheme, "mortarmq"))
            return bad(scheme + ":// is not supported: write HOST:PORT");
        text.erase(0, at + 3);
    }
    text.resize(std::min(text.find('/'), text.size()));
    if (text.empty()) return bad("no host");
    if (text.find_first_not_of("0123456789") == std::string::npos) text.insert(0, ":");
    const auto colons = std::ranges::count(text, ':');
    if (colons == 1 && text.starts_with(':')) text.insert(0, "127.0.0.1");
    if (colons > 1 && !text.starts_with('[')) text = "[" + text + "]";
    if (colons == 0 || text.ends_with(']')) text += fmt::format(":{}", default_port);
    const Result<ListenAddress> parsed = parse_address(text);
    if (!parsed.ok()) return bad(parsed.error().detail);
    if (parsed->port == 0) return bad("port 0 cannot be connected to");
    return text;
}

Result<void> resolve_list(AddressList& list, const char* option, const char* variable,
                          std::uint16_t default_port) {
    if (!list.entries.empty()) {
        list.source = Source::OPTION;
    } else if (const std::string value = environment(variable); !value.empty()) {
        list = {{value}, Source::ENVIRONMENT};
    } else {
        list = {{joined_address("127.0.0.1", default_port)}, Source::DEFAULT};
    }
    const std::string name = list.source == Source::ENVIRONMENT ? variable : option;
    list.entries = client::split_addresses(list.entries);
    if (list.entries.empty())
        return bad_option(name + " names no address: write HOST:PORT,HOST:PORT");
    for (std::string& entry : list.entries)
        entry = MORTAR_TRY(full_address(name, entry, default_port));
    return {};
}

bool is_default_admin(const std::string& address) {
    return address == joined_address("127.0.0.1", ADMIN_PORT) ||
           address == joined_address("localhost", ADMIN_PORT);
}

// Assumes that the ports are as far apart as their defaults.
std::vector<std::string> assumed_admins(const std::vector<std::string>& clients) {
    std::vector<std::string> admins;
    for (const std::string& address : clients) {
        const ListenAddress client = parse_address(address).value();
        admins.push_back(joined_address(client.host, client.port + (ADMIN_PORT - CLIENT_PORT)));
    }
    return admins;
}

Result<Token> parse_token(const std::string& origin, const std::string& bytes) {
    Result<std::string> parsed = parse_token_file(bytes);
    if (!parsed.ok()) return bad_option(fmt::format("{}: {}", origin, parsed.error().detail));
    const std::string_view verbatim = verbatim_token(bytes);
    const bool differs = verbatim != *parsed && verbatim.size() <= TOKEN_LENGTH_MAX &&
                         verbatim.find('\n') == std::string_view::npos;
    return Token{std::move(*parsed), std::string(differs ? verbatim : "")};
}

Result<Token> read_token_from(const char* name, const std::string& path) {
    const Result<std::string> bytes = read_text_file(path, TOKEN_FILE_SIZE_MAX);
    if (!bytes.ok()) return bad_option(fmt::format("{}: {}", name, bytes.error().detail));
    return parse_token(fmt::format("{} {}", name, path), *bytes);
}

}  // namespace

Result<GlobalOptions> resolve_addresses(GlobalOptions given, Access access) {
    AddressList& clients = given.clients;
    AddressList& admins = given.admins;
    MORTAR_TRY(resolve_list(clients, "--addr", "MORTARMQ_ADDR", CLIENT_PORT));
    MORTAR_TRY(resolve_list(admins, "--admin", "MORTARMQ_ADMIN", ADMIN_PORT));
    if (admins.source == Source::DEFAULT && clients.source != Source::DEFAULT)
        admins = {assumed_admins(clients.entries), Source::ASSUMED};
    const bool are_defaults =
        clients.source == Source::DEFAULT && std::ranges::all_of(admins.entries, is_default_admin);
    given.clients_may_be_foreign = admins.source > clients.source && !are_defaults;
    if (!given.clients_may_be_foreign || access == Access::QUERY) return given;
    const std::string mismatch = fmt::format(
        "{} names {}, but this command uses a client address, and {} ({}) may be another cluster",
        admins.source == Source::OPTION ? "--admin" : "MORTARMQ_ADMIN", admins.text(),
        clients.text(), clients.source == Source::DEFAULT ? "the default" : "MORTARMQ_ADDR");
    if (access == Access::DESTRUCTIVE)
        return bad_option("nothing was changed: " + mismatch + "; give --addr");
    if (clients.source == Source::DEFAULT) complain(mismatch + "; --addr selects one");
    return given;
}

Result<std::string> read_client_name(const GlobalOptions& options) {
    const bool is_given = !options.client_name.empty();
    std::string name = is_given ? options.client_name : environment("MORTARMQ_CLIENT_NAME");
    if (wire::is_client_name(name)) return name;
    return bad_option(fmt::format("{} must be {}",
                                  is_given ? "--client-name" : "MORTARMQ_CLIENT_NAME",
                                  wire::CLIENT_NAME_RULE));
}

Result<Token> read_token(const GlobalOptions& options) {
    if (!options.token_file.empty()) return read_token_from("--token-file", options.token_file);
    const std::string token = environment("MORTARMQ_TOKEN");
    const std::string path = environment("MORTARMQ_TOKEN_FILE");
    if (!token.empty() && !path.empty())
        return bad_option("MORTARMQ_TOKEN and MORTARMQ_TOKEN_FILE are both set: unset one");
    if (!token.empty()) return parse_token("MORTARMQ_TOKEN", token);
    if (!path.empty()) return read_token_from("MORTARMQ_TOKEN_FILE", path);
    return Token{};
}

}  // namespace mortar::cli
