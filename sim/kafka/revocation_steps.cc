// What a change of the tokens, users or ACLs does to the members and the requests that are already there.
#include <fmt/format.h>

#include "core/client/tokens.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/kafka_codec.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

constexpr std::size_t REVOKED_USER_TOKEN = 98;
constexpr int REVOCATION_COUNT = 3;
constexpr std::size_t CREATIONS_IN_A_REQUEST = 12;
constexpr Duration REVOKED_REQUEST_PATIENCE = seconds(10);

enum class Revocation : std::uint8_t { TOKEN, USER, PASSWORD, ACL };
// Of the revoked client's request.
enum class RevokedAt : std::uint8_t { BEFORE, BEFORE_WHILE_PAUSED, DURING, DURING_ON_A_SLOW_LINK };

struct RevokedClient {
    Route route;
    std::function<void()> revoke;
};

void cut_off_waiting_requests(Trial& trial) {
    const ClusterModel& model = trial.model;
    for (const auto& [name, group] : model.groups) {
        for (const auto& [id, member] : group.classic.current().members) {
            const auto waiting = trial.waiting.find(member.waiting);
            if (waiting == trial.waiting.end()) continue;
            const Exchange& exchange = *waiting->second;
            if (model.may_name_group(exchange.route.token, Need::MOVE, name)) continue;
            trial.talk.expect(trial.talk.await(exchange, DEADLINE_MARGIN) && !exchange.body.ok(),
                              "a waiting request that loses its right is cut off");
            trial.cut_off.insert(member.waiting);
            trial.waiting.erase(waiting);
        }
    }
}

template <class Request>
void change_as_owner(Trial& trial, const Request& request) {
    const auto [results] = trial.talk.call(trial.direct(API_OF<Request>), request);
    for (const auto& result : results)
        trial.talk.expect(result.status.ok(), "an administrator can change rights");
}

RevokedClient admit_token(Trial& trial, const std::string& name) {
    const std::size_t token = trial.model.tokens.size() + trial.model.revoked_tokens.size();
    const Permissions rights{.administer = {name + ".*"}};
    const auto owner = std::make_shared<TestClient>(trial.cluster);
    const Result<std::string> secret = owner->create_token(name, rights);
    trial.talk.expect(secret.ok(), "a token can be created");
    trial.talk.add_token(secret.ok() ? *secret : "", name);
    trial.model.revoked_tokens[token] = rights;
    return {{token}, [&trial, owner, name] {
                trial.talk.expect(owner->run(client::revoke_token, name).ok(),
                                  "a token can be revoked");
            }};
}

RevokedClient admit_user(Trial& trial, const std::string& name, Revocation revocation) {
    const ScramSecret secret{{name, 1}, 4096, ByteVector(16), ByteVector(32)};
    change_as_owner(trial, AlterUsers{{}, {secret}}.on_the_wire());
    const AclBinding binding{{acl::TOPIC, name + ".", acl::PREFIXED},
                             {"User:" + name, "*", acl::ALL, acl::ALLOW}};
    trial.talk.check(trial.direct(api::CREATE_ACLS), CreateAclsRequest{{binding}},
                     {.results = {{NO_ERROR}}});
    trial.talk.set_login(REVOKED_USER_TOKEN, {secret});
    return {{REVOKED_USER_TOKEN}, [&trial, secret, binding, revocation] {
                AclFilter filter = every_acl();
                filter.principal = binding.entry.principal;
                if (revocation == Revocation::ACL)
                    return change_as_owner(trial, DeleteAclsRequest{{filter}});
                if (revocation == Revocation::USER)
                    return change_as_owner(trial, AlterUsers{{secret.name}}.on_the_wire());
                ScramSecret successor = secret;
                successor.salted_password.front() = std::byte{1};
                change_as_owner(trial, AlterUsers{{}, {successor}}.on_the_wire());
            }};
}

