// A compacted topic shrinks on every running node and keeps its table, through two of these: a node that is away for several passes
// and then leads, nearly full disks, a corrupt companion, a restore, and restarts while tombstones age. A long pass holds up nobody.
#include "sim/acceptance/compaction.h"

#include <fmt/format.h>

#include <array>
#include <map>

#include "core/produce/admission.h"
#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "sim/base/phases.h"
#include "sim/workload/table_client.h"

namespace mortar::sim {
namespace {

class CompactedTableTest {
  public:
    explicit CompactedTableTest(Site& site)
        : site_(site),
          cluster_(site.cluster()),
          rng_(cluster_.rng()),
          node_(cluster_.world().add_node("table")),
          table_(node_, client::client_env(node_.env()), rng_,
                 {.link = cluster_.link_options(),
                  .key_count = 6,
                  .value_bytes_max = 4'000,
                  .has_kafka = true,
                  .patience = seconds(20)}) {}
    ~CompactedTableTest() { node_.kill(); }
    CompactedTableTest(const CompactedTableTest&) = delete;
    CompactedTableTest& operator=(const CompactedTableTest&) = delete;

    Result<void> run() {
        constexpr std::array CASES = {
            &CompactedTableTest::lead_after_absence, &CompactedTableTest::fill_disks,
            &CompactedTableTest::corrupt_leaders_companion, &CompactedTableTest::restore,
            &CompactedTableTest::restart_while_tombstones_age};
        MORTAR_TRY(create_table());
        for (int i = 0; i < 2; ++i)
            MORTAR_TRY((this->*CASES.at(rng_.below(CASES.size())))());
        if (rng_.one_in(2)) MORTAR_TRY(delete_in_many_passes());
        if (rng_.one_in(3)) return lose_companion();
        return rng_.one_in(2) ? share_slow_links() : Result<void>();
    }

