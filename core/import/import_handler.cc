#include "core/import/import_handler.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/import/login_import.h"
#include "core/import/range_validation.h"
#include "core/meta/authorization.h"

namespace mortar {
namespace {

// For a range to be validated and get its turn.
constexpr Duration IMPORT_ADMISSION_TIMEOUT = seconds(5);
constexpr std::size_t MIRROR_READ_BYTES_MAX = 1U << 20;
// Even with the longest names and the most topics, they fit in a response.
constexpr std::size_t MIRROR_GROUPS_PER_PAGE = 64;
// A page of offsets also ends with the group that reaches this.
constexpr std::size_t GROUP_OFFSETS_PER_PAGE = 32768;

// The ranges of one request that wait for their commit.
struct PendingRanges {
    std::size_t count = 0;
    Result<void> outcome;
    Event changed;

    void on_completed(const Result<PublishReceipt>& receipt) {
        MORTAR_ASSERT(count > 0);
        --count;
        if (outcome.ok() && !receipt.ok()) outcome = receipt.error();
        // These codes are not sent to clients, or would claim that nothing was appended.
        if (outcome.is(ErrorCode::TIMED_OUT) || outcome.is(ErrorCode::LEASE_EXPIRED))
            outcome = make_error(ErrorCode::READ_ONLY_DEGRADED, "the import was not confirmed");
        changed.notify_all();
    }
};

bool may_import(const Caller& caller, std::string_view topic) {
    return caller.permissions() == nullptr || caller.permissions()->may_administer(topic);
}

Result<ByteVector> audited(const Caller& caller, std::string_view action, std::string_view name,
                           const std::function<Result<void>()>& change) {
    caller.audit_start(action, name);
    const Result<void> done = change();
    caller.audit(action, name, done.ok() ? nullptr : &done.error());
    MORTAR_TRY(done);
    return ByteVector();
}

std::vector<TopicId> imported_topics(const GroupReport& group, const Catalog& catalog,
                                     const Caller& caller) {
    std::vector<TopicId> topic_ids;
    for (const TopicReport& used : group.topics) {
        const Topic* topic = catalog.find_topic(used.name);
        if (topic != nullptr && topic->cleanup.is_mirror && may_import(caller, used.name) &&
            std::ranges::any_of(used.partitions, &OffsetOrigin::is_imported,
                                &PartitionReport::origin))
            topic_ids.push_back(topic->topic_id);
    }
    return topic_ids;
}

wire::GroupOffsetList::Group list_offsets(const GroupReport& group, const Catalog& catalog,
                                          const Caller& caller, bool only_moved) {
    wire::GroupOffsetList::Group listed{group.raw_name, group.member_count > 0};
    for (const std::string& name : group.used_topics) {
        const Topic* topic = catalog.find_topic(name);
        if (topic == nullptr || !may_import(caller, name) ||
            !(topic->cleanup.is_mirror ||
              (!only_moved && topic->settings.contains(SETTING_MIRROR_PROMOTED)))) {
            listed.uses_other_topics = true;
            continue;
        }
        wire::GroupOffsetList::Topic entry{topic->topic_id};
        if (const auto used = std::ranges::find(group.topics, name, &TopicReport::name);
            used != group.topics.end()) {
            for (const PartitionReport& each : used->partitions) {
                if (each.offset && (!only_moved || each.origin.has_moved_here(*each.offset)))
                    entry.offsets.push_back({each.partition.value, *each.offset, each.origin});
            }
        }
        if (!only_moved || !entry.offsets.empty()) listed.topics.push_back(std::move(entry));
    }
    return listed;
}

Error not_validated() {
    return make_error(ErrorCode::BACKPRESSURE, "the batch was not validated in time: retry");
}

}  // namespace

ImportHandler::ImportHandler(Parts parts)
    : parts_(std::move(parts)),
      view_(parts_.view),
      reader_(parts_.env, view_, parts_.messages),
      mirrors_(parts_.env.clock, parts_.metadata, view_, parts_.topics, parts_.retention),
      watch_(parts_.env.clock, parts_.metadata, parts_.partitions) {}

Result<ByteVector> ImportHandler::serve(Fiber& fiber, Caller& caller,
                                        const wire::ImportRequest& request) {
    if (parts_.metadata.is_quarantined()) return make_error(ErrorCode::METADATA_QUARANTINED);
    return std::visit([&](const auto& action) { return handle(fiber, caller, action); }, request);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller, const wire::ListMirrors&) {
    wire::MirrorList list;
    list.group_free_bytes = parts_.groups.free_bytes(GroupKind::KAFKA).value_or(UINT64_MAX);
    if (const Result<DiskSpace> space = parts_.env.disk.space(fiber); space.ok())
        list.free_bytes = space->free_bytes - std::min(space->free_bytes, reserved_bytes(*space));
    for (const auto& [topic_id, topic] : parts_.metadata.catalog().topics()) {
        if (topic.cleanup.is_mirror && may_import(caller, topic.name))
            list.topics.push_back(topic.name);
    }
    return wire::encode_result(list);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::DescribeMirror& request) {
    MORTAR_TRY(check_topic_name(request.topic, false));
    MORTAR_TRY(caller.require(may_import(caller, request.topic), "import into", request.topic));
    const wire::MirrorState state = MORTAR_TRY(mirrors_.describe(fiber, request.topic));
    MORTAR_TRY(view_.term().check_lease());
    return wire::encode_result(state);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::DeclareMirror& request) {
    MORTAR_TRY(check_topic_name(request.topic, false));
    MORTAR_TRY(caller.require(may_import(caller, request.topic), "import into", request.topic));
    const char* action = request.topic_id == TopicId(0) ? "create mirror" : "alter mirror";
    MORTAR_TRY(
        audited(caller, action, request.topic, [&] { return mirrors_.declare(fiber, request); }));
    return handle(fiber, caller, wire::DescribeMirror{request.topic});
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::AppendToMirrors& request) {
    if (const MonoTime held_until = parts_.pace.held_until(); held_until > MonoTime{})
        (void)parts_.pace.released().wait(fiber, held_until);
    const auto pending = std::make_shared<PendingRanges>();
    for (const wire::MirrorRange& range : request.ranges) {
        MORTAR_TRY(authorize(caller, range.key.topic_id));
        const ImportedRange admitted = MORTAR_TRY(admit(fiber, range));
        ++pending->count;
        parts_.publisher.publish(
            admitted, PublishCompletion([pending](const Result<PublishReceipt>& receipt) {
                pending->on_completed(receipt);
            }));
        if (!pending->outcome.ok()) break;
        parts_.env.scheduler.yield_if_due(fiber);
    }
    while (pending->count > 0 && pending->outcome.ok())
        MORTAR_TRY(pending->changed.wait(fiber, NEVER));
    if (!pending->outcome.ok()) return pending->outcome.error();
    MORTAR_ASSERT(pending->count == 0);
    return ByteVector();
}

Result<ImportedRange> ImportHandler::admit(Fiber& fiber, const wire::MirrorRange& range) {
    const MonoTime deadline = deadline_after(parts_.env.clock, IMPORT_ADMISSION_TIMEOUT);
    ImportedRange imported{range.key, Sequence(range.offset), range.span, range.batch};
    imported.latest_event_unix_ms = MORTAR_TRY(validate(fiber, range, deadline));
    MORTAR_ASSERT(range.span > 0 && range.offset <= GAP_LAST_MAX.value - range.span);
    MORTAR_TRY(
        parts_.publisher.wait_for_turn(fiber, range.key, {imported.stored_bytes()}, deadline));
    MORTAR_TRY(check_authorization(parts_.metadata, fiber));
    MORTAR_TRY(parts_.check_publish());
    MORTAR_TRY(mirrors_.check_open(range.key.topic_id));
    return imported;
}

Result<std::uint64_t> ImportHandler::validate(Fiber& fiber, const wire::MirrorRange& range,
                                              MonoTime deadline) {
    const Result<Mutex::Guard> turn = validating_.lock(fiber, deadline);
    if (!turn.ok()) return turn.is(ErrorCode::TIMED_OUT) ? not_validated() : turn.error();
    Yielder yielder([&](std::uint64_t) -> Result<void> {
        parts_.env.scheduler.yield_if_due(fiber);
        if (parts_.env.clock.now() >= deadline) return not_validated();
        return view_.term().check_lease();
    });
    return validate_range(yielder, codecs_, range);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::ReadMirror& request) {
    const auto [topic_id, partition] = request.key;
    const std::string name = MORTAR_TRY(authorize(caller, topic_id));
    MORTAR_TRY(view_.wait_for_ends(fiber, topic_id, std::span(&request.key.partition, 1)));
    const bool may_read = MORTAR_TRY(view_.find(topic_id))->cleanup.is_mirror ||
                          caller.may(Right::CONSUME, ResourceKind::TOPIC, name);
    MORTAR_TRY(caller.require(may_read, "consume from", name));
    const ReadPosition from{partition, Sequence(request.offset + 1)};
    const Sequence last = MORTAR_TRY(view_.range_at(topic_id, from)).last;
    std::vector<wire::MirrorRange> ranges;
    if (from.sequence > last) return wire::encode_result(ranges);
    const std::size_t bytes_max =
        std::clamp<std::size_t>(request.bytes_max, 1, MIRROR_READ_BYTES_MAX);
    const RecordBatch read = MORTAR_TRY(
        reader_.read_records(fiber, topic_id, from, last.value - request.offset, bytes_max));
    std::size_t bytes = 0;
    for (const Record& record : read.records) {
        bytes += record_bytes(record);
        if (bytes > bytes_max && !ranges.empty()) break;
        ranges.push_back({request.key, record.sequence.value - 1, record.span});
        // Anything else was not imported.
        if (record.kind == RecordKind::KAFKA_BATCH && !is_marker(record))
            ByteWriter(ranges.back().batch).bytes(record.value);
    }
    return wire::encode_result(ranges);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::TrimMirror& request) {
    const std::string name = MORTAR_TRY(authorize(caller, request.topic_id));
    return audited(caller, "trim mirror", name, [&] { return mirrors_.trim(fiber, request); });
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::CommitMirrorOffsets& request) {
    using enum GroupImport::Mode;
    return set_offsets(fiber, caller, request.group, request.may_rewind ? FOLLOW : ADVANCE,
                       request.offsets);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::ReplaceMirrorOffsets& request) {
    return set_offsets(fiber, caller, request.group, GroupImport::Mode::REPLACE, request.offsets);
}

Result<ByteVector> ImportHandler::set_offsets(Fiber& fiber, Caller& caller, const std::string& name,
                                              GroupImport::Mode mode,
                                              std::span<const wire::MirrorOffset> offsets) {
    GroupImport group{name, mode, caller.permissions()};
    for (const wire::MirrorOffset& each : offsets) {
        MORTAR_TRY(authorize(caller, each.key.topic_id));
        MORTAR_TRY(
            view_.wait_for_ends(fiber, each.key.topic_id, std::span(&each.key.partition, 1)));
        group.offsets.push_back({each.key, each.offset, each.metadata});
    }
    group.check = [&]() -> Result<void> {
        for (const wire::MirrorOffset& each : offsets)
            MORTAR_TRY(check_offset(each));
        return {};
    };
    return audited(caller, "import Kafka offsets", name,
                   [&] { return parts_.groups.import_offsets(fiber, group); });
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::ListMirrorGroups& request) {
    wire::MirrorGroupList list;
    const auto add = [&](const GroupReport& group) {
        std::vector<TopicId> topic_ids = imported_topics(group, parts_.metadata.catalog(), caller);
        if (group.generation == 0 && !topic_ids.empty())
            list.groups.push_back({group.raw_name, std::move(topic_ids)});
        return list.groups.size() < MIRROR_GROUPS_PER_PAGE;
    };
    list.next_after = MORTAR_TRY(list_page(fiber, caller, request.after, add));
    return wire::encode_result(list);
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::ListGroupOffsets& request) {
    wire::GroupOffsetList list;
    std::size_t offset_count = 0;
    const auto add = [&](const GroupReport& group) {
        wire::GroupOffsetList::Group listed =
            list_offsets(group, parts_.metadata.catalog(), caller, request.only_moved);
        if (listed.topics.empty()) return true;
        list.groups.push_back(std::move(listed));
        offset_count += group.partition_count;
        return list.groups.size() < MIRROR_GROUPS_PER_PAGE && offset_count < GROUP_OFFSETS_PER_PAGE;
    };
    list.next_after = MORTAR_TRY(list_page(fiber, caller, request.after, add));
    return wire::encode_result(list);
}

Result<std::string> ImportHandler::list_page(Fiber& fiber, Caller& caller, const std::string& after,
                                             const GroupVisitor& add) {
    std::string next_after;
    const auto visit = [&](const GroupReport& group) {
        if (add(group)) return true;
        next_after = group.name;
        return false;
    };
    MORTAR_TRY(parts_.groups.load(fiber, GroupKind::KAFKA));
    MORTAR_TRY(parts_.groups.list(fiber, GroupKind::KAFKA, caller.permissions(),
                                  after.empty() ? std::nullopt : std::optional(after), visit));
    return next_after;
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::DeleteMirrorOffsets& request) {
    GroupImport group{request.group, GroupImport::Mode::DELETE, caller.permissions()};
    for (const PartitionKey key : request.keys) {
        MORTAR_TRY(authorize(caller, key.topic_id));
        group.offsets.push_back({key, 0, {}});
    }
    group.check = [&]() -> Result<void> {
        for (const PartitionKey key : request.keys)
            MORTAR_TRY(mirrors_.check_open(key.topic_id));
        return {};
    };
    return audited(caller, "delete imported Kafka offsets", request.group,
                   [&] { return parts_.groups.import_offsets(fiber, group); });
}

Result<void> ImportHandler::check_offset(const wire::MirrorOffset& offset) {
    MORTAR_TRY(mirrors_.check_open(offset.key.topic_id));
    if (offset.metadata.size() > wire::IMPORTED_METADATA_BYTES_MAX)
        return make_error(ErrorCode::QUOTA_EXCEEDED, "an offset's metadata has at most 4096 bytes");
    const Sequence last = MORTAR_TRY(view_.range_of(offset.key)).last;
    if (offset.offset <= last.value) return {};
    return make_error(ErrorCode::OUT_OF_RANGE, "offset " + std::to_string(offset.offset) +
                                                   " is beyond the mirror's end, " +
                                                   std::to_string(last.value));
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::StopMirror& request) {
    const std::string name = MORTAR_TRY(authorize(caller, request.topic_id));
    return audited(caller, "stop mirror", name, [&] { return mirrors_.stop(fiber, request); });
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::PromoteMirror& request) {
    const std::string name = MORTAR_TRY(authorize(caller, request.topic_id));
    return audited(caller, "promote mirror", name,
                   [&] { return mirrors_.promote(fiber, request, false); });
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::RehearsePromotion& request) {
    const std::string name = MORTAR_TRY(authorize(caller, request.promotion.topic_id));
    return audited(caller, "promote mirror for a rehearsal", name,
                   [&] { return mirrors_.promote(fiber, request.promotion, true); });
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::PreviewPromotion& request) {
    MORTAR_TRY(authorize(caller, request.topic_id));
    return wire::encode_starts(MORTAR_TRY(mirrors_.preview_promotion(fiber, request.topic_id)));
}

Result<ByteVector> ImportHandler::handle(Fiber&, Caller& caller,
                                         const wire::ReportMirrors& request) {
    for (const wire::MirrorReport& report : request.reports) {
        // A topic that was deleted meanwhile must not cost the others their reports.
        if (view_.find(report.topic_id).ok()) MORTAR_TRY(authorize(caller, report.topic_id));
        if (report.source_ends.size() > PARTITION_COUNT_MAX ||
            report.problem.size() > wire::MIRROR_TEXT_BYTES_MAX)
            return make_error(ErrorCode::QUOTA_EXCEEDED,
                              "a report has at most 1024 ends, and a problem of 255 bytes");
    }
    watch_.on_reported(request);
    return ByteVector();
}

Result<ByteVector> ImportHandler::handle(Fiber&, Caller& caller, const wire::ListLogins&) {
    return wire::encode_result(MORTAR_TRY(list_logins(parts_.metadata.catalog(), caller)));
}

Result<ByteVector> ImportHandler::handle(Fiber& fiber, Caller& caller,
                                         const wire::ImportAcls& request) {
    return wire::encode_result(MORTAR_TRY(import_acls(fiber, parts_.metadata, caller, request)));
}

Result<std::string> ImportHandler::authorize(Caller& caller, TopicId topic_id) const {
    const Topic& topic = *MORTAR_TRY(view_.find(topic_id));
    // The caller may not know the name.
    MORTAR_TRY(caller.require(may_import(caller, topic.name) && !topic.is_internal(),
                              "import into topic", std::to_string(topic_id.value)));
    return topic.name;
}

}  // namespace mortar
