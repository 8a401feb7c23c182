// The sweep, and who may delete: the cluster, its clones, and clusters that were restored from it.
#include "core/backup/copier.h"
#include "core/backup/restore.h"
#include "core/tier/need_list.h"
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
    cluster.adjust = [](BrokerOptions& options) { options.tier.sweep_interval = seconds(1); };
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
    // A sweep that is under way may have listed the objects already.
    const std::uint64_t sweep_count = cluster.status().leader->sweep_count;
    ASSERT_TRUE(run_until([&] { return cluster.status().leader->sweep_count > sweep_count + 1; }));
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

class Needs : public TierTest {
  protected:
    void SetUp() override {
        begin();
        cluster.publish(300);
        ASSERT_TRUE(cluster.drain());
        world.run_for(OWNERSHIP_INTERVAL * 2);
    }
    void restart_all() {
        for (std::size_t node = 0; node < 3; ++node)
            cluster.kill(node);
        cluster.start_all();
    }
    // As containers whose host has restarted.
    void restart_all_with_other_exact_sites() {
        cluster.adjust = [](BrokerOptions& options) {
            options.find_store_site = [site = options.find_store_site()] {
                return peer::StoreSite{~site.exact, site.home};
            };
        };
        restart_all();
    }
    bool empties_within(Duration limit) {
        return run_until([&] { return objects().empty(); }, limit);
    }
};

TEST_F(Needs, an_election_delays_no_deletion) {
    for (int i = 0; i < 4; ++i) {
        const std::size_t leader = cluster.leader();
        cluster.kill(leader);
        world.run_for(seconds(5));
        cluster.start(leader);
        world.run_for(seconds(5));
    }
    // The list of a leader that stays away is recognized by its term alone.
    cluster.kill(cluster.leader());
    world.run_for(seconds(5));
    cluster.delete_topic();
    EXPECT_TRUE(empties_within(DELETE_DELAY + seconds(5)));
    EXPECT_LE(bucket->objects().size(), 2U);
}

TEST_F(Needs, a_restart_of_all_nodes_delays_no_deletion) {
    ASSERT_EQ(cluster.leader(), 0U);
    cluster.kill(0);
    world.run_for(seconds(10));
    cluster.start(0);
    restart_all();
    cluster.delete_topic();
    EXPECT_TRUE(empties_within(DELETE_DELAY + seconds(5)));
    EXPECT_LE(bucket->objects().size(), 2U);
}

TEST_F(Needs, the_list_of_a_leader_that_never_returns_from_a_restart_of_all_nodes_expires) {
    const std::size_t leader = cluster.leader();
    restart_all();
    cluster.kill(leader);
    cluster.delete_topic();
    EXPECT_TRUE(empties_within(NEED_LEASE + seconds(10)));
}

TEST_F(Needs, a_list_that_may_be_from_before_a_restart_counts_until_it_expires) {
    restart_all_with_other_exact_sites();
    cluster.delete_topic();
    EXPECT_FALSE(empties_within(NEED_LEASE - seconds(20)));
    EXPECT_EQ(cluster.status().leader->held_partition_count, 1U);
    EXPECT_TRUE(empties_within(seconds(30)));
    EXPECT_TRUE(run_until([&] { return bucket->objects().size() <= 2; }));
}

TEST_F(Needs, an_earlier_list_keeps_no_later_object) {
    const std::size_t count = objects().size();
    restart_all_with_other_exact_sites();
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    cluster.purge();
    world.run_for(DELETE_DELAY * 2);
    EXPECT_EQ(objects().size(), count);
}

