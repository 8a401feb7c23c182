// The requests with which an operator lists, describes and aborts transactions.
#include "core/kafka/protocol/regex.h"
#include "core/kafka/protocol/topic_names.h"
#include "core/kafka/server/handlers.h"
#include "core/kafka/server/transaction_access.h"

namespace mortar::kafka {
namespace {

// In the order of Transaction::State. Only Kafka has the last two.
constexpr std::array<std::string_view, 8> TRANSACTION_STATE_NAMES = {
    "Empty",          "Ongoing",       "PrepareCommit",     "PrepareAbort",
    "CompleteCommit", "CompleteAbort", "PrepareEpochFence", "Dead"};
constexpr Duration ID_MATCHING_TIME_MAX = seconds(2);

std::string_view state_name_of(const Transaction& transaction) {
    return TRANSACTION_STATE_NAMES.at(static_cast<std::size_t>(transaction.state));
}

ListTransactionsResponse list_transactions(const Call& call,
                                           const ListTransactionsRequest& request) {
    const auto [code, coordinator] = open_transactions(call);
    // A client asks every node.
    if (code == Code::NOT_COORDINATOR) {
        const std::optional<NodeId> leader = call.node.leader();
        const bool follows = leader && *leader != call.node.config.node_id;
        return {follows ? Code::NONE : Code::COORDINATOR_LOAD_IN_PROGRESS};
    }
    if (code != Code::NONE) return {Code::COORDINATOR_LOAD_IN_PROGRESS};
    const std::set<std::string_view> states(request.states.begin(), request.states.end());
    const std::set<std::int64_t> producers(request.producer_ids.begin(),
                                           request.producer_ids.end());
    ListTransactionsResponse response;
    for (const auto& [id, transaction] : coordinator->store().table().all()) {
        const std::string_view state = state_name_of(transaction);
        if (!states.empty() && !states.contains(state)) continue;
        if (!producers.empty() && !producers.contains(transaction.producer.id)) continue;
        if (request.duration_ms >= 0 &&
            (transaction.is_idle() ||
             coordinator->store().age_of(id).to_ms() <= request.duration_ms))
            continue;
        if (call.access.may(Right::SEE, ResourceKind::TRANSACTIONAL_ID, id) &&
            may_share_id(call, Right::SEE, id, transaction.token_id))
            response.transactions.push_back({id, transaction.producer.id, std::string(state)});
    }
    return response;
}

ListTransactionsResponse list_matching_transactions(const Call& call,
                                                    const ListTransactionsRequest& request) {
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    if (!term.ok()) return list_transactions(call, request);
    const Result<Mutex::Guard> turn =
        (*term)->coordinator.modern_members().await_pattern_turn(call.fiber);
    if (!turn.ok()) return {Code::COORDINATOR_LOAD_IN_PROGRESS};
    const Result<Regex> regex = Regex::compile(request.pattern);
    if (!regex.ok()) return {Code::INVALID_REGULAR_EXPRESSION};
    ListTransactionsResponse response = list_transactions(call, request);
    Env& env = call.node.env;
    const MonoTime deadline = env.clock.now() + ID_MATCHING_TIME_MAX;
    for (ListTransactionsResponse::Listed& listed : std::exchange(response.transactions, {})) {
        if (env.clock.now() >= deadline) return {Code::REQUEST_TIMED_OUT};
        if (regex->matches_whole(listed.id)) response.transactions.push_back(std::move(listed));
        env.scheduler.yield_if_due(call.fiber);
    }
    return response;
}

std::vector<TopicResult<std::int32_t>> visible_partitions(const Call& call,
                                                          const Participants& participants) {
    std::vector<TopicResult<std::int32_t>> topics;
    TopicId latest;
    for (const auto& [key, last] : participants.partitions) {
        const Topic* topic = call.node.catalog().find_topic(key.topic_id);
        if (topic == nullptr || !call.has_right(Right::SEE, topic->name)) continue;
        if (std::exchange(latest, key.topic_id) != key.topic_id)
            topics.push_back({kafka_topic_name(topic->name).value_or(topic->name)});
        topics.back().partitions.push_back(key.partition.value);
    }
    return topics;
}

DescribeTransactionsResponse::Described describe_transaction(const Call& call, std::string_view id,
                                                             const OpenedTransactions& opened) {
    Code code = check_transactional_id(call, Right::SEE, id).code;
    if (code == Code::NONE) code = id.empty() ? Code::INVALID_REQUEST : opened.code;
    if (code == Code::NONE) code = check_id_owner(call, Right::SEE, id, *opened.coordinator);
    if (code != Code::NONE) return {code, std::string(id)};
    const Transaction* transaction = opened.coordinator->store().table().find(id);
    if (transaction == nullptr) return {Code::TRANSACTIONAL_ID_NOT_FOUND, std::string(id)};
    return {code,
            std::string(id),
            std::string(state_name_of(*transaction)),
            transaction->timeout_ms,
            transaction->started_unix_ms,
            transaction->producer,
            visible_partitions(call, transaction->participants)};
}

Code abort_for_operator(const Call& call, Producer producer, std::string_view name,
                        std::int32_t index) {
    // The admin client retries only the codes of a partition's leader.
    const Result<std::shared_ptr<Term>> term = call.node.terms.enter();
    if (!term.ok() ||
        (*term)->transactions.open(call.fiber, CoordinatorLog::Use::READ) != Code::NONE)
        return Code::NOT_LEADER_OR_FOLLOWER;
    const FoundTopic topic = call.find_any_topic(name);
    if (topic.code_of(index) != Code::NONE) return topic.code_of(index);
    if (const auto range = (*term)->view.range_of(topic.key(index)); !range.ok())
        return partition_code(range.error());
    const char* action = "abort the transaction of producer";
    call.access.audit_start(action, std::to_string(producer.id));
    const Code code = (*term)->transactions.abort_at(call.fiber, topic.key(index), producer);
    if (code == Code::NONE) call.access.audit(action, std::to_string(producer.id), nullptr);
    const bool is_final = code == Code::NONE || code == Code::INVALID_PRODUCER_EPOCH ||
                          code == Code::INVALID_TXN_STATE;
    return is_final ? code : Code::NOT_LEADER_OR_FOLLOWER;
}

}  // namespace

ListTransactionsResponse serve(Call& call, const ListTransactionsRequest& request) {
    ListTransactionsResponse response = request.pattern.empty()
                                            ? list_transactions(call, request)
                                            : list_matching_transactions(call, request);
    for (const std::string_view state : request.states) {
        if (std::ranges::count(TRANSACTION_STATE_NAMES, state) == 0)
            response.unknown_states.emplace_back(state);
    }
    return response;
}

DescribeTransactionsResponse serve(Call& call, const DescribeTransactionsRequest& request) {
    const OpenedTransactions opened = open_transactions(call);
    DescribeTransactionsResponse response;
    // Repeating the id of a large transaction must not multiply the work.
    std::set<std::string_view> described;
    for (const std::string_view id : request.ids) {
        if (described.insert(id).second)
            response.transactions.push_back(describe_transaction(call, id, opened));
    }
    return response;
}

WriteTxnMarkersResponse serve(Call& call, const WriteTxnMarkersRequest& request) {
    const Code allowed = call.require_on_cluster(Right::ALTER, "abort a transaction").code;
    WriteTxnMarkersResponse response;
    for (const WriteTxnMarkersRequest::Marker& marker : request.markers) {
        // Only a producer knows whether its transaction is whole.
        const Code refusal =
            allowed == Code::NONE && marker.commits ? Code::INVALID_REQUEST : allowed;
        WriteTxnMarkersResponse::Marker& result = response.markers.emplace_back();
        result.producer_id = marker.producer.id;
        for (const TopicOf<std::int32_t>& topic : marker.topics) {
            result.topics.push_back({std::string(topic.name)});
            for (const std::int32_t index : topic.partitions) {
                const Code code = refusal == Code::NONE
                                      ? abort_for_operator(call, marker.producer, topic.name, index)
                                      : refusal;
                result.topics.back().partitions.push_back({index, code});
                call.node.env.scheduler.yield_if_due(call.fiber);
            }
        }
    }
    return response;
}

}  // namespace mortar::kafka
