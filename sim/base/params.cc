#include "sim/base/params.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <array>
#include <set>
#include <span>

#include "core/base/assert.h"
#include "core/env/rng.h"
#include "io-sim/world.h"
#include "sim/base/feature_mix.h"
#include "sim/base/script_names.h"

namespace mortar::sim {
namespace {

constexpr const char* WIDE = "wide";
constexpr std::array RETIRED_PARAMETERS = {"format", "kafka_discovery", "scenario_version"};

enum class Part : std::uint8_t { WORLD, LOAD, CONSUMERS, RAW, BROKER, OPERATOR };
constexpr const char* PART_TITLES[] = {"world", "load", "consumers", "raw", "broker", "operator"};

// Each of the values equally often, or any number from the first to the last.
struct Draw {
    std::vector<std::uint64_t> values;
    bool is_range = false;

    std::uint64_t operator()(Rng& rng) const {
        if (is_range) return values[0] + rng.below(values[1] - values[0] + 1);
        return values.size() == 1 ? values[0] : values[rng.below(values.size())];
    }
    std::string describe() const {
        if (is_range) return fmt::format("{}..{}", values[0], values[1]);
        const std::set<std::uint64_t> distinct(values.begin(), values.end());
        return fmt::format("{}", fmt::join(distinct, ", "));
    }
};
Draw one_of(std::vector<std::uint64_t> values) {
    return {std::move(values)};
}
Draw always(std::uint64_t value) {
    return {{value}};
}
Draw from_to(std::uint64_t low, std::uint64_t high) {
    return {{low, high}, true};
}

// The first value once in `one_in` runs, else as `usual`.
Draw rarely(std::uint64_t value, std::size_t one_in, const std::vector<std::uint64_t>& usual) {
    Draw draw{{value}};
    while (draw.values.size() < one_in)
        draw.values.push_back(usual[draw.values.size() % usual.size()]);
    return draw;
}
// For an episode: on in a third of the runs.
Draw sometimes(std::uint64_t value) {
    return one_of({0, 0, value});
}

struct Row {
    Part part;
    const char* name;
    const char* unit;
    const char* meaning;
    std::uint64_t low;  // what a pin may be
    std::uint64_t high;
    Draw draw;
    Draw wide = {};  // in a wide run, where it differs
};

std::vector<Row> world_rows() {
    using enum Part;
    return {
        {WORLD, "nodes", "", "broker nodes: 1, 3 or 5", 1, 5, rarely(5, 16, {3}),
         one_of({1, 3, 3, 3})},
        {WORLD, "spare_nodes", "",
         "further brokers, with which an operator changes a cluster's members", 0, 4,
         one_of({2, 3, 4, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})},
        {WORLD, "duration_s", "s", "simulated time with faults on", 1, 3600, always(30),
         one_of({10, 30, 30, 60})},
        {WORLD, "duration_ms", "ms", "as duration_s and in its place, 0 = not", 0, 3600000,
         always(0)},
        {WORLD, "even", "", "1 = no disk hiccups, no retransmissions, writes travel whole", 0, 1,
         always(0)},
        {WORLD, "disk", "", "0 drawn for each broker; 1 nvme, 2 sata flash, 3 cloud, 4 spinning", 0,
         4, always(0)},
        {WORLD, "latency_us_max", "us", "longest way of a packet when the network is well", 10,
         100000, always(300), one_of({50, 300, 2000, 10000})},
        {WORLD, "bytes_per_ms", "", "what a connection carries", 100, 100000000, always(100000),
         one_of({10000, 100000, 1000000})},
        {WORLD, "retransmit_one_in", "", "a lost packet holds up a connection once in so many", 1,
         1000000000, always(500), one_of({50, 500, 5000})},
        {WORLD, "store_latency_ms", "ms", "with tiering, how long a request to the store takes", 1,
         1000, one_of({2, 20, 80})},
        {WORLD, "write_back_per_mille", "of 1000",
         "changes to unsynced files that the kernel wrote back just before", 0, 1000,
         one_of({0, 0, 50, 500})},
        {WORLD, "padded_writes", "",
         "1 = every second write of a log ends with a whole block, as with direct I/O", 0, 1,
         always(0), one_of({0, 1})},
        {WORLD, "work_scale", "",
         "a topic costs a broker as much as so many real ones; 0 = no costs", 0, 10000,
         one_of({1, 50, 400})},
        {WORLD, "sector_bytes", "bytes", "what a torn write may garble: 512, or else 4096", 512,
         4096, one_of({512, 4096, 4096, 4096})},
        {WORLD, WIDE, "", "1: draws also what is else the same in every run", 0, 1, always(0)},
    };
}

std::vector<Row> load_rows() {
    using enum Part;
    return {
        {LOAD, "topics", "", "topics", 1, 16, from_to(1, 2)},
        {LOAD, "partitions", "", "partitions of each topic", 1, 64, one_of({1, 1, 2, 3, 4})},
        {LOAD, "producers", "", "producer clients", 1, 64, from_to(1, 3)},
        {LOAD, "groups", "", "consumer groups, spread over the topics", 0, 64, from_to(1, 2)},
        {LOAD, "pubs_per_s", "", "PUBs a second, all producers together", 1, 10000,
         from_to(25, 60)},
        {LOAD, "burst", "", "messages that a producer publishes at once", 1, 1024,
         one_of({1, 4, 16, 64})},
        {LOAD, "gathered_writes", "", "1 = the PUBs of a burst arrive together", 0, 1,
         one_of({0, 1, 1, 1})},
        {LOAD, "bursts_max", "", "bursts of a producer, then it is done; 0 = until the faults end",
         0, 1000000, always(0)},
        {LOAD, "value_bytes_max", "bytes", "largest value", 0, 1048576,
         one_of({60, 200, 1000, 6000})},
        {LOAD, "plain_per_mille", "of 1000", "producers without producer_id", 0, 1000,
         one_of({0, 0, 150})},
        {LOAD, "churn", "", "clients that create topics and groups, use them and delete them", 0,
         16, one_of({0, 1, 1, 1})},
        {LOAD, "jobs", "", "1 = short-lived producers with tight deadlines and small buffers", 0, 1,
         rarely(1, 3, {0})},
        {LOAD, "producer_crowd", "", "producer ids that pass through an idle producer's partition",
         0, 1500, rarely(1023, 32, {0, 0, 0, 0, 0, 0, 0, 0, 0, 1024})},
        {LOAD, "headers_per_mille", "of 1000", "messages with headers", 0, 1000,
         one_of({0, 300, 300, 1000})},
        {LOAD, "version_1_per_mille", "of 1000",
         "producers and consumers that speak wire version 1", 0, 1000, one_of({0, 300})},
        {LOAD, "queries", "", "1 = a client lists, describes, reads and replays dead letters", 0, 1,
         one_of({0, 1, 1})},
        {LOAD, "seeks", "", "1 = with queries, groups are moved while consumers come and go", 0, 1,
         one_of({0, 1, 1})},
        {LOAD, "deadlines", "", "1 = a client makes calls with short deadlines", 0, 1,
         one_of({0, 1})},
        {LOAD, "client_outage_s", "s", "after the faults, a client is cut off for at least so long",
         0, 3600, rarely(600, 16, {0})},
        {LOAD, "narrow_message_bytes", "bytes",
         "after the faults, a message of this size crosses a 2 Mbit/s link twice", 0, 8388608,
         rarely(5242880, 32, {0})},
        {LOAD, "load_balancer", "", "1 = a client reaches the brokers only through one address", 0,
         1, always(0), sometimes(1)},
        {LOAD, "health_probe", "", "1 = a client must make progress while the leader is healthy", 0,
         1, always(0), sometimes(1)},
        {LOAD, "failing_handlers", "", "1 = a worker's handler throws at a poison message", 0, 1,
         always(0), sometimes(1)},
        {LOAD, "closes", "", "1 = clients are closed at random moments", 0, 1, always(0),
         sometimes(1)},
        {LOAD, "large_group", "", "members of a group on three partitions", 0, 200, always(0),
         sometimes(14)},
        {LOAD, "tokens", "", "1 = named tokens are created, misused and revoked", 0, 1,
         one_of({0, 0, 1})},
        {LOAD, "reserved_names", "", "1 = another token has reserved some of those tokens' groups",
         0, 1, one_of({0, 1})},
        {LOAD, "rotations", "", "1 = file tokens are removed while old files remain", 0, 1,
         one_of({0, 0, 1})},
        {LOAD, "growth", "", "1 = partitions are added to a topic in use", 0, 1,
         one_of({0, 0, 0, 0, 0, 1})},
        {LOAD, "imports", "", "1 = a topic is migrated from another cluster", 0, 1,
         one_of({0, 0, 0, 0, 0, 1})},
        {LOAD, "backups", "", "1 = backups are taken while the faults last", 0, 1,
         one_of({0, 0, 1})},
        {LOAD, "compaction", "", "a table in a topic with 1 = compact, 2 = compact,delete", 0, 2,
         one_of({1, 1, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})},
        {LOAD, "queues", "", "1 = a job queue with shared groups and delays", 0, 1,
         one_of({0, 0, 0, 1})},
        {LOAD, "tiering", "", "an object store for 1 = an archive topic, 2 = all topics", 0, 2,
         one_of({1, 2, 0, 0, 0, 0, 0, 0, 0, 0})},
        {LOAD, "copies", "",
         "with tiering, 1 = a clone or 2 = a restored cluster shares the store during the faults",
         0, 2, one_of({0, 1, 2, 2})},
        {LOAD, "retries", "", "1 = dead letters are replayed to one group, and handlers hang", 0, 1,
         rarely(1, 16, {0})},
        {LOAD, "idle_topics", "", "further topics, each with a group and a message", 0, 30000,
         rarely(16, 16, {0})},
    };
}

std::vector<Row> kafka_rows() {
    using enum Part;
    return {
        {LOAD, "kafka", "", "1 = Kafka clients take part", 0, 1, one_of({0, 0, 0, 1, 1})},
        {LOAD, "kafka_producers", "", "with kafka, its producers", 1, 16, from_to(1, 3)},
        {LOAD, "kafka_members", "", "with kafka, the members of its consumer group", 1, 16,
         from_to(1, 3)},
        {LOAD, "kafka_join_delay_ms", "ms",
         "with kafka, how long its empty group waits for further members", 0, 60'000,
         one_of({0, 3000})},
        {LOAD, "kafka_batches", "",
         "1 = with kafka, batches are compressed, and read and deleted in part", 0, 1,
         one_of({0, 1, 1, 1})},
        {LOAD, "kafka_protocol", "",
         "with kafka, its members use 0 = the classic group protocol, 1 = the new one, 2 = either",
         0, 2, one_of({0, 0, 1, 1, 2})},
        {LOAD, "kafka_timeouts", "", "1 = with kafka, each member draws its own timeouts", 0, 1,
         one_of({0, 1})},
        {LOAD, "kafka_sessions", "", "1 = with kafka, its members use fetch sessions", 0, 1,
         one_of({0, 1, 1})},
        {LOAD, "follower_fetch", "",
         "with kafka, consumers read from 0 = the leader, 1 = their rack, 2 = all brokers", 0, 2,
         one_of({0, 0, 1, 2})},
        {LOAD, "share_workers", "", "1 = with kafka and queues, a share group takes part", 0, 1,
         always(1)},
        {LOAD, "share_route", "", "1 = that group also names a Kafka dead-letter topic", 0, 1,
         one_of({0, 1})},
        {LOAD, "share_resets", "", "1 = another share group is reset again and again", 0, 1,
         one_of({0, 1, 1, 1})},
        {LOAD, "topic_settings", "",
         "1 = topics of Kafka clients and tables draw all their settings", 0, 1, one_of({0, 1})},
        {LOAD, "overload", "",
         "1 = with kafka, unequal producers saturate the slowed links of the cluster for a while",
         0, 1, one_of({0, 1})},
        {LOAD, "interruptions", "",
         "1 = compaction has small chunks, and the leader is killed during passes; 2 = each "
         "chunk is a step too",
         0, 2, one_of({0, 1, 2, 2})},
        {LOAD, "transactions", "",
         "with kafka, which a pin implies: an exactly-once application that fences by "
         "1 transactional ids, 2 groups",
         0, 2, one_of({0, 0, 0, 0, 1, 2})},
        {LOAD, "transaction_stalls", "", "1 = with transactions, one log stalls during a commit", 0,
         1, one_of({0, 1, 1, 1})},
        {LOAD, "transaction_epoch_max", "", "the last epoch of a transactional producer's id", 2,
         32766, one_of({5, 32766, 32766})},
        {LOAD, "kafka_model", "", "a model predicts a new cluster's Kafka responses, mostly about",
         0, KAFKA_MODEL_NAMES.size(), rarely(4, 32, {0, 1, 5, 2, 6, 1, 7, 3, 5, 0})},
    };
}

std::vector<Row> abuse_rows() {
    using enum Part;
    return {
        {LOAD, "saturation", "", "clients saturate a new cluster", 0, SATURATION_NAMES.size(),
         one_of({1, 2, 3, 4, 5, 6, 0, 0, 0, 0, 0, 0, 0, 0, 0,
                 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})},
        {LOAD, "hostile", "", "clients that break the rules", 0, 16, one_of({0, 0, 0, 1})},
        {LOAD, "intruder", "", "1 = a client poses as a peer, and publishes into the ledger", 0, 1,
         always(0), one_of({0, 0, 1})},
    };
}

std::vector<Row> consumer_rows() {
    using enum Part;
    return {
        {CONSUMERS, "members", "", "consumers in each group", 1, 10, one_of({1, 1, 2, 3})},
        {CONSUMERS, "window", "", "credit of a consumer in messages", 1, 65535,
         one_of({1, 4, 32, 256})},
        {CONSUMERS, "window_bytes", "bytes", "credit of a consumer in bytes", 1, 536870912,
         one_of({2097152, 2097152, 1000, 6500})},
        {CONSUMERS, "backlog_ms", "ms", "consumers start so late", 0, 3600000,
         one_of({0, 0, 0, 12000})},
        {CONSUMERS, "latest_groups", "", "groups that begin at the end of the log", 0, 64,
         one_of({0, 0, 1})},
        {CONSUMERS, "handler_ms_max", "ms", "longest handler", 0, 60000, one_of({0, 2, 20})},
        {CONSUMERS, "slow_handler_ms_max", "ms", "longest of the rare slow handlers", 0, 50000,
         one_of({0, 0, 0, 3000, 20000})},
        {CONSUMERS, "released_client", "", "1 = consumers subscribe without RENEW, as 0.1.0 does",
         0, 1, one_of({0, 0, 0, 1})},
        {CONSUMERS, "nack_per_mille", "of 1000", "messages that the consumer NACKs", 0, 1000,
         one_of({0, 20, 100})},
        {CONSUMERS, "twice_per_mille", "of 1000", "messages that are acknowledged twice", 0, 1000,
         one_of({0, 50})},
        {CONSUMERS, "leave_per_mille", "of 1000", "consumer leaves after a message and comes back",
         0, 1000, one_of({0, 5})},
        {CONSUMERS, "stall_per_mille", "of 1000",
         "consumer hangs after a message, longer than a member may be silent", 0, 1000,
         one_of({0, 0, 3})},
        {CONSUMERS, "die_per_mille", "of 1000",
         "consumer process is killed after a message and started again", 0, 1000,
         one_of({0, 0, 5})},

        {RAW, "raw_consumers", "", "connections that send stale, late and repeated requests", 0, 16,
         one_of({0, 1, 2, 3})},
        {RAW, "raw_partitions", "", "partitions of their topic", 1, 1024,
         rarely(200, 128, {1, 2, 2, 3, 5})},
        {RAW, "raw_value_bytes", "bytes", "their largest usual value, near their credit", 16,
         1048576, one_of({100, 100, 3000, 20000})},
        {RAW, "raw_backlog", "", "tiny messages that they publish at once", 0, 100000,
         rarely(9000, 64, {0, 0, 200})},
        {RAW, "raw_large_bursts", "", "bursts that overfill the socket of one that does not read",
         0, 100, rarely(1, 8, {0})},
        {RAW, "raw_crowd", "", "1 = one connection opens 70 subscriptions", 0, 1,
         rarely(1, 16, {0})},
    };
}

std::vector<Row> broker_rows() {
    using enum Part;
    return {
        {BROKER, "segment_max_bytes", "bytes", "segment size", 4096, 1073741824,
         one_of({16384, 65536, 262144})},
        {BROKER, "checkpoint_every_bytes", "bytes", "flushed bytes between checkpoints", 1024,
         1073741824, one_of({8192, 32768, 131072})},
        {BROKER, "checkpoint_budget_bytes", "bytes", "after the checkpoints of all logs of a node",
         1024, 1073741824, always(536870912), one_of({536870912, 8192, 32768})},
        {BROKER, "tail_cache_bytes", "bytes", "newest records of a log that are read from memory",
         1, 1073741824, rarely(16384, 6, {4194304})},
        {BROKER, "ledger_max_bytes", "bytes",
         "size at which the delivery ledger moves to its next log", 1024, 1073741824,
         one_of({4096, 32768, 262144})},
        {BROKER, "metadata_snapshot_records", "", "mutations between snapshots", 1, 1000000,
         one_of({8, 64})},
        {BROKER, "lease_ms", "ms", "delivery lease", 100, 3600000, one_of({500, 2000, 30000})},
        {BROKER, "poll_max_wait_ms", "ms", "how long a PULL may wait for a message", 0, 30000,
         always(5000), one_of({100, 5000, 30000})},
        {BROKER, "max_attempts", "", "delivery_max_attempts", 1, 1000, one_of({2, 5, 1000})},
        {BROKER, "default_credit", "", "credit_initial_count", 1, 65535, one_of({256, 1, 3})},
        {BROKER, "unsettled_max", "", "unsettled messages of a group in a partition", 1, 1048576,
         one_of({1048576, 1048576, 1048576, 6, 40})},
        {BROKER, "scrub_pause_ms", "ms", "between two scrubs", 1, 3600000,
         one_of({500, 3000, 10000})},
        {BROKER, "upgrade", "",
         "1 = the cluster starts in storage format 5, and an operator raises that during the "
         "faults",
         0, 1, rarely(1, 8, {0})},
        {BROKER, "long_ids", "",
         "topic ids above 65535: 1 = from 65531, 2 = 1 and then from 65537, 3 = from 131071", 0, 3,
         one_of({1, 2, 3, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})},
        {BROKER, "replication_window_bytes", "bytes",
         "unconfirmed by one follower; frames and fetches are a 16th of it", 4096, 16777216,
         one_of({16777216, 131072, 32768, 32768})},
        {BROKER, "journal_file_bytes", "bytes", "size at which the journal is cleaned", 4096,
         1073741824, one_of({16384, 131072, 4194304})},
        {BROKER, "journal_clean_ms", "ms", "longest time between two cleanings", 10, 10000,
         one_of({300, 3000, 10000})},
        {BROKER, "journal_batch_bytes", "bytes", "size at which a batch skips the journal", 512,
         16777216, one_of({2048, 16384, 262144})},
        {BROKER, "compaction_map_bytes", "bytes", "memory for the keys of a pass", 96, 1073741824,
         one_of({192, 384, 16384})},
        {BROKER, "compaction_chunk_bytes", "bytes", "size of a chunk; a step copies three", 64,
         131072, one_of({400, 1500, 16384})},
        {BROKER, "object_bytes", "bytes", "with tiering, the size of an object", 512, 33554432,
         one_of({1500, 6000, 24000})},
        {BROKER, "object_blocks", "", "with tiering, the blocks of a full object", 1, 32,
         one_of({1, 3, 8})},
        {BROKER, "object_cache_bytes", "bytes",
         "with tiering, a node's cache of blocks, if that holds four of the largest values", 1,
         1073741824, one_of({4096, 65536, 4194304})},
        {BROKER, "object_delay_ms", "ms", "with tiering, how long a removed object is kept", 0,
         3600000, one_of({500, 3000, 10000})},

        {OPERATOR, "retention", "", "0 none, 1 when settled, 2 by age, 3 by size, 4 purges", 0, 4,
         one_of({0, 0, 1, 2, 3, 4})},
        {OPERATOR, "retention_age_ms", "ms", "the age limit", 1, 3600000,
         one_of({300, 3000, 8000})},
        {OPERATOR, "retention_drops", "", "1 = limits and purges also remove unsettled messages", 0,
         1, one_of({0, 0, 1})},
        {OPERATOR, "retention_mix", "",
         "1 = with retention, policies are combined, changed and lifted", 0, 1, one_of({0, 0, 1})},
        {OPERATOR, "retention_rounds", "",
         "1 = retention meets groups that lag, park, retry, start late, are moved or deleted", 0, 1,
         one_of({0, 0, 0, 1})},
        {OPERATOR, "commands", "",
         "1 = an operator sends every command for topics, groups and nodes", 0, 1,
         one_of({0, 0, 0, 1})},
        {OPERATOR, "drill", "", "a lasting fault or a procedure after the random faults", 0,
         DRILL_NAMES.size(),
         one_of({1, 2, 2, 2, 3, 4, 5, 5, 6, 7, 7, 7, 8, 9, 10, 11, 12, 13, 14})},
        {OPERATOR, "availability", "", "clients of a new cluster must go on during a lasting fault",
         0, AVAILABILITY_NAMES.size(),
         one_of({1, 2, 3, 3, 4, 4, 5, 6, 6, 7, 7, 8, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0})},
        {OPERATOR, "acceptance", "", "a test on a new cluster", 0, ACCEPTANCE_NAMES.size(),
         one_of({28, 29, 30, 0,  27, 26, 18, 18, 17, 16, 15, 14, 14, 13, 1,  2,  3,  4,  5, 6,
                 7,  8,  9,  10, 11, 12, 19, 19, 20, 21, 22, 23, 23, 24, 25, 25, 31, 31, 32})},
        {OPERATOR, "regression", "",
         "a script that leads a new cluster to a fixed bug; files in seeds/ select it", 0,
         REGRESSION_NAMES.size(), one_of({0})},
        {OPERATOR, "member_step_ms", "ms",
         "with spare_nodes, the time between two steps of a change", 0, 6000,
         one_of({0, 0, 0, 300, 300, 1000, 6000})},
        {OPERATOR, "step_faults", "",
         "1 = with spare_nodes, crashes and partitions strike the steps", 0, 1, one_of({0, 1, 1})},
        {OPERATOR, "small_clusters", "",
         "1 = with spare_nodes, a change may leave one or two voters, and no disk is damaged", 0, 1,
         one_of({0, 0, 0, 1})},
        {OPERATOR, "forced_election", "",
         "without spare_nodes, an election is forced after the loss of 1 = a minority, 2 = all "
         "disks but one",
         0, 2, rarely(1, 6, {0})},
        {OPERATOR, "forced_members", "",
         "1 = with spare_nodes, a forced election first removes all nodes but the leader", 0, 1,
         one_of({0, 0, 0, 1, 1})},
        {OPERATOR, "graceful_restarts", "", "orderly restarts of a broker", 0, 100,
         one_of({0, 0, 1, 3})},
        {OPERATOR, "low_disk_ms", "ms",
         "for so long all disks are too full for PUBs, but take other writes", 0, 3600000,
         one_of({0, 0, 0, 4000})},
        {OPERATOR, "wall_jumps", "", "jumps of a broker's wall clock, up to a day", 0, 1000,
         one_of({0, 0, 3})},
    };
}

// The order is that of the block that a run prints.
const std::vector<Row>& rows() {
    static const std::vector<Row> ROWS = [] {
        std::vector<Row> all;
        for (const auto& part : {world_rows(), load_rows(), kafka_rows(), abuse_rows(),
                                 consumer_rows(), broker_rows()})
            all.insert(all.end(), part.begin(), part.end());
        return all;
    }();
    return ROWS;
}

std::span<const char* const> script_names(std::string_view parameter) {
    if (parameter == "drill") return DRILL_NAMES;
    if (parameter == "availability") return AVAILABILITY_NAMES;
    if (parameter == "acceptance") return ACCEPTANCE_NAMES;
    if (parameter == "saturation") return SATURATION_NAMES;
    if (parameter == "kafka_model") return KAFKA_MODEL_NAMES;
    if (parameter == "regression") return REGRESSION_NAMES;
    return {};
}

std::string list_scripts(std::string_view parameter) {
    std::string text;
    std::size_t number = 0;
    for (const std::string_view name : script_names(parameter)) {
        ++number;
        if (name != RETIRED_SCRIPT)
            text += fmt::format("{} {} {}", text.empty() ? ":" : ",", number, name);
    }
    return text;
}

bool has_script(const std::map<std::string, std::uint64_t>& pins) {
    return std::ranges::any_of(
        pins, [](const auto& pin) { return pin.second != 0 && !script_names(pin.first).empty(); });
}

// Who names the number of brokers or a script expects a cluster that stays as it is. The scripts are written for three brokers.
void pin_fixed_cluster(std::map<std::string, std::uint64_t>& pins, bool is_wide) {
    if (has_script(pins) && !is_wide) pins.try_emplace("nodes", 3);
    if (has_script(pins) || pins.contains("nodes")) pins.try_emplace("spare_nodes", 0);
}

}  // namespace

Params::Params(std::uint64_t seed, const std::map<std::string, std::uint64_t>& pins) {
    const auto wide = pins.find(WIDE);
    const bool is_wide = wide != pins.end() && wide->second != 0;
    std::map<std::string, std::uint64_t> fixed = pins;
    pin_fixed_cluster(fixed, is_wide);
    for (const char* name : {"follower_fetch", "transactions"}) {
        if (pins.contains(name) && pins.at(name) != 0) fixed.try_emplace("kafka", 1);
    }
    // A script does not depend on them, and a wide run draws its nodes differently.
    const std::vector<MixedFeature> mixed =
        is_wide || has_script(pins) ? std::vector<MixedFeature>() : features_mixed_into(seed);
    for (const Row& row : rows()) {
        const auto pin = fixed.find(row.name);
        const Draw& draw = is_wide && !row.wide.values.empty() ? row.wide : row.draw;
        Rng rng(stream_seed(seed, "params", row.name));
        std::uint64_t& value = values_[row.name] = pin == fixed.end() ? draw(rng) : pin->second;
        const auto feature =
            std::ranges::find(mixed, std::string_view(row.name), &MixedFeature::parameter);
        while (pin == fixed.end() && feature != mixed.end() && value == feature->off)
            value = draw(rng);
    }
    const bool needs_kafka = std::ranges::any_of(mixed, [](const MixedFeature& feature) {
        return feature.parameter == "follower_fetch" || feature.parameter == "transactions";
    });
    if (needs_kafka && !fixed.contains("kafka")) values_["kafka"] = 1;
    if (values_["nodes"] == 1) values_["spare_nodes"] = 0;
    if (!fixed.contains("availability") && values_["spare_nodes"] != 0)
        values_["availability"] = AVAILABILITY_MEMBER_CHANGE;
}

std::uint64_t Params::operator[](const std::string& name) const {
    const auto found = values_.find(name);
    MORTAR_ASSERT(found != values_.end());
    return found->second;
}

Result<std::uint64_t> Params::script_number(const std::string& name, std::string_view script) {
    const auto names = script_names(name);
    for (std::uint64_t i = 0; i < names.size(); ++i) {
        if (names[i] == script && script != RETIRED_SCRIPT) return i + 1;
    }
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      names.empty() ? fmt::format("the value in {}={} is no number", name, script)
                                    : fmt::format("no {} is called '{}'; there are{}", name, script,
                                                  list_scripts(name)));
}

