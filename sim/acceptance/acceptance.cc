#include "sim/acceptance/acceptance.h"

#include <array>

#include "core/base/assert.h"
#include "sim/base/script_names.h"

namespace mortar::sim {
namespace {

constexpr std::array ACCEPTANCE_TESTS = {accept_age_limit,         accept_size_limit,
                                         accept_group_holds,       accept_reader_holds,
                                         accept_permissions,       accept_revocation,
                                         accept_backup_holds,      accept_restore,
                                         accept_deposed_leader,    accept_repaired_follower,
                                         accept_unreadable_files,  accept_election_rules,
                                         accept_failed_operations, accept_second_faults,
                                         accept_deduplication,     accept_full_disks,
                                         accept_lasting_faults,    accept_overload,
                                         accept_lost_partition,    accept_kafka_groups,
                                         accept_corrupt_offsets,   accept_running_clients,
                                         accept_directory_parts,   accept_bad_blocks,
                                         accept_batches,           accept_gaps,
                                         accept_compaction,        accept_restored_positions,
                                         accept_state_memory,      accept_promotion,
                                         accept_object_storage,    accept_shared_store};

static_assert(ACCEPTANCE_TESTS.size() == ACCEPTANCE_NAMES.size());

Params quiet_params(const Params& of_run) {
    std::map<std::string, std::uint64_t> pins = {{"upgrade", 0},
                                                 {"disk", 1},
                                                 {"even", 1},
                                                 {"latency_us_max", 300},
                                                 {"bytes_per_ms", 100'000},
                                                 {"segment_max_bytes", 65'536},
                                                 {"lease_ms", 30'000},
                                                 {"poll_max_wait_ms", 5'000},
                                                 {"max_attempts", 5},
                                                 {"unsettled_max", 1'024},
                                                 {"scrub_pause_ms", 600'000}};
    pins.insert(of_run.all().begin(), of_run.all().end());
    return {0, pins};
}

// What a test needs, whatever the run has drawn.
Params params_for(Result<void> (*test)(Site&), const Params& of_run) {
    std::map<std::string, std::uint64_t> pins(of_run.all().begin(), of_run.all().end());
    if (test == accept_kafka_groups || test == accept_corrupt_offsets || test == accept_batches ||
        test == accept_compaction || test == accept_restored_positions ||
        test == accept_state_memory || test == accept_promotion) {
        pins["kafka"] = 1;
        pins["kafka_join_delay_ms"] = 0;
    }
    if (test == accept_corrupt_offsets || test == accept_state_memory) pins["nodes"] = 1;
    if (test == accept_object_storage || test == accept_shared_store || test == accept_overload)
        pins["kafka"] = 1;
    // Short enough that a client sends no PING, which would end its PULL.
    if (test == accept_lasting_faults) pins["poll_max_wait_ms"] = 1'000;
    return {0, pins};
}

Result<std::uint64_t> run_on_site(const DrillScene& scene, const Params& params,
                                  const std::function<Result<void>(Site&)>& test) {
    const auto site =
        std::make_unique<Site>(DrillScene{scene.cluster, params, scene.stacks, nullptr});
    MORTAR_TRY(site->finish(test(*site)));
    return site->cluster().check_count();
}

}  // namespace

Result<std::uint64_t> run_on_quiet_site(const DrillScene& scene,
                                        const std::function<Result<void>(Site&)>& test) {
    return run_on_site(scene, quiet_params(scene.params), test);
}

Result<std::uint64_t> run_acceptance_test(std::uint64_t number, const DrillScene& scene) {
    MORTAR_SOMETIMES(true, "run: an acceptance test follows");
    const Params params = params_for(ACCEPTANCE_TESTS.at(number - 1), quiet_params(scene.params));
    return run_on_site(scene, params, [number](Site& site) -> Result<void> {
        MORTAR_TRY(site.restart_all());
        return ACCEPTANCE_TESTS.at(number - 1)(site);
    });
}

}  // namespace mortar::sim
