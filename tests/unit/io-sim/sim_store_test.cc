#include "io-sim/sim_store.h"

#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim {
namespace {

class SimStoreTest : public SimFixture {
  protected:
    SimStoreTest() {
        for (SimNode* each : {&node, &other})
            each->set_store(std::make_shared<SimStore>(*each, bucket, milliseconds(20)));
    }

    static ObjectBytes object_of(std::string_view text) {
        const ByteSpan bytes = as_byte_span(text);
        return std::make_shared<const ByteVector>(bytes.begin(), bytes.end());
    }
    static MonoTime soon(SimNode& of) { return of.clock().now() + seconds(1); }

    Result<void> put(const std::string& name, std::string_view text) {
        Result<void> done;
        run_on(node, [&](Fiber& fiber) {
            done = node.env().objects->put(fiber, name, object_of(text), soon(node));
        });
        return done;
    }
    Result<std::string> get(SimNode& reader, const std::string& name,
                            std::optional<ObjectRange> range = {}) {
        Result<ByteVector> bytes = ByteVector();
        run_on(reader, [&](Fiber& fiber) {
            bytes = reader.store()->get(fiber, name, range, soon(reader));
        });
        return text_of(MORTAR_TRY(bytes));
    }

    std::shared_ptr<SimBucket> bucket = std::make_shared<SimBucket>();
    SimNode& node = world.add_node("node");
    SimNode& other = world.add_node("other");
};

TEST_F(SimStoreTest, objects_are_shared_and_outlive_their_writer) {
    ASSERT_TRUE(put("a", "abcdef").ok());
    node.power_loss({});
    EXPECT_EQ(get(other, "a").value(), "abcdef");
    EXPECT_EQ(get(other, "a", ObjectRange{2, 3}).value(), "cde");
    EXPECT_TRUE(get(other, "a", ObjectRange{2, 5}).is(ErrorCode::OBJECT_CORRUPT));
    EXPECT_TRUE(get(other, "b").is(ErrorCode::OBJECT_MISSING));
}

TEST_F(SimStoreTest, a_listing_comes_in_pages_that_may_be_short) {
    std::vector<std::string> expected;
    for (int i = 10; i < 70; ++i)
        bucket->put(expected.emplace_back("p/" + std::to_string(i)), object_of("x"));
    bucket->put("o", object_of("x"));
    bucket->put("q", object_of("x"));
    std::vector<std::string> listed;
    bool has_short_page = false;
    run_on(node, [&](Fiber& fiber) {
        for (ObjectPage page{{}, true}; page.has_more;) {
            page = node.store()
                       ->list(fiber, "p/", listed.empty() ? "" : listed.back(), 9, NEVER)
                       .value();
            has_short_page = has_short_page || (page.has_more && page.objects.size() < 9);
            for (const ListedObject& object : page.objects)
                listed.push_back(object.name);
        }
    });
    EXPECT_EQ(listed, expected);
    EXPECT_TRUE(has_short_page);
}

TEST_F(SimStoreTest, an_outage_strikes_one_node_and_a_put_that_hung_completes_after_its_death) {
    node.store()->set_outage(StoreOutage::HANGS);
    EXPECT_TRUE(put("a", "late").is(ErrorCode::STORE_UNAVAILABLE));
    node.kill();
    world.run_for(seconds(60));
    EXPECT_TRUE(get(other, "a").is(ErrorCode::OBJECT_MISSING));
    node.store()->set_outage(StoreOutage::NONE);
    world.run_for(STORE_LATENESS_MAX + seconds(1));
    EXPECT_EQ(get(other, "a").value(), "late");
}

TEST_F(SimStoreTest, a_refused_or_throttled_put_has_no_effect) {
    node.store()->set_outage(StoreOutage::DENIES);
    EXPECT_TRUE(put("a", "x").is(ErrorCode::PERMISSION_DENIED));
    node.store()->set_outage(StoreOutage::NONE);
    node.store()->faults().throttled = 1000;
    EXPECT_TRUE(put("a", "x").is(ErrorCode::STORE_UNAVAILABLE));
    world.run_for(seconds(60));
    EXPECT_TRUE(bucket->objects().empty());
}

TEST_F(SimStoreTest, a_put_that_fails_may_take_effect) {
    for (std::uint64_t StoreFaults::*rate : {&StoreFaults::lost_responses, &StoreFaults::late}) {
        node.store()->faults() = {};
        node.store()->faults().*rate = 1000;
        bucket->remove("a");
        EXPECT_TRUE(put("a", "x").is(ErrorCode::STORE_UNAVAILABLE));
        world.run_for(STORE_LATENESS_MAX);
        EXPECT_NE(bucket->find("a"), nullptr);
    }
}

TEST_F(SimStoreTest, a_garbled_response_leaves_the_object_intact) {
    ASSERT_TRUE(put("a", "abcdef").ok());
    node.store()->faults().garbled = 1000;
    EXPECT_NE(get(node, "a").value(), "abcdef");
    EXPECT_EQ(get(other, "a").value(), "abcdef");
}

TEST_F(SimStoreTest, corruption_lasts_until_the_object_is_restored) {
    using enum SimBucket::Corruption;
    ASSERT_TRUE(put("a", "abcdef").ok());
    Rng rng(1);
    for (const SimBucket::Corruption corruption : {LOST, FLIPPED, CUT_SHORT}) {
        bucket->corrupt("a", corruption, rng);
        const Result<std::string> read = get(node, "a");
        EXPECT_TRUE(corruption == LOST ? read.is(ErrorCode::OBJECT_MISSING)
                                       : read.value() != "abcdef");
        bucket->restore("a");
        EXPECT_EQ(get(node, "a").value(), "abcdef");
    }
}

TEST_F(SimStoreTest, a_cancel_ends_a_call_that_hangs) {
    node.store()->set_outage(StoreOutage::HANGS);
    Result<void> done;
    const FiberId caller = node.scheduler().spawn(
        "test.caller", [&](Fiber& fiber) { done = node.store()->remove(fiber, "a", NEVER); });
    world.run_for(seconds(1));
    node.scheduler().cancel(caller);
    world.run_for(seconds(1));
    EXPECT_TRUE(done.is(ErrorCode::CANCELLED));
}

}  // namespace
}  // namespace mortar::sim
