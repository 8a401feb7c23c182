// http_server: a small HTTP/1.1 server on the node's own network door. Others say what the answers are.
// Shape:    start listens and spawns; one fiber accepts, one serves each connection, requests one after the other.
// Owns:     listener, connections, fibers. What the handler refers to must outlive stop.
// Errors:   start: those of Net::listen. Clients get 400, 408, 431 and 503 from here, the rest from the handler.
// Suspends: stop, and the handler where it wants to.
// Bounds:   64 connections (the next replaces the one that has been quiet longest), 16 KiB of head, 30 s idle, 10 s for a head and for each answer.
// Source:   contract 5.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "core/env/clock.h"
#include "core/env/net.h"
#include "core/env/scheduler.h"
#include "core/http/http_request.h"

namespace mortar {

inline constexpr std::size_t HTTP_CONNECTION_COUNT_MAX = 64;

enum HttpStatus : int {
    HTTP_OK = 200,
    HTTP_BAD_REQUEST = 400,
    HTTP_UNAUTHORIZED = 401,
    HTTP_FORBIDDEN = 403,
    HTTP_NOT_FOUND = 404,
    HTTP_METHOD_NOT_ALLOWED = 405,
    HTTP_REQUEST_TIMEOUT = 408,
    HTTP_HEAD_TOO_LARGE = 431,
    HTTP_UNAVAILABLE = 503,
};

struct HttpAnswer {
    int status = HTTP_OK;
    std::string body;
    std::string_view content_type = "application/json";
    std::string content_security_policy = {};  // of a page
    std::string allowed_origin = {};           // of a page from elsewhere that may read this
    // If set, nothing is written: it gets the connection, and owes the response.
    std::function<void(std::unique_ptr<Conn>)> take_over = {};
};
// With the body {"error": text}.
HttpAnswer http_refusal(int status, const std::string& text);

// The body of a HEAD is for its length. An error ends the connection without an answer.
using HttpHandler = std::function<Result<HttpAnswer>(Fiber&, const HttpRequest&)>;

class HttpServer {
  public:
    static Result<std::unique_ptr<HttpServer>> start(Clock& clock, Scheduler& scheduler, Net& net,
                                                     const std::string& address,
                                                     HttpHandler handler);
    virtual ~HttpServer() = default;
    virtual std::uint16_t port() const = 0;
    // Ends all connections and waits for the fibers.
    virtual void stop(Fiber& fiber) = 0;
};

}  // namespace mortar
