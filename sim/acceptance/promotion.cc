// A promotion loses nothing unannounced. A mirror keeps every record, whatever its settings. Afterwards its limits remove no more than
// mortarmq-migrate predicts from the leader's preview and the records' ages, and each group has the offset that the leader has listed.
#include <fmt/format.h>

#include <array>

#include "core/wire/import_ops.h"
#include "sim/acceptance/acceptance.h"
#include "sim/acceptance/kafka_group_client.h"
#include "sim/acceptance/test_client.h"
#include "sim/base/phases.h"
#include "sim/checkers/kafka_checkers.h"

namespace mortar::sim {
namespace {

class PromotionTest {
  public:
    explicit PromotionTest(Site& site)
        : site_(site),
          cluster_(site.cluster()),
          rng_(cluster_.rng()),
          client_(cluster_),
          kafka_(cluster_) {}

    Result<void> run() {
        site_.excuse(KAFKA_OFFSETS_CHECKER, "an import sets offsets without a Kafka commit");
        MORTAR_TRY(keep_the_offsets());
        MORTAR_TRY(compact_only_afterwards());
        MORTAR_TRY(remove_only_the_previewed_size());
        return remove_only_what_is_old();
    }

  private:
    using Offsets = std::vector<std::uint64_t>;
    static constexpr std::uint64_t KEY_COUNT = 4;
    static constexpr std::size_t VALUE_BYTES = 2'000;
    static constexpr Duration CLEANUP_TIME = seconds(3);

    struct Mirror {
        std::string name;
        TopicId topic_id;
        Offsets ends;
    };
    // Of partition 0.
    struct Position {
        std::string group;
        std::uint64_t imported = 0;  // the last that took effect
        std::uint64_t offset = 0;
    };

    Result<void> keep_the_offsets() {
        const Mirror mirror = MORTAR_TRY(fill("plain", {}, {12}));
        std::array<Position, 3> positions = {{{"first"}, {"second"}, {"third"}}};
        for (Position& position : positions) {
            position.offset = position.imported = 1 + rng_.below(mirror.ends[0]);
            MORTAR_TRY(import_offset(mirror, position.group, position.imported));
        }
        // The last group stays at the source.
        for (int step = 0; step < 40; ++step) {
            MORTAR_TRY(move(mirror, positions.at(rng_.below(positions.size() - 1))));
            if (step == 20) MORTAR_TRY(disturb());
        }
        MORTAR_TRY(promote(mirror));
        MORTAR_TRY(disturb());
        MORTAR_TRY(cluster_.expect(Got(import_offset(mirror, positions[0].group, mirror.ends[0]))
                                       .is(ErrorCode::TOPIC_EXISTS_MISMATCH),
                                   "a late copier cannot overwrite an offset after the promotion"));
        for (const Position& position : positions)
            MORTAR_TRY(expect_offset(mirror, position, "a promotion keeps every group's offset"));
        cluster_.wait(CLEANUP_TIME);
        return expect_records(mirror, {0}, "a promotion without limits keeps every record");
    }

    Result<void> move(const Mirror& mirror, Position& position) {
        const std::uint64_t next =
            rng_.one_in(4) ? position.imported : 1 + rng_.below(mirror.ends[0]);
        if (rng_.one_in(2)) {
            MORTAR_TRY(kafka_.commit(position.group, mirror.name, static_cast<std::int64_t>(next)));
            position.offset = next;
        } else {
            MORTAR_TRY(import_offset(mirror, position.group, next));
            const bool has_overtaken = next != position.imported && next > position.offset;
            if (position.offset == position.imported || has_overtaken)
                position.offset = position.imported = next;
        }
        MORTAR_TRY(expect_offset(
            mirror, position,
            "an offset that was committed here yields only to a source that has moved beyond it"));
        return expect_listed(position);
    }

    // From this list, mortarmq-migrate announces the offsets that it will overwrite or keep.
    Result<void> expect_listed(const Position& position) {
        const ByteVector result = MORTAR_TRY(ask(wire::ListGroupOffsets{.only_moved = true}));
        const wire::GroupOffsetList list = MORTAR_TRY(wire::decode_group_offsets(result));
        const auto group =
            std::ranges::find(list.groups, position.group, &wire::GroupOffsetList::Group::name);
        const bool is_listed = group != list.groups.end();
        MORTAR_TRY(cluster_.expect(Got(is_listed) == (position.offset != position.imported),
                                   "the leader lists exactly the offsets that have moved here"));
        if (!is_listed) return {};
        const wire::GroupOffsetList::Offset& listed = group->topics.at(0).offsets.at(0);
        return cluster_.expect(
            listed.offset == position.offset &&
                !listed.origin.has_moved_at_source(listed.offset, position.imported),
            "an offset that has moved here names the imported one that it replaced");
    }