std::string_view Params::script_name(const std::string& name, std::uint64_t number) {
    const auto names = script_names(name);
    MORTAR_ASSERT(number >= 1 && number <= names.size());
    return names[number - 1];
}

bool Params::is_retired(const std::string& name, std::uint64_t value) {
    const auto scripts = script_names(name);
    if (value >= 1 && value <= scripts.size())
        return std::string_view(scripts[value - 1]) == RETIRED_SCRIPT;
    return std::ranges::contains(RETIRED_PARAMETERS, name);
}

Result<void> Params::check_pin(const std::string& name, std::uint64_t value) {
    if (is_retired(name, value))
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          fmt::format("{}={} selected the behavior of an earlier release, which is "
                                      "no longer simulated; leave it out",
                                      name, value));
    for (const Row& row : rows()) {
        if (row.name != name) continue;
        if (name == "nodes" && (value == 2 || value == 4))
            return make_error(ErrorCode::INVALID_ARGUMENT,
                              "parameter nodes is 1, 3 or 5, not " + std::to_string(value));
        if (value >= row.low && value <= row.high) return {};
        return make_error(ErrorCode::INVALID_ARGUMENT,
                          "parameter " + name + " may be " + std::to_string(row.low) + ".." +
                              std::to_string(row.high) + ", not " + std::to_string(value));
    }
    return make_error(ErrorCode::INVALID_ARGUMENT,
                      "no parameter is called '" + name + "'; see sim list");
}

