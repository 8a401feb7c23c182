#include "core/http/http_request.h"

#include <gtest/gtest.h>

namespace mortar::http_request_test {
namespace {

TEST(HttpHead, reduces_an_absolute_target_to_its_path_and_query) {
    const auto target_of = [](const std::string& target) {
        HttpRequest request;
        std::size_t used = 0;
        const std::string head = "GET " + target + " HTTP/1.1\r\n\r\n";
        EXPECT_EQ(parse_http_head(as_byte_span(head), request, used), HttpHead::COMPLETE);
        return request.target;
    };
    EXPECT_EQ(target_of("http://mq1:7190/healthz"), "/healthz");
    EXPECT_EQ(target_of("HTTPS://[::1]/stats?node=self"), "/stats?node=self");
    EXPECT_EQ(target_of("http://mq1?a=/b"), "/?a=/b");
    EXPECT_FALSE(parse_http_target(target_of("http:///healthz")).has_value());
}

TEST(HttpHead, is_strict) {
    HttpRequest request;
    std::size_t used = 0;
    const auto judge = [&](std::string_view text) {
        return parse_http_head(as_byte_span(text), request, used);
    };
    EXPECT_EQ(judge("GET /a?b HTTP/1.1\r\nHost: x\r\n\r\nrest"), HttpHead::COMPLETE);
    EXPECT_EQ(used, 30u);
    EXPECT_EQ(request.method, "GET");
    EXPECT_EQ(request.target, "/a?b");
    EXPECT_TRUE(request.keep_alive);
    EXPECT_FALSE(request.has_body);
    EXPECT_EQ(judge("GET / HTTP/1.0\r\n\r\n"), HttpHead::COMPLETE);
    EXPECT_FALSE(request.keep_alive);
    EXPECT_EQ(judge("POST / HTTP/1.1\r\nContent-Length: 3\r\n\r\nabc"), HttpHead::COMPLETE);
    EXPECT_TRUE(request.has_body);
    EXPECT_EQ(judge("GET / HTTP/1.1\r\n"), HttpHead::INCOMPLETE);
    EXPECT_EQ(judge(""), HttpHead::INCOMPLETE);
    for (const char* text :
         {"GET /\r\n\r\n", "\r\n\r\n", "GET / HTTP/1.1\r\nHost : x\r\n\r\n",
          "GET / HTTP/1.1\nHost: x\r\n\r\n",
          "GET / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\n",
          "GET / HTTP/1.1\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n"}) {
        EXPECT_EQ(judge(text), HttpHead::MALFORMED) << text;
    }
    EXPECT_EQ(judge(std::string(HTTP_HEAD_BYTES_MAX + 1, 'a')), HttpHead::TOO_LARGE);
    EXPECT_EQ(judge("GET / HTTP/1.1\r\nX: " + std::string(HTTP_HEAD_BYTES_MAX, 'a') + "\r\n\r\n"),
              HttpHead::TOO_LARGE);
}

}  // namespace
}  // namespace mortar::http_request_test
