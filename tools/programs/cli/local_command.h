// A command that needs no broker. main runs it without an event loop and without reading addresses, the token or the CA file,
// which may not exist yet.
#pragma once

#include <functional>
#include <memory>

#include "tools/programs/cli/arguments.h"

namespace mortar::cli {

struct LocalCommand {
    std::function<int(const GlobalOptions&)> run;
    int operator()(Fiber& /*fiber*/, Session& session) const { return run(session.options); }
};

// Like bind_command.
template <class Arguments>
Arguments& bind_local_command(cmdline::App& command, Invocation& invocation,
                              int (*run)(const GlobalOptions&, const Arguments&)) {
    const auto arguments = std::make_shared<Arguments>();
    on_parsed(command, invocation, Access::QUERY,
              LocalCommand{[arguments, run](const GlobalOptions& options) {
                  return run(options, *arguments);
              }});
    return *arguments;
}

}  // namespace mortar::cli
