// `cluster upgrade` and `cluster adopt-objects`.
#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <iostream>

#include "core/client/admin.h"
#include "tools/programs/cli/metadata.h"
#include "tools/programs/cli/table.h"
#include "tools/programs/cli/text.h"

namespace mortar::cli {

int cluster_upgrade(Fiber& fiber, Session& session) {
    name_cluster(session);
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<wire::ManageResult> raised =
            client::manage(fiber, session.env, link, {}, {wire::ManageAction::RAISE_FORMAT},
                           session.connect_deadline());
        if (!raised.ok()) return report(raised.error());
        print_stderr(
            "the cluster is at storage format {}; it can no longer be rolled back to "
            "release 0.1.0{}\n",
            raised->format,
            raised->format >= 3 ? fmt::format(" through 0.{}.0", raised->format - 1) : "");
        const nlohmann::ordered_json row = {{"result", "upgraded"}, {"format", raised->format}};
        print_table(session.options, {"result", "format"}, row);
        return EXIT_DONE;
    });
}

int cluster_adopt(Fiber& fiber, Session& session, const ClusterAdopt& arguments) {
    if (!arguments.yes && ::isatty(STDIN_FILENO) != 1)
        return refuse("nothing was adopted: standard input is not a terminal, so give --yes");
    name_cluster(session);
    print_stderr(
        "takes over the objects of the cluster from which this one was restored or copied, and "
        "deletes those that it does not need; that cluster loses messages if it still uses this "
        "store; messages whose objects this store lacks are accepted as lost\n");
    if (!arguments.yes) {
        print_stderr("type adopt to continue: ");
        std::string typed;
        std::getline(std::cin, typed);
        if (typed != "adopt") return refuse("nothing was adopted");
    }
    return with_link(fiber, session, [&](client::Link& link) {
        const Result<wire::ManageResult> adopted =
            client::manage(fiber, session.env, link, {}, {wire::ManageAction::ADOPT_OBJECTS},
                           session.connect_deadline());
        if (adopted.is(ErrorCode::MALFORMED_PAYLOAD))
            return report(make_error(ErrorCode::UPGRADE_REQUIRED,
                                     "the leader runs a release without object storage"));
        if (adopted.is(ErrorCode::OUT_OF_RANGE)) {
            complain("nothing was adopted: " + adopted.error().detail);
            return EXIT_REFUSED;
        }
        if (!adopted.ok()) return report(adopted.error());
        const nlohmann::ordered_json row = {{"result", "adopted"},
                                            {"predecessors", adopted->kept_count},
                                            {"claims", adopted->removed_count}};
        print_table(session.options, {"result", "predecessors", "claims"}, row);
        return EXIT_DONE;
    });
}

}  // namespace mortar::cli