    // The first node takes so long to stop that the other two compact without it.
    Result<void> lose_companion_after_a_late_pass() {
        MORTAR_TRY(create_table());
        MORTAR_TRY(set_lag(3'000));
        MORTAR_TRY(overwrite());
        const std::uint64_t pass = compaction().of(0).pass;
        cluster_.brokers().front()->node().disk().faults().slow_files = {
            .prefix = "journal/manifest", .stalled_until = cluster_.world().now() + seconds(10)};
        MORTAR_TRY(restart_cleanly());
        MORTAR_TRY(
            cluster_.expect(Got(compaction().of(0).pass) > pass, "a pass runs during the restart"));
        return corrupt_every_companion();
    }

  private:
    static constexpr const char* DOOMED_KEY = "doomed";

    Result<void> create_table() {
        MORTAR_TRY(call([this](Fiber& fiber) { return table_.create(fiber); }));
        // The limit does not apply to `compact` alone. With this ratio, only the lag and tombstones start further passes.
        MORTAR_TRY(configure({{"cleanup.policy", "compact"},
                              {"retention.ms", "1"},
                              {"min.cleanable.dirty.ratio", "1"},
                              {"delete.retention.ms", "500"},
                              {"max.compaction.lag.ms", "1000"}}));
        MORTAR_TRY(overwrite());
        return expect_shrinking("on a healthy cluster");
    }

    // The node keeps a value whose tombstone comes and goes without it.
    Result<void> lead_after_absence() {
        MORTAR_TRY(publish({DOOMED_KEY, "value"}));
        MORTAR_TRY(cluster_.await_healthy());
        BrokerNode& preferred = *cluster_.brokers().front();
        cluster_.kill(preferred);
        MORTAR_TRY(publish({DOOMED_KEY}));
        for (int pass = 0; pass < 2; ++pass) {
            MORTAR_TRY(overwrite());
            MORTAR_TRY(expect_shrinking("while a node is dead"));
        }
        cluster_.start(preferred, rng_.one_in(4));
        for (int i = 0; i < 8 && MORTAR_TRY(cluster_.await_healthy()) != &preferred; ++i)
            MORTAR_TRY(site_.fail_over());
        MORTAR_TRY(cluster_.expect(cluster_.leader() == &preferred, "the returned node leads"));
        MORTAR_TRY(expect_compacted("a returned node revives nothing"));
        return expect_shrinking("on a returned node");
    }

    Result<void> fill_disks() {
        constexpr std::uint64_t FREE_BYTES = 96u << 20;  // too few for producers
        MORTAR_TRY(set_lag(3'600'000));
        MORTAR_TRY(overwrite());
        // With one large disk, its node leads and only the followers are full.
        const bool is_unequal = cluster_.world().stream("acceptance", "unequal_disks").one_in(2);
        for (const auto& broker : cluster_.brokers()) {
            if (is_unequal && broker.get() == cluster_.leader()) continue;
            SimDisk& disk = broker->node().disk();
            disk.faults().capacity_bytes = disk.used_bytes() + FREE_BYTES;
        }
        cluster_.wait(SPACE_SAMPLE_INTERVAL * 2);
        const bool is_early = MORTAR_TRY(is_compacted());
        MORTAR_TRY(cluster_.expect(!is_early, "compaction waits for min.compaction.lag.ms"));
        MORTAR_TRY(set_lag(0));
        MORTAR_TRY(expect_shrinking("on nearly full disks"));
        for (const auto& broker : cluster_.brokers())
            broker->node().disk().faults().capacity_bytes = DiskFaults{}.capacity_bytes;
        return {};
    }

    // A reader or the next pass meets the corruption.
    Result<void> corrupt_leaders_companion() {
        MORTAR_TRY(restart_cleanly());
        MORTAR_TRY(corrupt_companion(*cluster_.leader()));
        if (rng_.one_in(2)) MORTAR_TRY(expect_compacted("a corrupt companion is repaired"));
        MORTAR_TRY(overwrite());
        return expect_shrinking("after a repair");
    }

    Result<void> lose_companion() {
        MORTAR_TRY(restart_cleanly());
        return corrupt_every_companion();
    }

    Result<void> corrupt_every_companion() {
        for (const auto& broker : cluster_.brokers())
            MORTAR_TRY(corrupt_companion(*broker));
        return call([this](Fiber& fiber) {
            const Result<TableClient::Scan> scan = table_.scan(fiber, 0);
            return cluster_.expect(!scan.ok() && !scan.is(ErrorCode::DAMAGED),
                                   "an unreadable companion gives a retriable error, and no gap");
        });
    }

    // The backup begins just after a switch, which is mostly inside a pass.
    Result<void> restore() {
        MORTAR_TRY(configure({{"max.compaction.lag.ms", ""}, {"min.cleanable.dirty.ratio", "1"}}));
        const Sequence last_chunk = compaction().of(0).pass_last;
        MORTAR_TRY(overwrite());
        cluster_.wait(seconds(2));
        MORTAR_TRY(cluster_.expect(Got(compaction().of(0).pass_last) <= last_chunk,
                                   "no pass begins below the dirty ratio"));
        MORTAR_TRY(configure({{"min.cleanable.dirty.ratio", "0.5"}}));
        MORTAR_TRY(cluster_.step_until("a pass begins at the dirty ratio",
                                       [&] { return compaction().of(0).pass_last > last_chunk; }));
        const ByteVector archive = MORTAR_TRY(cluster_.take_backup());
        for (const auto& broker : cluster_.brokers()) {
            cluster_.kill(*broker);
            broker->node().disk().wipe();
            broker->on_wiped();
            MORTAR_TRY(site_.restore(*broker, archive));
        }
        MORTAR_TRY(site_.restart_all());
        MORTAR_TRY(set_lag(0));
        return expect_shrinking("after a restore");
    }

    // No process lives for as long as a tombstone must, and each finds its wall clock a day ahead.
    Result<void> restart_while_tombstones_age() {
        constexpr Duration TOMBSTONE_TIME = seconds(12);
        MORTAR_TRY(configure({{"delete.retention.ms", std::to_string(TOMBSTONE_TIME.to_ms())}}));
        const MonoTime due = cluster_.world().now() + TOMBSTONE_TIME;
        MORTAR_TRY(publish({DOOMED_KEY}));
        MORTAR_TRY(call([this](Fiber& fiber) { return table_.seal(fiber); }));
        for (int life = 1; life <= 8 && !MORTAR_TRY(is_compacted()); ++life) {
            for (const auto& broker : cluster_.brokers())
                broker->node().clock().set_wall_offset(seconds(86'400) * life);
            MORTAR_TRY(site_.restart_all());
            cluster_.wait(TOMBSTONE_TIME / 3);
        }
        MORTAR_TRY(
            cluster_.expect(Got(cluster_.world().now()) >= due, "a tombstone stays for its time"));
        MORTAR_TRY(expect_compacted("the age of a tombstone outlasts restarts"));
        return configure({{"delete.retention.ms", "500"}});
    }

    // More passes take in a tombstone than a partition has marks to date them with.
    Result<void> delete_in_many_passes() {
        constexpr Duration SPACING = seconds(3);
        constexpr std::int64_t PASS_COUNT = TOMBSTONE_BOUND_COUNT_MAX + 2;
        constexpr Duration TOMBSTONE_TIME = SPACING * (PASS_COUNT + 1);
        MORTAR_TRY(configure({{"delete.retention.ms", std::to_string(TOMBSTONE_TIME.to_ms())}}));
        std::map<std::string, MonoTime> due;
        for (std::int64_t i = 0; i < PASS_COUNT; ++i) {
            const std::string key = fmt::format("{}-{}", DOOMED_KEY, i);
            due[key] = cluster_.world().now() + TOMBSTONE_TIME;
            MORTAR_TRY(publish({key}));
            MORTAR_TRY(call([this](Fiber& fiber) { return table_.seal(fiber); }));
            cluster_.wait(SPACING);
        }
        MORTAR_TRY(
            cluster_.expect(Got(compaction().of(0).tombstones.size()) == TOMBSTONE_BOUND_COUNT_MAX,
                            "the partition has used all its tombstone marks"));
        while (!due.empty()) {
            const TableWrites seen = MORTAR_TRY(scan_table());
            std::erase_if(due,
                          [&](const auto& each) { return each.second <= cluster_.world().now(); });
            const auto kept_count = std::ranges::count_if(
                seen, [&](const auto& each) { return due.contains(each.second.key); });
            MORTAR_TRY(cluster_.expect(Got(kept_count) == std::ssize(due),
                                       "each of many tombstones stays for its own time"));
            cluster_.wait(SPACING / 4);
        }
        MORTAR_TRY(configure({{"delete.retention.ms", "500"}}));
        return expect_shrinking("after many deletions");
    }

    // Another topic's pass fills the links for eight seconds.
    Result<void> share_slow_links() {
        constexpr std::uint64_t BULK_BYTES = 3u << 20;
        constexpr Duration COMMIT_WITHIN = milliseconds(500);
        for (const auto& broker : cluster_.brokers()) {
            broker->configure = [](BrokerOptions& options) {
                options.flow = {};
                options.compaction.chunk_bytes = 16u << 10;
                options.compaction.step_bytes = 2 * BULK_BYTES;
            };
        }
        MORTAR_TRY(site_.restart_all());
        MORTAR_TRY(cluster_.create_topic("bulk"));
        MORTAR_TRY(cluster_.publish("bulk", BULK_BYTES));
        MORTAR_TRY(publish({DOOMED_KEY, "connects"}));
        BrokerNode& leader = *MORTAR_TRY(cluster_.await_healthy());
        // All links are slow, so the leader has no reason to resign.
        const auto& brokers = cluster_.brokers();
        for (std::size_t i = 0; i < brokers.size(); ++i) {
            for (std::size_t j = 0; j < i; ++j)
                cluster_.break_link(*brokers[i], *brokers[j], {.latency = {}, .bytes_per_ms = 400});
        }
        MORTAR_TRY(call([this](Fiber& fiber) {
            const client::QueryContext context = table_.context();
            return client::configure(fiber, context.env, context.link, "bulk", std::nullopt,
                                     {{"cleanup.policy", "compact"}}, context.deadline);
        }));
        const auto copied_bytes = [&leader] {
            return leader.broker()
                ->node_status()
                .compaction.value_or(CompactionStats{})
                .written_bytes;
        };
        MORTAR_TRY(
            cluster_.await("a long pass begins", seconds(20), [&] { return copied_bytes() > 0; }));
        for (int sent = 0; copied_bytes() < BULK_BYTES / 4; ++sent) {
            MORTAR_TRY(cluster_.expect(Got(sent) < 1000, "the long pass goes on beside messages"));
            const MonoTime began = cluster_.world().now();
            MORTAR_TRY(publish({DOOMED_KEY, "waits"}));
            MORTAR_TRY(cluster_.expect(Got(cluster_.world().now() - began) < COMMIT_WITHIN,
                                       "chunks leave room for each message"));
        }
        const std::uint64_t pass = compaction().of(0).pass;
        MORTAR_TRY(cluster_.await("the table is compacted", seconds(20),
                                  [&] { return compaction().of(0).pass > pass; }));
        MORTAR_TRY(cluster_.expect(Got(copied_bytes()) < BULK_BYTES * 9 / 10,
                                   "a small partition does not wait for a long pass"));
        return cluster_.await("the long pass ends", seconds(20), [&leader] {
            const PartitionCompaction& state =
                leader.broker()->catalog().find_topic("bulk")->compaction.of(0);
            return state.pass > 0 && !state.is_pass_running();
        });
    }

    Result<void> call(std::function<Result<void>(Fiber&)> job) {
        return cluster_.call(node_, "the table's client is served", std::move(job));
    }
    Result<void> configure(const TopicSettings& settings) {
        return call([&](Fiber& fiber) { return table_.configure(fiber, settings); });
    }
    Result<void> set_lag(std::int64_t lag_ms) {
        return configure({{"min.compaction.lag.ms", std::to_string(lag_ms)},
                          {"max.compaction.lag.ms", std::to_string(lag_ms + 1'000)}});
    }
    Result<void> publish(const TableWrite& write) {
        return call([&](Fiber& fiber) { return table_.publish(fiber, {write}); });
    }
    Result<void> overwrite() {
        return call([this](Fiber& fiber) -> Result<void> {
            for (int i = 0; i < 16; ++i)
                MORTAR_TRY(table_.write(fiber, 8));
            return table_.seal(fiber);
        });
    }

    // Fails unless a scan gives the acknowledged table.
    Result<TableWrites> scan_table() {
        TableWrites seen;
        const auto scan = [&](Fiber& fiber) -> Result<void> {
            seen = MORTAR_TRY(table_.scan(fiber, 0)).seen;
            return {};
        };
        MORTAR_TRY(call(scan));
        const std::string fault = table_.history(0).find_fault(seen, 1, false);
        MORTAR_TRY(cluster_.expect(fault.empty(), "a scan gives the table, but " + fault));
        return seen;
    }
    Result<bool> is_compacted() {
        const TableWrites seen = MORTAR_TRY(scan_table());
        return seen == table_.history(0).live(1);
    }
    Result<void> expect_compacted(const std::string& rule) {
        return cluster_.expect(MORTAR_TRY(is_compacted()), rule);
    }

    Result<void> expect_shrinking(const std::string& when) {
        constexpr std::uint64_t UNSPLIT_BYTES = 40u << 10;  // in the first segments of both logs
        std::uint64_t bytes_max = UNSPLIT_BYTES;
        for (const auto& [sequence, write] : table_.history(0).live(1))
            bytes_max += 2 * write.value->size();
        const MonoTime limit = cluster_.world().now() + REMOVED_WITHIN;
        while (cluster_.world().now() < limit &&
               (!MORTAR_TRY(is_compacted()) || largest_replica_bytes() > bytes_max))
            cluster_.wait(seconds(1));
        MORTAR_TRY(expect_compacted("only live messages stay " + when));
        const std::uint64_t bytes = largest_replica_bytes();
        return cluster_.expect(Got(bytes) <= bytes_max,
                               fmt::format("{} bytes shrink to {} {}", bytes, bytes_max, when));
    }

    // Zeros are padding or preallocated.
    std::uint64_t largest_replica_bytes() const {
        std::uint64_t largest = 0;
        for (const auto& broker : cluster_.brokers()) {
            if (!broker->is_ready()) continue;
            const SimDisk& disk = broker->node().disk();
            std::uint64_t bytes = 0;
            for (const TopicId topic_id : {table_.topic_id(), compaction().companion}) {
                for (const std::string& path :
                     log_files(disk, partition_folder(topic_id.value, 0), ".seg")) {
                    const ByteVector file = disk.cached_read_part(path, 0, UINT32_MAX);
                    bytes += file.size() -
                             static_cast<std::size_t>(std::ranges::count(file, std::byte{0}));
                }
            }
            largest = std::max(largest, bytes);
        }
        return largest;
    }

    // Empty while nobody leads.
    TopicCompaction compaction() const {
        BrokerNode* leader = cluster_.leader();
        if (leader == nullptr) return {};
        return leader->broker()->catalog().find_topic(table_.topic_id())->compaction;
    }

    // Afterwards all chunks are in the segments, and in no journal or cache.
    Result<void> restart_cleanly() {
        // A pass during the restart leaves its chunks in some node's journal.
        for (int attempt = 0; attempt < 4; ++attempt) {
            MORTAR_TRY(cluster_.await_healthy());
            const std::uint64_t last_before = last_synced_chunk();
            for (const auto& broker : cluster_.brokers())
                MORTAR_TRY(site_.stop(*broker));
            MORTAR_TRY(site_.restart_all());
            if (last_synced_chunk() == last_before) return {};
        }
        return cluster_.expect(false, "the passes over an idle table come to an end");
    }

    // Of the leader.
    std::uint64_t last_synced_chunk() const {
        LogFollower companion(partition_folder(compaction().companion.value, 0));
        (void)companion.advance(cluster_.leader()->durable_image());
        return companion.records().empty() ? 0 : companion.records().rbegin()->first;
    }

    // Flips a bit in the newest copy of the first message, which has no key and so is in every pass.
    Result<void> corrupt_companion(BrokerNode& broker) {
        const std::string value = *table_.history(0).live(1).at(1).value;
        SimDisk& disk = broker.node().disk();
        std::pair<std::string, std::size_t> newest;
        for (const std::string& path :
             log_files(disk, partition_folder(compaction().companion.value, 0), ".seg")) {
            const ByteVector file = disk.durable_read_part(path, 0, UINT32_MAX);
            const std::size_t at = as_string_view(file).rfind(value);
            if (at != std::string_view::npos) newest = std::max(newest, std::pair(path, at));
        }
        MORTAR_TRY(cluster_.expect(!newest.first.empty(), "the companion has the first message"));
        disk.flip_bit(newest.first, newest.second, 0);
        return {};
    }

    Site& site_;
    DrillCluster& cluster_;
    Rng& rng_;
    SimNode& node_;
    TableClient table_;
};

}  // namespace

Result<void> accept_compaction(Site& site) {
    return std::make_unique<CompactedTableTest>(site)->run();
}

Result<void> compact_during_a_clean_restart(Site& site) {
    for (const auto& broker : site.cluster().brokers()) {
        // The chunks that a node fetches then stay in its journal.
        broker->configure = [](BrokerOptions& options) { options.journal = {}; };
    }
    MORTAR_TRY(site.restart_all());
    return std::make_unique<CompactedTableTest>(site)->lose_companion_after_a_late_pass();
}

}  // namespace mortar::sim
