// An application keeps a table in a compacted topic. It writes, scans slowly, and turns compaction off and on, while a group
// falls behind, retries and rejects. After the faults, the topic must shrink to its live messages without further writes.
// It stays, so that the end of the run and the drills meet it.
#include <fmt/format.h>

#include "sim/base/fetch_plan.h"
#include "sim/workload/drawn_settings.h"
#include "sim/workload/episode.h"
#include "sim/workload/episodes.h"
#include "sim/workload/gathering_net.h"
#include "sim/workload/table_client.h"

namespace mortar::sim {
namespace {

class CompactionEpisode final : public Episode {
  public:
    explicit CompactionEpisode(RunState& state)
        : Episode(state, "table"),
          also_deletes_(state.params["compaction"] == 2),
          tombstone_time_(milliseconds(rng_.one_in(4) ? 0 : rng_.between(300, 5'000))),
          table_(node_, net_.attach(node_, state.params), rng_,
                 {.link = link_options(),
                  .partition_count = static_cast<std::uint16_t>(rng_.between(1, 2)),
                  .key_count = 4 + rng_.below(28),
                  .has_kafka = has_kafka(state.params),
                  .has_racks = fetch_source(state.params) != FetchFrom::LEADER,
                  .patience = patience()}) {}

  private:
    Result<void> run(Fiber& fiber) override {
        MORTAR_TRY(table_.create(fiber));
        MORTAR_TRY(draw_settings(fiber));
        MORTAR_TRY(table_.write(fiber, 8));
        MORTAR_TRY(configure(fiber, true));
        if (also_deletes_) MORTAR_TRY(set_limit(fiber));
        start_group();
        scan_ = table_.begin_scan(0);
        while (faults_on()) {
            MORTAR_TRY(step(fiber));
            MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 250))));
        }
        MORTAR_TRY(table_.seal(fiber));
        for (std::uint16_t partition = 0; partition < table_.partition_count(); ++partition)
            MORTAR_TRY(await_shrinking(fiber, partition));
        MORTAR_TRY(await_group(fiber));
        consumer_->close(fiber);
        table_.close(fiber);
        return {};
    }

    Result<void> step(Fiber& fiber) {
        if (rng_.one_in(is_on_ ? 40 : 10)) return configure(fiber, !is_on_);
        if (also_deletes_ && rng_.one_in(60)) return manage(fiber, {wire::ManageAction::PURGE});
        if (rng_.one_in(12)) return search_by_time(fiber);
        if (rng_.one_in(2)) return table_.write(fiber, rng_.one_in(2) ? 1 : 2 + rng_.below(7));
        if (!MORTAR_TRY(table_.read_on(fiber, scan_, !rng_.one_in(4)))) return {};
        judge_scan(scan_);
        scan_ = table_.begin_scan(static_cast<std::uint16_t>(rng_.below(table_.partition_count())));
        return {};
    }

    Result<void> configure(Fiber& fiber, bool is_on) {
        is_on_ = is_on;
        const char* policy = also_deletes_ ? "compact,delete" : "compact";
        const std::int64_t lag_ms = rng_.one_in(3) ? rng_.between(500, 3'000) : 0;
        const std::int64_t max_lag_ms = faults_on() && rng_.one_in(2) ? 3'600'000 : lag_ms + 1'500;
        return table_.configure(fiber,
                                {{"cleanup.policy", is_on ? policy : "delete"},
                                 {"delete.retention.ms", std::to_string(tombstone_time_.to_ms())},
                                 {"min.compaction.lag.ms", std::to_string(lag_ms)},
                                 {"max.compaction.lag.ms", std::to_string(max_lag_ms)},
                                 {"min.cleanable.dirty.ratio", rng_.one_in(2) ? "0.5" : "0.1"}});
    }

    Result<void> draw_settings(Fiber& fiber) {
        TopicSettings settings;
        for (const auto& [name, operation, value] : draw_topic_settings(state_.params, rng_))
            settings[name] = value.value();
        return settings.empty() ? Result<void>() : table_.configure(fiber, settings);
    }

    Result<void> set_limit(Fiber& fiber) {
        wire::Manage request{wire::ManageAction::ALTER, UINT8_MAX};
        if (rng_.one_in(3)) {
            request.policy.max_bytes = 4'000;
        } else {
            request.policy.max_age_ms = 2'000 + rng_.below(8'000);
        }
        request.policy.drops_unsettled = rng_.one_in(2);
        return manage(fiber, request);
    }

