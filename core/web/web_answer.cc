#include "core/web/web_answer.h"

#include <algorithm>
#include <utility>

#include "core/base/assert.h"
#include "core/web/pages.h"
#include "core/web/websocket_key.h"

namespace mortar::web {
namespace {

constexpr int SWITCHING_PROTOCOLS = 101;
constexpr int OK = 200;
constexpr int NOT_FOUND = 404;
constexpr int METHOD_NOT_ALLOWED = 405;
constexpr int UPGRADE_REQUIRED = 426;

struct Status {
    int number;
    std::string_view reason;
    std::string_view text;  // for a person
};
constexpr Status STATUSES[] = {
    {OK, "OK", {}},
    {BAD_REQUEST, "Bad Request", "this is neither a page nor a WebSocket handshake\n"},
    {BAD_ORIGIN, "Forbidden",
     "ws_origins in the broker's configuration does not name this origin\n"},
    {NOT_FOUND, "Not Found", "there is a page at /\n"},
    {METHOD_NOT_ALLOWED, "Method Not Allowed", "only GET and HEAD\n"},
    {REQUEST_TIMEOUT, "Request Timeout", "the request did not come in time\n"},
    {UPGRADE_REQUIRED, "Upgrade Required", "the broker speaks version 13 of WebSocket\n"},
    {HEAD_TOO_LARGE, "Request Header Fields Too Large", "the head is larger than 16 KiB\n"},
    {UNAVAILABLE, "Service Unavailable",
     "the node serves its maximum of connections: close some, or retry later\n"},
};

// What a page may do is little: run and look as its own files say, and open WebSockets, to other nodes too: the leader may be
// any of them.
constexpr std::string_view PAGE_FIELDS =
    "Content-Security-Policy: default-src 'none'; script-src 'self'; style-src 'self'; img-src "
    "data:; "
    "connect-src ws: wss:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'\r\n"
    "X-Content-Type-Options: nosniff\r\nReferrer-Policy: no-referrer\r\nCache-Control: "
    "no-cache\r\n";

WebAnswer answer_with(int status, std::string_view content_type, std::string_view body,
                      std::string_view fields = {}) {
    const Status* found =
        std::find_if(std::begin(STATUSES), std::end(STATUSES),
                     [status](const Status& each) { return each.number == status; });
    MORTAR_ASSERT(found != std::end(STATUSES));
    WebAnswer answer;
    answer.status = status;
    answer.body = body.empty() ? found->text : body;
    answer.head = "HTTP/1.1 " + std::to_string(status) + " ";
    answer.head.append(found->reason).append("\r\nContent-Type: ").append(content_type);
    answer.head.append("\r\nContent-Length: ").append(std::to_string(answer.body.size()));
    answer.head.append("\r\nConnection: close\r\n").append(fields).append("\r\n");
    return answer;
}

WebAnswer answer_page(const HttpRequest& request, std::string_view client_script) {
    const std::string_view path =
        std::string_view(request.target).substr(0, request.target.find('?'));
    std::vector<Page> pages(all_pages().begin(), all_pages().end());
    if (!client_script.empty())
        pages.push_back({"/mortarmq.js", "text/javascript; charset=utf-8", client_script});
    for (const Page& page : pages) {
        if (page.path != path) continue;
        WebAnswer answer = answer_with(OK, page.content_type, page.body, PAGE_FIELDS);
        if (request.method == "HEAD") answer.body = {};
        return answer;
    }
    return refuse_web(NOT_FOUND);
}

std::string lower_case(std::string_view text) {
    std::string lower(text);
    for (char& c : lower)
        c = c >= 'A' && c <= 'Z' ? static_cast<char>(c - 'A' + 'a') : c;
    return lower;
}

const std::string* find_field(const HttpRequest& request, const char* name) {
    const auto found = request.fields.find(name);
    return found == request.fields.end() ? nullptr : &found->second;
}

// Whether a list with commas has the word, in any case.
bool has_word(const std::string* list, std::string_view word) {
    if (list == nullptr) return false;
    std::string_view rest = *list;
    while (!rest.empty()) {
        const std::size_t end = std::min(rest.find(','), rest.size());
        std::string_view item = rest.substr(0, end);
        rest.remove_prefix(std::min(end + 1, rest.size()));
        while (item.starts_with(' ') || item.starts_with('\t'))
            item.remove_prefix(1);
        while (item.ends_with(' ') || item.ends_with('\t'))
            item.remove_suffix(1);
        if (lower_case(item) == word) return true;
    }
    return false;
}

// 16 bytes in base64.
bool is_key(std::string_view text) {
    constexpr std::size_t KEY_LETTERS = 24;
    return text.size() == KEY_LETTERS && text.ends_with("==");
}

// scheme://host:port in lower case, the port written out. "null" stays what it is.
std::string whole_origin(std::string_view text) {
    std::string origin = lower_case(text);
    const std::size_t scheme_end = origin.find("://");
    if (scheme_end == std::string::npos) return origin;
    const std::size_t brackets_end = origin.find(']');
    const std::size_t port_from = brackets_end == std::string::npos ? scheme_end + 1 : brackets_end;
    if (origin.find(':', port_from) == std::string::npos)
        origin.append(origin.starts_with("https:") ? ":443" : ":80");
    return origin;
}

}  // namespace

WebAnswer answer_handshake(const HttpRequest& request, bool is_from_allowed_origin) {
    const std::string* key = find_field(request, "sec-websocket-key");
    const std::string* version = find_field(request, "sec-websocket-version");
    if (!has_word(find_field(request, "connection"), "upgrade") || key == nullptr ||
        !is_key(*key) || version == nullptr || request.has_body)
        return refuse_web(BAD_REQUEST);
    if (*version != "13") return refuse_web(UPGRADE_REQUIRED);
    if (!is_from_allowed_origin) return refuse_web(BAD_ORIGIN);
    WebAnswer answer;
    answer.status = SWITCHING_PROTOCOLS;
    answer.head =
        "HTTP/1.1 101 Switching Protocols\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
        "Sec-WebSocket-Accept: " +
        accept_of_key(*key) + "\r\n\r\n";
    return answer;
}

WebAnswer answer_web(const HttpRequest& request, const std::vector<std::string>& origins,
                     std::string_view client_script) {
    if (request.method != "GET" && request.method != "HEAD") return refuse_web(METHOD_NOT_ALLOWED);
    const bool wants_websocket = has_word(find_field(request, "upgrade"), "websocket");
    if (wants_websocket && request.method == "GET")
        return answer_handshake(request, is_origin_allowed(find_field(request, "origin"), origins));
    return answer_page(request, client_script);
}

WebAnswer refuse_web(int status) {
    std::string_view fields;
    if (status == METHOD_NOT_ALLOWED) fields = "Allow: GET, HEAD\r\n";
    if (status == UPGRADE_REQUIRED) fields = "Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\n";
    return answer_with(status, "text/plain; charset=utf-8", {}, fields);
}

bool is_origin_allowed(const std::string* origin, const std::vector<std::string>& origins) {
    if (origins.empty() || origin == nullptr) return !origins.empty();
    const std::string asked = whole_origin(*origin);
    return std::any_of(origins.begin(), origins.end(), [&asked](const std::string& allowed) {
        const std::string pattern = whole_origin(allowed);
        if (!pattern.ends_with(":*")) return asked == pattern;
        // Up to the colon in front of the port, which is the last one.
        return asked.substr(0, asked.rfind(':') + 1) == pattern.substr(0, pattern.size() - 1);
    });
}

}  // namespace mortar::web
