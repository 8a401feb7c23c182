// 160: a follower serves only what it has synced and was told to be committed, only after its leader has confirmed the fetch, and from a
// state that is as recent as the request. It never says that an offset is out of range, and serves no client that has diverged.
// 161: the leader sends a consumer only to a sound follower that suits it, and nobody back and forth. It keeps the readers of the object
// store and of topics with when_settled.
#include "sim/checkers/follower_checkers.h"

#include <fmt/format.h>

#include "core/base/assert.h"
#include "core/meta/catalog.h"
#include "sim/base/fetch_plan.h"
#include "sim/checkers/kafka_checkers.h"
#include "sim/observe/follower_standing.h"
#include "sim/observe/log_history.h"

namespace mortar::sim {
namespace {

// A position that only rises, by the time at which it was seen.
class RisingPosition {
  public:
    void note(MonoTime at, std::uint64_t value) {
        if (value > before(NEVER)) values_.push_back({at, value});
    }
    std::uint64_t before(MonoTime at) const {
        if (!values_.empty() && values_.back().at < at) return values_.back().value;
        const auto later = std::ranges::lower_bound(values_, at, {}, &Value::at);
        return later == values_.begin() ? 0 : std::prev(later)->value;
    }

  private:
    struct Value {
        MonoTime at;
        std::uint64_t value = 0;
    };
    std::vector<Value> values_;
};

// A broker may lose the leadership between making a response and sending it.
class RoleChecker : public KafkaChecker {
  public:
    RoleChecker(int number, const FollowerScene& scene, Violations& violations)
        : KafkaChecker(number, violations), scene_(scene) {}

    void on_catalog(const Catalog& catalog) final {
        std::map<TopicId, MonoTime> held;
        for (const auto& [topic_id, topic] : catalog.topics()) {
            if (!topic.retention.policy.when_settled) continue;
            held[topic_id] = held_since_.try_emplace(topic_id, scene_.world.now()).first->second;
        }
        held_since_ = std::move(held);
    }

    void on_replica_views(const std::vector<ReplicaView>& views) final {
        for (const ReplicaView& view : views) {
            Role& role = roles_[view.broker];
            if (view.is_leader || role.leads) role.led_at = view.now;
            if (!view.is_leader || !role.leads) role.followed_at = view.now;
            role.leads = view.is_leader;
        }
    }

  protected:
    bool is_of_follower(const KafkaFetchAnswer& answer) {
        const Role& role = roles_[answer.responder.broker];
        return answer.responder.leader_epoch == LeaderEpoch() && !role.leads &&
               role.led_at < answer.sent_at;
    }
    bool is_of_leader(const KafkaFetchAnswer& answer) {
        const Role& role = roles_[answer.responder.broker];
        return answer.responder.leader_epoch != LeaderEpoch() && role.leads &&
               role.followed_at < answer.sent_at;
    }

    // The topic has had when_settled since before the request.
    bool is_held(const KafkaFetchAnswer& answer) const {
        const auto held = held_since_.find(answer.log.topic_id);
        return held != held_since_.end() && held->second < answer.sent_at;
    }
    bool suits(const KafkaFetchAnswer& answer, std::size_t follower) const {
        return answer.version >= 11 &&
               (scene_.source == FetchFrom::SPREAD || answer.client_rack == rack_of(follower));
    }

    void expect(bool holds, const char* promise, const KafkaFetchAnswer& answer,
                const char* otherwise) {
        judge(holds, promise, [&] {
            return seen_at_offset(
                answer.log, answer.asked_offset,
                std::string(otherwise) + " broker" + std::to_string(answer.responder.broker + 1));
        });
    }

    FollowerScene scene_;

  private:
    // The latest times at which it may have had each role.
    struct Role {
        bool leads = false;
        MonoTime led_at;
        MonoTime followed_at;
    };
    std::map<std::size_t, Role> roles_;
    std::map<TopicId, MonoTime> held_since_;  // the topics with when_settled
};

class FollowerReadsTrue final : public RoleChecker {
  public:
    FollowerReadsTrue(const FollowerScene& scene, Violations& violations)
        : RoleChecker(FOLLOWER_READS_CHECKER, scene, violations),
          followers_(scene.view.durable.size()) {}

