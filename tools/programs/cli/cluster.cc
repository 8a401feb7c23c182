// `cluster upgrade`: raises the storage format of the whole cluster.
#include <fmt/format.h>

#include <cstdio>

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

}  // namespace mortar::cli
