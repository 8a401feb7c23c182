// `cluster init`, `prepare` and `renew`: create the configuration and the secrets of a TLS cluster or of a further node, and renew the
// certificates. None needs a broker. docs/cli.md describes the directory that they share.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "tools/programs/cli/cli.h"

namespace mortar::cli {

inline constexpr std::uint32_t CERTIFICATE_DAYS_MAX = 3650;

struct ClusterFiles {
    std::string directory = "mortarmq-cluster";
    std::uint32_t certificate_days = 730;
    std::vector<std::string> hosts;  // for init and prepare
    bool serves_kafka = false;       // only for init
};
// columns: node_id directory expires address
int cluster_init(const GlobalOptions& options, const ClusterFiles& arguments);
// columns: node_id directory expires address
int cluster_prepare(const GlobalOptions& options, const ClusterFiles& arguments);
// columns: node_id certificate expires
int cluster_renew(const GlobalOptions& options, const ClusterFiles& arguments);

}  // namespace mortar::cli
