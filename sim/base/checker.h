// checker: what each promise is checked against, step by step, with a god's eye.
// Shape:    the taps (sim/observe/tap.h, sim/observe/peer_tap.h) turn bytes on the simulated wire into the events below; the run adds broker lives, log views
//           and the end. A Checker overrides what it needs; a broken promise is reported once, with the story so far.
// Invariant: checkers see the world, they never change it. A checker counts each judgement it made (checks()).
// Source:   design 6 (checkers 1-16).
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "core/base/alarm.h"
#include "core/base/ids.h"
#include "core/base/topic_settings.h"
#include "core/deliver/delivery.h"
#include "core/env/clock.h"
#include "core/peer/peer_codec.h"
#include "core/session/declare.h"
#include "core/session/query.h"
#include "core/wire/admin_ops.h"
#include "core/wire/headers.h"
#include "core/wire/import_ops.h"
#include "core/wire/messages.h"
#include "sim/base/corruptions.h"
#include "sim/image/durable_logs.h"
#include "sim/image/image_reader.h"
#include "sim/image/replaced_disk.h"
#include "sim/image/replica_marks.h"
#include "sim/image/voter_history.h"

namespace mortar {
class Catalog;
}

namespace mortar::sim {

class SimWorld;

using ConnId = std::uint64_t;

// What a violation is about, as far as its checker knows.
struct Subject {
    std::optional<PartitionKey> log = {};
    std::uint64_t sequence = 0;  // 0: no single record
    std::string group = {};
    bool operator==(const Subject&) const = default;
};

struct Violation {
    int checker = 0;
    std::string promise;  // what was promised
    std::string seen;     // what was seen instead
    MonoTime time;
    Subject subject = {};
};

// What was seen instead of what was promised: in words, and what they speak of.
struct Seen {
    std::string text;
    Subject subject = {};
};

// Collects violations; the first one ends a run.
class Violations {
  public:
    explicit Violations(std::function<MonoTime()> now) : now_(std::move(now)) {}
    void report(int checker, std::string promise, std::string seen, Subject subject = {}) {
        all_.push_back({checker, std::move(promise), std::move(seen), now_(), std::move(subject)});
    }
    const std::vector<Violation>& all() const { return all_; }
    bool any() const { return !all_.empty(); }

  private:
    std::function<MonoTime()> now_;
    std::vector<Violation> all_;
};

struct SeenProperties {
    std::uint64_t timestamp_unix_ms = 0;
    std::uint64_t headers_digest = 0;  // 0: no headers
    bool operator==(const SeenProperties&) const = default;
};
inline SeenProperties seen_properties(const wire::Properties& properties) {
    ByteSpan headers = properties.headers;
    if (as_string_view(headers).starts_with(wire::TOMBSTONE_MARK))
        headers = headers.subspan(wire::TOMBSTONE_MARK.size());
    return {properties.timestamp_unix_ms,
            headers.empty() ? 0 : payload_digest(nullptr, 0, headers.data(), headers.size())};
}

struct PubRequest {
    ConnId conn = 0;
    PartitionKey asked;  // partition may be ANY_PARTITION
    ProducerId producer_id;
    ProducerSeq producer_seq;
    std::uint64_t digest = 0;
    bool is_replay = false;  // consumers get only the original inside its envelope
    SeenProperties properties = {};
    std::size_t payload_bytes = 0;  // key, value and headers
};

struct GroupPartition {
    std::string group;
    PartitionKey key;
    // A SEEK replaces a group by another of the same name. 0 until the member's first NOTICE.
    GroupId group_id = {};
    auto operator<=>(const GroupPartition&) const = default;
};

struct MsgSent {
    ConnId conn = 0;
    GroupPartition where;
    Sequence sequence;
    DeliveryId delivery_id;
    std::uint16_t attempt = 0;
    bool is_last = false;  // LAST: one more failure uses up the attempts
    OwnershipEpoch ownership_epoch;
    std::uint64_t digest = 0;
    std::uint64_t payload_bytes = 0;
    ProducerId producer_id = {};
    ProducerSeq producer_seq = {};
    std::uint16_t flags = 0;
    bool wants_properties = false;  // by the flag of its SUB, on a version 2 connection
    std::optional<SeenProperties> properties = {};
};

// A LIST, DESCRIBE, LOCATE, READ or SEEK.
struct Query {
    std::uint64_t id = 0;  // rises in the order of sending
    QueryRequest request;
};

// A DECLARE, TOKEN, BACKUP or IMPORT.
struct AdminRequest {
    std::uint64_t id = 0;  // rises in the order of sending
    std::variant<DeclareRequest, wire::TokenRequest, wire::BackupRequest, wire::ImportRequest>
        request;
    ConnId conn = 0;

