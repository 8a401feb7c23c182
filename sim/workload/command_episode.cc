// An operator sends every command of MANAGE and GROUP, in a random order, and checker 222 predicts each response.
// Each round has a new topic and group. Within it, no command undoes another, so a request that arrives again later changes nothing.
// The commands that would lose data or change the members are sent as slips, which must be refused.
#include <fmt/format.h>

#include <algorithm>

#include "core/client/producer.h"
#include "core/client/queries.h"
#include "sim/base/required_uses.h"
#include "sim/workload/episode.h"

namespace mortar::sim {
namespace {

// 222: an operator's command gets the response that the earlier commands call for.
class CommandChecker final : public Checker {
  public:
    CommandChecker(Violations& violations, const WorldView& world)
        : Checker(222, violations), world_(world) {}

    // Without the lease margin, a deposed leader may respond.
    void expect(bool holds, const std::string& command, const std::string& otherwise) {
        judge(holds || !world_.clocks_keep_margin,
              "a command has the result that the manual describes",
              [&] { return Seen{command + ": " + otherwise}; });
    }

  private:
    const WorldView& world_;
};

class CommandEpisode final : public Episode {
  public:
    explicit CommandEpisode(RunState& state)
        : Episode(state, "commands"),
          checker_(add_checker<CommandChecker>(state.view)),
          link_(env_, link_options()),
          producer_(env_, link_options(), {.delivery_timeout = patience()}) {}

  private:
    // No jump of a wall clock reaches it.
    static constexpr std::uint64_t AGE_LIMIT_MS = std::uint64_t{30} * 24 * 3600 * 1000;
    static constexpr std::uint64_t MESSAGE_COUNT = 3;
    static constexpr NodeId UNKNOWN_NODE{99};
    static constexpr const char* ATTEMPT_LIMIT = "777";

    struct Round {
        std::string name;  // of its topic and its group
        TopicId topic_id = {};
        std::uint16_t partition_count = 1;
        bool has_age_limit = false;
        bool is_purged = false;
        bool is_moved = false;
    };

    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(raise_format(fiber));
        link_.start();
        producer_.start();
        for (int number = 1; faults_on(); ++number)
            MORTAR_TRY(run_round(fiber, fmt::format("commands{}", number)));
        producer_.close(fiber);
        link_.close(fiber);
        return {};
    }

    template <class Action>
    std::vector<Action> shuffled(std::vector<Action> actions) {
        for (std::size_t left = actions.size(); left > 1; --left)
            std::swap(actions[left - 1], actions[rng_.below(left)]);
        return actions;
    }

    Result<void> run_round(Fiber& fiber, std::string name) {
        round_ = {std::move(name)};
        round_.topic_id =
            MORTAR_TRY(client::create_topic(fiber, env_, link_, round_.name, 1, after(patience())))
                .topic_id;
        for (std::uint64_t i = 0; i < MESSAGE_COUNT; ++i)
            MORTAR_TRY(producer_.publish(fiber, round_.name, "", next_value()));
        // The group's commands come first, because a purge would move it.
        std::vector<wire::GroupAction> of_group = shuffled(all_group_actions());
        std::ranges::stable_sort(of_group, {}, [](wire::GroupAction action) {
            return action == wire::GroupAction::CONFIGURE ? 0
                   : action == wire::GroupAction::DELETE  ? 2
                                                          : 1;
        });
        MORTAR_TRY(send_all(fiber, of_group));
        MORTAR_TRY(send_all(fiber, shuffled(all_manage_actions())));
        return delete_topic(fiber, round_.name);
    }

