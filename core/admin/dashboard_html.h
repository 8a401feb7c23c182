// dashboard_html: core/admin/dashboard.html as cmake put it into the program, and what a Content-Security-Policy calls its parts.
#pragma once

#include <span>
#include <string_view>

namespace mortar {

extern const std::string_view DASHBOARD_HTML;
extern const std::string_view DASHBOARD_SCRIPT_SHA256;  // in base64
extern const std::string_view DASHBOARD_STYLE_SHA256;

struct DashboardAsset {
    std::string_view path;  // "/assets/", then its path in the repository
    std::string_view body;
};
extern const std::span<const DashboardAsset> DASHBOARD_ASSETS;

}  // namespace mortar
