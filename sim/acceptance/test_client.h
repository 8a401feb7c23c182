// TestClient: a client of a DrillCluster with one token and one connection. Each call runs the world until it is done.
// Errors: the broker's, unchanged, so that a test can expect one.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "core/client/queries.h"
#include "sim/drill/drill_cluster.h"

namespace mortar::sim {

class TestClient {
  public:
    explicit TestClient(DrillCluster& cluster, const std::string& token = CLIENT_TOKEN);
    ~TestClient();
    TestClient(const TestClient&) = delete;
    TestClient& operator=(const TestClient&) = delete;

    const client::ClientEnv& env() const { return env_; }
    client::Link& link() { return link_; }

    // Calls job(fiber, context, arguments...), such as a function of core/client/queries.h.
    template <class Job, class... Arguments>
    auto run(const Job& job, const Arguments&... arguments) {
        const client::QueryContext context{env_, link_,
                                           env_.clock.now() + DrillCluster::CALL_PATIENCE};
        decltype(job(std::declval<Fiber&>(), context, arguments...)) result =
            make_error(ErrorCode::TIMED_OUT, "a call never ends");
        (void)cluster_.call(node_, "a call", [&](Fiber& fiber) {
            result = job(fiber, context, arguments...);
            return Result<void>();
        });
        return result;
    }
    // Repeats the request until it is decided.
    Result<ByteVector> send(const ByteVector& frame);

    // Returns partition 0.
    Result<PartitionKey> create_topic(const std::string& topic, std::uint16_t partition_count = 1);
    // Returns the sequence of the last message.
    Result<Sequence> publish(PartitionKey log, std::size_t count = 1, std::size_t value_bytes = 16);
    // Sends the partition's last PUB again.
    Result<Sequence> resend(PartitionKey log);
    Result<wire::ManageResult> manage(const std::string& topic, const wire::Manage& request);
    Result<void> set_policy(const std::string& topic, const RetentionPolicy& policy);
    Result<wire::ManageResult> purge(const std::string& topic, bool drops_unsettled = false);
    // Receives one message for each letter, and (a)cknowledges, (r)ejects or (h)olds it. Leaves the group unless it holds one.
    Result<void> consume(const std::string& topic, const std::string& group,
                         std::string_view actions);
    Result<void> leave();
    Result<void> delete_group(const std::string& group);
    // Moves or creates the group.
    Result<void> seek(const std::string& topic, const std::string& group, Sequence next);
    // Returns its secret.
    Result<std::string> create_token(const std::string& name, const Permissions& permissions);

  private:
    struct Sent {
        ProducerSeq producer_seq;
        ByteVector frame;
    };

    DrillCluster& cluster_;
    SimNode& node_;
    client::ClientEnv env_;
    client::LinkOptions options_;
    client::Link link_;
    std::unique_ptr<client::Consumer> consumer_;
    std::map<PartitionKey, Sent> last_sent_;
};

inline PartitionKey sibling(PartitionKey log, std::uint16_t partition) {
    return {log.topic_id, PartitionIndex(partition)};
}
inline PartitionKey dead_letters_of(PartitionKey log) {
    return {log.topic_id.next(), log.partition};
}

// The last message whose removal a running broker has applied.
Sequence trimmed_through(const DrillCluster& cluster, PartitionKey log);
// Gives retention the time for its work, and then expects exactly this position.
Result<void> expect_trimmed(DrillCluster& cluster, PartitionKey log, std::uint64_t through,
                            const std::string& rule);

}  // namespace mortar::sim