    template <class Action>
    Result<void> send_all(Fiber& fiber, const std::vector<Action>& actions) {
        for (const Action action : actions) {
            if (!faults_on()) break;
            command_ = name_of_use(action);
            if (MORTAR_TRY(send(fiber, action))) note_use(command_);
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 300))));
        }
        return {};
    }

    void expect(bool holds, const std::string& otherwise) {
        checker_.expect(holds, command_, otherwise);
    }

    // --- GROUP

    // Both functions of this name return false if the command was left out, or got no final response.
    Result<bool> send(Fiber& fiber, wire::GroupAction action) {
        using enum wire::GroupAction;
        wire::GroupRequest request{.action = action, .name = round_.name};
        switch (action) {
            case CONFIGURE:
                request.topic_id = round_.topic_id;
                request.settings = {{"max.attempts", ATTEMPT_LIMIT}};
                return expect_text(fiber, request, "");
            case SETTINGS:
                return expect_text(fiber, request, ATTEMPT_LIMIT);
            case DESCRIBE:
                return expect_text(fiber, request, round_.name);
            case LIST:
                request.name.clear();
                return expect_text(fiber, request, round_.name);
            case LIST_AFTER:
                request.name = "commands";
                return expect_text(fiber, request, round_.name);
            case SEEK: {
                request.topic_id = round_.topic_id;
                request.positions = {{PartitionIndex(0), Sequence(2)}};
                round_.is_moved = true;
                const Result<ByteVector> moved = client::ask_directory(fiber, context(), request);
                // An earlier attempt may have moved it during this one.
                if (!moved.is(ErrorCode::GROUP_EXISTS_MISMATCH)) MORTAR_TRY(moved);
                return moved.ok();
            }
            case PREVIEW_SEEK:
                return preview_seek_to_end(fiber);
            case DELETE: {
                const Result<ByteVector> deleted = client::ask_directory(fiber, context(), request);
                // An earlier attempt may have deleted it.
                if (!deleted.is(ErrorCode::UNKNOWN_GROUP)) MORTAR_TRY(deleted);
                return true;
            }
        }
        MORTAR_UNREACHABLE();
    }

    client::QueryContext context() { return {env_, link_, after(patience())}; }

    Result<bool> expect_text(Fiber& fiber, const wire::GroupRequest& request,
                             const std::string& text) {
        const ByteVector result = MORTAR_TRY(client::ask_directory(fiber, context(), request));
        expect(as_string_view(result).contains(text), "the response lacks " + text);
        return true;
    }

    Result<bool> preview_seek_to_end(Fiber& fiber) {
        const wire::Position end{PartitionIndex(0), Sequence(MESSAGE_COUNT + 1)};
        const std::vector<SeekEffect> effects = MORTAR_TRY(client::preview_seek(
            fiber, context(), GroupKind::NATIVE, round_.name, round_.name, {{end, {}}}));
        const SeekEffect predicted{end.partition, MESSAGE_COUNT - (round_.is_moved ? 1 : 0), 0};
        expect(effects == std::vector{predicted},
               fmt::format("it does not skip {} messages", predicted.skipped_count));
        return true;
    }

    // --- MANAGE

    Result<bool> send(Fiber& fiber, wire::ManageAction action) {
        using enum wire::ManageAction;
        wire::Manage request{action};
        switch (action) {
            case DESCRIBE:
                return manage_topic(fiber, request);
            case RECONFIGURE:
                request.settings = {{"max.message.bytes", "500000"}};
                [[fallthrough]];
            case ALTER:
                request.fields = wire::ALTER_MAX_AGE;
                request.policy.max_age_ms = AGE_LIMIT_MS;
                round_.has_age_limit = true;
                return manage_topic(fiber, request);
            case CONFIGURE:
                request.settings = {{"max.message.bytes", "500000"}};
                return manage_topic(fiber, request);
            case ADD_PARTITIONS:
                request.partition_total = round_.partition_count = 2;
                return manage_topic(fiber, request);
            case PREVIEW_ALTER:
                request.fields = wire::ALTER_MAX_AGE;
                request.policy.max_age_ms = 1;
                return manage_topic(fiber, request);
            case PURGE:
                round_.is_purged = true;
                [[fallthrough]];
            case PREVIEW_PURGE:
                return manage_topic(fiber, request);
            case GIVE_UP:
                request.lost_through = Sequence(MESSAGE_COUNT + 1'000);
                return expect_refusal(fiber, request);
            case CHANGE_MEMBERS:
                request.members.removed = {UNKNOWN_NODE};
                return expect_refusal(fiber, request);
            case ADOPT_OBJECTS:
                // With a store, the archivist adopts its objects after the faults.
                return state_.tier ? Result<bool>(false) : expect_refusal(fiber, request);
            case ASSESS_LOSS:
            case ASSESS_ADOPTION: {
                // What they find depends on the faults. The other checkers see to it that they change nothing.
                const Result<wire::ManageResult> assessed = manage_briefly(fiber, request);
                return assessed.ok() || assessed.is(ErrorCode::OUT_OF_RANGE);
            }
            case RAISE_FORMAT: {
                const std::uint16_t format = MORTAR_TRY(manage(fiber, request)).format;
                expect(format == STORAGE_FORMAT_MAX, fmt::format("the format is {}", format));
                return true;
            }
            case DESCRIBE_MEMBERS: {
                const MembershipReport report = MORTAR_TRY(manage(fiber, request)).members.value();
                const std::size_t count = report.membership.voters().size();
                expect(state_.changes_members() || count == state_.brokers.size(),
                       fmt::format("it names {} voters", count));
                return true;
            }
            case TRANSFER_LEADERSHIP:
                return transfer_leadership(fiber);
        }
        MORTAR_UNREACHABLE();
    }

    Result<wire::ManageResult> manage(Fiber& fiber, const wire::Manage& request) {
        return client::manage(fiber, env_, link_, round_.name, request, after(patience()));
    }
    Result<wire::ManageResult> manage_briefly(Fiber& fiber, const wire::Manage& request) {
        return client::manage(fiber, env_, link_, round_.name, request, after(seconds(3)));
    }

    // Each response has the topic's policy.
    Result<bool> manage_topic(Fiber& fiber, const wire::Manage& request) {
        const wire::ManageResult result = MORTAR_TRY(manage(fiber, request));
        const RetentionPolicy predicted{.max_age_ms = round_.has_age_limit ? AGE_LIMIT_MS : 0};
        expect(result.policy == predicted,
               fmt::format("the age limit is {} ms instead of {}", result.policy.max_age_ms,
                           predicted.max_age_ms));
        if (request.action == wire::ManageAction::PREVIEW_PURGE && !round_.is_purged)
            expect(result.removed_count + result.kept_count == MESSAGE_COUNT,
                   fmt::format("it would remove {} and keep {} of {} messages",
                               result.removed_count, result.kept_count, MESSAGE_COUNT));
        const client::TopicInfo topic =
            MORTAR_TRY(client::lookup_topic(fiber, env_, link_, round_.name, after(patience())));
        expect(topic.partition_count == round_.partition_count,
               fmt::format("the topic has {} partitions", topic.partition_count));
        return true;
    }

    Result<bool> expect_refusal(Fiber& fiber, const wire::Manage& request) {
        const Result<wire::ManageResult> result = manage_briefly(fiber, request);
        expect(!result.ok(), "it is not refused");
        return result.is(ErrorCode::OUT_OF_RANGE);
    }

    Result<bool> transfer_leadership(Fiber& fiber) {
        // After a transfer, the preferred node need not lead again, which that drill waits for.
        if (!state_.has_faults() ||
            state_.params["drill"] == Params::script_number("drill", "busy-nodes").value())
            return false;
        wire::Manage request{
            .action = wire::ManageAction::TRANSFER_LEADERSHIP,
            .fields = static_cast<std::uint8_t>(rng_.below(2)),
            .successor = state_.brokers[rng_.below(state_.brokers.size())]->node_id()};
        Result<wire::ManageResult> result = manage_briefly(fiber, request);
        // The successor must be in sync, so the operator waits and lets the leader choose.
        for (int left = 3; left > 0 && result.is(ErrorCode::OUT_OF_RANGE); --left) {
            MORTAR_TRY(sleep(fiber, milliseconds(500)));
            request.fields = 0;
            if (faults_on()) result = manage_briefly(fiber, request);
        }
        if (!result.ok()) return false;
        expect(request.fields == 0 ? result->kept_count != result->removed_count
                                   : result->kept_count == request.successor.value,
               fmt::format("node {} hands over to node {}", result->removed_count,
                           result->kept_count));
        return true;
    }

    CommandChecker& checker_;
    client::Link link_;
    client::Producer producer_;
    Round round_;
    std::string command_;  // that is being sent
};

}  // namespace

std::unique_ptr<Episode> make_command_episode(RunState& state) {
    return std::make_unique<CommandEpisode>(state);
}

}  // namespace mortar::sim
