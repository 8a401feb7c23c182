#include "core/web/web_answer.h"

#include <gtest/gtest.h>

#include "core/node/config.h"
#include "core/web/websocket_key.h"

namespace mortar::web::web_answer_test {
namespace {

TEST(WebSocketKey, is_answered_as_the_standard_says) {
    EXPECT_EQ(accept_of_key("dGhlIHNhbXBsZSBub25jZQ=="), "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=");
    EXPECT_EQ(accept_of_key("x3JJHMbDL1EzLkh9GBhXDw=="), "HSmrc0sMlYUkAGmm5OPpG2HaGWk=");
}

TEST(WsOrigins, name_scheme_host_and_port) {
    const auto allows = [](const std::string& origin, const std::vector<std::string>& origins) {
        return is_origin_allowed(&origin, origins);
    };
    const std::vector<std::string> usual = Config{}.ws_origins;
    for (const char* origin : {"http://localhost", "http://localhost:3000", "https://localhost",
                               "http://127.0.0.1:7191", "HTTP://LocalHost:80"})
        EXPECT_TRUE(allows(origin, usual)) << origin;
    for (const char* origin :
         {"null", "", "file://", "http://localhost.example.org", "http://example.org",
          "http://127.0.0.1.example.org:80", "http://127.0.0.10", "http://evil/localhost:1",
          "http://localhost:1:2", "chrome-extension://localhost:1", "localhost:1", "://", ":",
          "http://"})
        EXPECT_FALSE(allows(origin, usual)) << origin;
    EXPECT_TRUE(allows("https://example.org", {"https://example.org:443"}));
    EXPECT_TRUE(allows("https://example.org:443", {"https://example.org"}));
    EXPECT_FALSE(allows("http://example.org", {"https://example.org"}));
    EXPECT_FALSE(allows("https://example.org:444", {"https://example.org"}));
    EXPECT_TRUE(allows("http://[::1]:5", {"http://[::1]:*"}));
    EXPECT_TRUE(allows("http://[::1]", {"http://[::1]:80"}));
    EXPECT_FALSE(allows("http://[::2]:5", {"http://[::1]:*"}));
}

TEST(WsOrigins, matter_to_browsers_only_unless_there_are_none) {
    const std::string origin = "http://localhost";
    EXPECT_TRUE(is_origin_allowed(nullptr, {"https://example.org"}));
    EXPECT_FALSE(is_origin_allowed(nullptr, {}));
    EXPECT_FALSE(is_origin_allowed(&origin, {}));
}

TEST(WebAnswer, gives_pages_that_may_load_nothing_from_elsewhere) {
    HttpRequest request;
    request.method = "GET";
    const std::string client_script(2000, ';');
    for (const char* target : {"/", "/?x=1", "/demo.css", "/demo.js", "/mortarmq.js"}) {
        request.target = target;
        const WebAnswer answer = answer_web(request, {}, client_script);
        EXPECT_EQ(answer.status, 200) << target;
        EXPECT_GT(answer.body.size(), 1000u) << target;
        EXPECT_NE(answer.head.find("Content-Security-Policy: default-src 'none';"),
                  std::string::npos);
        EXPECT_EQ(answer.head.find("unsafe"), std::string::npos);
        EXPECT_NE(
            answer.head.find("Content-Length: " + std::to_string(answer.body.size()) + "\r\n"),
            std::string::npos);
    }
    request.method = "HEAD";
    EXPECT_TRUE(answer_web(request, {}, client_script).body.empty());
    request.target = "/nothing";
    EXPECT_EQ(answer_web(request, {}).status, 404);
}

}  // namespace
}  // namespace mortar::web::web_answer_test
