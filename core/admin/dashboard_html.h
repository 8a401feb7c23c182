// dashboard_html: core/admin/dashboard.html as cmake put it into the program, and what a Content-Security-Policy calls its parts.
#pragma once

#include <string_view>

#include "core/http/static_file.h"

namespace mortar {

extern const std::string_view DASHBOARD_HTML;
extern const std::string_view DASHBOARD_SCRIPT_SHA256;  // in base64
extern const std::string_view DASHBOARD_STYLE_SHA256;

// Each is at "/assets/", then its path in the repository.
extern const StaticFiles DASHBOARD_ASSETS;

}  // namespace mortar
