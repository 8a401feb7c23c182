// The sweep, and who may delete: the cluster, its clones, and clusters that were restored from it.
#include "core/backup/copier.h"
#include "core/backup/restore.h"
#include "tests/unit/tier/tier_cluster.h"

namespace mortar::tier_test {

class Sweep : public TierTest {
  protected:
    std::string plant(ObjectName name) {
        bucket->put(name.text(), std::make_shared<const ByteVector>(10));
        return name.text();
    }
    bool has_no_stray_object() { return objects().size() == cluster.tier().object_count; }
};

TEST_F(Sweep, removes_a_put_that_completes_after_its_sender_died) {
    begin();
    cluster.publish(100);
    ASSERT_TRUE(cluster.drain());
    const std::size_t leader = cluster.leader();
    sim::SimStore& store = *cluster.nodes[leader]->store();
    store.set_outage(sim::StoreOutage::HANGS);
    cluster.publish(100);
    world.run_for(milliseconds(500));
    cluster.kill(leader);
    ASSERT_TRUE(cluster.drain());
    ASSERT_TRUE(run_until([&] { return cluster.status().leader->sweep_count > 0; }));
    store.set_outage(sim::StoreOutage::NONE);
    ASSERT_TRUE(run_until([&] { return !has_no_stray_object(); }));
    EXPECT_TRUE(run_until([&] { return has_no_stray_object(); }));
    EXPECT_EQ(cluster.status().leader->ownership, OwnershipState::OWNED);
    cluster.expect_readable();
}

TEST_F(Sweep, removes_an_upload_that_this_leader_gave_up) {
    begin();
    cluster.publish(100);
    ASSERT_TRUE(cluster.drain());
    cluster.set_outage(sim::StoreOutage::HANGS);
    cluster.publish(100);
    world.run_for(milliseconds(500));
    cluster.purge();
    world.run_for(seconds(5));
    cluster.set_outage(sim::StoreOutage::NONE);
    ASSERT_TRUE(run_until([&] { return !objects().empty() && objects().back().last.value > 100; }));
    EXPECT_TRUE(run_until([&] { return objects().empty(); }));
    EXPECT_GT(cluster.status().leader->swept_count, 0U);
}

TEST_F(Sweep, spares_an_upload_whose_record_is_still_to_come) {
    cluster.adjust = [](BrokerOptions& options) { options.tier.sweep_interval = milliseconds(1); };
    begin();
    ASSERT_TRUE(run_until([&] { return cluster.status().leader->sweep_count > 0; }));
    // The object is in the store for seconds before its sender hears of that.
    for (sim::SimNode* node : cluster.nodes)
        node->store()->faults().lost_responses = 150;
    for (int round = 0; round < 30; ++round) {
        cluster.publish(70);
        world.run_for(seconds(1));
    }
    ASSERT_TRUE(cluster.drain());
    EXPECT_GT(cluster.status().leader->sweep_count, 10U);
    EXPECT_EQ(cluster.status().leader->swept_count, 0U);
    cluster.expect_readable();
}

TEST_F(Sweep, takes_the_objects_of_other_terms_after_the_delay_and_spares_other_names) {
    begin();
    cluster.publish(100);
    ASSERT_TRUE(cluster.drain());
    ObjectName name = objects().front();
    name.term = ~name.term;
    std::vector<std::string> abandoned{plant(name)};
    name.leader_epoch = name.leader_epoch.next();
    abandoned.push_back(plant(name));
    name.leader_epoch = LeaderEpoch(0);
    abandoned.push_back(plant(name));
    std::vector<std::string> spared{data_directory(name.owner) + "notes.txt"};
    bucket->put(spared.back(), std::make_shared<const ByteVector>(10));
    name.owner.front() = ~name.owner.front();
    spared.push_back(plant(name));
    const auto exists = [this](const std::string& each) { return bucket->find(each) != nullptr; };
    ASSERT_TRUE(run_until([&] { return cluster.status().leader->sweep_count > 0; }));
    EXPECT_TRUE(std::ranges::all_of(abandoned, exists));
    EXPECT_TRUE(run_until([&] { return std::ranges::none_of(abandoned, exists); }));
    world.run_for(seconds(30));
    EXPECT_TRUE(std::ranges::all_of(spared, exists));
}

TEST_F(Sweep, reaches_an_abandoned_object_behind_a_page_of_other_names) {
    begin();
    cluster.publish(200);
    ASSERT_TRUE(cluster.drain());
    const std::string first = objects().front().text();
    ObjectName name = objects().back();
    name.term = ~name.term;
    for (int i = 0; i < 1200; ++i)
        bucket->put(first + ".copy" + std::to_string(i), std::make_shared<const ByteVector>(1));
    const std::string abandoned = plant(name);
    ASSERT_GT(abandoned, first + ".copz");
    EXPECT_TRUE(run_until([&] { return bucket->find(abandoned) == nullptr; }));
}

TEST_F(Sweep, the_claims_of_earlier_leaders_are_no_contest) {
    begin();
    for (std::size_t i = 0; i < STORE_CLAIM_COUNT_MAX + 2; ++i) {
        ASSERT_TRUE(run_until(
            [&] { return cluster.status().leader->ownership == OwnershipState::PENDING; }));
        const std::size_t leader = cluster.leader();
        cluster.kill(leader);
        cluster.start(leader);
    }
    const StoreOwnership known = cluster.catalog().store();
    // Their PUTs complete late.
    for (const StoreClaim& claim : {StoreClaim{1, 99}, known.claims.front()})
        bucket->put(claim_name(known.owner, claim), std::make_shared<const ByteVector>(1));
    world.run_for(seconds(30));
    EXPECT_EQ(cluster.status().leader->ownership, OwnershipState::OWNED);
    EXPECT_EQ(bucket->objects().size(), 2U) << "the marker and one claim";
}

class Copies : public TierTest {
  protected:
    Copies() : TierTest(1) {}