    // Null unless it alters or purges a topic, or describes its policy or raises the format.
    const DeclareRequest* managing() const {
        const auto* declare = std::get_if<DeclareRequest>(&request);
        return declare != nullptr && declare->manage ? declare : nullptr;
    }
};

// A request of a consumer, as it leaves the client.
struct ConsumerRequest {
    enum class Kind : std::uint8_t { OTHER, ACK, PROGRESS, NACK, HEARTBEAT, LEAVE, CONFIRM_REVOKE };
    Kind kind = Kind::OTHER;
    GroupPartition where = {};  // ACK, PROGRESS, NACK
    Sequence sequence = {};
    std::optional<wire::NackReason> reason = {};
    DeliveryId delivery_id = {};  // NACK
};

// Everything that a broker shows of one group, at a moment between two steps.
struct GroupView {
    LeaderEpoch leader_epoch;  // who says it
    std::string group;
    GroupId group_id;
    TopicId topic_id;
    std::size_t member_count = 1;
    std::vector<Sequence> start_after;
    std::vector<Delivery::PartitionState> partitions;
    GroupTotals totals;
    std::optional<MonoTime> lease_ended_at;  // of who says it, in true time; nothing while it holds
    std::string topic = {};
    std::vector<Sequence> trimmed = {};                // by partition
    std::vector<Delivery::ParkedMessage> parked = {};  // that are not trimmed
};

// What one broker says of its part in the cluster, at a moment between two steps.
struct ReplicaView {
    std::size_t broker = 0;  // which one, from 0
    std::uint64_t life = 0;
    MonoTime now;  // true time
    bool is_leader = false;
    LeaderEpoch leader_epoch;  // in which it leads
    MonoTime lease_until;      // of a leader, in true time
};

inline constexpr std::size_t STRANGER = SIZE_MAX;

// A whole frame from one broker to another. The payload is borrowed for the call.
struct PeerFrameSent {
    ConnId conn = 0;
    std::size_t from = 0;        // brokers, from 0
    std::size_t to = 0;          // or STRANGER
    MonoTime now;                // true time
    std::uint64_t life = 0;      // of the sender
    std::int64_t drift_ppm = 0;  // by which the sender's clock runs too fast
    peer::Op op = {};
    ByteSpan payload = {};

    template <class Message>
    Message as() const {
        return peer::decode<Message>(payload).value();
    }
};

// An APPEND without its records.
struct AppendHead {
    struct Section {
        PartitionKey log;
        Sequence previous;  // the record before the first one
        Sequence commit_seq;
        bool has_records = false;
    };
    LeaderEpoch leader_epoch;
    Sequence metadata_commit_seq;
    std::vector<Section> sections = {};
};

// One broker's copy of a log.
struct ReplicaLog {
    std::size_t broker = 0;
    const std::map<std::uint64_t, SeenRecord>* records = nullptr;
};

inline constexpr std::string_view COMPANION_NAME_START = "$compacted.";

// A committed step of compaction, as the catalog shows it.
struct CompactionSwitch {
    PartitionKey log;
    PartitionKey companion;
    Sequence last_chunk;  // of the companion
    Sequence through;     // the main log is no longer read up to here
    Sequence trimmed;     // by retention
    MonoTime not_before;  // no broker had applied it then
};

// The `clock` nemesis makes no clock faster than this.
inline Duration on_fastest_clock(Duration duration) {
    return duration * 105 / 100;
}

class KafkaChecker;

class Checker {
  public:
    Checker(int number, Violations& violations) : number_(number), violations_(violations) {}
    virtual ~Checker() = default;
    Checker(const Checker&) = delete;
    Checker& operator=(const Checker&) = delete;

    int number() const { return number_; }
    std::uint64_t checks() const { return checks_; }
    // Null unless it wants to be told of Kafka requests.
    virtual KafkaChecker* as_kafka_checker() { return nullptr; }