    void on_peer_frame(const PeerFrameSent& frame) override {
        if (frame.op == peer::Op::READ_INDEX) {
            asked_at_[{frame.conn, frame.as<peer::ReadIndexRequest>().number}] = frame.now;
        } else if (frame.op == peer::Op::INSTALL && frame.to != STRANGER) {
            // It may know from an earlier epoch that any of these records is committed.
            const auto install = frame.as<peer::Install>();
            for (const peer::InstallBase& base : install.base)
                tell(frame.to, base.log, {base.end.last, frame.now});
        } else if (frame.op == peer::Op::EPOCH_END) {
            const auto question = frame.as<peer::EpochEnd>();
            asked_logs_[{frame.conn, question.request_id}] = question.log;
        } else if (frame.op == peer::Op::EPOCH_END_REPLY) {
            const auto reply = frame.as<peer::EpochEndReply>();
            const auto asked = asked_logs_.extract({frame.conn, reply.request_id});
            if (!asked.empty() && reply.commit_seq)
                tell(frame.to, asked.mapped(), {*reply.commit_seq, frame.now});
        }
    }
    void on_append(const PeerFrameSent& frame, const AppendHead& append) override {
        for (const AppendHead::Section& section : append.sections) {
            if (section.log == METADATA_LOG || section.log.topic_id == LEDGER_TOPIC) continue;
            logs_[section.log].end.note(frame.now, section.commit_seq.value);
            tell(frame.to, section.log,
                 {section.commit_seq, frame.now, append.leader_epoch, append.metadata_commit_seq});
        }
    }
    void on_peer_frame_read(const PeerFrameSent& frame) override {
        if (frame.op != peer::Op::READ_INDEX_REPLY) return;
        const auto reply = frame.as<peer::ReadIndexReply>();
        const auto asked = asked_at_.find({frame.conn, reply.number});
        if (asked == asked_at_.end()) return;
        if (reply.is_confirmed) {
            followers_[frame.to].confirmations.emplace(
                asked->second, Confirmation{reply.leader_epoch, reply.metadata_commit_seq});
        }
        asked_at_.erase(asked_at_.lower_bound({frame.conn, 0}), std::next(asked));
    }
    void on_batch_ok(KafkaTicks, PartitionKey log, const kafka_wire::Batch& batch,
                     std::int64_t base_offset) override {
        logs_[log].end.note(scene_.world.now(),
                            static_cast<std::uint64_t>(base_offset) + batch.count());
    }
    void on_pub_ok(const PubRequest& request, const wire::PubResult& result) override {
        if (request.asked.partition != ANY_PARTITION)
            logs_[request.asked].end.note(scene_.world.now(), result.sequence.value);
    }
    void on_trim_committed(const std::string&, PartitionKey log, Sequence through) override {
        logs_[log].start.note(scene_.world.now(), through.value);
    }

    void on_fetch_answered(KafkaTicks, const KafkaFetchAnswer& answer) override {
        serving_.reset();
        Log& log = logs_[answer.log];
        const Sequence local_after = scene_.view.local_after(answer.log);
        log.start.note(answer.answered_at, local_after.value);
        if (!is_of_follower(answer)) return;
        const kafka_wire::FetchResponse::Partition& result = answer.result;
        expect(result.code != kafka_wire::OFFSET_OUT_OF_RANGE,
               "only the leader says OFFSET_OUT_OF_RANGE", answer, "is refused by");
        expect(answer.version < 11 || may_follower_say(answer),
               "a follower sends back a client that it cannot serve", answer,
               "gets another error from");
        MORTAR_SOMETIMES(result.preferred_replica >= 0,
                         "follower fetch: a follower sends a client back");
        if (result.code != kafka_wire::NO_ERROR || result.preferred_replica >= 0) return;
        MORTAR_SOMETIMES(!result.batches.empty(), "follower fetch: a follower returns records");
        serving_ = answer.responder.broker;
        expect(suits(answer, answer.responder.broker),
               "a follower serves only the clients that could be sent to it", answer,
               "is served by");
        judge_confirmation(answer);
        judge_history(answer);
        if (!scene_.view.clocks_keep_margin) return;
        expect(std::cmp_greater_equal(result.end, log.end.before(answer.sent_at)),
               "a follower's high watermark follows all that was committed before", answer,
               "gets a lower one from");
        expect(std::cmp_greater_equal(answer.asked_offset, log.start.before(answer.sent_at)),
               "a follower serves no offset that had left the disks before", answer,
               "is served by");
        expect(!is_held(answer), "a follower serves no topic whose readers hold its messages",
               answer, "is served by");
    }

    void on_fetched(KafkaTicks, const KafkaFetched& fetched) override {
        if (!serving_ || fetched.batches.empty()) return;
        const Sequence last(static_cast<std::uint64_t>(fetched.batches.back().end_offset));
        judge(has_synced(*serving_, fetched.log, last), "a follower serves only what it has synced",
              [&] {
                  return seen_at_offset(
                      fetched.log, fetched.asked_offset,
                      fmt::format("is not all on the disk of broker{}", *serving_ + 1));
              });
    }

  private:
    // 0.6 s on the slowest clock.
    static constexpr Duration CONFIRMATION_LIFETIME = milliseconds(640);

