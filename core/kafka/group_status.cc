#include "core/kafka/group_status.h"

#include <algorithm>

#include "core/fiber/deadline.h"
#include "core/kafka/codec.h"
#include "core/kafka/node.h"
#include "core/kafka/shown_name.h"
#include "core/kafka/topic_names.h"

namespace mortar::kafka {
namespace {

// Work is counted in bytes of names and members, and a partition counts as PARTITION_REPORT_WORK of them.
constexpr std::size_t REPORT_SLICE_WORK = 128u << 10;
constexpr std::size_t PARTITION_REPORT_WORK = 128;
constexpr Duration REPORT_PAUSE = microseconds(300);

using NamedGroup = Coordinator::Groups::value_type;
using PartitionReports = std::map<PartitionKey, PartitionReport>;

// The group's leader wrote these bytes, and nothing has checked them.
void add_assignment(PartitionReports& reports, const Catalog& catalog, ByteSpan assignment,
                    std::uint64_t member) {
    Reader in(assignment);
    (void)in.i16();  // version
    const auto topics = in.array([&in] { return std::pair{in.string(), in.numbers()}; });
    if (in.failed()) return;
    for (const auto& [name, indexes] : topics) {
        const Topic* topic = catalog.find_topic(native_topic_name(name).value_or(""));
        if (topic == nullptr) continue;
        for (const std::int32_t index : indexes) {
            if (index < 0 || index >= topic->partition_count) continue;
            const PartitionIndex partition(static_cast<std::uint16_t>(index));
            reports[{topic->topic_id, partition}].member = member;
        }
    }
}

PartitionReports partitions_in_use(const Catalog& catalog, const Membership& membership,
                                   const Offsets* offsets) {
    PartitionReports reports;
    if (membership.protocol_type == "consumer") {
        std::uint64_t place = 0;
        for (const auto& [member_id, member] : membership.members)
            add_assignment(reports, catalog, member.assignment, ++place);
    }
    if (offsets == nullptr) return reports;
    for (const Offsets::value_type& each : *offsets) {
        if (each.second.offset >= 0 && topic_of(each, catalog) != nullptr)
            reports[each.first].offset = static_cast<std::uint64_t>(each.second.offset);
    }
    return reports;
}

void measure_lag(PartitionReport& report, const Term& term, PartitionKey key) {
    const Result<TopicView::Range> range = term.view.range_of(key);
    if (!range.ok() || !term.knows_end(*range)) return;
    const std::uint64_t end = range->last.value;
    report.end_offset = end;
    report.lag = end - std::clamp(report.offset.value_or(0), range->first.value - 1, end);
}

GroupReport summarize_group(const Catalog& catalog, const Term& term, const NamedGroup& named) {
    const ConsumerGroup& group = named.second.group;
    const Membership& membership = group.membership();
    GroupReport report;
    report.name = shown_name(named.first);
    report.is_rebalancing = group.state() == ConsumerGroup::State::PREPARING ||
                            group.state() == ConsumerGroup::State::COMPLETING;
    report.generation = static_cast<std::uint32_t>(membership.generation);
    report.protocol_type = shown_name(membership.protocol_type);
    report.protocol = shown_name(membership.protocol);
    report.member_count = membership.members.size();
    std::optional<TopicId> current;
    for (auto& [key, partition] :
         partitions_in_use(catalog, membership, term.coordinator.offsets_of(named.first))) {
        if (std::exchange(current, key.topic_id) != key.topic_id)
            report.topics.push_back({catalog.find_topic(key.topic_id)->name});
        partition.partition = key.partition;
        measure_lag(partition, term, key);
        report.topics.back().partitions.push_back(partition);
        report.topics.back().lag.add(partition);
        report.lag.add(partition);
        ++report.partition_count;
    }
    return report;
}

// Goes through the groups of one term, and pauses so that requests are served meanwhile.
class GroupWalk {
  public:
    explicit GroupWalk(const Node& node)
        : node_(node), leader_epoch_(node.replica.status().leader_epoch) {}