    // --- the wire, at the moment the bytes enter the send path
    virtual void on_pub(const PubRequest&) {}
    virtual void on_pub_ok(const PubRequest&, const wire::PubResult&) {}
    virtual void on_pub_error(const PubRequest&, std::uint16_t /*code*/) {}
    virtual void on_pub_unanswered(const PubRequest&) {}  // the connection ended first
    virtual void on_topic_delete_sent(TopicId) {}
    virtual void on_topic_deleted(TopicId) {}  // the OK enters the send path
    virtual void on_sub(const wire::Sub&) {}
    virtual void on_sub_ok(ConnId, const std::string& /*group*/, TopicId, const wire::SubResult&) {}
    virtual void on_group_delete_sent(const std::string& /*group*/) {}
    virtual void on_group_delete_refused(const std::string& /*group*/) {}
    virtual void on_query(const Query&) {}
    // The result is known to decode.
    virtual void on_query_ok(const Query&, ByteSpan /*result*/) {}
    virtual void on_query_error(const Query&, ErrorCode) {}
    virtual void on_admin(const AdminRequest&) {}
    virtual void on_admin_ok(const AdminRequest&, ByteSpan /*result*/) {}
    virtual void on_admin_error(const AdminRequest&, ErrorCode) {}
    virtual void on_notice(ConnId, const wire::Notice&) {}
    virtual void on_credit(ConnId, const GroupPartition&, std::uint32_t /*count*/,
                           std::uint64_t /*bytes*/) {}
    virtual void on_consumer_request(ConnId, const ConsumerRequest&) {}
    virtual void on_msg(const MsgSent&) {}
    // The broker's socket took it, for a client that was dead.
    virtual void on_msg_to_nobody(const GroupPartition&, Sequence) {}
    virtual void on_ack_ok(const GroupPartition&, Sequence, DeliveryId) {}
    // OK to an ACK or NACK under this ownership_epoch.
    virtual void on_settled(ConnId, const GroupPartition&, OwnershipEpoch) {}
    virtual void on_nack_ok(const GroupPartition&, Sequence) {}
    virtual void on_malformed(ConnId, const std::string& /*what*/) {
    }                                        // sent by the broker, does not decode
    virtual void on_broker_frame(ConnId) {}  // decoded fine
    virtual void on_connection_end(ConnId) {}
    virtual void on_peer_frame(const PeerFrameSent&) {}  // any but APPEND and PING
    virtual void on_append(const PeerFrameSent&, const AppendHead&) {}
    // The receiver has taken a HEARTBEAT_OK, READ_INDEX or READ_INDEX_REPLY from its socket. The frame's `now` is that moment.
    virtual void on_peer_frame_read(const PeerFrameSent&) {}
    // A record of a Kafka batch is acknowledged. Of the result only the sequence is known.
    virtual void on_kafka_record_ok(const PubRequest&, const wire::PubResult&) {}
    // A Kafka client is told that the log is committed up to here.
    virtual void on_high_watermark(PartitionKey, Sequence /*last*/) {}
    // The same, for a client that reads only committed transactions.
    virtual void on_stable_offset(PartitionKey log, Sequence last) { on_high_watermark(log, last); }
    // --- the broker's lives
    virtual void on_broker_down() {}
    virtual void on_broker_up() {}
    // It reports corruption or divergence. The detail is for people.
    virtual void on_alarm(std::size_t /*broker*/, Alarm, std::string_view /*detail*/) {}
    // --- views of the disk and of the state; log views come after each recovery and at the end
    virtual void on_log_view(PartitionKey,
                             const std::map<std::uint64_t, SeenRecord>& /*by sequence*/,
                             const std::vector<SeenRecord>& /*as found*/) {}
    virtual void on_group_view(const GroupView&) {}
    // Now and then, when no fiber is ready to run.
    virtual void on_idle() {}
    // A broker's segment of this log was cut, replaced or removed: the log is not what it was.
    virtual void on_log_rewritten(std::size_t /*broker*/, PartitionKey) {}
    // Bits of some file have flipped at rest.
    virtual void on_rot(std::size_t /*broker*/) {}
    // Its new names last: those of segments, of a checkpoint.
    virtual void on_log_folder_synced(std::size_t /*broker*/, PartitionKey) {}
    // Its directory was renamed, which is the first step of its removal.
    virtual void on_log_removed(std::size_t /*broker*/, PartitionKey) {}
    // The removal of a log's records up to `through` is committed.
    virtual void on_trim_committed(const std::string& /*topic*/, PartitionKey,
                                   Sequence /*through*/) {}
    // A broker is about to remove them from its disk.
    virtual void on_log_trimmed(std::size_t /*broker*/, PartitionKey, Sequence /*through*/) {}
    // After any mutation, for each topic that has settings or a companion.
    virtual void on_topic_settings(TopicId, const TopicSettings&, TopicId /*companion*/) {}
    // Before the trims of the same mutation.
    virtual void on_compacted(const CompactionSwitch&) {}
    // A newer catalog than any before, ahead of its trims. Some mutations may have been passed over.
    virtual void on_catalog(const Catalog&) {}
    // A broker that was down starts with an empty disk.
    virtual void on_disk_replaced(std::size_t /*broker*/) {}
    // All brokers that are up, at one moment.
    virtual void on_replica_views(const std::vector<ReplicaView>&) {}
    // All copies of a log at the end, when they had their time to catch up.
    virtual void on_replica_logs(PartitionKey, Sequence /*commit_seq*/,
                                 const std::vector<ReplicaLog>&) {}
    // The drain is over: faults healed, consumers had their time. logs: where each partition ended when all was settled.
    virtual void on_end(const std::map<PartitionKey, Sequence>& /*logs*/,
                        const std::vector<std::string>& /*draining groups*/) {}