    struct Log {
        RisingPosition start;  // of what the disks must hold
        RisingPosition end;
    };
    struct ToldCommit {
        Sequence commit_seq;
        MonoTime at;
        LeaderEpoch leader_epoch = {};
        Sequence metadata_commit_seq = {};
    };
    struct Confirmation {
        LeaderEpoch leader_epoch;
        Sequence metadata_commit_seq;
    };
    struct Follower {
        std::map<PartitionKey, std::vector<ToldCommit>> commits;  // ascending
        // Those that it has read, by the time at which it sent their requests.
        std::multimap<MonoTime, Confirmation> confirmations;
    };

    static bool may_follower_say(const KafkaFetchAnswer& answer) {
        using namespace kafka_wire;
        const Code error = answer.result.code;
        if (error == FENCED_LEADER_EPOCH || error == UNKNOWN_LEADER_EPOCH)
            return answer.leader_epoch >= 0;
        return error == NO_ERROR || error == NOT_LEADER_OR_FOLLOWER ||
               error == TOPIC_AUTHORIZATION_FAILED;
    }

    void tell(std::size_t broker, PartitionKey log, const ToldCommit& told) {
        std::vector<ToldCommit>& commits = followers_.at(broker).commits[log];
        if (commits.empty() || told.commit_seq > commits.back().commit_seq) commits.push_back(told);
    }

    void judge_confirmation(const KafkaFetchAnswer& answer) {
        const std::size_t broker = answer.responder.broker;
        Follower& follower = followers_[broker];
        const auto first = follower.confirmations.lower_bound(answer.sent_at);
        expect(first != follower.confirmations.end(),
               "a follower serves only a fetch that its leader has confirmed", answer,
               "is served by");
        if (first == follower.confirmations.end()) return;
        const Sequence applied(scene_.view.applied(broker).value);
        expect(applied >= first->second.metadata_commit_seq,
               "a follower has applied the mutations that its confirmation names", answer,
               "is served too soon by");
        const auto has_named_epoch = [&answer](const auto& each) {
            return std::cmp_equal(answer.leader_epoch + 1, each.second.leader_epoch.value);
        };
        expect(answer.leader_epoch < 0 ||
                   std::any_of(first, follower.confirmations.end(), has_named_epoch),
               "a follower serves no client that names another leader epoch", answer,
               "is served by");

        const Sequence end(static_cast<std::uint64_t>(answer.result.end));
        // The catalog proves that these are committed.
        if (end <= scene_.view.freed_through(answer.log)) return;
        const std::vector<ToldCommit>& commits = follower.commits[answer.log];
        const auto told = std::ranges::lower_bound(commits, end, {}, &ToldCommit::commit_seq);
        expect(told != commits.end(), "a follower shows only what it was told to be committed",
               answer, "gets a higher high watermark from");
        if (told == commits.end()) return;
        const auto& [asked_at, latest] = *follower.confirmations.rbegin();
        expect(
            latest.leader_epoch >= told->leader_epoch &&
                (asked_at + CONFIRMATION_LIFETIME >= told->at || !scene_.view.clocks_keep_margin),
            "a waiting fetch is confirmed again after 0.6 s, and by each new leader", answer,
            "gets later records from");
        expect(applied >= told->metadata_commit_seq,
               "a follower shows a record only after the mutations that were committed before it",
               answer, "is served too soon by");
    }

    // Kafka's epoch 0 also stands for the one in which the topic was created.
    void judge_history(const KafkaFetchAnswer& answer) {
        if (answer.last_fetched_epoch <= 0 ||
            std::cmp_less_equal(answer.asked_offset, scene_.view.freed_through(answer.log).value) ||
            answer.asked_offset > answer.result.end)
            return;
        const std::optional<SeenRecord> previous =
            scene_.history.find(answer.log, static_cast<std::uint64_t>(answer.asked_offset));
        expect(
            !previous || std::cmp_less_equal(previous->leader_epoch, answer.last_fetched_epoch + 1),
            "a follower serves no client whose log has diverged", answer, "is served by");
    }

    bool has_synced(std::size_t broker, PartitionKey log, Sequence last) {
        const WorldView& view = scene_.view;
        return scene_.logs->find(broker, log, last, DurableLogs::Read::ON) != nullptr ||
               last <= view.freed_through(log) || view.rotten.contains({broker, log}) ||
               view.has_deleted(broker, log) ||
               scene_.logs->find(broker, log, last, DurableLogs::Read::FROM_START) != nullptr ||
               // No record has the sequences of a gap.
               view.may_read_past(log, last, last, ReadIsolation::UNCOMMITTED);
    }

