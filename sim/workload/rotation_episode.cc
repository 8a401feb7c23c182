// An operator adds tokens to the token files of all nodes, and removes them from that of one node. All files on the disks still list
// the first of them, so every restart, new disk and new node brings an old copy. The holder of a removed token tries every node.
#include "core/base/hash.h"
#include "sim/base/kafka_codec.h"
#include "sim/checkers/access_checker.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"
#include "sim/workload/kafka_connection.h"
#include "sim/workload/raw_connection.h"

namespace mortar::sim {
namespace {

class RotationEpisode final : public Episode {
  public:
    explicit RotationEpisode(RunState& state)
        : Episode(state, "rotation"), checker_(add_checker<AccessChecker>()) {}

  private:
    struct Removal {
        std::string token;
        MutationId applied_by;  // a node that has applied this mutation knows of it
    };

    static FileToken line_of(std::string_view token) { return {sha256(as_byte_span(token))}; }

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(raise_format(fiber));
        std::string token = ROTATED_TOKEN;
        do {
            MORTAR_TRY(rotate_out(fiber, any_broker(), token));
            if (!removals_.empty() && rng_.one_in(3))
                edit_file(any_broker(), {line_of(CLIENT_TOKEN), line_of(removals_.back().token)});
            for (int left = 8; left > 0 && !removals_.empty(); --left) {
                try_removed_token(fiber);
                MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(1, 400))));
            }
            token = next_value();
        } while (faults_on());
        return rotate_on_calm_cluster(fiber);
    }

    // Without this, a cluster that never removed a token would pass.
    Result<void> rotate_on_calm_cluster(Fiber& fiber) {
        const MonoTime deadline = after(patience());
        for (const std::size_t count_before = removals_.size(); removals_.size() == count_before;) {
            if (node_.clock().now() > deadline)
                return make_error(ErrorCode::TIMED_OUT,
                                  "a token stays valid although its file no longer lists it");
            const std::optional<BrokerTerm> term = state_.calm_term();
            MORTAR_TRY(term ? rotate_out(fiber, *state_.brokers[term->broker], next_value())
                            : sleep(fiber, milliseconds(200)));
        }
        try_removed_token(fiber);
        return {};
    }

    // Faults may keep either edit from being committed. The token then counts as neither valid nor removed.
    Result<void> rotate_out(Fiber& fiber, BrokerNode& edited, const std::string& token) {
        for (const auto& broker : state_.brokers)
            edit_file(*broker, {line_of(CLIENT_TOKEN), line_of(token)});
        const std::optional<MutationId> added = MORTAR_TRY(await_agreement(fiber, token, true, {}));
        edit_file(edited, {line_of(CLIENT_TOKEN)});
        if (!added) return {};
        const std::optional<MutationId> removed =
            MORTAR_TRY(await_agreement(fiber, token, false, *added));
        if (removed) removals_.push_back({token, *removed});
        return {};
    }

    BrokerNode& any_broker() { return *state_.brokers[rng_.below(state_.brokers.size())]; }

    static void edit_file(BrokerNode& broker, const std::vector<FileToken>& lines) {
        if (broker.is_ready() && !broker.stopping) broker.broker()->set_token_digests(lines);
    }

    // Returns how far the first node was that showed it.
    Result<std::optional<MutationId>> await_agreement(Fiber& fiber, const std::string& token,
                                                      bool is_valid, MutationId since) {
        for (const MonoTime deadline = after(seconds(3)); node_.clock().now() < deadline;) {
            for (const auto& broker : state_.brokers) {
                if (!broker->is_ready() || broker->applied() < since) continue;
                const NodeSettings& agreed = broker->broker()->catalog().shared_settings().agreed();
                if (agreed.tokens.contains(line_of(token)) == is_valid)
                    return std::optional(broker->applied());
            }
            MORTAR_TRY(sleep(fiber, milliseconds(50)));
        }
        return std::optional<MutationId>();
    }

    void try_removed_token(Fiber& fiber) {
        const Removal& removal = removals_[rng_.one_in(2) ? 0 : rng_.below(removals_.size())];
        BrokerNode& broker = any_broker();
        // A deposed leader that still believes in its lease knows an older set of tokens.
        if (has_kafka(state_.params) && state_.view.clocks_keep_margin && rng_.one_in(2)) {
            const Result<void> created = create_through_kafka(fiber, broker, removal.token);
            if (state_.view.clocks_keep_margin) judge("CreateTopics", created);
            return;
        }
        const auto knows = [&] {
            return broker.is_ready() && broker.applied() >= removal.applied_by;
        };
        if (!knows()) return;
        const auto life = broker.node().life();
        const Result<void> connected = connect(fiber, broker, removal.token);
        if (knows() && broker.node().life() == life) judge("CONNECT", connected);
    }

    void judge(std::string_view request, const Result<void>& result) {
        checker_.on_response(AccessChecker::Right::REVOKED, request,
                             result.ok() ? nullptr : &result.error());
    }

    Result<void> connect(Fiber& fiber, const BrokerNode& broker, const std::string& token) {
        const std::string address = client_addresses(state_.brokers.size())[broker.index()];
        RawConnection connection(
            node_.clock(), MORTAR_TRY(node_.net().connect(fiber, address, after(seconds(1)))));
        connection.queue(wire::Connect{.protocol_version = wire::WIRE_VERSION_MAX,
                                       .client_flags = wire::CONNECT_FLAG_LONG_IDS,
                                       .token = as_byte_span(token)});
        MORTAR_TRY(connection.flush(fiber));
        if (MORTAR_TRY(connection.receive(fiber, after(seconds(1)))).op == wire::Op::OK) return {};
        return make_error(ErrorCode::AUTH_FAILED);
    }

    // A node that is behind may accept the login, but then the leader must refuse the change.
    Result<void> create_through_kafka(Fiber& fiber, const BrokerNode& broker,
                                      const std::string& token) {
        KafkaConnection connection(node_, rng_);
        MORTAR_TRY(
            connection.open(fiber, kafka_address(broker.index(), state_.brokers.size()), token));
        kafka_wire::CreateTopicsRequest request{.timeout_ms = kafka_wire::ADMIN_TIMEOUT_MS};
        request.topics.push_back({"by.a.removed.token", 1});
        const auto response = MORTAR_TRY(connection.call(fiber, request));
        if (response.topics.at(0).status.code == kafka_wire::NO_ERROR) return {};
        return make_error(ErrorCode::NOT_AUTHORIZED);
    }

    AccessChecker& checker_;
    std::vector<Removal> removals_;
};

}  // namespace

std::unique_ptr<Episode> make_rotation_episode(RunState& state) {
    return std::make_unique<RotationEpisode>(state);
}

}  // namespace mortar::sim
