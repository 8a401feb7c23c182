// Archives of clusters whose old messages are in the object store.
#include "core/backup/copier.h"
#include "tests/unit/tier/tier_cluster.h"

namespace mortar::tier_test::backups {
namespace {

using backup::Contents;
using backup::Section;

class TierBackup : public TierTest {
  protected:
    using Between = std::function<void(const Contents&)>;

    void SetUp() override {
        begin();
        cluster.publish(300);
        ASSERT_TRUE(cluster.drain());
    }
    // `between` runs after each section, outside the client's fiber.
    Result<void> back_up(bool includes_objects, const Between& between = nullptr) {
        archive.clear();
        backup::ArchiveWriter writer([this](Fiber&, ByteSpan bytes) -> Result<void> {
            ByteWriter(archive).bytes(bytes);
            return {};
        });
        backup::Copier copier(cluster.client_env(), cluster.link(), seconds(30), writer);
        if (includes_objects) copier.include_objects();
        Result<void> copied;
        while (copied.ok() && !writer.contents().is_complete()) {
            cluster.call([&](Fiber& fiber) { copied = copier.copy_more(fiber); });
            if (between) between(writer.contents());
        }
        cluster.call([&](Fiber& fiber) { EXPECT_TRUE(copier.release(fiber, seconds(30)).ok()); });
        return copied;
    }
    // Fills `named` and `included`.
    Result<Contents> read() {
        named.clear();
        included.clear();
        ByteSpan rest = archive;
        const auto source = [&rest](Fiber&, MutableByteSpan into) -> Result<std::size_t> {
            const std::size_t count = std::min(into.size(), rest.size());
            std::copy_n(rest.begin(), count, into.begin());
            rest = rest.subspan(count);
            return count;
        };
        const auto visit = [this](Fiber&, const Contents& contents, const Contents::Place&, Section,
                                  ByteSpan) -> Result<void> {
            const backup::ArchiveObjects& objects = contents.objects();
            for (const backup::NeededObject& object : objects.named())
                named.insert(object.entry.name);
            if (objects.completed() != nullptr)
                included[objects.last_completed().entry.name] = *objects.completed();
            return {};
        };
        Result<Contents> contents = make_error(ErrorCode::TIMED_OUT);
        cluster.call([&](Fiber& fiber) { contents = backup::read_archive(fiber, source, visit); });
        return contents;
    }
    std::map<std::string, ByteVector> stored() const {
        std::map<std::string, ByteVector> all;
        for (const ObjectName& name : objects())
            all[name.text()] = *bucket->find(name.text())->written;
        return all;
    }
    // Runs the action once, when the first object is due.
    static Between at_first_object(std::function<void()> action) {
        return [action = std::move(action)](const Contents& contents) mutable {
            if (contents.due().section == Section::OBJECT && action) std::exchange(action, {})();
        };
    }

    ByteVector archive;
    std::set<std::string> named;
    std::map<std::string, ByteVector> included;
};

TEST_F(TierBackup, names_only_the_objects_with_retained_messages) {
    const std::vector<ObjectName> all = objects();
    ASSERT_GE(all.size(), 4U);
    cluster.purge({all[1].last.next()});
    cluster.set_outage(sim::StoreOutage::HANGS);
    ASSERT_TRUE(back_up(false).ok());
    const Contents contents = read().value();
    std::set<std::string> expected;
    for (std::size_t i = 2; i < all.size(); ++i)
        expected.insert(all[i].text());
    EXPECT_EQ(named, expected);
    EXPECT_TRUE(included.empty());
    EXPECT_EQ(contents.objects().totals().count, expected.size());
    EXPECT_EQ(contents.manifest().objects,
              (BackupManifest::Objects{"s3://simulated",
                                       static_cast<std::uint64_t>(DELETE_DELAY.to_ms()), false}));
}

TEST_F(TierBackup, includes_every_object_across_a_failover_and_an_outage) {
    const auto disturb = at_first_object([this] {
        cluster.kill(cluster.leader());
        for (sim::SimNode* node : cluster.nodes)
            node->store()->faults() = {.failed = 400, .lost_responses = 200};
    });
    ASSERT_TRUE(back_up(true, disturb).ok());
    ASSERT_TRUE(read().ok());
    EXPECT_EQ(included, stored());
}

TEST_F(TierBackup, keeps_the_objects_that_it_has_yet_to_copy) {
    const std::map<std::string, ByteVector> before = stored();
    const auto purge = at_first_object([this] {
        cluster.purge();
        EXPECT_EQ(cluster.trimmed(), 300U);
        world.run_for(DELETE_DELAY * 2);
    });
    ASSERT_TRUE(back_up(true, purge).ok());
    ASSERT_TRUE(read().ok());
    EXPECT_EQ(included, before);
    EXPECT_TRUE(run_until([this] { return objects().empty(); }));
}

TEST_F(TierBackup, holds_no_later_topic_while_it_copies_objects) {
    const auto purge_later = [this] {
        std::uint64_t removed = 0;
        cluster.call([&](Fiber& fiber) {
            removed = client::manage(fiber, cluster.client_env(), cluster.link(), "later",
                                     {wire::ManageAction::PURGE}, cluster.deadline())
                          ->removed_count;
        });
        return removed;
    };
    cluster.call([this](Fiber& fiber) {
        ASSERT_TRUE(client::create_topic(fiber, cluster.client_env(), cluster.link(), "later", 1,
                                         cluster.deadline())
                        .ok());
        client::Producer producer(cluster.client_env(), cluster.link_options("later"));
        producer.start();
        EXPECT_TRUE(producer.send_async(fiber, "later", {"", "v"}, [](const auto&) {}).ok());
        EXPECT_TRUE(producer.flush(fiber).ok());
        producer.close(fiber);
    });
    std::uint64_t removed = 0;
    ASSERT_TRUE(back_up(true, at_first_object([&] { removed = purge_later(); })).ok());
    EXPECT_EQ(removed, 1U);
    EXPECT_EQ(read()->message_count(), 1U);
}

TEST_F(TierBackup, fails_at_a_bad_object_and_names_it) {
    using Corruption = sim::SimBucket::Corruption;
    const std::string name = objects().at(1).text();
    Rng rng(1);
    for (const Corruption corruption :
         {Corruption::LOST, Corruption::FLIPPED, Corruption::CUT_SHORT}) {
        bucket->corrupt(name, corruption, rng);
        const Result<void> failed = back_up(true);
        ASSERT_FALSE(failed.ok());
        EXPECT_NE(failed.error().detail.find(name), std::string::npos) << failed.error().detail;
        EXPECT_TRUE(read().is(ErrorCode::DAMAGED));
        bucket->restore(name);
    }
}

TEST_F(TierBackup, leaves_out_the_index_of_a_deleted_topic) {
    const auto remove = [this, is_done = false](const Contents&) mutable {
        if (!std::exchange(is_done, true)) cluster.delete_topic();
    };
    ASSERT_TRUE(back_up(true, remove).ok());
    const Contents during = read().value();
    EXPECT_EQ(during.deleted_topics(), std::vector<std::string>{"t"});
    EXPECT_TRUE(during.manifest().catalog.topics().empty());
    ASSERT_FALSE(cluster.catalog().index_topics().empty());
    ASSERT_TRUE(back_up(true).ok());
    const Contents after = read().value();
    EXPECT_TRUE(after.manifest().catalog.topics().empty());
    EXPECT_FALSE(after.manifest().objects);
}

}  // namespace
}  // namespace mortar::tier_test::backups