  protected:
    // look gives a Seen, and is asked only when the promise is broken.
    template <class Look>
    void judge(bool kept, const char* promise, const Look& look) {
        ++checks_;
        if (kept) return;
        Seen seen = look();
        violations_.report(number_, promise, std::move(seen.text), std::move(seen.subject));
    }

    void add_checks(std::uint64_t count) { checks_ += count; }

  private:
    int number_;
    Violations& violations_;
    std::uint64_t checks_ = 0;
};

// Native readers see what Kafka's read_committed does.
enum class ReadIsolation : std::uint8_t { UNCOMMITTED, COMMITTED };

// What the checkers may ask of the world.
struct WorldView {
    std::vector<Image> durable;  // by broker: what a power loss now would certainly leave
    // Copies whose bits flipped at rest, by broker: nobody may have read and repaired them yet.
    std::set<std::pair<std::size_t, PartitionKey>> rotten = {};
    // So far, no clock has drifted further than leases allow for.
    bool clocks_keep_margin = true;
    std::map<ConnId, std::size_t> broker_of = {};  // that answers there
    // The broker knows that the log's deletion is committed.
    std::function<bool(std::size_t broker, PartitionKey)> has_deleted = nullptr;
    // The last mutation that the broker has applied.
    std::function<MutationId(std::size_t broker)> applied = nullptr;
    // The broker is down, and will come back with an empty disk.
    std::function<bool(std::size_t broker)> has_lost_disk = nullptr;
    std::map<std::size_t, ReplacedDisk> replaced = {};  // by broker
    // The last record whose removal by retention is committed.
    std::function<Sequence(PartitionKey)> trimmed_through = [](PartitionKey) {
        return Sequence(0);
    };
    Corruptions corruptions = {};
    // Of a topic whose deletion was sent: false while no broker has applied it.
    std::function<bool(TopicId)> may_be_deleted = [](TopicId) { return true; };
    // The broker's current process has met an injected I/O error or a full disk.
    std::function<bool(std::size_t broker)> has_disk_error = [](std::size_t) { return false; };
    std::function<bool(std::size_t broker)> is_stopping = [](std::size_t) { return false; };
    // Whether a crash or an error has left a write in that directory unfinished since the broker's last clean shutdown.
    std::function<bool(std::size_t broker, const std::string& directory)> has_unfinished_write =
        [](std::size_t, const std::string&) { return false; };
    // While that trim is reported: at least what it leaves of its topic, on the leader that proposed it. UINT64_MAX if unknown.
    std::function<std::uint64_t(PartitionKey, Sequence through)> kept_bytes =
        [](PartitionKey, Sequence) { return UINT64_MAX; };
    // What the stored batches after that sequence would take in Kafka's files. Nothing if any other record follows it.
    std::function<std::optional<std::uint64_t>(PartitionKey, Sequence after)> kafka_bytes_after =
        [](PartitionKey, Sequence) { return std::nullopt; };
    // The last sequence whose move to the companion is committed. Views of a log still show all that was ever in it.
    std::function<Sequence(PartitionKey)> compacted_through = [](PartitionKey) {
        return Sequence(0);
    };
    // The last sequence whose move to the object store is committed. Views of a log show these too.
    std::function<Sequence(PartitionKey)> local_after = [](PartitionKey) { return Sequence(0); };
    // The first sequence from `first` through `last` that a reader must not pass over. It may pass those that never had a message,
    // markers, what compaction has removed by now, and at COMMITTED, aborted messages. Retention is not considered.
    std::function<std::optional<Sequence>(PartitionKey, Sequence first, Sequence last,
                                          ReadIsolation)>
        first_message = [](PartitionKey, Sequence first, Sequence last, ReadIsolation) {
            return first <= last ? std::optional(first) : std::nullopt;
        };
    // A replay that only the group in which it failed may get.
    std::function<bool(PartitionKey, Sequence)> is_for_one_group = [](PartitionKey, Sequence) {
        return false;
    };
    // The first message of the oldest transaction that has no marker up to `through`, which must be committed.
    std::function<std::optional<Sequence>(PartitionKey, Sequence through)> first_unstable =
        [](PartitionKey, Sequence) { return std::optional<Sequence>(); };
    // Topics that were filled by an import, so that some sequences may have no message.
    std::set<TopicId> imported = {};
    // Kafka dead-letter topics. No client has sent their records, and the queue workload counts them.
    std::set<TopicId> letter_topics = {};
    // Groups that have been shared, have had settings or may meet delays. The queue model judges their order and their leases.
    std::set<GroupId> queue_groups = {};
    // By topic: the group for which the workload makes all of its replays. The others skip them.
    std::map<TopicId, std::string> replay_targets = {};
    // The world of a cluster that runs on copies of the disks, and shares the object store.
    const SimWorld* clone = nullptr;
    // Null if all brokers are the voters throughout.
    std::shared_ptr<VoterHistory> members = nullptr;
    // From the operator's `cluster force-leader` until three voters or more are healthy again. Nothing was lost by it.
    struct Forced {
        std::size_t survivor = 0;
        bool removes_others = false;  // by --members; otherwise they return with empty disks
    };
    std::optional<Forced> forced = {};