std::vector<Params::HelpPart> Params::help() {
    std::vector<HelpPart> parts;
    for (const char* title : PART_TITLES)
        parts.push_back({title, {}});
    for (const Row& row : rows()) {
        std::string text =
            fmt::format("{}{}; {}", row.meaning, list_scripts(row.name), row.draw.describe());
        if (!row.wide.values.empty()) text += ", in a wide run " + row.wide.describe();
        parts[static_cast<std::size_t>(row.part)].rows.emplace_back(
            row.name, fmt::format("{} (may be {}..{})", text, row.low, row.high));
    }
    return parts;
}

std::string Params::describe(const std::map<std::string, std::uint64_t>& values,
                             const std::map<std::string, std::uint64_t>& pins) {
    std::string text = fmt::format("parameters{}\n", pins.empty() ? "" : " (* pinned)");
    for (std::size_t part = 0; part < std::size(PART_TITLES); ++part) {
        std::string title = PART_TITLES[part];
        std::string line;
        const auto end_line = [&] {
            line.erase(line.find_last_not_of(' ') + 1);
            if (!line.empty()) text += fmt::format("  {:<11}{}\n", title, line);
            if (!line.empty()) title.clear();
            line.clear();
        };
        bool is_left = true;
        for (const Row& row : rows()) {
            const auto value = values.find(row.name);
            if (static_cast<std::size_t>(row.part) != part || value == values.end()) continue;
            line += fmt::format("{:<25}{:>7}{:<2}{:<9}", row.name, value->second,
                                pins.contains(row.name) ? "*" : "", row.unit);
            if (!is_left) end_line();
            is_left = !is_left;
        }
        end_line();
    }
    return text;
}

}  // namespace mortar::sim
