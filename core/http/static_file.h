// A file that the program carries and serves over HTTP.
#pragma once

#include <span>
#include <string_view>

namespace mortar {

struct StaticFile {
    std::string_view path;  // of its URL
    std::string_view body;
};
using StaticFiles = std::span<const StaticFile>;

}  // namespace mortar