    Result<void> compact_only_afterwards() {
        const Mirror mirror = MORTAR_TRY(fill("table",
                                              {{"cleanup.policy", "compact"},
                                               {"max.compaction.lag.ms", "100"},
                                               {"min.cleanable.dirty.ratio", "0"}},
                                              {KEY_COUNT * (2 + rng_.below(4))}));
        MORTAR_TRY(expect_untouched(mirror));
        MORTAR_TRY(promote(mirror));
        for (int i = 0; i < 60 && MORTAR_TRY(read(mirror, 0)).size() > KEY_COUNT; ++i)
            cluster_.wait(milliseconds(500));
        return expect_records(mirror, {mirror.ends[0] - KEY_COUNT},
                              "a promoted table is compacted to the last record of each key");
    }

    Result<void> remove_only_the_previewed_size() {
        constexpr std::uint64_t LIMITED_COUNT = 32;
        const Mirror mirror = MORTAR_TRY(
            fill("sized", {{"retention.bytes", std::to_string(LIMITED_COUNT * VALUE_BYTES)}},
                 {5 * LIMITED_COUNT + rng_.below(LIMITED_COUNT), rng_.below(3 * LIMITED_COUNT)}));
        MORTAR_TRY(import_offset(mirror, "behind", 1));
        MORTAR_TRY(expect_untouched(mirror));
        const ByteVector result = MORTAR_TRY(ask(wire::PreviewPromotion{mirror.topic_id}));
        const Offsets previewed = MORTAR_TRY(wire::decode_starts(result));
        MORTAR_TRY(promote(mirror));
        // Another leader divides the logs differently.
        MORTAR_TRY(rng_.one_in(2) ? site_.fail_over() : disturb());
        cluster_.wait(CLEANUP_TIME);
        Offsets starts;
        for (std::uint16_t i = 0; i < static_cast<std::uint16_t>(mirror.ends.size()); ++i) {
            const std::uint64_t end = mirror.ends[i];
            const std::uint64_t start = starts.emplace_back(
                trimmed_through(cluster_, {mirror.topic_id, PartitionIndex(i)}).value);
            const std::string seen =
                fmt::format("offsets {} up to {} stay in partition {}, and the preview said {}",
                            start, end, i, previewed.at(i));
            MORTAR_TRY(cluster_.expect(Got(start) <= previewed.at(i),
                                       "a size limit removes no more than was previewed; " + seen));
            // A record takes a little more than its value.
            MORTAR_TRY(cluster_.expect(Got(end - start) >= std::min(end, LIMITED_COUNT - 1),
                                       "each partition keeps retention.bytes; " + seen));
            MORTAR_TRY(
                cluster_.expect(Got(end - previewed.at(i)) >= std::min(end, LIMITED_COUNT * 3 / 4),
                                "a preview stays near the limit; " + seen));
        }
        MORTAR_TRY(cluster_.expect(Got(starts[0]) > 0, "a size limit applies after the promotion"));
        return expect_records(mirror, starts, "a size limit spares the newer records");
    }

    Result<void> remove_only_what_is_old() {
        constexpr std::int64_t LIMIT_MS = 32'000;
        const Mirror mirror =
            MORTAR_TRY(fill("aged", {{"retention.ms", std::to_string(LIMIT_MS)}}, {12}));
        const MonoTime began = cluster_.world().now();
        const std::vector<wire::MirrorAge> ages = {{LIMIT_MS * 15 / 16, {1 + rng_.below(4)}},
                                                   {LIMIT_MS / 2, {5 + rng_.below(4)}}};
        MORTAR_TRY(promote(mirror, ages));
        std::uint64_t start = 0;
        while (start < ages.back().ends[0]) {
            cluster_.wait(RETENTION_EVERY);
            start = trimmed_through(cluster_, {mirror.topic_id, PartitionIndex(0)}).value;
            const std::int64_t elapsed_ms = (cluster_.world().now() - began).to_ms();
            std::uint64_t expired_end = 0;
            for (const wire::MirrorAge& age : ages) {
                // The nodes' clocks may be a little fast.
                if (std::cmp_greater_equal(age.age_ms, LIMIT_MS - elapsed_ms - elapsed_ms / 10))
                    expired_end = age.ends[0];
            }
            MORTAR_TRY(cluster_.expect(
                Got(start) <= expired_end,
                fmt::format("only records beyond retention.ms are removed, but after {} ms those "
                            "before offset {} are",
                            elapsed_ms, start)));
            MORTAR_TRY(
                cluster_.expect(Got(elapsed_ms) < LIMIT_MS, "imported records keep their age"));
        }
        return expect_records(mirror, ages.back().ends, "an age limit spares the newer records");
    }

    Result<ByteVector> ask(const wire::ImportRequest& request) {
        return client_.send(client::encoded(request));
    }

    static std::string value_at(std::size_t partition, std::uint64_t offset) {
        return fmt::format("{:.<{}}", fmt::format("{}:{}", partition, offset), VALUE_BYTES);
    }

