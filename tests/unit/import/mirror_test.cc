// Mirrors on three simulated nodes: who wrote a group's offsets, the status, and what a promotion records and would remove.
#include "core/import/mirror_settings.h"
#include "core/service/setting_changes.h"
#include "core/wire/import_ops.h"
#include "tests/unit/cluster_app.h"
#include "tests/unit/kafka/batches.h"

namespace mortar::mirror_test {

using Offsets = std::vector<std::uint64_t>;

class Mirror : public testing::ClusterApp {
  protected:
    Result<ByteVector> ask(const wire::ImportRequest& request) {
        return client::request_until(
            *fiber, env, link(), wire::Op::IMPORT, [&] { return client::encoded(request); },
            context().deadline);
    }
    // Its one partition ends at that offset.
    void declare(std::uint64_t end, const TopicSettings& settings = {}) {
        const ByteVector state = ask(wire::DeclareMirror{"m", {}, "there", 1, settings}).value();
        key = {wire::decode_mirror_state(state)->topic_id, PartitionIndex(0)};
        if (end == 0) return;
        EXPECT_TRUE(ask(wire::AppendToMirrors{{{key, 0, end}}}).ok());
    }
    wire::MirrorState describe() {
        return wire::decode_mirror_state(ask(wire::DescribeMirror{"m"}).value()).value();
    }
    MirrorStatus status() { return client::describe_topic(*fiber, context(), "m")->mirror.value(); }

    wire::GroupOffsetList::Offset held() {
        const ByteVector listed = ask(wire::ListGroupOffsets{}).value();
        return wire::decode_group_offsets(listed)->groups.at(0).topics.at(0).offsets.at(0);
    }
    // Returns the group's offset afterwards.
    std::uint64_t import_offset(std::uint64_t offset) {
        EXPECT_TRUE(ask(wire::CommitMirrorOffsets{"g", true, {{key, offset}}}).ok());
        return held().offset;
    }
    void commit_here(std::uint64_t offset) {
        const wire::GroupRequest seek{wire::GroupAction::SEEK,
                                      GroupKind::KAFKA,
                                      "g",
                                      key.topic_id,
                                      {{key.partition, Sequence(offset + 1)}}};
        EXPECT_TRUE(client::ask_directory(*fiber, context(), seek).ok());
    }

