// SCRAM credentials, and logging in with them. The users of ClusterModel::users keep theirs; those of guests come and go.
#include <algorithm>

#include "sim/acceptance/test_client.h"
#include "sim/kafka/steps.h"

namespace mortar::sim::kafka_wire {

namespace {

using DescribeUsers = DescribeUserScramCredentialsRequest;

constexpr std::array GUEST_NAMES = {"guest", "Guest", "guest2"};
constexpr std::size_t GUEST_TOKEN = 99;

// The broker never sees a password, so any bytes serve as the salted one.
ScramSecret draw_scram_secret(Trial& trial, const ScramName& name) {
    ScramSecret secret{name, trial.one_of({4096, 8192, 16384}), ByteVector(16 + trial.rng.below(3)),
                       ByteVector(name.mechanism == 1 ? 32 : 64)};
    store_be(secret.salt.data(), trial.rng.next());
    store_be(secret.salted_password.data(), trial.rng.next());
    return secret;
}

ScramName draw_guest(Trial& trial) {
    return {trial.any_of(GUEST_NAMES), trial.one_of<std::int8_t>({1, 2})};
}

Code upsertion_error(const ScramSecret& secret) {
    if (secret.name.mechanism != 1 && secret.name.mechanism != 2) return UNSUPPORTED_SASL_MECHANISM;
    const bool is_acceptable = secret.iterations >= 4096 && secret.iterations <= 16384 &&
                               !secret.salt.empty() && !secret.salted_password.empty() &&
                               !Names{"", "*", "token1"}.contains(secret.name.user);
    return is_acceptable ? NO_ERROR : UNACCEPTABLE_CREDENTIAL;
}

void alter_users(Trial& trial, Route route, const AlterUsers& request) {
    auto& credentials = trial.model.credentials;
    const Code refusal = trial.model.cluster_error(route.token, acl::ALTER);
    std::map<std::string, Code> errors;
    const auto note = [&](const std::string& user, Code error) {
        if (!errors.emplace(user, error).second) errors[user] = DUPLICATE_RESOURCE;
        if (refusal != NO_ERROR) errors[user] = refusal;
    };
    for (const ScramName& name : request.deletions)
        note(name.user, credentials.contains(name) ? NO_ERROR : RESOURCE_NOT_FOUND);
    for (const ScramSecret& secret : request.upsertions)
        note(secret.name.user, upsertion_error(secret));
    for (const ScramName& name : request.deletions) {
        if (errors[name.user] == NO_ERROR) credentials.erase(name);
    }
    for (const ScramSecret& secret : request.upsertions) {
        if (errors[secret.name.user] == NO_ERROR) credentials[secret.name] = secret;
    }
    auto seen = trial.talk.call(route, request.on_the_wire());
    std::ranges::sort(seen.users, {}, &AlterUserScramCredentialsResponse::User::name);
    AlterUserScramCredentialsResponse predicted;
    for (const auto& [user, error] : errors) {
        predicted.users.push_back({user, {error}});
        if (error == NO_ERROR) trial.expect_synced();
    }
    trial.talk.compare(predicted, seen);
}

void describe_users(Trial& trial, Route route, const DescribeUsers& request) {
    std::map<std::string, DescribeUserScramCredentialsResponse::User> known;
    for (const auto& [name, secret] : trial.model.credentials) {
        known[name.user].name = name.user;
        known[name.user].credentials.push_back({name.mechanism, secret.iterations});
    }
    std::map<std::string, DescribeUserScramCredentialsResponse::User> asked;
    for (const auto& user : request.users.value_or(std::vector<std::string>())) {
        const DescribeUserScramCredentialsResponse::User missing{user, {RESOURCE_NOT_FOUND}};
        if (!asked.emplace(user, known.contains(user) ? known[user] : missing).second)
            asked[user] = {user, {DUPLICATE_RESOURCE}};
    }
    DescribeUserScramCredentialsResponse predicted{
        {trial.model.cluster_error(route.token, acl::DESCRIBE)}};
    for (const auto& [user, described] : asked.empty() ? known : asked) {
        if (predicted.status.code == NO_ERROR) predicted.users.push_back(described);
    }
    trial.talk.check(route, request, predicted);
}

// Any client may ask this.
ExchangePtr send_as_guest(Trial& trial, std::size_t broker) {
    return trial.talk.send({GUEST_TOKEN, broker, 4},
                           MetadataRequest{std::vector<MetadataRequest::Topic>(), false});
}

// The broker delays a refusal, and groups go on meanwhile.
Result<ByteVector> outcome_for_guest(Trial& trial, const ExchangePtr& exchange) {
    while (!trial.talk.await(*exchange, {}) &&
           trial.now() < exchange->sent_at + Conversation::PATIENCE)
        pass_time(trial, milliseconds(20));
    trial.talk.expect(exchange->has_ended(), "a login ends");
    return exchange->body;
}

Result<ByteVector> try_login(Trial& trial, const ScramLogin& login) {
    trial.talk.set_login(GUEST_TOKEN, login);
    return outcome_for_guest(trial,
                             send_as_guest(trial, trial.rng.below(trial.cluster.brokers().size())));
}

// Returns the broker's words.
std::string expect_refused_login(Trial& trial, const ScramLogin& login, std::string_view rule) {
    const Result<ByteVector> outcome = try_login(trial, login);
    trial.talk.expect(outcome.is(ErrorCode::AUTH_FAILED), rule);
    return outcome.ok() ? "" : outcome.error().detail;
}

void log_in_as_unknown(Trial& trial, const ScramName& name) {
    ScramSecret secret = trial.any_of(trial.model.credentials).second;
    const std::string usual = expect_refused_login(trial, {draw_scram_secret(trial, secret.name)},
                                                   "a wrong password is refused");
    secret.name = name;
    trial.talk.expect(expect_refused_login(trial, {secret}, "an unknown user is refused") == usual,
                      "an unknown user is refused in the same words as a wrong password");
    const std::string challenge = trial.talk.last_challenge();
    for (const char* suffix : {"", "-other"}) {
        secret.name.user += suffix;
        expect_refused_login(trial, {secret}, "an unknown user is refused");
        trial.talk.expect((trial.talk.last_challenge() == challenge) == (secret.name == name),
                          "each unknown user has its own salt, the same on every node");
    }
}

}  // namespace

void add_users(Trial& trial) {
    for (const char* user : {"u", "u2", "a=b,c"}) {
        const std::size_t token = trial.model.tokens.size() + trial.model.revoked_tokens.size();
        const ScramSecret secret =
            draw_scram_secret(trial, {user, trial.one_of<std::int8_t>({1, 2})});
        alter_users(trial, trial.direct(api::ALTER_USER_SCRAM_CREDENTIALS), {{}, {secret}});
        trial.talk.add_token("", "User:" + secret.name.user);
        trial.talk.set_login(token, {secret});
        trial.model.tokens[token] = {};
        trial.model.users[token] = user;
    }
    const AclBinding binding{{acl::TOPIC, "*"}, {"User:planned", "*", acl::ALL, acl::ALLOW}};
    trial.talk.call(trial.direct(api::CREATE_ACLS), CreateAclsRequest{{binding}});
    trial.model.acls.bindings.insert(binding);
    TestClient owner(trial.cluster);
    for (const char* name : {"u", "planned"})
        trial.talk.expect(owner.create_token(name, {.monitor = true}).is(ErrorCode::TOKEN_CONFLICT),
                          "a token cannot take a name that has a credential or an ACL");
}

void step_alter_users(Trial& trial) {
    AlterUsers request;
    while (trial.rng.one_in(3))
        request.deletions.push_back(draw_guest(trial));
    do {
        std::vector<ScramSecret> choices(12, draw_scram_secret(trial, draw_guest(trial)));
        choices[0].iterations = trial.one_of({-1, 4095});
        choices[1].iterations = 16385;
        choices[2].name.mechanism = trial.one_of<std::int8_t>({0, 3});
        choices[3].name.user = trial.one_of({"", "*", "token1"});
        choices[4].salt.clear();
        choices[5].salted_password.clear();
        request.upsertions.push_back(trial.any_of(choices));
    } while (trial.rng.one_in(3));
    alter_users(trial, trial.draw_route_to_any(api::ALTER_USER_SCRAM_CREDENTIALS), request);
    read_back_users(trial);
}

void step_describe_users(Trial& trial) {
    std::vector<std::string> users;
    while (!trial.rng.one_in(3))
        users.emplace_back(trial.any_of(GUEST_NAMES));
    describe_users(trial, trial.draw_route_to_any(api::DESCRIBE_USER_SCRAM_CREDENTIALS), {users});
}

void read_back_users(Trial& trial) {
    describe_users(trial, trial.direct(api::DESCRIBE_USER_SCRAM_CREDENTIALS), {});
}

void step_log_in(Trial& trial) {
    const ScramName name = draw_guest(trial);
    if (!trial.model.credentials.contains(name)) return log_in_as_unknown(trial, name);
    const ScramSecret secret = trial.model.credentials[name];
    trial.talk.expect(try_login(trial, {secret}).ok(), "the right password is accepted");
    trial.talk.expect(trial.talk.last_challenge() == ",s=" + to_base64(secret.salt) +
                                                         ",i=" + std::to_string(secret.iterations),
                      "the challenge has the user's salt and iterations");
    expect_refused_login(trial, {secret, true}, "a proof for another nonce is refused");
}

void step_revoke_password(Trial& trial) {
    const Route owner = trial.direct(api::ALTER_USER_SCRAM_CREDENTIALS);
    const ScramSecret secret = draw_scram_secret(trial, draw_guest(trial));
    alter_users(trial, owner, {{}, {secret}});
    const std::size_t broker = trial.rng.below(trial.cluster.brokers().size());
    const bool is_in_mid_login = trial.rng.one_in(3);
    trial.talk.set_login(GUEST_TOKEN, {secret, false, milliseconds(is_in_mid_login ? 100 : 0)});
    ExchangePtr exchange = send_as_guest(trial, broker);
    if (!is_in_mid_login)
        trial.talk.expect(outcome_for_guest(trial, exchange).ok(),
                          "a new password works at once on every node");
    trial.cluster.wait(milliseconds(5));
    ScramSecret successor = draw_scram_secret(trial, secret.name);
    if (trial.rng.one_in(2)) successor.salt = secret.salt;
    alter_users(trial, owner,
                trial.rng.one_in(2) ? AlterUsers{{secret.name}} : AlterUsers{{}, {successor}});
    describe_users(trial, {0, broker}, {});
    if (!is_in_mid_login) exchange = send_as_guest(trial, broker);
    trial.talk.expect(!outcome_for_guest(trial, exchange).ok(),
                      "changing or deleting a password ends its connections and logins");
    expect_refused_login(trial, {secret}, "an old password is refused");
}

}  // namespace mortar::sim::kafka_wire
