// 30: retention removes only what the topic's policy names and its groups have let go, and only after that is committed.
#pragma once

#include <unordered_map>

#include "core/base/retention_policy.h"
#include "io-sim/world.h"
#include "sim/checkers/checker.h"

namespace mortar::sim {

class RetentionChecker final : public Checker {
  public:
    RetentionChecker(const WorldView& world, const SimWorld& clock, Violations& violations)
        : Checker(30, violations), world_(world), clock_(clock) {}

    // The operator is about to send these.
    void on_alter(const std::string& topic, const RetentionPolicy& policy);
    void on_purge(const std::string& topic, bool drops_unsettled);

    void on_pub(const PubRequest& request) override;
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override;
    void on_trim_committed(const std::string& topic, PartitionKey log, Sequence through) override;
    void on_log_trimmed(std::size_t broker, PartitionKey log, Sequence through) override;
    void on_group_view(const GroupView& view) override;

  private:
    // All that was ever asked for a topic.
    struct Asked {
        std::uint64_t max_age_ms = 0;
        bool has_other_reason = false;
        bool drops_unsettled = false;
    };

    const WorldView& world_;
    const SimWorld& clock_;
    std::map<std::string, Asked> asked_;
    std::unordered_map<std::uint64_t, MonoTime> first_sent_;  // by digest
    std::map<std::pair<PartitionKey, Sequence>, MonoTime> published_;
};

}  // namespace mortar::sim
