#include <gtest/gtest.h>

#include <fmt/format.h>

#include <algorithm>
#include <fstream>
#include <iterator>

#include "core/base/errors.h"

namespace mortar::js_errors_test {
namespace {

// tools/js/mortarmq.js has its own copy of the registry: browsers cannot read errors.def.
TEST(JsClient, has_the_registry_of_errors_as_it_is) {
    std::ifstream file(MORTAR_SOURCE_DIR "/tools/js/mortarmq.js");
    const std::string source((std::istreambuf_iterator<char>(file)), {});
    std::string rows;
    for (const ErrorInfo& info : all_errors()) {
        constexpr const char* OUTCOMES[] = {"refused", "not_executed", "unknown"};
        if (is_local(info.code)) continue;
        rows += fmt::format("  [{:#06x}, \"{}\", \"{}\", {}],\n", static_cast<unsigned>(info.code),
                            info.name, OUTCOMES[static_cast<int>(info.outcome)], info.retryable);
    }
    EXPECT_NE(source.find("const ERRORS = [\n" + rows + "];\n"), std::string::npos)
        << "its table should be\n"
        << rows;
}

}  // namespace
}  // namespace mortar::js_errors_test
