// The scripts that mortarmqd serves to browsers. They are clients of the broker, which gets them through BrokerOptions.
#pragma once

#include "core/http/static_file.h"

namespace mortar {

// The modules of the console and of the client that it uses. The dashboard starts with /assets/console.js.
extern const StaticFiles CONSOLE_SCRIPTS;
// The JavaScript client in one file.
extern const std::string_view CLIENT_SCRIPT;

}  // namespace mortar
