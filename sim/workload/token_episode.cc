// An operator creates and revokes named tokens. Their holder sends what each may and may not do, also after its revocation.
#include "core/client/tokens.h"
#include "sim/checkers/access_checker.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"

namespace mortar::sim {
namespace {

class TokenEpisode final : public Episode {
  public:
    explicit TokenEpisode(RunState& state)
        : Episode(state, "tokens"), checker_(add_checker<AccessChecker>()) {}

  private:
    using Right = AccessChecker::Right;
    static constexpr const char* OWN = "access.own";
    static constexpr const char* OTHER = "access.other";

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(raise_format(fiber));
        operator_ = std::make_unique<client::Link>(env_, link_options());
        operator_->start();
        own_ = MORTAR_TRY(client::create_topic(fiber, env_, *operator_, OWN, 1, after(patience())))
                   .topic_id;
        other_ =
            MORTAR_TRY(client::create_topic(fiber, env_, *operator_, OTHER, 1, after(patience())))
                .topic_id;
        do {
            MORTAR_TRY(use_new_token(fiber));
        } while (faults_on());
        checker_.on_protected_topic(client::describe_topic(fiber, context(), OTHER));
        operator_->close(fiber);
        MORTAR_TRY(delete_topic(fiber, OTHER));
        return delete_topic(fiber, OWN);
    }

    client::QueryContext context() const { return {env_, *operator_, after(patience())}; }

    // Names come back, so that a new token must not inherit anything by its name.
    Result<void> use_new_token(Fiber& fiber) {
        client::LinkOptions options = link_options();
        options.token = std::string(NAMED_TOKEN_PREFIX) + next_value();
        const bool publishes = !rng_.one_in(4);
        const Permissions permissions =
            publishes ? Permissions{.publish = {OWN}} : Permissions{.consume = {"access.ow*"}};
        MORTAR_TRY(client::create_token(fiber, context(), "holder", options.token, permissions));
        holder_ = std::make_unique<client::Link>(env_, options);
        holder_->start();
        for (std::int64_t left = rng_.between(1, 12); left > 0; --left) {
            publish(fiber, own_, publishes ? Right::ALLOWED : Right::FORBIDDEN);
            send_forbidden(fiber);
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(1, 400))));
        }
        if (!MORTAR_TRY(client::revoke_token(fiber, context(), "holder")) &&
            state_.view.clocks_keep_margin)
            return make_error(ErrorCode::NOT_FOUND, "the token that was created is not listed");
        for (std::int64_t left = rng_.between(1, 3); left > 0; --left)
            publish(fiber, own_, Right::REVOKED);
        holder_->close(fiber);
        return {};
    }

    void publish(Fiber& fiber, TopicId topic_id, Right right) {
        const std::string value = next_value();
        if (right != Right::ALLOWED) checker_.on_forbidden_message(value);
        wire::Pub pub;
        pub.topic_id = topic_id;
        pub.value = as_byte_span(value);
        send(fiber, wire::Op::PUB, client::encoded(pub), right);
    }

    void send_forbidden(Fiber& fiber) {
        const auto forbid = [&](wire::Op op, const auto& request) {
            send(fiber, op, client::encoded(request), Right::FORBIDDEN);
        };
        wire::Declare declare;
        declare.topic = OTHER;
        switch (rng_.below(7)) {
            case 0:
                return publish(fiber, other_, Right::FORBIDDEN);
            case 1:
                declare.flags = wire::DECLARE_FLAG_DELETE;
                return forbid(wire::Op::DECLARE, declare);
            case 2:
                declare.flags = wire::DECLARE_FLAG_LOOKUP | wire::DECLARE_FLAG_MANAGE;
                declare.manage = {
                    wire::ManageAction::ALTER, wire::ALTER_MAX_BYTES, {.max_bytes = 1}};
                return forbid(wire::Op::DECLARE, declare);
            case 3:
                return forbid(wire::Op::READ,
                              wire::Read{other_, 0, 0, 0, {{PartitionIndex(0), Sequence(1)}}});
            case 4:
                return forbid(wire::Op::SEEK, wire::Seek{"access.group", other_, {}});
            case 5:
                return forbid(wire::Op::TOKEN, wire::TokenRequest{});
            default:
                return forbid(wire::Op::BACKUP, wire::BackupRequest{});
        }
    }

    // Once: a copy of a PUB without a producer id would be stored too.
    void send(Fiber& fiber, wire::Op op, ByteVector frame, Right right) {
        const MonoTime deadline = after(seconds(2));
        const Result<void> up = holder_->wait_up(fiber, deadline);
        const Result<ByteVector> response =
            up.ok() ? holder_->request(fiber, op, std::move(frame), deadline)
                    : Result<ByteVector>(up.error());
        // A deposed leader that still believes in its lease knows an older set of tokens.
        if (right == Right::ALLOWED && !state_.view.clocks_keep_margin) return;
        checker_.on_response(right, wire::op_name(op), response.ok() ? nullptr : &response.error());
    }

    AccessChecker& checker_;
    std::unique_ptr<client::Link> operator_;
    std::unique_ptr<client::Link> holder_;
    TopicId own_;
    TopicId other_;
};

}  // namespace

std::unique_ptr<Episode> make_token_episode(RunState& state) {
    return std::make_unique<TokenEpisode>(state);
}

}  // namespace mortar::sim
