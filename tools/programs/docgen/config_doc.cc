// Prints docs/configuration.md, or tools/config.schema.json.
#include "tools/programs/docgen/config_doc.h"

#include <cstdio>
#include <string_view>

int main(int argc, char** argv) {
    const bool is_schema = argc == 2 && std::string_view(argv[1]) == "--schema";
    if (argc > 1 && !is_schema) {
        std::fputs("usage: config_doc [--schema]\n", stderr);
        return 2;
    }
    const std::string text =
        is_schema ? mortar::render_config_schema() : mortar::render_config_doc();
    return std::fputs(text.c_str(), stdout) < 0 || std::fflush(stdout) != 0 ? 1 : 0;
}
