#include "tools/cli/metadata.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <iostream>

#include "tools/cli/connection_notes.h"

namespace mortar::cli {

int confirm_deletion(const std::string& name, const std::string& what_goes, bool is_sure,
                     const char* verb) {
    if (!is_sure && isatty(STDIN_FILENO) != 1) {
        fmt::print(stderr,
                   "mortarmq: nothing was deleted: nobody can be asked, the standard input is not "
                   "a terminal: give --yes\n");
        return EXIT_ARGUMENTS;
    }
    fmt::print(stderr, "{}\n", what_goes);
    if (is_sure) return EXIT_DONE;
    fmt::print(stderr, "type the name again to {} it: ", verb);
    std::string typed;
    std::getline(std::cin, typed);
    if (typed == name) return EXIT_DONE;
    fmt::print(stderr, "mortarmq: not {}d\n", verb);
    return EXIT_ARGUMENTS;
}

int with_link(Fiber& fiber, Session& session, const std::function<int(client::Link&)>& body) {
    client::Link link(session.env, session.link_options());
    ConnectionNotes notes(session, link);
    link.start();
    notes.start();
    const Result<void> up = link.wait_up(fiber, session.connect_deadline());
    const int exit_code = up.ok() ? body(link) : report_unreachable(session, up.error());
    notes.stop(fiber);
    link.close(fiber);
    return exit_code;
}

}  // namespace mortar::cli
