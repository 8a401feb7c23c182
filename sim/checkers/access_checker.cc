#include "sim/checkers/access_checker.h"

#include <fmt/format.h>

#include "sim/checkers/subjects.h"

namespace mortar::sim {

void AccessChecker::on_response(Right right, std::string_view request, const Error* refusal) {
    const auto seen = [&] {
        return Seen{
            fmt::format("{} got {}", request, refusal == nullptr ? "OK" : refusal->to_string())};
    };
    if (right == Right::ALLOWED) {
        const bool is_denied = refusal != nullptr && (refusal->code == ErrorCode::NOT_AUTHORIZED ||
                                                      refusal->code == ErrorCode::AUTH_FAILED);
        judge(!is_denied, "a token may do what it was created for, under every leader", seen);
    } else if (right == Right::FORBIDDEN) {
        judge(refusal != nullptr, "a request without permission is refused", seen);
    } else {
        judge(refusal != nullptr, "a request after the revocation of its token is refused", seen);
    }
}

void AccessChecker::on_disclosure(std::string_view request, std::string_view name, bool is_named,
                                  bool may_see) {
    judge(is_named == may_see, "a token is shown exactly the names that it may see", [&] {
        return Seen{
            fmt::format("the response to {} {} {}", request, is_named ? "names" : "omits", name)};
    });
}

void AccessChecker::on_late_message(std::string_view request, bool has_received) {
    judge(!has_received, "a token receives nothing after its revocation",
          [&] { return Seen{fmt::format("its waiting {} gets a later message", request)}; });
}

void AccessChecker::on_forbidden_message(const std::string& value) {
    forbidden_.insert(payload_digest(nullptr, 0, as_byte_span(value).data(), value.size()));
}

void AccessChecker::on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                                const std::vector<SeenRecord>&) {
    for (const auto& entry : log) {
        judge(!forbidden_.contains(entry.second.digest),
              "a message without permission is never stored", [&] {
                  return Seen{
                      fmt::format("partition {} holds one at {}", name_of(key), entry.first),
                      about(key, entry.first)};
              });
    }
}

}  // namespace mortar::sim