    void SetUp() override {
        begin();
        cluster.publish(300);
        ASSERT_TRUE(cluster.drain());
        ASSERT_TRUE(run_until([&] { return ownership(cluster) == OwnershipState::OWNED; }));
        copy.nodes[0]->kill();
        copy.published = cluster.published;
    }
    static OwnershipState ownership(TierCluster& of) { return of.status().leader->ownership; }
    // As a snapshot of a running machine.
    void clone() { copy.nodes[0]->disk().restore(cluster.nodes[0]->disk().image()); }
    // The original goes down with an object in use of which the clone knows nothing, and which no claim covers yet.
    std::string clone_before_last_upload() {
        clone();
        cluster.publish(100);
        EXPECT_TRUE(run_until([&] { return cluster.tier().uploaded_through.value > 300; }));
        cluster.kill(0);
        EXPECT_EQ(objects().back().first, Sequence(301));
        return objects().back().text();
    }
    void restore() {
        ByteVector archive;
        backup::ArchiveWriter writer([&archive](Fiber&, ByteSpan bytes) -> Result<void> {
            ByteWriter(archive).bytes(bytes);
            return {};
        });
        cluster.call([&](Fiber& fiber) {
            backup::Copier copier(cluster.client_env(), cluster.link(), seconds(30), writer);
            while (!writer.contents().is_complete())
                ASSERT_TRUE(copier.copy_more(fiber).ok());
            ASSERT_TRUE(copier.release(fiber, seconds(30)).ok());
        });
        ByteSpan rest = archive;
        const backup::Source source = [&rest](Fiber&, MutableByteSpan into) -> Result<std::size_t> {
            const std::size_t count = std::min(into.size(), rest.size());
            std::copy_n(rest.begin(), count, into.begin());
            rest = rest.subspan(count);
            return count;
        };
        bool is_done = false;
        copy.nodes[0]->restart();
        copy.nodes[0]->scheduler().spawn("restore", [&](Fiber& fiber) {
            Env env = copy.nodes[0]->env();
            const auto restored = backup::restore(fiber, env, copy.config_of(0), source, nullptr,
                                                  {.reuses_positions = true});
            EXPECT_TRUE(restored.ok()) << restored.error().to_string();
            is_done = true;
        });
        ASSERT_TRUE(run_until([&] { return is_done; }));
        copy.nodes[0]->kill();
    }
    void adopt(TierCluster& in) {
        const Result<wire::ManageResult> adopted = in.manage({wire::ManageAction::ADOPT_OBJECTS});
        ASSERT_TRUE(adopted.ok()) << adopted.error().to_string();
    }

