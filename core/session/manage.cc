#include "core/session/manage.h"

#include "core/leader/format_upgrade.h"
#include "core/leader/give_up.h"
#include "core/node/config.h"
#include "core/replica/node.h"
#include "core/retention/retention_service.h"
#include "core/service/topic_admin.h"
#include "core/session/native_options.h"
#include "core/tier/tier_service.h"

namespace mortar {
namespace {

TopicConfiguration configuration_of(TopicId topic_id, const wire::Manage& request) {
    TopicConfiguration configuration{topic_id, setting_changes(request.settings), request.compacts};
    if (wire::is_reconfiguration(request.action)) {
        configuration.retention = retention_change(request.fields, request.policy);
    } else if (request.fields != 0) {
        configuration.compacts = request.fields == wire::CONFIGURE_COMPACT;
    }
    return configuration;
}

// Otherwise the change is not the cause of what retention is about to remove.
bool removes_more(const Topic& present, const Topic& changed) {
    const RetentionPolicy& from = present.retention.policy;
    const RetentionPolicy& to = changed.retention.policy;
    // Share groups do not hold their records against a limit that is a Kafka setting.
    const auto tightens = [&](std::uint64_t before, std::uint64_t after, const char* setting) {
        return after != 0 &&
               (before == 0 || after < before || (to.drops_unsettled && !from.drops_unsettled) ||
                (changed.settings.contains(setting) && !present.settings.contains(setting)));
    };
    return tightens(from.max_age_ms, to.max_age_ms, SETTING_RETENTION_MS) ||
           tightens(from.max_bytes, to.max_bytes, SETTING_RETENTION_BYTES) ||
           (to.when_settled && !from.when_settled);
}

Result<void> check_purge_bounds(const Topic& topic, const wire::Manage& request) {
    if (request.through.empty() || request.through.size() == topic.partition_count) return {};
    return make_error(ErrorCode::UNKNOWN_PARTITION,
                      "a bounded purge needs one sequence for each partition");
}

// It reads `topic` only before it suspends.
Result<PurgeResult> preview_change(Fiber& fiber, const TopicAdmin& topics,
                                   RetentionService& retention, const Topic& topic,
                                   const wire::Manage& request) {
    if (request.action == wire::ManageAction::PREVIEW_PURGE) {
        MORTAR_TRY(check_purge_bounds(topic, request));
        return retention.preview_purge(fiber, topic.topic_id, request.policy.drops_unsettled,
                                       request.through);
    }
    const Topic changed =
        MORTAR_TRY(with_native_code(topics.configured(configuration_of(topic.topic_id, request))));
    if (!removes_more(topic, changed)) return PurgeResult();
    return retention.preview_policy(fiber, changed);
}

// The store's error codes are not part of the protocol.
Result<Adoption> adopt_objects(Fiber& fiber, TierService& tier, const wire::Manage& request) {
    Result<Adoption> adoption =
        tier.adopt(fiber, {.is_preview = request.action == wire::ManageAction::ASSESS_ADOPTION,
                           .accepts_loss = request.fields == wire::ADOPT_ACCEPTS_LOSS});
    if (adoption.is(ErrorCode::STORE_UNAVAILABLE))
        return make_error(ErrorCode::QUORUM_LOST,
                          "the object store fails: " + adoption.error().detail);
    if (adoption.is(ErrorCode::INVALID_CONFIG) || adoption.is(ErrorCode::PERMISSION_DENIED) ||
        adoption.is(ErrorCode::OBJECT_MISSING) || adoption.is(ErrorCode::OBJECT_CORRUPT))
        return make_error(ErrorCode::OUT_OF_RANGE, adoption.error().detail);
    return adoption;
}

bool is_loopback(const std::string& addr) {
    const Result<ListenAddress> address = parse_address(addr);
    return address.ok() && is_loopback_host(address->host);
}

Result<void> check_new_address(const std::string& addr, const ClusterMembership& current) {
    const Result<ListenAddress> address = parse_address(addr);
    if (!address.ok()) return make_error(ErrorCode::OUT_OF_RANGE, address.error().detail);
    for (const ClusterMember& member : current.members) {
        if (is_loopback(addr) == is_loopback(member.addr)) continue;
        if (is_loopback(addr)) {
            return make_error(ErrorCode::OUT_OF_RANGE,
                              "node " + std::to_string(member.node_id.value) + " at " +
                                  member.addr + " cannot reach " + addr +
                                  ": give the new node an address that other machines can reach");
        }
        return make_error(ErrorCode::OUT_OF_RANGE,
                          addr + " cannot reach node " + std::to_string(member.node_id.value) +
                              " at " + member.addr +
                              ": give that node an address in peers that other machines can reach");
    }
    return {};
}

Result<MembershipReport> manage_members(ReplicaNode& replica, const wire::Manage& request) {
    if (request.action == wire::ManageAction::CHANGE_MEMBERS) {
        const MembershipReport current = MORTAR_TRY(replica.report_members());
        for (const MembershipChange::Added& node : request.members.added) {
            // A node that runs alone is refused below, with all that it needs.
            if (!replica.is_single()) MORTAR_TRY(check_new_address(node.addr, current.membership));
        }
        MORTAR_TRY(replica.change_members(request.members));
    }
    return replica.report_members();
}

}  // namespace

Result<wire::DeclareResult> ManageHandler::handle(Fiber& fiber, const std::string& name,
                                                  TopicId meant, const wire::Manage& request) {
    wire::DeclareResult result{{}, 0, wire::DeclareOutcome::IDEMPOTENT_OK};
    wire::ManageResult& managed = result.managed.emplace();
    if (request.action == wire::ManageAction::RAISE_FORMAT) {
        MORTAR_TRY(format_.raise_to_newest(fiber));
        managed.format = metadata_.catalog().format();
        return result;
    }
    if (request.action == wire::ManageAction::TRANSFER_LEADERSHIP) {
        const auto wanted = request.fields == 0 ? std::nullopt : std::optional(request.successor);
        managed.kept_count = MORTAR_TRY(replica_.request_transfer(wanted)).value;
        managed.removed_count = replica_.node_id().value;
        managed.format = metadata_.catalog().format();
        return result;
    }
    if (const bool adopts = request.action == wire::ManageAction::ADOPT_OBJECTS;
        adopts || request.action == wire::ManageAction::ASSESS_ADOPTION) {
        const Adoption adoption = MORTAR_TRY(adopt_objects(fiber, tier_, request));
        managed.kept_count = adopts ? adoption.predecessor_count : adoption.lost.message_count;
        managed.removed_count = adopts ? adoption.removed_list_count : adoption.lost.object_count;
        managed.format = metadata_.catalog().format();
        return result;
    }
    if (wire::is_about_members(request.action)) {
        managed.members = MORTAR_TRY(manage_members(replica_, request));
        managed.format = metadata_.catalog().format();
        return result;
    }
    if (name != KAFKA_OFFSETS_TOPIC || !wire::is_about_loss(request.action))
        MORTAR_TRY(check_topic_name(name, true));
    const Topic* topic = metadata_.catalog().find_topic(name);
    if (topic == nullptr || (meant != TopicId(0) && meant != topic->topic_id))
        return make_error(ErrorCode::UNKNOWN_TOPIC);
    result.topic_id = topic->topic_id;
    if (request.action == wire::ManageAction::ALTER) {
        MORTAR_TRY(with_native_code(topics_.alter(
            fiber, {result.topic_id, retention_change(request.fields, request.policy)})));
    } else if (request.action == wire::ManageAction::CONFIGURE ||
               request.action == wire::ManageAction::RECONFIGURE) {
        MORTAR_TRY(
            with_native_code(topics_.configure(fiber, configuration_of(result.topic_id, request))));
    } else if (request.action == wire::ManageAction::ADD_PARTITIONS) {
        MORTAR_TRY(topics_.grow(fiber, {result.topic_id, request.partition_total}));
    } else if (wire::is_preview(request.action)) {
        const PurgeResult effect =
            MORTAR_TRY(preview_change(fiber, topics_, retention_, *topic, request));
        managed.removed_count = effect.removed_count;
        managed.kept_count = effect.kept_count;
        managed.hold = effect.hold;
        managed.unsettled_count = effect.unsettled_count;
    } else if (request.action == wire::ManageAction::PURGE) {
        MORTAR_TRY(check_purge_bounds(*topic, request));
        const PurgeResult purged =
            MORTAR_TRY(topics_.purge(fiber, result.topic_id, request.policy.drops_unsettled,
                                     request.through, PurgeKind::NATIVE));
        managed.removed_count = purged.removed_count;
        managed.kept_count = purged.kept_count;
        managed.hold = purged.hold;
    } else if (wire::is_about_loss(request.action)) {
        managed = MORTAR_TRY(give_up_.handle(fiber, result.topic_id, request));
    }
    topic = metadata_.catalog().find_topic(result.topic_id);
    if (topic == nullptr) return make_error(ErrorCode::UNKNOWN_TOPIC, "the topic was deleted");
    managed.format = metadata_.catalog().format();
    result.partition_count = topic->partition_count;
    managed.policy = topic->retention.policy;
    return result;
}

Result<void> ManageHandler::before_group_deleted(Fiber& fiber, const std::string& name) {
    return retention_.before_group_deleted(fiber, name);
}

}  // namespace mortar
