#include "sim/base/checker_names.h"

#include <fmt/format.h>

#include <algorithm>

namespace mortar::sim {

const std::vector<CheckerInfo>& checker_list() {
    static const std::vector<CheckerInfo> CHECKERS = {
        {1, "durable-ack", "a PUB gets OK only after its record is durable on a majority"},
        {2, "no-loss", "no acknowledged record is lost or altered; a refused one never appears"},
        {3, "no-duplicates", "each (producer, seq) gets one sequence, and sequences are dense"},
        {4, "delivery-order",
         "first deliveries are in sequence order and carry the published bytes"},
        {5, "at-least-once", "after the faults end, every group receives and settles every record"},
        {6, "ack-is-final", "a message is never redelivered to a group after its ACK got OK"},
        {7, "one-leader", "a leader_epoch has one leader; no two leases are valid at one instant"},
        {8, "monotonic-progress", "commit_seq, ack_floor and epochs never decrease"},
        {9, "replicas-equal", "committed records are identical on all brokers"},
        {10, "one-owner",
         "one member owns a partition under an ownership_epoch; nothing follows REVOKE"},
        {11, "message-accounting", "committed = settled + in flight + waiting + ready"},
        {12, "resource-bounds", "messages in flight stay within the credit, and no resources leak"},
        {13, "liveness", "after the last fault, publishing works and groups drain"},
        {14, "valid-frames", "every byte sent to a client decodes strictly"},
        {15, "bad-input",
         "bad input never changes durable state; unauthenticated peers learn nothing"},
        {16, "determinism", "one seed gives one trace hash"},
        {17, "atomic-replace", "a replaced file is durable once its directory is synced"},
        {18, "deleted-topic", "nothing is stored in a topic after its deletion got OK"},
        {19, "one-dead-letter", "a dead-lettered message has exactly one dead letter"},
        {20, "durable-claims",
         "votes, confirmations and checkpoints claim only what the disk holds"},
        {21, "leader-lease",
         "followers honor the lease to its end; a leader without one delivers nothing"},
        {22, "sound-elections",
         "one accurate vote per epoch, which fences older epochs; a leader has a majority"},
        {23, "latest-start", "with LATEST, a group receives nothing acknowledged before its SUB"},
        {24, "no-false-alarm",
         "no broker reports corruption on a healthy disk, or divergent replicas"},
        {25, "complete-votes",
         "a broker's vote names every log of which it has confirmed a record"},
        {26, "handler-order",
         "handlers see each message once and in partition order while nothing fails"},
        {27, "delivery-model",
         "each MSG, NOTICE and response to a consumer is what the guarantees call for, and on "
         "time"},
        {28, "client-library",
         "the library sends what its application settled, and keeps its leases"},
        {29, "publish-results",
         "a publishing application gets one true result for each message, by its deadline"},
        {30, "safe-retention",
         "retention removes only what the policy names and every group has settled, after its "
         "commit"},
        {31, "message-properties", "a message keeps its headers and its timestamp"},
        {32, "true-queries", "queries show the committed log, with all that clients had been told"},
        {33, "durable-seek", "a group continues at the position of its SEEK, across failovers"},
        {34, "authorized-only",
         "nothing that a token may not do, or does after its revocation, takes effect"},
        {35, "complete-backups",
         "a backup is consistent, and holds all that was acknowledged before it began"},
        {40, "reported-corruption",
         "a broker reports the corruption that its recovery or a read meets"},
        {41, "whole-blocks",
         "in storage format 3, no write touches a 4 KiB sector that holds synced records"},
        {42, "file-order", "a file is removed only after what replaces it is durable"},
        {43, "honest-marks",
         "a loss is marked before its evidence goes, and votes report the mark"},
        {44, "whole-records",
         "records tile a log, and no commit, truncation or trim on disk splits one"},
        {45, "short-turns", "no fiber of a broker computes for more than 100 ms without a break"},
        {46, "format-first", "a batch is stored as one record only in a directory of format 4"},
        {50, "retention-acts", "what a policy or a purge names is removed, from every disk"},
        {51, "durable-admin", "an administrative OK follows its effect, durable on a majority"},
        {52, "added-partitions",
         "added partitions last, and each group receives them from their start"},
        {60, "true-health", "while all brokers report healthy, each could vote as intact"},
        {61, "lasting-faults",
         "failover, handover and freeing a disk happen in time, while the fault lasts"},
        {62, "sound-restores",
         "a restore brings everything back, and two restored clusters never mix"},
        {63, "acceptance", "on a quiet cluster, each feature does exactly what is documented"},
        {70, "kafka-records",
         "no acknowledged Kafka record is lost, doubled, reordered or altered"},
        {71, "kafka-batches", "a batch is stored whole, and no part is shown before that"},
        {72, "kafka-fetches",
         "no Fetch or ListOffsets makes a consumer skip a record or start over"},
        {73, "kafka-offsets", "a commit that was acknowledged or returned is never rolled back"},
        {74, "kafka-generations", "a generation has one assignment, and a stale one cannot commit"},
        {75, "kafka-bytes", "a batch is stored and fetched with the bytes that its producer sent"},
        {76, "saturation", "under any load, disk use and background writes keep their bounds"},
        {77, "availability",
         "while a majority works and holds a partition, its clients pause for at most 5 s"},
        {78, "kafka-members",
         "a member is removed or loses a partition only if it is silent, late or replaced"},
        {79, "kafka-turns", "under overload, connections take turns by bytes"},
        {81, "kafka-holds", "a message stays until every Kafka group has committed it"},
        {85, "kafka-model", "each Kafka response is the predicted one, and comes when it is due"},
        {90, "atomic-transactions",
         "a transaction has one outcome, in all of its partitions and in every backup"},
        {91, "committed-reads",
         "no aborted or open record is read, and the last stable offset never falls"},
        {92, "durable-commits",
         "a commit is acknowledged only when it is synced on a majority and readable"},
        {93, "fenced-producers", "no epoch is given twice, and a replaced producer cannot write"},
        {94, "transactions-end", "no transaction outlasts its timeout once the faults are over"},
        {95, "exactly-once", "consume-transform-produce with zombies yields each input once"},
        {96, "explained-fencing", "a producer is fenced only by its successor or its timeout"},
        {HANDLER_PROTOCOL_CHECKER, "handler-protocol",
         "with --handler: the command responds to each message, correctly and in time"},
        {USER_CHECK_CHECKER, "user-check", "with --check: the command exits with status 0"},
        {110, "sound-compaction",
         "compaction alters and revives nothing, and removes only what is obsolete and old enough"},
        {111, "durable-switch", "a source is given up only after its replacement is on a majority"},
        {112, "compacted-table",
         "a scan folds to the acknowledged table, and an idle topic shrinks to its live messages"},
        {120, "imports", "a mirror holds its source's records at their offsets, and nothing else"},
        {130, "safe-member-changes",
         "voters change one at a time, and when a change is done the removed brokers are not "
         "needed"},
    };
    return CHECKERS;
}

std::string_view checker_name(int number) {
    if (number == 0) return "run-completes";
    const auto found = std::ranges::find(checker_list(), number, &CheckerInfo::number);
    return found == checker_list().end() ? "unknown" : found->name;
}

std::string checker_label(int number) {
    return fmt::format("{} (checker {})", checker_name(number), number);
}

}  // namespace mortar::sim
