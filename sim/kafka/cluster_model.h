// ClusterModel: everything that a cluster has acknowledged to Kafka clients, and who may do what with it.
// Source: docs/kafka.md and docs/security.md. Of Permissions it uses only the patterns.
#pragma once

#include "core/base/permissions.h"
#include "sim/image/kafka_batch.h"
#include "sim/kafka/acl_model.h"
#include "sim/kafka/modern_group.h"
#include "sim/kafka/scram_client.h"
#include "sim/kafka/transaction_model.h"

namespace mortar::sim::kafka_wire {

struct ModelBatch {
    std::int64_t base_offset = 0;
    Codec codec = Codec::NONE;
    ByteVector sent = {};  // empty if the broker encodes it again
};

struct ModelPartition {
    std::vector<Record> records;                 // by offset, with the deleted ones
    std::vector<std::int32_t> leader_epochs;     // of each record
    std::map<std::int64_t, ModelBatch> batches;  // by the offset after each
    std::int64_t start = 0;
    std::map<std::int64_t, std::int32_t> last_sequences;  // by idempotent producer
    std::map<std::int64_t, std::set<std::int64_t>> open;  // offsets, by transactional producer
    std::set<std::int64_t> hidden;  // offsets of markers, and of aborted and compacted records

    std::int64_t end() const { return std::ssize(records); }
    std::int64_t stable() const;
};

struct ModelTopic {
    std::vector<ModelPartition> partitions;
    std::map<std::string, std::string> settings;
    std::int32_t created_epoch = 0;

    // "compact" or "delete".
    bool has_policy(const std::string& policy) const;
};

struct ModelGroup {
    ClassicGroup classic;
    std::map<TopicPartition, OffsetFetchResponse::Partition> offsets = {};
    bool has_committed = false;
    std::optional<ModernGroup> modern = {};  // `classic` is empty meanwhile

    Names subscriptions() const;
    bool is_empty() const;
    Code heartbeat(const MemberClaim& claim, MonoTime now);
    Code leave(const MemberName& name, MonoTime now);
    // After each request or deadline that may have changed the members.
    void settle_protocol(MonoTime now);
};

// What a request needs. For a token, MOVE is either CONSUME or ADMINISTER, and the last four are ADMINISTER.
enum class Need : std::uint8_t {
    SEE,
    SEE_SETTINGS,
    PUBLISH,
    CONSUME,
    MOVE,
    ADMINISTER,
    CREATE,
    DELETE,
    GROW,
    CONFIGURE
};

struct ClusterModel {
    bool may(std::size_t token, Need need, const std::string& topic) const;
    bool may_all(std::size_t token, Need need, const Names& names) const;
    // These two take SEE, MOVE or DELETE. The first does not look at the group's topics, which only the leader knows.
    bool may_name_group(std::size_t token, Need need, const std::string& group) const;
    bool may_use_group(std::size_t token, Need need, const std::string& group) const;
    // The two halves of may_use_group: for a group's topics, and for members that have none.
    bool may_use_topics_of(std::size_t token, Need need, const std::string& group) const;
    Code worker_group_error(std::size_t token, Need need, const std::string& group) const;
    bool has_workers(const std::string& group) const;
    bool has_reserved(std::size_t token, const std::string& group) const;
    // type: acl::GROUP or acl::TRANSACTIONAL_ID.
    bool is_reserved(std::int8_t type, const std::string& name) const;
    bool is_open_to(std::size_t token, std::int8_t type, const std::string& name) const;
    // For a member. False if only others have reserved the name.
    bool may_use_name(std::size_t token, const std::string& group) const;
    // Removes the members for which it is false.
    void expel_intruders(const std::string& name, MonoTime now);
    bool may_add_topics(std::size_t token, const std::string& group, const Names& names) const;
    bool may_join(std::size_t token, const std::string& group, const Names& subscription) const;
    // It takes SEE or PUBLISH.
    bool may_name_transaction(std::size_t token, Need need, const std::string& id) const;
    bool is_administrator(std::size_t token) const;
    bool may_monitor(std::size_t token) const { return may_on_cluster(token, acl::DESCRIBE); }
    bool may_on_cluster(std::size_t token, std::int8_t operation) const;
    Code cluster_error(std::size_t token, std::int8_t operation) const {
        return may_on_cluster(token, operation) ? NO_ERROR : CLUSTER_AUTHORIZATION_FAILED;
    }
    Names topics_of(const std::string& group) const;
    // Also of a revoked token.
    const Permissions& rights_of(std::size_t token) const;

    // Rights come before existence, except that an unknown id has no name to check.
    Code topic_error(std::size_t token, Need need, const std::string& topic,
                     bool is_by_id = false) const;
    Code partition_error(std::size_t token, Need need, const TopicPartition& partition,
                         bool is_by_id = false) const;
    ModelPartition& partition(const TopicPartition& which);
    ModelGroup* find_group(const std::string& name);
    ModelGroup& find_or_add_group(const std::string& name);
    ModernGroup* find_modern(const std::string& name);
    const ModernGroup::Member* find_modern_member(const MemberClaim& claim);
    ConsumerGroupHeartbeatResponse beat(const ConsumerGroupHeartbeatRequest& request,
                                        const ModernGroup::Interest& interest,
                                        const ModernGroup::Arrival& arrival);

    MonoTime next_deadline() const;
    void reach_deadline();
    void reload_groups(MonoTime now);

    GroupRules rules;
    std::map<std::size_t, Permissions> tokens = {{0, {{"*"}, {"*"}, {"*"}}}};  // by Route::token
    std::map<std::size_t, Permissions> revoked_tokens;  // their members stay until they expire
    // The numbers that log in with SCRAM. They are in `tokens` too, without patterns.
    std::map<std::size_t, std::string> users;
    std::map<ScramName, ScramSecret> credentials;
    AclModel acls;
    std::map<std::string, ModelTopic> topics;
    std::map<std::string, ModelTransaction> transactions;
    std::map<std::string, ModelGroup> groups;
    GroupOutbox outbox;
    std::int32_t leader_epoch = -1;
};

}  // namespace mortar::sim::kafka_wire