    // The last batch of each partition has one record.
    Result<Mirror> fill(const std::string& name, const TopicSettings& settings,
                        const Offsets& ends) {
        constexpr std::ptrdiff_t BYTES_BEFORE_CHECKSUM = 17;
        const auto count = static_cast<std::uint16_t>(ends.size());
        const ByteVector state =
            MORTAR_TRY(ask(wire::DeclareMirror{name, {}, "source", count, settings}));
        const TopicId topic_id = MORTAR_TRY(wire::decode_mirror_state(state)).topic_id;
        for (std::uint16_t i = 0; i < count; ++i) {
            for (std::uint64_t offset = 0; offset < ends[i];) {
                const std::uint64_t span =
                    1 + rng_.below(std::clamp<std::uint64_t>(ends[i] - offset - 1, 1, 4));
                kafka_wire::Batch batch;
                for (std::uint64_t at = offset; at < offset + span; ++at)
                    batch.records.push_back({fmt::format("k{}", at % KEY_COUNT), value_at(i, at)});
                const ByteVector bytes = kafka_wire::encode_batch(batch);
                const wire::MirrorRange range{{topic_id, PartitionIndex(i)},
                                              offset,
                                              span,
                                              {bytes.begin() + BYTES_BEFORE_CHECKSUM, bytes.end()}};
                MORTAR_TRY(ask(wire::AppendToMirrors{{range}}));
                offset += span;
            }
        }
        return Mirror{name, topic_id, ends};
    }

    Result<void> import_offset(const Mirror& mirror, const std::string& group,
                               std::uint64_t offset) {
        MORTAR_TRY(ask(wire::CommitMirrorOffsets{
            group, true, {{{mirror.topic_id, PartitionIndex(0)}, offset}}}));
        return {};
    }

    Result<void> promote(const Mirror& mirror, const std::vector<wire::MirrorAge>& ages = {}) {
        const wire::PromoteMirror request{mirror.topic_id, mirror.ends, ages};
        MORTAR_TRY(rng_.one_in(4) ? ask(wire::RehearsePromotion{request}) : ask(request));
        return {};
    }

    Result<void> disturb() {
        const std::uint64_t choice = rng_.below(3);
        if (choice == 0) return {};
        return choice == 1 ? site_.fail_over() : site_.restart_all();
    }

    Result<std::vector<client::Message>> read(const Mirror& mirror, std::uint16_t partition) {
        using Messages = std::vector<client::Message>;
        return client_.run(
            [&](Fiber& fiber, const client::QueryContext& context) -> Result<Messages> {
                client::Reader reader = MORTAR_TRY(client::Reader::open(
                    fiber, context, mirror.name, {.partition = PartitionIndex(partition)}, false));
                Messages all;
                while (!reader.is_at_end()) {
                    Messages some = MORTAR_TRY(reader.read(fiber, context, {}));
                    std::ranges::move(some, std::back_inserter(all));
                }
                return all;
            });
    }

    Result<void> expect_untouched(const Mirror& mirror) {
        MORTAR_TRY(disturb());
        cluster_.wait(CLEANUP_TIME);
        return expect_records(mirror, Offsets(mirror.ends.size()),
                              "nothing is removed or compacted from a mirror");
    }

    // Exactly those from the starts on.
    Result<void> expect_records(const Mirror& mirror, const Offsets& starts, const char* rule) {
        for (std::uint16_t i = 0; i < static_cast<std::uint16_t>(mirror.ends.size()); ++i) {
            const std::vector<client::Message> found = MORTAR_TRY(read(mirror, i));
            bool is_equal = found.size() == mirror.ends[i] - starts.at(i);
            for (std::uint64_t at = 0; is_equal && at < found.size(); ++at)
                is_equal = found[at].sequence.value == starts[i] + at + 1 &&
                           found[at].value == value_at(i, starts[i] + at);
            MORTAR_TRY(cluster_.expect(
                is_equal,
                fmt::format("{}; partition {} of {} has {} records, and not offsets {} up to {}",
                            rule, i, mirror.name, found.size(), starts[i], mirror.ends[i])));
        }
        return {};
    }

    Result<void> expect_offset(const Mirror& mirror, const Position& position, const char* rule) {
        const std::int64_t found = MORTAR_TRY(kafka_.committed(position.group, mirror.name)).offset;
        return cluster_.expect(std::cmp_equal(found, position.offset),
                               fmt::format("{}; {} is at {}, and not at {}", rule, position.group,
                                           found, position.offset));
    }

    Site& site_;
    DrillCluster& cluster_;
    Rng& rng_;
    TestClient client_;
    KafkaGroupClient kafka_;
};

}  // namespace

Result<void> accept_promotion(Site& site) {
    return PromotionTest(site).run();
}

}  // namespace mortar::sim