    // Null after the last. Valid until the next suspension.
    Result<const NamedGroup*> next(Fiber& fiber) {
        if (work_ >= REPORT_SLICE_WORK) {
            work_ = 0;
            MORTAR_TRY(node_.env.scheduler.sleep_until(
                fiber, deadline_after(node_.env.clock, REPORT_PAUSE)));
        }
        const Coordinator::Groups& groups = *MORTAR_TRY(current_groups());
        const auto found = last_name_ ? groups.upper_bound(*last_name_) : groups.begin();
        if (found == groups.end()) return NO_GROUP;
        last_name_ = found->first;
        work_ += found->second.size_bytes;
        return &*found;
    }

    // The walk continues after that name. Null if no group has it.
    Result<const NamedGroup*> seek(Fiber& fiber, std::string_view shown) {
        const NameStart start = parse_shown_name(shown);
        last_name_ = start.bytes;
        if (!start.is_cut) {
            const Coordinator::Groups& groups = *MORTAR_TRY(current_groups());
            const auto found = groups.find(start.bytes);
            return found == groups.end() ? NO_GROUP : &*found;
        }
        while (true) {
            const NamedGroup* group = MORTAR_TRY(next(fiber));
            if (group == nullptr || !group->first.starts_with(start.bytes)) break;
            if (shown_name(group->first) == shown) return group;
        }
        last_name_ = start.bytes;
        return NO_GROUP;
    }

    GroupReport summarize(const NamedGroup& group) {
        GroupReport report = summarize_group(node_.catalog(), *term_, group);
        work_ += report.partition_count * PARTITION_REPORT_WORK;
        return report;
    }

  private:
    static constexpr const NamedGroup* NO_GROUP = nullptr;

    Result<const Coordinator::Groups*> current_groups() {
        term_ = MORTAR_TRY(node_.terms.enter()).get();
        if (term_->leader_epoch != leader_epoch_)
            return make_error(ErrorCode::QUORUM_LOST, "a new term has begun");
        return &term_->coordinator.groups();
    }

    const Node& node_;
    LeaderEpoch leader_epoch_;
    const Term* term_ = nullptr;  // until the next suspension
    std::optional<std::string> last_name_;
    std::size_t work_ = 0;
};

}  // namespace

void LagTotals::add(const PartitionReport& partition) {
    has_partition_ = true;
    has_unavailable_ = has_unavailable_ || !partition.lag;
    largest_ = std::max(largest_, partition.lag.value_or(0));
    sum_ += partition.lag.value_or(0);
    offset_sum_ += std::min(partition.offset.value_or(0), partition.end_offset.value_or(0));
}

std::optional<std::uint64_t> LagTotals::if_known(std::uint64_t value) const {
    return has_partition_ && !has_unavailable_ ? std::optional(value) : std::nullopt;
}

Result<bool> load_groups(Fiber& fiber, const Node& node) {
    const std::shared_ptr<Term> term = MORTAR_TRY(node.terms.enter());
    const Code opened = term->coordinator.open(fiber, OffsetLog::Use::READ);
    MORTAR_TRY(node.terms.enter());
    return opened == Code::NONE;
}

Result<std::optional<GroupReport>> report_group(Fiber& fiber, const Node& node,
                                                std::string_view name) {
    GroupWalk walk(node);
    const NamedGroup* group = MORTAR_TRY(walk.seek(fiber, name));
    if (group == nullptr) return std::optional<GroupReport>();
    GroupReport report = walk.summarize(*group);
    for (const auto& [member_id, member] : group->second.group.membership().members) {
        report.members.push_back(
            {shown_name(member_id), std::nullopt, shown_name(member.client_id), member.host});
        if (member.instance_id) report.members.back().instance_id = shown_name(*member.instance_id);
    }
    return std::optional(std::move(report));
}

Result<void> report_groups(Fiber& fiber, const Node& node, const std::optional<std::string>& after,
                           const std::function<bool(const GroupReport&)>& visit) {
    GroupWalk walk(node);
    if (after) MORTAR_TRY(walk.seek(fiber, *after));
    while (true) {
        const NamedGroup* group = MORTAR_TRY(walk.next(fiber));
        if (group == nullptr || !visit(walk.summarize(*group))) return {};
    }
}

}  // namespace mortar::kafka
