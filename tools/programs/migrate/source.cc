#include "tools/programs/migrate/source.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstring>
#include <deque>
#include <thread>
#include <utility>

#include "core/meta/catalog.h"

namespace mortar::migrate {
namespace {

constexpr std::array<std::string_view, 4> INTERNAL_TOPICS = {
    "__consumer_offsets", "__transaction_state", "__share_group_state", "__remote_log_metadata"};
constexpr std::chrono::milliseconds SOURCE_RETRY_PAUSE(500);
constexpr std::size_t TOPICS_PER_DESCRIPTION = 200;
constexpr std::size_t GROUP_REQUESTS_IN_FLIGHT_MAX = 64;
// The most that librdkafka allows. It aborts the process if it finds a coordinator after the request's timeout.
constexpr int COORDINATOR_REQUEST_TIMEOUT_MS = 3'600'000;

template <class Item>
std::span<Item> c_array(Item* items, int count) {
    return {items, static_cast<std::size_t>(count)};
}

SourceTopic topic_from(const rd_kafka_metadata_topic_t& listed) {
    SourceTopic topic{listed.topic};
    if (listed.err != RD_KAFKA_RESP_ERR_NO_ERROR) {
        topic.problem =
            fmt::format("the source cannot describe it: {}", rd_kafka_err2str(listed.err));
    } else if (listed.partition_cnt < 1 || listed.partition_cnt > PARTITION_COUNT_MAX) {
        topic.problem = fmt::format("it has {} partitions, and a topic here has 1 to {}",
                                    listed.partition_cnt, PARTITION_COUNT_MAX);
    }
    if (!topic.problem.empty()) return topic;
    topic.partitions.resize(static_cast<std::size_t>(listed.partition_cnt));
    for (const auto& partition : c_array(listed.partitions, listed.partition_cnt)) {
        const auto index = static_cast<std::size_t>(partition.id);
        if (index < topic.partitions.size()) topic.partitions[index].leader = partition.leader;
    }
    if (topic.lacks_leader()) topic.problem = "a partition has no leader at the source";
    return topic;
}

std::string broker_address(const rd_kafka_metadata_broker_t& broker) {
    const std::string host = broker.host;
    return fmt::format("{}:{}", host.find(':') == host.npos ? host : "[" + host + "]", broker.port);
}

void take_settings(SourceTopic& topic, const rd_kafka_ConfigResource_t* resource) {
    if (!topic.problem.empty()) return;
    if (const auto code = rd_kafka_ConfigResource_error(resource);
        code != RD_KAFKA_RESP_ERR_NO_ERROR)
        topic.problem =
            fmt::format("cannot read its settings at the source: {}", rd_kafka_err2str(code));
    for (const auto* entry : c_array_of(rd_kafka_ConfigResource_configs, resource)) {
        if (const char* value = rd_kafka_ConfigEntry_value(entry))
            topic.settings.push_back({rd_kafka_ConfigEntry_name(entry), value,
                                      rd_kafka_ConfigEntry_source(entry) ==
                                          RD_KAFKA_CONFIG_SOURCE_DYNAMIC_TOPIC_CONFIG});
    }
}

// librdkafka copies it only through its first zero byte. That byte matters: Python's client stores it, and expects it back.
std::string metadata_of(const rd_kafka_topic_partition_t& committed) {
    if (committed.metadata == nullptr) return "";
    const auto* text = static_cast<const char*>(committed.metadata);
    return {text, std::min(strnlen(text, committed.metadata_size) + 1, committed.metadata_size)};
}

PartitionNumbers each_partition(std::span<const SourceTopic> topics, std::int64_t number) {
    PartitionNumbers numbers;
    for (const SourceTopic& topic : topics) {
        for (std::size_t i = 0; topic.problem.empty() && i < topic.partitions.size(); ++i)
            numbers[{topic.name, static_cast<std::uint16_t>(i)}] = number;
    }
    return numbers;
}

using AdminQueue = Owned<rd_kafka_queue_t>;

// The response comes on the returned queue.
AdminQueue start_admin_call(KafkaHandle& handle, int timeout_ms, const auto& call) {
    AdminQueue queue(rd_kafka_queue_new(handle.get()), rd_kafka_queue_destroy);
    const Owned<rd_kafka_AdminOptions_t> options(
        rd_kafka_AdminOptions_new(handle.get(), RD_KAFKA_ADMIN_OP_ANY),
        rd_kafka_AdminOptions_destroy);
    rd_kafka_AdminOptions_set_request_timeout(options.get(), timeout_ms, nullptr, 0);
    call(options.get(), queue.get());
    return queue;
}

Result<Owned<rd_kafka_event_t>> await_admin_call(KafkaHandle& handle, const AdminQueue& queue,
                                                 int wait_ms, std::string_view doing) {
    Owned<rd_kafka_event_t> event(rd_kafka_queue_poll(queue.get(), wait_ms),
                                  rd_kafka_event_destroy);
    const rd_kafka_resp_err_t code =
        event == nullptr ? RD_KAFKA_RESP_ERR__TIMED_OUT : rd_kafka_event_error(event.get());
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return handle.failure(doing, code);
    return event;
}

AdminQueue request_group_offsets(KafkaHandle& handle, const std::string& group) {
    const auto call = [&](rd_kafka_AdminOptions_t* options, rd_kafka_queue_t* queue) {
        rd_kafka_ListConsumerGroupOffsets_t* request =
            rd_kafka_ListConsumerGroupOffsets_new(group.c_str(), nullptr);
        rd_kafka_ListConsumerGroupOffsets(handle.get(), &request, 1, options, queue);
        rd_kafka_ListConsumerGroupOffsets_destroy(request);
    };
    return start_admin_call(handle, COORDINATOR_REQUEST_TIMEOUT_MS, call);
}

Result<void> await_group_offsets(KafkaHandle& handle, const AdminQueue& queue, int wait_ms,
                                 SourceGroup& group) {
    const std::string doing = "read the offsets of group " + group.name;
    const Owned<rd_kafka_event_t> event =
        MORTAR_TRY(await_admin_call(handle, queue, wait_ms, doing));
    for (const auto* result :
         c_array_of(rd_kafka_ListConsumerGroupOffsets_result_groups, event.get())) {
        if (const rd_kafka_error_t* error = rd_kafka_group_result_error(result))
            return handle.failure(doing, rd_kafka_error_code(error));
        const rd_kafka_topic_partition_list_t* list = rd_kafka_group_result_partitions(result);
        if (list == nullptr) continue;
        for (const rd_kafka_topic_partition_t& each : c_array(list->elems, list->cnt)) {
            if (each.err != RD_KAFKA_RESP_ERR_NO_ERROR) return handle.failure(doing, each.err);
            if (each.offset < 0 || each.partition >= PARTITION_COUNT_MAX) continue;
            group.offsets[{each.topic, static_cast<std::uint16_t>(each.partition)}] = {
                static_cast<std::uint64_t>(each.offset), metadata_of(each)};
        }
    }
    return {};
}

}  // namespace

bool SourceTopic::lacks_leader() const {
    return std::ranges::count(partitions, -1, &SourcePartition::leader) > 0;
}

Result<Source> Source::connect(const Properties& connection, Duration timeout,
                               GroupFilter selects_group) {
    Source source;
    source.selects_group_ = std::move(selects_group);
    source.connection_ = connection;
    const int timeout_ms = static_cast<int>(timeout.to_ms());
    source.given_servers_ = connection.at("bootstrap.servers");
    MORTAR_TRY(source.open_clients());
    // In steps, because librdkafka repeats a refused login until the call's timeout.
    for (int waited_ms = 0, step_ms = 250;; step_ms *= 2) {
        source.timeout_ms_ = std::min(step_ms, timeout_ms - waited_ms);
        waited_ms += source.timeout_ms_;
        const Result<std::vector<SourceTopic>> listed = source.list_topics();
        if (listed.ok()) break;
        if (!listed.is(ErrorCode::TIMED_OUT) || waited_ms >= timeout_ms) return listed.error();
    }
    source.timeout_ms_ = timeout_ms;
    return source;
}

Result<void> Source::open_clients() {
    coordinators_.reset();
    committed_ = MORTAR_TRY(KafkaHandle::open(connection_, {}));
    uncommitted_ =
        MORTAR_TRY(KafkaHandle::open(connection_, {{"isolation.level", "read_uncommitted"}}));
    return {};
}

Result<void> Source::reconnect() {
    MORTAR_TRY(open_clients());
    MORTAR_TRY(list_topics());
    return {};
}

Result<void> Source::retry(const std::function<Result<void>()>& attempt) {
    const auto deadline = std::chrono::steady_clock::now() + std::chrono::milliseconds(timeout_ms_);
    Result<void> done = attempt();
    while (done.is(ErrorCode::TIMED_OUT)) {
        std::this_thread::sleep_for(SOURCE_RETRY_PAUSE);
        done = reconnect();
        if (done.ok()) done = attempt();
        if (std::chrono::steady_clock::now() >= deadline) break;
    }
    return done;
}

Result<std::vector<SourceTopic>> Source::list_topics() {
    const auto metadata = MORTAR_TRY(committed_->fetch_metadata(nullptr, timeout_ms_));
    MORTAR_TRY(uncommitted_->fetch_metadata(nullptr, timeout_ms_));
    std::string servers = given_servers_;
    for (const auto& broker : c_array(metadata->brokers, metadata->broker_cnt)) {
        servers += "," + broker_address(broker);
        // The one that has responded is known to run.
        if (&broker == metadata->brokers || broker.id == metadata->orig_broker_id)
            broker_id_ = broker.id;
    }
    connection_["bootstrap.servers"] = servers;
    std::vector<SourceTopic> topics;
    for (const auto& listed : c_array(metadata->topics, metadata->topic_cnt)) {
        if (std::ranges::count(INTERNAL_TOPICS, std::string_view(listed.topic)) == 0)
            topics.push_back(topic_from(listed));
        if (listed.topic == INTERNAL_TOPICS.front()) has_coordinators_ = true;
    }
    char* id = rd_kafka_clusterid(committed_->get(), 0);
    cluster_id_ = id == nullptr ? "unknown" : id;
    rd_kafka_mem_free(committed_->get(), id);
    std::ranges::sort(topics, {}, &SourceTopic::name);
    return topics;
}

Result<void> Source::fill_settings(std::span<SourceTopic> topics) {
    while (!topics.empty()) {
        const std::span some = topics.first(std::min(topics.size(), TOPICS_PER_DESCRIPTION));
        topics = topics.subspan(some.size());
        const auto call = [&](rd_kafka_AdminOptions_t* options, rd_kafka_queue_t* queue) {
            std::vector<rd_kafka_ConfigResource_t*> resources;
            for (const SourceTopic& topic : some)
                resources.push_back(
                    rd_kafka_ConfigResource_new(RD_KAFKA_RESOURCE_TOPIC, topic.name.c_str()));
            rd_kafka_DescribeConfigs(committed_->get(), resources.data(), resources.size(), options,
                                     queue);
            rd_kafka_ConfigResource_destroy_array(resources.data(), resources.size());
        };
        const Owned<rd_kafka_event_t> event = MORTAR_TRY(ask("read the settings", call));
        // They come in the order of the request.
        const auto described = c_array_of(rd_kafka_DescribeConfigs_result_resources, event.get());
        if (described.size() != some.size() || std::ranges::count(described, nullptr) > 0)
            return committed_->failure("read the settings", RD_KAFKA_RESP_ERR__PARTIAL);
        for (std::size_t i = 0; i < some.size(); ++i)
            take_settings(some[i], described[i]);
    }
    return {};
}

Result<void> Source::fill_offsets(std::span<SourceTopic> topics) {
    const PartitionNumbers earliest = each_partition(topics, RD_KAFKA_OFFSET_BEGINNING);
    const PartitionNumbers latest = each_partition(topics, RD_KAFKA_OFFSET_END);
    // In this order, because all three only rise.
    const PartitionNumbers starts = MORTAR_TRY(uncommitted_->offsets_at(earliest, timeout_ms_));
    const PartitionNumbers stable_ends = MORTAR_TRY(committed_->offsets_at(latest, timeout_ms_));
    const PartitionNumbers ends = MORTAR_TRY(uncommitted_->offsets_at(latest, timeout_ms_));
    for (SourceTopic& topic : topics) {
        for (std::size_t i = 0; topic.problem.empty() && i < topic.partitions.size(); ++i) {
            const TopicPartition key{topic.name, static_cast<std::uint16_t>(i)};
            if (std::min({starts.at(key), stable_ends.at(key), ends.at(key)}) < 0)
                return committed_->failure("list the offsets", RD_KAFKA_RESP_ERR__PARTIAL);
            SourcePartition& partition = topic.partitions[i];
            partition.start = static_cast<std::uint64_t>(starts.at(key));
            partition.stable_end =
                std::max(partition.start, static_cast<std::uint64_t>(stable_ends.at(key)));
            partition.end = static_cast<std::uint64_t>(ends.at(key));
        }
    }
    return {};
}

Result<std::vector<std::uint64_t>> Source::offsets_at(const SourceTopic& topic,
                                                      std::uint64_t unix_ms) {
    const PartitionNumbers times =
        each_partition(std::span(&topic, 1), static_cast<std::int64_t>(unix_ms));
    PartitionNumbers found;
    const auto search = [&]() -> Result<void> {
        found = MORTAR_TRY(uncommitted_->offsets_at(times, timeout_ms_));
        return {};
    };
    MORTAR_TRY(retry(search));
    std::vector<std::uint64_t> offsets;
    for (const auto& [key, offset] : found) {
        const std::uint64_t end = topic.partitions[key.second].end;
        offsets.push_back(offset < 0 ? end : std::min(static_cast<std::uint64_t>(offset), end));
    }
    return offsets;
}

Result<std::vector<SourceGroup>> Source::list_groups(const std::vector<std::string>& known) {
    Result<std::vector<SourceGroup>> groups = read_groups(known);
    // This also ends the pending requests.
    if (!groups.ok()) MORTAR_TRY(reconnect());
    return groups;
}

Result<std::vector<SourceGroup>> Source::read_groups(const std::vector<std::string>& known) {
    std::map<std::string, SourceGroup> described = MORTAR_TRY(describe_groups());
    if (!described.empty()) has_coordinators_ = true;
    for (const std::string& name : known)
        described.try_emplace(name, SourceGroup{name});
    std::vector<SourceGroup> groups;
    groups.reserve(described.size());
    skipped_groups_.clear();
    for (auto& [name, group] : described) {
        if (selects_group_(name)) {
            groups.push_back(std::move(group));
        } else {
            skipped_groups_.push_back(name);
        }
    }
    const Result<void> filled = fill_group_offsets(groups);
    if (filled.is(ErrorCode::NOT_AUTHORIZED))
        return make_error(ErrorCode::NOT_AUTHORIZED,
                          filled.error().detail +
                              "; the source's user needs Describe on each group that "
                              "--exclude-group does not name");
    MORTAR_TRY(filled);
    return groups;
}

// The older call names groups of every type, but calls all except classic ones dead. The newer one knows only consumer groups.
Result<std::map<std::string, SourceGroup>> Source::describe_groups() {
    const rd_kafka_group_list* all = nullptr;
    const rd_kafka_resp_err_t code =
        rd_kafka_list_groups(committed_->get(), nullptr, &all, timeout_ms_);
    const Owned<const rd_kafka_group_list> owner(all, rd_kafka_group_list_destroy);
    if (code != RD_KAFKA_RESP_ERR_NO_ERROR) return committed_->failure("list the groups", code);
    std::map<std::string, SourceGroup> groups;
    for (const rd_kafka_group_info& group : c_array(all->groups, all->group_cnt))
        groups[group.group] = {group.group, group.member_cnt > 0,
                               std::string_view(group.state) == "Dead"};

    const Owned<rd_kafka_event_t> event = MORTAR_TRY(
        ask("list the groups", std::bind_front(rd_kafka_ListConsumerGroups, committed_->get())));
    if (const auto errors = c_array_of(rd_kafka_ListConsumerGroups_result_errors, event.get());
        !errors.empty())
        return committed_->failure("list the groups", rd_kafka_error_code(errors.front()));
    for (const auto* listed : c_array_of(rd_kafka_ListConsumerGroups_result_valid, event.get())) {
        const std::string name = rd_kafka_ConsumerGroupListing_group_id(listed);
        SourceGroup& group = groups.try_emplace(name, SourceGroup{name, false, true}).first->second;
        if (std::exchange(group.has_unknown_protocol, false))
            group.has_members =
                rd_kafka_ConsumerGroupListing_state(listed) != RD_KAFKA_CONSUMER_GROUP_STATE_EMPTY;
    }
    return groups;
}

Result<void> Source::fill_group_offsets(std::span<SourceGroup> groups) {
    // Without groups, the search for a coordinator could create __consumer_offsets.
    if (groups.empty()) return {};
    if (coordinators_ == nullptr) {
        // Without a group.id, librdkafka crashes on NOT_COORDINATOR.
        coordinators_ =
            MORTAR_TRY(KafkaHandle::open(connection_, {{"group.id", "mortarmq-migrate"}}));
        // So that the requests find a connection.
        MORTAR_TRY(coordinators_->fetch_metadata(nullptr, timeout_ms_));
    }
    std::deque<AdminQueue> in_flight;
    auto unasked = groups.begin();
    for (SourceGroup& group : groups) {
        for (; unasked != groups.end() && in_flight.size() < GROUP_REQUESTS_IN_FLIGHT_MAX;
             ++unasked)
            in_flight.push_back(request_group_offsets(*coordinators_, unasked->name));
        MORTAR_TRY(await_group_offsets(*coordinators_, in_flight.front(), timeout_ms_, group));
        in_flight.pop_front();
    }
    return {};
}

Result<Owned<rd_kafka_event_t>> Source::ask(std::string_view doing, const AdminCall& call) {
    const AdminQueue queue = start_admin_call(*committed_, timeout_ms_, call);
    return await_admin_call(*committed_, queue, 2 * timeout_ms_, doing);
}

}  // namespace mortar::migrate