std::size_t count_topics(BrokerNode& leader, const CreateTopicsRequest& request) {
    const Catalog& catalog = leader.broker()->catalog();
    return static_cast<std::size_t>(std::ranges::count_if(
        request.topics,
        [&catalog](const auto& topic) { return catalog.find_topic(topic.name) != nullptr; }));
}

// A request creates its topics one by one. None may appear after the acknowledgement.
void revoke_during_request(Trial& trial, const std::string& name) {
    using enum Revocation;
    using enum RevokedAt;
    DrillCluster& cluster = trial.cluster;
    const Revocation revocation = trial.one_of({TOKEN, USER, PASSWORD, ACL});
    RevokedClient client =
        revocation == TOKEN ? admit_token(trial, name) : admit_user(trial, name, revocation);
    BrokerNode& leader = *cluster.brokers()[trial.leader];
    const bool is_on_follower = cluster.brokers().size() > 1 && !trial.rng.one_in(4);
    BrokerNode& node = is_on_follower ? cluster.draw_other(leader) : leader;
    const RevokedAt moment =
        is_on_follower ? trial.one_of({BEFORE, BEFORE_WHILE_PAUSED, DURING, DURING_ON_A_SLOW_LINK})
                       : DURING;
    client.route = {client.route.token, node.index(), 4, true};
    trial.talk.call(client.route, MetadataRequest{std::vector<MetadataRequest::Topic>(), false});
    CreateTopicsRequest request{.timeout_ms = ADMIN_TIMEOUT_MS};
    for (std::size_t index = 0; index < CREATIONS_IN_A_REQUEST; ++index)
        request.topics.push_back({fmt::format("{}.{}", name, index), 1});

    std::vector<PathFaultId> faults;
    if (moment == DURING_ON_A_SLOW_LINK)
        faults = cluster.break_link(leader, node, {.latency = milliseconds(60)});
    if (moment == BEFORE_WHILE_PAUSED) node.node().pause(milliseconds(trial.number(50, 500)));
    ExchangePtr exchange;
    if (moment == DURING || moment == DURING_ON_A_SLOW_LINK) {
        exchange = trial.talk.send(client.route, request);
        trial.talk.require(cluster.step_until("a client with the right creates a topic",
                                              [&] { return count_topics(leader, request) > 0; }));
        cluster.wait(milliseconds(trial.number(0, faults.empty() ? 10 : 120)));
    }
    client.revoke();
    const std::size_t created_count = count_topics(leader, request);
    if (exchange == nullptr) exchange = trial.talk.send(client.route, request);
    trial.talk.expect(trial.talk.await(*exchange, REVOKED_REQUEST_PATIENCE),
                      "a request that has lost its right ends");
    cluster.heal(faults);
    cluster.wait(milliseconds(300));
    trial.talk.expect(count_topics(leader, request) == created_count,
                      "a request changes nothing after its revocation is acknowledged");
}

}  // namespace

// A group removes its intruders when it is next asked about.
void follow_rights_change(Trial& trial) {
    ClusterModel& model = trial.model;
    while (model.next_deadline() <= trial.now())
        model.reach_deadline();
    cut_off_waiting_requests(trial);
    const MonoTime asked_at = trial.now();
    trial.talk.call(trial.direct(api::DESCRIBE_GROUPS),
                    DescribeGroupsRequest{{TRIAL_GROUPS.begin(), TRIAL_GROUPS.end()}});
    for (const auto& [name, group] : model.groups)
        model.expel_intruders(name, asked_at);
}

void revoke_during_requests(Trial& trial) {
    if (trial.cluster.brokers().size() > 1) trial.cluster.wait(seconds(2));
    change_as_owner(trial, DeleteAclsRequest{{every_acl()}});
    for (int number = 0; number < REVOCATION_COUNT && trial.goes_on(); ++number)
        revoke_during_request(trial, fmt::format("revoked{}", number));
}

}  // namespace mortar::sim::kafka_wire