    Result<void> manage(Fiber& fiber, const wire::Manage& request) {
        MORTAR_TRY(client::manage(fiber, env_, table_.context().link, TableClient::TOPIC, request,
                                  after(patience())));
        return {};
    }

    // Checker 32 judges the result.
    Result<void> search_by_time(Fiber& fiber) {
        const std::uint64_t unix_ms = node_.clock().wall_unix_ms() - rng_.below(15'000);
        MORTAR_TRY(client::locate(fiber, table_.context(), TableClient::TOPIC,
                                  {wire::Origin::TIME, unix_ms}));
        return {};
    }

    // Checker 30 judges the trims.
    std::uint64_t start_of(std::uint16_t partition) const {
        return state_.view.trimmed_through({table_.topic_id(), PartitionIndex(partition)}).value +
               1;
    }

    void judge_scan(const TableClient::Scan& scan) {
        const bool may_miss_deletions =
            on_fastest_clock(node_.clock().now() - scan.began_at) >= tombstone_time_ ||
            !state_.view.clocks_keep_margin;
        judge("a scan folds to the same table as the acknowledged history", scan.partition,
              table_.history(scan.partition)
                  .find_fault(scan.seen, start_of(scan.partition), may_miss_deletions));
    }

    Result<void> await_shrinking(Fiber& fiber, std::uint16_t partition) {
        std::string fault;
        for (const MonoTime deadline = after(patience()); node_.clock().now() < deadline;) {
            // An earlier request may arrive late, and undo it.
            MORTAR_TRY(configure(fiber, true));
            const TableClient::Scan scan = MORTAR_TRY(table_.scan(fiber, partition));
            judge_scan(scan);
            const TableWrites live = table_.history(partition).live(start_of(partition));
            fault = scan.seen == live
                        ? ""
                        : fmt::format("{} of {} messages are live", live.size(), scan.seen.size());
            if (fault.empty()) break;
            MORTAR_TRY(sleep(fiber, seconds(2)));
        }
        judge("an idle topic shrinks to its live messages", partition, fault);
        return {};
    }

    void judge(const char* promise, std::uint16_t partition, const std::string& fault) {
        ++state_.report.checks[TABLE_CHECKER];
        if (fault.empty()) return;
        state_.violations.report(TABLE_CHECKER, promise,
                                 fmt::format("partition {}: {}", partition, fault),
                                 {PartitionKey{table_.topic_id(), PartitionIndex(partition)}});
    }

    void start_group() {
        client::ConsumerOptions options;
        options.topic = options.group = TableClient::TOPIC;
        options.credit_count = rng_.one_in(2) ? 2 : 16;
        consumer_ = std::make_unique<client::Consumer>(env_, link_options(), options);
        consumer_->start();
        node_.scheduler().spawn("app.table.group", [this](Fiber& fiber) { (void)consume(fiber); });
    }

    // Until the consumer is closed. Checker 27 judges what it gets.
    Result<void> consume(Fiber& fiber) {
        while (true) {
            const client::Message message = MORTAR_TRY(consumer_->next(fiber, NEVER));
            const bool is_slow = faults_on() && rng_.one_in(10);
            if (is_slow) MORTAR_TRY(sleep(fiber, milliseconds(rng_.between(0, 3'000))));
            if (faults_on() && message.attempt == 1 && rng_.one_in(is_slow ? 2 : 8)) {
                consumer_->nack(
                    message, rng_.one_in(2) ? wire::NackReason::RETRY : wire::NackReason::REJECT);
            } else {
                consumer_->ack(message);
            }
        }
    }

    Result<void> await_group(Fiber& fiber) {
        for (const MonoTime deadline = after(patience()); node_.clock().now() < deadline;) {
            const auto group = client::describe_group(fiber, table_.context(), TableClient::TOPIC);
            bool is_drained = group.ok();
            for (std::uint16_t i = 0; is_drained && i < table_.partition_count(); ++i)
                is_drained = group->partitions.at(i).next_seq.value > table_.history(i).last();
            if (is_drained) return {};
            MORTAR_TRY(sleep(fiber, milliseconds(500)));
        }
        return make_error(ErrorCode::TIMED_OUT, "its group does not reach the end");
    }

    bool also_deletes_;
    bool is_on_ = false;
    Duration tombstone_time_;
    GatheringNet net_;
    TableClient table_;
    TableClient::Scan scan_;
    std::unique_ptr<client::Consumer> consumer_;
};

}  // namespace

std::unique_ptr<Episode> make_compaction_episode(RunState& state) {
    return std::make_unique<CompactionEpisode>(state);
}

}  // namespace mortar::sim
