// 71: a Kafka batch is in the log completely or not at all, and no client is shown a part before a majority has all of it.
// The bounds of a batch are taken from its Produce request, and not from the marks that the broker stores.
#include <algorithm>

#include "sim/checkers/kafka_checkers.h"
#include "sim/checkers/synced_copies.h"

namespace mortar::sim {
namespace {

class KafkaBatchesWhole final : public KafkaChecker {
  public:
    KafkaBatchesWhole(const WorldView& world, Violations& violations)
        : KafkaChecker(KAFKA_BATCHES_CHECKER, violations), world_(world), logs_(world.durable) {}

    void on_batch_sent(const kafka_wire::Batch& batch) override {
        for (std::size_t i = 0; i < batch.records.size(); ++i) {
            const Place place{i, batch.records.size()};
            const Identity identity{batch.stored_id().value, batch.stored_seq(i).value,
                                    batch.records[i].digest()};
            std::optional<Place>& known = places_.try_emplace(identity, place).first->second;
            if (known != place) known.reset();
        }
    }

    // It can be inside a batch that both followers have synced before the leader.
    void on_high_watermark(PartitionKey log, Sequence last) override {
        if (last <= shown_ends_[log] || world_.durable.empty() ||
            (deleted_.contains(log.topic_id) && world_.may_be_deleted(log.topic_id)))
            return;
        shown_ends_[log] = last;
        judge(is_whole_on_majority(log, last, DurableLogs::Read::ON) ||
                  last <= world_.freed_through(log) ||
                  is_whole_on_majority(log, last, DurableLogs::Read::FROM_START),
              "a record is shown only when a majority has synced its whole batch", [&] {
                  return seen_at_offset(log, static_cast<std::int64_t>(last.value) - 1,
                                        "is below the high watermark");
              });
    }
    void on_topic_delete_sent(TopicId topic_id) override {
        deleted_.insert({topic_id, topic_id.next()});
    }
    void on_broker_down() override { logs_.doubt_all(); }
    void on_disk_replaced(std::size_t) override { logs_.doubt_all(); }
    void on_log_rewritten(std::size_t broker, PartitionKey key) override {
        logs_.doubt(broker, key);
    }

    // The log may end inside a batch that is being written.
    void on_log_view(PartitionKey key, const std::map<std::uint64_t, SeenRecord>& log,
                     const std::vector<SeenRecord>&) override {
        if (world_.letter_topics.contains(key.topic_id)) return;
        std::optional<Place> previous = Place{};
        for (const auto& entry : log) {
            const SeenRecord& record = entry.second;
            const std::optional<Place> place = place_of(record);
            if (place && previous && (record.is_from_kafka || !previous->is_last())) {
                judge(previous->is_last() ? place->index == 0
                                          : place == Place{previous->index + 1, previous->count},
                      "a batch is stored completely or not at all", [&] {
                          return seen_at_offset(
                              key, kafka_offset_of(record),
                              "is " + place->text() + ", and follows " + previous->text());
                      });
            }
            previous = place;
        }
    }

  private:
    // A native record counts as a batch of one.
    struct Place {
        std::size_t index = 0;
        std::size_t count = 1;
        bool operator==(const Place&) const = default;
        bool is_last() const { return index + 1 == count; }
        std::string text() const {
            return "record " + std::to_string(index + 1) + " of " + std::to_string(count);
        }
    };
    // producer_id, producer_seq and digest.
    using Identity = std::tuple<std::uint64_t, std::uint64_t, std::uint64_t>;

    // Nothing if equal records were sent in different places.
    std::optional<Place> place_of(const SeenRecord& record) const {
        if (!record.is_from_kafka) return Place{};
        const auto found = places_.find({record.producer_id, record.producer_seq, record.digest});
        return found == places_.end() ? std::nullopt : found->second;
    }

    bool is_whole_on_majority(PartitionKey log, Sequence shown, DurableLogs::Read read) {
        // A dead letter can equal a record that a producer has sent inside a batch.
        const bool is_letter = world_.letter_topics.contains(log.topic_id);
        return world_.is_on_majority([&](std::size_t broker) {
            std::set<Sequence> ends;  // a repaired replica can have had two records there
            const auto note_end = [&](const SeenRecord& record) {
                const Place place = is_letter ? Place{} : place_of(record).value_or(Place{});
                ends.insert(shown.plus(place.count - place.index - 1));
                return place.is_last();
            };
            std::optional<LeaderEpoch> written_in =
                synced_.find_synced(broker, log, shown, read, note_end);
            for (auto end = ends.begin(); !written_in && end != ends.end(); ++end)
                written_in = synced_.find_synced(broker, log, *end, read);
            return written_in;
        });
    }

    const WorldView& world_;
    DurableLogs logs_;
    SyncedCopies synced_{world_, logs_};
    std::map<Identity, std::optional<Place>> places_;
    std::map<PartitionKey, Sequence> shown_ends_;
    std::set<TopicId> deleted_;
};

}  // namespace

std::unique_ptr<KafkaChecker> make_kafka_batch_checker(const WorldView& world,
                                                       Violations& violations) {
    return std::make_unique<KafkaBatchesWhole>(world, violations);
}

}  // namespace mortar::sim