    std::vector<Follower> followers_;                                      // by broker
    std::map<std::pair<ConnId, std::uint64_t>, MonoTime> asked_at_;        // with the number
    std::map<std::pair<ConnId, std::uint32_t>, PartitionKey> asked_logs_;  // with the request_id
    std::map<PartitionKey, Log> logs_;
    std::optional<std::size_t> serving_;  // the follower that has served the latest partition
};

class RedirectionsStable final : public RoleChecker {
  public:
    RedirectionsStable(const FollowerScene& scene, std::shared_ptr<FollowerStanding> standing,
                       Violations& violations)
        : RoleChecker(REDIRECTIONS_CHECKER, scene, violations), standing_(std::move(standing)) {}

    void on_fetch_answered(KafkaTicks, const KafkaFetchAnswer& answer) override {
        RisingPosition& local_start = local_starts_[answer.log];
        local_start.note(answer.answered_at, scene_.view.local_after(answer.log).value);
        if (answer.result.preferred_replica < 0) return note_return(answer);
        const std::size_t target = static_cast<std::size_t>(answer.result.preferred_replica) - 1;
        const bool is_other =
            target < scene_.view.durable.size() && target != answer.responder.broker;
        expect(is_other, "a broker sends a client only to another one", answer, "is sent away by");
        if (!is_other) return;
        if (is_of_follower(answer)) {
            // A removed node hears of the leader only from a member, which names itself if it knows of none.
            const BrokerSet voters = scene_.view.present_voters();
            const bool names_a_member = !voters[answer.responder.broker] && voters[target];
            return expect(standing_->has_led(target) || names_a_member,
                          "a follower sends a client only to a leader", answer,
                          "is sent elsewhere by");
        }
        if (!is_of_leader(answer)) return;
        expect(may_be_redirected(answer), "only a client that can leave a follower is sent to one",
               answer, "is redirected by");
        expect(suits(answer, target) &&
                   (scene_.source == FetchFrom::SPREAD || !suits(answer, answer.responder.broker)),
               "a client stays in its rack, and the leader serves its own", answer,
               "is redirected by");
        if (!scene_.view.clocks_keep_margin) return;
        const char* weakness =
            standing_->find_weakness(answer.responder.leader_epoch, target, answer.sent_at);
        judge(weakness == nullptr, "the leader names only a voter that responds and is in sync",
              [&] {
                  return seen_at_offset(
                      answer.log, answer.asked_offset,
                      fmt::format("is sent to broker{}, which {}", target + 1, weakness));
              });
        expect(std::cmp_greater_equal(answer.asked_offset, local_start.before(answer.sent_at)),
               "the leader serves what is only in the object store", answer, "is redirected by");
        expect(!is_held(answer), "the leader serves a topic whose readers hold its messages",
               answer, "is redirected by");
        const auto [previous, is_first] = redirections_.try_emplace({answer.conn, answer.log});
        const Redirection& last = previous->second;
        expect(is_first || on_fastest_clock(answer.answered_at - last.asked_at) >=
                               (last.came_back_soon ? STAY : APART_MIN),
               "a client that comes back at once stays with the leader", answer,
               "is redirected again by");
        previous->second = {answer.sent_at};
    }

  private:
    static constexpr Duration APART_MIN = seconds(10);  // guarantee K20
    static constexpr Duration STAY = seconds(60);

    struct Redirection {
        MonoTime asked_at;
        bool came_back_soon = false;
    };

    static bool may_be_redirected(const KafkaFetchAnswer& answer) {
        return answer.version >= 12 ||
               (answer.version == 11 && (!answer.client_rack.empty() || answer.names_any_epoch));
    }

    void note_return(const KafkaFetchAnswer& answer) {
        const auto last = redirections_.find({answer.conn, answer.log});
        if (last != redirections_.end() && is_of_leader(answer) && may_be_redirected(answer) &&
            !answer.result.batches.empty() &&
            on_fastest_clock(answer.answered_at - last->second.asked_at) < APART_MIN - seconds(1))
            last->second.came_back_soon = true;
    }

    std::shared_ptr<FollowerStanding> standing_;
    std::map<std::pair<ConnId, PartitionKey>, Redirection> redirections_;  // the latest
    std::map<PartitionKey, RisingPosition> local_starts_;
};

}  // namespace

void add_follower_checkers(std::vector<std::unique_ptr<Checker>>& checkers,
                           const FollowerScene& scene, Violations& violations) {
    const auto standing = std::make_shared<FollowerStanding>(scene.view);
    checkers.push_back(std::make_unique<FollowerReadsTrue>(scene, violations));
    checkers.push_back(std::make_unique<RedirectionsStable>(scene, standing, violations));
    checkers.push_back(make_read_index_checker(scene.view, standing, violations));
}

}  // namespace mortar::sim