    PartitionKey key;
};

TEST_F(Mirror, keeps_an_offset_that_a_client_has_moved) {
    run(1, [&] {
        declare(1000);
        EXPECT_EQ(import_offset(500), 500U);
        EXPECT_EQ(import_offset(400), 400U) << "an imported one follows the source";
        commit_here(900);
        EXPECT_EQ(import_offset(400), 900U);
        EXPECT_EQ(import_offset(500), 900U);
        commit_here(100);
        EXPECT_EQ(import_offset(400), 100U) << "the source has not moved, so the reset stands";
        EXPECT_EQ(import_offset(401), 401U);
        commit_here(900);
        EXPECT_TRUE(ask(wire::ReplaceMirrorOffsets{"g", {{key, 500}}}).ok());
        EXPECT_EQ(held().offset, 500U);
        commit_here(500);
        EXPECT_EQ(import_offset(300), 300U) << "committing the same offset does not move it";
    });
}

TEST_F(Mirror, remembers_the_imported_offset_through_commits_and_a_failover) {
    run(1, [&] {
        declare(1000);
        import_offset(400);
        commit_here(900);
        commit_here(950);
        fail_over();
        const auto [partition, offset, origin] = held();
        EXPECT_TRUE(origin.has_moved_here(offset));
        EXPECT_FALSE(origin.has_moved_at_source(offset, 400));
        EXPECT_TRUE(origin.has_moved_at_source(offset, 500));
        EXPECT_TRUE(ask(wire::PromoteMirror{key.topic_id, {1000}}).ok());
        commit_here(960);
        EXPECT_EQ(held().origin, OffsetOrigin()) << "clients store their leader epochs again";
    });
}

TEST_F(Mirror, is_idle_once_its_copier_is_silent) {
    using enum MirrorStatus::State;
    run(1, [&] {
        declare(100);
        EXPECT_EQ(status(), MirrorStatus{IDLE});
        EXPECT_TRUE(ask(wire::ReportMirrors{5000, {{key.topic_id, {130, 5}}}}).ok());
        EXPECT_EQ(status(), (MirrorStatus{COPYING, 35}));
        EXPECT_TRUE(ask(wire::AppendToMirrors{{{key, 100, 40}}}).ok());
        pause(seconds(6));
        EXPECT_EQ(status(), (MirrorStatus{IDLE, 5}));
        EXPECT_TRUE(ask(wire::ReportMirrors{0, {{key.topic_id, {}, "it is gone"}}}).ok());
        EXPECT_EQ(status(), (MirrorStatus{STOPPED, std::nullopt, "it is gone"}));
        EXPECT_TRUE(ask(wire::StopMirror{key.topic_id, "it differs"}).ok());
        fail_over();
        EXPECT_EQ(status(), (MirrorStatus{STOPPED, std::nullopt, "it differs"}));
        EXPECT_FALSE(client::describe_topic(*fiber, context(), "t")->mirror);
    });
}

TEST_F(Mirror, records_where_it_ended_at_its_promotion) {
    run(1, [&] {
        declare(100);
        EXPECT_FALSE(describe().promotion.is_recorded);
        EXPECT_TRUE(ask(wire::RehearsePromotion{{key.topic_id, {100}}}).ok());
        const wire::Promotion promotion = describe().promotion;
        EXPECT_TRUE(promotion.is_recorded && promotion.is_rehearsal);
        EXPECT_EQ(promotion.end_sum, 100U);
        EXPECT_EQ(promotion.ends, Offsets{100});
    });
}

TEST_F(Mirror, does_not_pass_the_arrival_of_an_import_on_to_later_messages) {
    run(1, [&] {
        const auto set_clocks = [&](Duration offset) {
            for (const auto& node : nodes)
                node->clock().set_wall_offset(offset);
        };
        const auto first_stored_from = [&](std::uint64_t unix_ms) {
            const client::StartPoint start{wire::Origin::TIME, unix_ms};
            return client::locate(*fiber, context(), "m", start)->at(0).position.sequence;
        };
        declare(0);
        const ByteVector batch = testing::batch_of({{1, std::nullopt, as_byte_span("old")}});
        const ByteVector checked(batch.begin() + testing::BATCH_ATTRIBUTES_AT - 4, batch.end());
        set_clocks(seconds(3600));
        EXPECT_TRUE(ask(wire::AppendToMirrors{{{key, 0, 1, checked}}}).ok());
        EXPECT_TRUE(ask(wire::PromoteMirror{key.topic_id, {1}}).ok());
        set_clocks({});
        const std::uint64_t before = nodes[0]->clock().wall_unix_ms();
        EXPECT_TRUE(producer.send_async(*fiber, "m", {"", "new"}, [](const auto&) {}).ok());
        EXPECT_TRUE(producer.flush(*fiber).ok());
        const Sequence own = first_stored_from(before);
        EXPECT_EQ(first_stored_from(before + 60'000), own.next());
    });
}

TEST_F(Mirror, previews_all_that_its_size_limit_removes_after_a_restart) {
    constexpr std::uint64_t COUNT = 40;
    run(1, [&] {
        declare(0, {{SETTING_RETENTION_BYTES, "500000"}});
        const std::string value(100'000, 'v');
        const ByteVector batch = testing::batch_of({{1, std::nullopt, as_byte_span(value)}});
        const ByteVector checked(batch.begin() + testing::BATCH_ATTRIBUTES_AT - 4, batch.end());
        for (std::uint64_t offset = 0; offset < COUNT; ++offset)
            EXPECT_TRUE(ask(wire::AppendToMirrors{{{key, offset, 1, checked}}}).ok());
        outside([&] {
            for (std::size_t i = 0; i < nodes.size(); ++i) {
                kill(i);
                restart(i);
            }
        });
        const Offsets starts =
            wire::decode_starts(ask(wire::PreviewPromotion{key.topic_id}).value()).value();
        EXPECT_GT(starts.at(0), COUNT - 10);
        EXPECT_EQ(describe().starts, Offsets{0});
        EXPECT_TRUE(ask(wire::PromoteMirror{key.topic_id, {COUNT}}).ok());
        pause(seconds(20));
        EXPECT_EQ(describe().starts, starts);
    });
}

TEST(PromotionRecord, outlasts_a_replacement_of_all_settings) {
    TopicSettings settings;
    record_promotion(settings, "there", Offsets{7, 0, 5}, false);
    const wire::Promotion kept =
        recorded_promotion(change_settings(settings, {.replaces_all = true}, 3)->settings);
    EXPECT_EQ(kept.ends, (Offsets{7, 0, 5}));
    EXPECT_EQ(kept.end_sum, 12U);
    EXPECT_FALSE(kept.is_rehearsal);
}

TEST(PromotionRecord, keeps_only_the_sum_of_many_ends) {
    TopicSettings settings;
    record_promotion(settings, "there", Offsets(1024, 1'000'000), false);
    EXPECT_LT(settings_bytes(settings), 100U);
    EXPECT_EQ(recorded_promotion(settings).end_sum, 1'024'000'000U);
    EXPECT_TRUE(recorded_promotion(settings).ends.empty());
}

}  // namespace mortar::mirror_test
