// web_answer: what a request on listen_ws gets: the end of the WebSocket handshake, a page, or a refusal that says why.
// Shape:    pure. Every answer but an opened WebSocket ends the connection.
// Owns:     head; body is static.
// Source:   contract 4 (ws_origins); RFC 6455 4.2.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "core/http/http_request.h"

namespace mortar::web {

struct WebAnswer {
    int status = 0;
    std::string head;
    std::string_view body;
    bool opens_websocket() const { return status == 101; }
};

inline constexpr int BAD_REQUEST = 400;
inline constexpr int BAD_ORIGIN = 403;
inline constexpr int REQUEST_TIMEOUT = 408;
inline constexpr int HEAD_TOO_LARGE = 431;
inline constexpr int UNAVAILABLE = 503;

// client_script is served as /mortarmq.js, unless it is empty.
WebAnswer answer_web(const HttpRequest& request, const std::vector<std::string>& origins,
                     std::string_view client_script = {});
// For a GET that asks for an upgrade.
WebAnswer answer_handshake(const HttpRequest& request, bool is_from_allowed_origin);
WebAnswer refuse_web(int status);

// May a page from there connect? Without an Origin field it is no browser that asks: only an empty list refuses it.
bool is_origin_allowed(const std::string* origin, const std::vector<std::string>& origins);

}  // namespace mortar::web