TEST_F(Needs, a_corrupt_list_stops_deletions_until_it_expires_and_nothing_else) {
    const NeedListName name{LeaderEpoch(1), 7, cluster.nodes[0]->clock().wall_unix_ms() + 100'000};
    bucket->put(name.text(), std::make_shared<const ByteVector>(10));
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    cluster.delete_topic();
    EXPECT_FALSE(empties_within(DELETE_DELAY * 2));
    EXPECT_TRUE(empties_within(seconds(100)));
}

TEST_F(Needs, a_list_from_a_clock_that_was_far_ahead_counts_for_its_lease) {
    const std::uint64_t written_unix_ms = cluster.nodes[0]->clock().wall_unix_ms() * 2;
    const NeedList list{7,
                        written_unix_ms,
                        1000,
                        {},
                        cluster.catalog().store().directories(),
                        {{objects().front().key, {Sequence(0), Sequence(300)}}}};
    bucket->put(NeedListName{LeaderEpoch(1), 7, written_unix_ms + 100'000}.text(),
                std::make_shared<const ByteVector>(list.encode()));
    cluster.delete_topic();
    EXPECT_FALSE(empties_within(seconds(90)));
    EXPECT_TRUE(empties_within(seconds(20)));
}

TEST_F(Needs, a_full_store_is_emptied_after_a_restart_with_no_deletion_delay) {
    bucket->is_full = true;
    cluster.publish(100);
    cluster.delete_topic();
    cluster.adjust = [](BrokerOptions& options) { options.tier.delete_delay = Duration(); };
    restart_all();
    EXPECT_TRUE(empties_within(seconds(15)));
}

TEST_F(Needs, a_store_that_refuses_deletions_is_reported_only_for_expired_objects) {
    bucket->refuses_deletions = true;
    world.run_for(seconds(30));
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    EXPECT_FALSE(cluster.status().traffic.failing_since);
    EXPECT_EQ(cluster.status().leader->not_deleting, "");
    cluster.delete_topic();
    EXPECT_TRUE(run_until([&] { return cluster.status().leader->not_deleting.contains("403"); }));
    bucket->refuses_deletions = false;
    EXPECT_TRUE(empties_within(seconds(10)));
    EXPECT_TRUE(run_until([&] { return bucket->objects().size() <= 2; }));
    EXPECT_EQ(cluster.status().leader->not_deleting, "");
}

class Copies : public TierTest {
  protected:
    Copies() : TierTest(1) {}

    void SetUp() override {
        begin();
        cluster.publish(300);
        ASSERT_TRUE(cluster.drain());
        copy.nodes[0]->kill();
        copy.published = cluster.published;
    }
    // As a snapshot of a running machine.
    void clone() { copy.nodes[0]->disk().restore(cluster.nodes[0]->disk().image()); }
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

TEST_F(Copies, a_clone_and_its_original_delete_only_what_neither_needs) {
    copy.adjust = [](BrokerOptions& options) { options.tier.delete_delay = Duration(); };
    clone();
    copy.start_all();
    copy.purge();
    copy.publish(200);
    cluster.publish(200);
    ASSERT_TRUE(copy.drain() && cluster.drain());
    world.run_for(NEED_LEASE * 2);
    cluster.expect_readable();
    copy.expect_readable(300);

    // An adoption does not overrule a cluster that still runs.
    adopt(copy);
    world.run_for(seconds(30));
    cluster.expect_readable();

    cluster.purge();
    EXPECT_TRUE(run_until([&] { return objects().front().first > Sequence(300); }));
    copy.expect_readable(300);
    copy.purge();
    EXPECT_TRUE(run_until([&] { return objects().empty(); }));
}

TEST_F(Copies, a_clone_deletes_nothing_of_a_stopped_original_however_long_it_stays_away) {
    copy.adjust = [](BrokerOptions& options) { options.tier.delete_delay = Duration(); };
    clone();
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    cluster.kill(0);
    copy.start_all();
    copy.delete_topic();
    world.run_for(NEED_LEASE * 3);
    cluster.start(0);
    cluster.expect_readable();
}

TEST_F(Copies, a_clone_does_not_empty_a_full_store_of_what_its_original_needs) {
    copy.adjust = [](BrokerOptions& options) { options.tier.delete_delay = Duration(); };
    clone();
    bucket->is_full = true;
    copy.start_all();
    copy.delete_topic();
    world.run_for(NEED_LEASE * 2);
    cluster.expect_readable();
}

TEST_F(Copies, an_adoption_counts_what_only_the_other_cluster_needs) {
    clone();
    const std::size_t shared_count = objects().size();
    cluster.publish(200);
    ASSERT_TRUE(cluster.drain());
    cluster.kill(0);
    copy.start_all();
    const Result<wire::ManageResult> assessed = copy.manage({wire::ManageAction::ASSESS_ADOPTION});
    ASSERT_TRUE(assessed.ok());
    EXPECT_EQ(assessed->removed_count, objects().size() - shared_count);
    EXPECT_EQ(assessed->kept_count, 200U);
    world.run_for(DELETE_DELAY * 2);
    EXPECT_GT(objects().size(), shared_count);
    adopt(copy);
    EXPECT_TRUE(run_until([&] { return objects().size() == shared_count; }));
    copy.expect_readable();
}

TEST_F(Copies, an_original_keeps_only_the_objects_that_a_restored_cluster_has_inherited) {
    restore();
    const std::size_t count = objects().size();
    copy.start_all();
    copy.publish(300);
    ASSERT_TRUE(copy.drain());
    const std::size_t own_count = objects().size() - count;
    cluster.publish(300);
    ASSERT_TRUE(cluster.drain());
    cluster.purge();
    world.run_for(NEED_LEASE * 2);
    copy.expect_readable();
    EXPECT_EQ(objects().size(), count + own_count);
    copy.purge();
    EXPECT_TRUE(run_until([&] { return objects().empty(); }));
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
    cluster.expect_readable();
}

TEST_F(Copies, a_restored_cluster_repairs_an_inherited_object) {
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
    cluster.expect_readable();
}

TEST(NeedList, is_read_back_only_if_it_is_whole) {
    const NeedList list{
        7,
        1000,
        60'000,
        {{9, 8}, {7, 6}},
        {{std::byte{1}}, {std::byte{2}}},
        {{{TopicId(70'001), PartitionIndex(3)}, {Sequence(10), Sequence(30), Sequence(20)}}}};
    const ByteVector bytes = list.encode();
    EXPECT_EQ(NeedList::decode(bytes), list);
    for (std::size_t i = 0; i < bytes.size(); ++i) {
        ByteVector flipped = bytes;
        flipped[i] ^= std::byte{4};
        EXPECT_FALSE(NeedList::decode(flipped)) << i;
        EXPECT_FALSE(NeedList::decode(ByteSpan(bytes).first(i))) << i;
    }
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