    TierCluster copy{*this, "c", 1};
};

TEST_F(Copies, a_clone_and_its_original_both_stop_deleting_until_one_adopts) {
    copy.adjust = [](BrokerOptions& options) { options.tier.delete_delay = Duration(); };
    clone();
    copy.start_all();
    copy.purge();
    copy.publish(200);
    cluster.publish(200);
    ASSERT_TRUE(copy.drain() && cluster.drain());
    // Its epoch is then later than that of the clone's objects.
    for (int i = 0; i < 2; ++i) {
        cluster.kill(0);
        cluster.start(0);
        world.run_for(seconds(30));
    }
    EXPECT_EQ(ownership(cluster), OwnershipState::CONTESTED);
    EXPECT_EQ(ownership(copy), OwnershipState::CONTESTED);
    cluster.expect_readable();
    copy.expect_readable(300);

    // An adoption does not overrule a copy that still runs.
    adopt(cluster);
    world.run_for(seconds(30));
    EXPECT_EQ(ownership(cluster), OwnershipState::CONTESTED);
    copy.expect_readable(300);

    copy.kill(0);
    adopt(cluster);
    EXPECT_TRUE(run_until([&] { return objects().size() == cluster.tier().object_count; }));
    cluster.expect_readable();
}

TEST_F(Copies, an_old_clone_deletes_nothing_while_its_original_is_down) {
    clone();
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    world.run_for(OWNERSHIP_INTERVAL * 7);
    cluster.kill(0);
    copy.start_all();
    copy.delete_topic();
    world.run_for(DELETE_DELAY * 3);
    EXPECT_EQ(ownership(copy), OwnershipState::CONTESTED);
    cluster.start(0);
    cluster.expect_readable();
}

TEST_F(Copies, a_snapshot_is_recognized_as_soon_as_its_original_has_freed_its_disks) {
    constexpr Duration INTERVAL = seconds(60);
    cluster.adjust = [&](BrokerOptions& options) { options.tier.ownership_interval = INTERVAL; };
    cluster.kill(0);
    cluster.start(0);
    ASSERT_TRUE(run_until([&] { return ownership(cluster) == OwnershipState::PENDING; }));
    clone();
    cluster.publish(100);
    ASSERT_TRUE(run_until([&] { return cluster.tier().local_after.value > 300; }));
    cluster.kill(0);
    copy.start_all();
    world.run_for(DELETE_DELAY * 3);
    EXPECT_EQ(ownership(copy), OwnershipState::CONTESTED);
    copy.kill(0);
    cluster.start(0);
    cluster.expect_readable();
}

TEST_F(Copies, a_recent_snapshot_that_is_started_by_mistake_sweeps_nothing_within_the_delay) {
    const std::string last = clone_before_last_upload();
    copy.start_all();
    world.run_for(DELETE_DELAY - seconds(1));
    ASSERT_GT(copy.status().leader->sweep_count, 0U);
    EXPECT_NE(bucket->find(last), nullptr);
    copy.kill(0);
    cluster.start(0);
    cluster.expect_readable();
}

TEST_F(Copies, an_original_uploads_again_what_a_snapshot_took_for_abandoned) {
    const std::string last = clone_before_last_upload();
    copy.start_all();
    ASSERT_TRUE(run_until([&] { return bucket->find(last) == nullptr; }));
    cluster.start(0);
    ASSERT_TRUE(cluster.drain());
    world.run_for(DELETE_DELAY * 3);
    cluster.expect_readable();
    copy.expect_readable();
}

TEST_F(Copies, an_original_that_returns_waits_for_the_last_deletions_of_a_snapshot) {
    const std::string last = clone_before_last_upload();
    copy.start_all();
    ASSERT_TRUE(run_until([&] { return ownership(copy) == OwnershipState::OWNED; }));
    cluster.start(0);
    ASSERT_TRUE(run_until([&] { return ownership(cluster) == OwnershipState::CONTESTED; }));
    // A sweep may delete for so long after its listing of the claims.
    world.run_for(OWNERSHIP_INTERVAL * 2);
    bucket->remove(last);
    ASSERT_TRUE(cluster.drain());
    cluster.expect_readable();
}

TEST_F(Copies, an_original_stops_a_snapshot_that_has_deleted_shared_objects) {
    clone();
    cluster.kill(0);
    copy.start_all();
    copy.purge();
    ASSERT_TRUE(run_until([&] { return objects().empty(); }));
    cluster.start(0);
    EXPECT_TRUE(run_until([&] { return ownership(copy) == OwnershipState::CONTESTED; }));
}

TEST_F(Copies, a_restored_cluster_deletes_only_its_own_objects) {
    restore();
    const std::size_t count = objects().size();
    copy.start_all();
    copy.publish(200);
    ASSERT_TRUE(copy.drain());
    copy.expect_readable();
    EXPECT_EQ(copy.status().leader->unadopted.size(), 1U);
    copy.purge();
    ASSERT_TRUE(run_until([&] { return copy.tier().object_count == 0; }));
    world.run_for(seconds(30));
    EXPECT_EQ(objects().size(), count);
    EXPECT_EQ(ownership(cluster), OwnershipState::OWNED);
    cluster.expect_readable();
}

TEST_F(Copies, a_restored_cluster_repairs_an_inherited_object_only_once_it_has_adopted_it) {
    ASSERT_TRUE(cluster.configure(tiered({{SETTING_LOCAL_RETENTION_BYTES, "100000000"}})).ok());
    cluster.publish(300);
    world.run_for(seconds(5));
    copy.published = cluster.published;
    restore();
    cluster.kill(0);
    const ObjectName lost = objects().back();
    ASSERT_GT(lost.first, Sequence(300));
    bucket->remove(lost.text());
    copy.start_all();
    ASSERT_TRUE(copy.configure(tiered()).ok());
    world.run_for(seconds(30));
    EXPECT_EQ(bucket->find(lost.text()), nullptr);
    EXPECT_LT(copy.tier().local_after, lost.first);
    EXPECT_NE(copy.status().leader->missing_object.find("restored"), std::string::npos);
    adopt(copy);
    ASSERT_TRUE(copy.drain());
    copy.expect_readable();
}

TEST_F(Copies, a_restored_cluster_takes_over_the_objects_that_it_adopts) {
    restore();
    const std::size_t count = objects().size();
    cluster.publish(200);
    ASSERT_TRUE(cluster.drain());
    const std::size_t later_count = objects().size();
    cluster.kill(0);
    copy.start_all();
    adopt(copy);
    EXPECT_TRUE(copy.status().leader->unadopted.empty());
    world.run_for(DELETE_DELAY - seconds(1));
    EXPECT_EQ(objects().size(), later_count) << "a later backup may need them";
    ASSERT_TRUE(run_until([&] { return objects().size() == count; }));
    copy.expect_readable();
    copy.purge();
    EXPECT_TRUE(run_until([&] { return copy.catalog().store().predecessors.empty(); }));
    EXPECT_TRUE(objects().empty());
}

TEST_F(Copies, adopted_objects_are_swept_although_no_topic_needs_the_store) {
    restore();
    cluster.kill(0);
    copy.start_all();
    copy.delete_topic();
    ASSERT_TRUE(run_until([&] { return copy.catalog().topics().empty(); }));
    copy.kill(0);
    copy.start(0);
    ASSERT_FALSE(objects().empty());
    adopt(copy);
    EXPECT_TRUE(run_until([&] { return objects().empty(); }));
}

TEST_F(Copies, adopting_the_objects_of_a_running_predecessor_deletes_none) {
    restore();
    copy.start_all();
    adopt(copy);
    copy.purge();
    world.run_for(DELETE_DELAY * 3);
    EXPECT_EQ(ownership(copy), OwnershipState::CONTESTED);
    cluster.expect_readable();
}

TEST(ObjectName, is_parsed_only_in_its_exact_form) {
    const ObjectName name{{std::byte{1}},
                          {TopicId(70'001), PartitionIndex(1023)},
                          Sequence(1),
                          GAP_LAST_MAX,
                          LeaderEpoch(7),
                          UINT64_MAX,
                          12};
    const std::string text = name.text();
    ASSERT_TRUE(ObjectName::parse(text));
    EXPECT_EQ(ObjectName::parse(text)->text(), text);
    for (std::size_t size = 0; size + 1 < text.size(); ++size)
        EXPECT_FALSE(ObjectName::parse(text.substr(0, size))) << size;
    EXPECT_FALSE(ObjectName::parse(text + ".bak"));
    EXPECT_FALSE(ObjectName::parse(claim_name(name.owner, {1, 2})));
    EXPECT_EQ(parse_claim(name.owner, claim_name(name.owner, {1, 2})), (StoreClaim{1, 2}));
    EXPECT_FALSE(parse_claim(name.owner, text));
}

}  // namespace mortar::tier_test