    BrokerSet voters_in(LeaderEpoch leader_epoch) const {
        return members ? members->voters_in(leader_epoch) : first_brokers(durable.size());
    }
    BrokerSet present_voters() const {
        return members ? members->present().voters : first_brokers(durable.size());
    }
    bool is_majority(BrokerSet brokers, LeaderEpoch written_in) const {
        return members ? members->is_majority(brokers, written_in)
                       : brokers.count() > durable.size() / 2;
    }
    // find(broker) returns the epoch in which that broker's copy was written, or nothing. Only as many brokers as needed are asked.
    template <class Find>
    bool is_on_majority(const Find& find) const {
        BrokerSet holders;
        for (std::size_t broker = 0; broker < durable.size(); ++broker) {
            const std::optional<LeaderEpoch> written_in = find(broker);
            if (written_in && is_majority(holders.set(broker), *written_in)) return true;
        }
        return false;
    }

    // The last record that may leave this log's files.
    Sequence freed_through(PartitionKey log) const {
        return std::max({trimmed_through(log), compacted_through(log), local_after(log)});
    }
    // To a native reader.
    bool is_gap(PartitionKey log, std::uint64_t first, std::uint64_t last) const {
        return !first_message(log, Sequence(first), Sequence(last), ReadIsolation::COMMITTED);
    }
    // For a client without a native or share group.
    bool may_read_past(PartitionKey log, Sequence first, Sequence last,
                       ReadIsolation isolation) const {
        std::optional<Sequence> message = first_message(log, first, last, isolation);
        while (message && is_for_one_group(log, *message))
            message = first_message(log, message->next(), last, isolation);
        return !message;
    }
    bool is_gap(PartitionKey log, std::uint64_t sequence) const {
        return is_gap(log, sequence, sequence);
    }
    // The first sequence from `first` on that is no gap, but at most `end`.
    std::uint64_t pass_gap(PartitionKey log, std::uint64_t first, std::uint64_t end) const {
        return first_message(log, Sequence(first), Sequence(end - 1), ReadIsolation::COMMITTED)
            .value_or(Sequence(end))
            .value;
    }

    // The disk that a broker had before it became blank; null once it has fetched this log again.
    const ReplacedDisk* disk_before_blank(std::size_t broker, PartitionKey log) const {
        const auto found = replaced.find(broker);
        if (found == replaced.end() || !is_being_rebuilt(durable[broker], log)) return nullptr;
        const ReplacedDisk* disk = &found->second;
        while (disk->earlier != nullptr && is_being_rebuilt(disk->logs, log))
            disk = disk->earlier.get();
        return disk;
    }
};

}  // namespace mortar::sim
