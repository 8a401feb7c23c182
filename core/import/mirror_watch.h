// MirrorWatch remembers what copiers have reported to this leader about their sources. Nothing of it is durable, so a mirror is idle
// after a failover until its copier's next round.
// Suspends: nothing.
#pragma once

#include <map>

#include "core/base/mirror_status.h"
#include "core/meta/metadata_log.h"
#include "core/partition/partition_table.h"
#include "core/wire/import_ops.h"

namespace mortar {

// What any node knows. Nothing if the topic is no mirror.
std::optional<MirrorStatus> stored_mirror_status(const Topic& topic);

class MirrorWatch {
  public:
    MirrorWatch(const Clock& clock, const MetadataLog& metadata, PartitionTable& partitions)
        : clock_(clock), metadata_(metadata), partitions_(partitions) {}

    void on_reported(const wire::ReportMirrors& request);
    std::optional<MirrorStatus> status_of(const Topic& topic) const;

  private:
    struct Report {
        wire::MirrorReport said;
        MonoTime valid_until;
    };

    std::optional<std::uint64_t> lag_of(const Topic& topic, const wire::MirrorReport& said) const;

    const Clock& clock_;
    const MetadataLog& metadata_;
    PartitionTable& partitions_;
    std::map<TopicId, Report> reports_;  // of the topics that were mirrors at the last report
};

}  // namespace mortar
