#include "sim/regression/regression.h"

#include <algorithm>
#include <array>

#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/compaction.h"
#include "sim/base/script_names.h"

namespace mortar::sim {
namespace {

// Seed files name them by position, so new ones go at the end, and a deleted one leaves null.
constexpr auto REGRESSION_SCRIPTS = std::to_array<Result<void> (*)(Site&)>({
    fail_to_save_a_mark,
    fail_a_log_while_it_reopens,
    fail_metadata_with_a_corrupt_end,
    fail_a_partly_trimmed_log,
    fail_to_open_a_consumed_log,
    restart_with_a_corrupt_start_file,
    nullptr,
    restart_before_a_repair_is_durable,
    restart_after_a_deletion_on_a_full_disk,
    lose_the_founder_with_the_only_record,
    reuse_the_id_of_an_uncommitted_topic,
    watch_an_uncommitted_expiry,
    nullptr,
    close_a_producer_before_its_retry,
    corrupt_the_creation_of_a_log,
    restart_before_a_quarantine_is_durable,
    lose_power_after_a_file_became_a_commit_marker,
    restart_with_corrupt_metadata_after_a_deletion,
    fail_to_install_a_newer_snapshot,
    fetch_large_messages_of_many_logs,
    fetch_a_large_start_file_between_trims,
    fail_over_with_many_cursors,
    join_many_groups_at_once,
    give_way_on_a_slow_link,
    fail_over_after_many_deletions,
    truncate_a_partly_trimmed_log,
    restart_after_many_deletions,
    vote_with_an_excluded_replica,
    truncate_an_addition_of_partitions,
    nullptr,
    join_beside_a_dead_kafka_member,
    lose_power_after_the_last_kafka_member_left,
    lose_the_newest_metadata_files,
    fill_a_disk_before_a_journal_round,
    compact_during_a_clean_restart,
    fail_to_sync_the_rename_of_a_repair,
    hand_over_while_a_backup_is_idle,
    let_the_old_leader_decide_a_split_vote,
    lose_a_voter_before_the_last_vote,
    fetch_into_a_slow_spare_file,
    cut_the_leader_off_from_the_store,
    lose_an_object_that_nobody_reads,
});
static_assert(REGRESSION_SCRIPTS.size() == REGRESSION_NAMES.size());

constexpr std::array KAFKA_SCRIPTS = {join_beside_a_dead_kafka_member,
                                      lose_power_after_the_last_kafka_member_left,
                                      compact_during_a_clean_restart};

}  // namespace

Result<std::uint64_t> run_regression_script(std::uint64_t number, const DrillScene& scene) {
    const auto script = REGRESSION_SCRIPTS.at(number - 1);
    MORTAR_ASSERT(script != nullptr);
    const std::size_t node_count = script == fail_to_open_a_consumed_log         ? 1
                                   : script == lose_a_voter_before_the_last_vote ? 5
                                                                                 : 3;
    if (scene.cluster.brokers().size() != node_count)
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "it needs --nodes " + std::to_string(node_count));
    std::map<std::string, std::uint64_t> pins(scene.params.all().begin(), scene.params.all().end());
    if (std::ranges::contains(KAFKA_SCRIPTS, script)) pins["kafka"] = 1;
    const Params params(0, pins);
    return run_on_quiet_site({scene.cluster, params, scene.stacks, nullptr}, script);
}

}  // namespace mortar::sim
