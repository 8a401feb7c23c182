// Kafka clients of three whole brokers, whose older records are only in the object store.
#include "io-sim/sim_store.h"
#include "tests/unit/kafka/share_world.h"

namespace mortar::kafka::cold_kafka_test {
namespace {

using share_test::Got;
using share_test::Worker;
using Offsets = std::vector<std::int64_t>;
constexpr std::int8_t COMMITTED_LEVEL = 1;

Offsets offsets_below(std::int64_t end) {
    Offsets offsets;
    for (std::int64_t offset = 0; offset < end; ++offset)
        offsets.push_back(offset);
    return offsets;
}

class ColdKafka : public share_test::ShareWorld {
  protected:
    ColdKafka() {
        // Even its full objects are far below the usual size of a small one.
        tier_options.small_object_bytes = 0;
        configure = [earlier = configure](std::size_t i, Config& config) {
            earlier(i, config);
            config.object_store_object_bytes = 2000;
        };
        for (std::size_t i = 0; i < nodes.size(); ++i) {
            kill(i);
            nodes[i]->restart();
            nodes[i]->set_store(
                std::make_shared<sim::SimStore>(*nodes[i], bucket, milliseconds(50)));
            start(i);
        }
        bucket->observer = [this](const sim::StoreEvent& event) {
            if (event.op == sim::StoreEvent::Op::GET &&
                event.stage == sim::StoreEvent::Stage::SENT &&
                event.name.find("/data/") != std::string::npos)
                ++get_count;
        };
        world.run_for(seconds(5));
    }

    void run_tiered(const std::function<void()>& script, std::int32_t partition_count = 1) {
        run([&] {
            DeleteTopicsRequest deletion;
            deletion.topics = {{"t"}};
            admin->call<DeleteTopicsResponse>(ApiKey::DELETE_TOPICS, deletion);
            create_topic({{"remote.storage.enable", "true"}, {"local.retention.ms", "1000"}},
                         partition_count);
            script();
        });
    }
    Position position(std::int64_t wanted, std::int32_t partition = 0) {
        const ListOffsetsRequest request{{{"t", {{partition, wanted}}}}};
        return admin->call<ListOffsetsResponse>(ApiKey::LIST_OFFSETS, request)
            .topics.at(0)
            .partitions.at(0);
    }
    void wait_until_cold(std::int32_t partition = 0) {
        while (position(-4, partition).offset < position(-1, partition).offset)
            pause(seconds(1));
        pause(seconds(10));
    }
    void set_outage(sim::StoreOutage outage) {
        for (sim::SimNode* node : nodes) {
            if (node->store() != nullptr) node->store()->set_outage(outage);
        }
    }
    std::string first_object() const {
        for (const auto& [name, object] : bucket->objects()) {
            if (name.find("/data/") != std::string::npos) return name;
        }
        return {};
    }

    // One offset for each partition.
    std::vector<FetchResponse::Partition> fetch(const Offsets& from, std::int8_t level = 0) {
        FetchRequest request;
        request.wait_ms_max = 500;
        request.bytes_min = 1;
        request.isolation_level = level;
        request.topics = {{"", {}, topic_id}};
        for (std::size_t i = 0; i < from.size(); ++i)
            request.topics[0].partitions.push_back(
                {static_cast<std::int32_t>(i), from[i], 1 << 20});
        return admin->call<FetchResponse>(ApiKey::FETCH, request).topics.at(0).partitions;
    }
    // As a client does. Returns where it continues.
    static std::int64_t take(const FetchResponse::Partition& got, std::int64_t next,
                             Offsets& offsets) {
        std::set<std::int64_t> aborting;
        auto aborted = got.aborted.begin();
        for (const FramePart& part : got.batches.parts) {
            for (ByteSpan bytes = part.owned; !bytes.empty();) {
                const std::size_t size = 12 + load_be<std::uint32_t>(&bytes[8]);
                const auto base = static_cast<std::int64_t>(load_be<std::uint64_t>(bytes.data()));
                const BatchHead head = head_of(unwrap_batch(bytes.first(size)).value());
                const std::int64_t end = base + head.last_offset_delta + 1;
                for (; aborted != got.aborted.end() && aborted->first_offset < end; ++aborted)
                    aborting.insert(aborted->producer_id);
                const bool is_control = (head.other_attributes & BatchHead::CONTROL) != 0;
                if (is_control) aborting.erase(head.producer_id);
                for (; next < end; ++next) {
                    if (!is_control && !aborting.contains(head.producer_id))
                        offsets.push_back(next);
                }
                bytes = bytes.subspan(size);
            }
        }
        return next;
    }
    Offsets consume(std::int64_t next, std::int8_t level = 0) {
        Offsets offsets;
        for (const std::int64_t end = position(-1).offset; next < end;) {
            const FetchResponse::Partition got = fetch({next}, level).at(0);
            EXPECT_EQ(got.code, Code::NONE);
            if (got.code != Code::NONE) break;
            next = take(got, next, offsets);
        }
        return offsets;
    }
    void produce_batches(int count, std::int32_t partition = 0) {
        for (int i = 0; i < count; ++i)
            produce(5, {.value_bytes = 100, .partition = partition});
    }

    std::shared_ptr<sim::SimBucket> bucket = std::make_shared<sim::SimBucket>();
    std::uint64_t get_count = 0;
};

TEST_F(ColdKafka, read_committed_drops_aborted_records_across_objects_and_the_local_start) {
    run_tiered([&] {
        for (int transaction = 0; transaction < 6; ++transaction) {
            for (int i = 0; i < 5; ++i) {
                produce(3, {.value_bytes = 200, .is_transactional = true});
                produce(1);
            }
            end_transaction(transaction % 3 == 0);
        }
        const Offsets committed = consume(0, COMMITTED_LEVEL);
        ASSERT_EQ(committed.size(), 2U * 20 + 4 * 5);
        const Offsets all = consume(0);
        do {
            EXPECT_EQ(consume(0, COMMITTED_LEVEL), committed);
            pause(milliseconds(500));
        } while (position(-4).offset < position(-1).offset);
        wait_until_cold();
        fail_over();
        EXPECT_EQ(consume(0), all);
        for (const std::int64_t from : all) {
            EXPECT_EQ(consume(from, COMMITTED_LEVEL),
                      Offsets(std::ranges::lower_bound(committed, from), committed.end()));
        }
        EXPECT_GT(get_count, 5U);
    });
}

TEST_F(ColdKafka, a_hanging_store_holds_up_neither_local_partitions_nor_positions) {
    const auto script = [&] {
        produce_batches(10);
        wait_until_cold();
        set_outage(sim::StoreOutage::HANGS);
        produce_batches(1, 1);
        const MonoTime began = world.now();
        const std::vector<FetchResponse::Partition> got = fetch({0, 0});
        EXPECT_LT(world.now() - began, milliseconds(100));
        Offsets offsets;
        EXPECT_EQ(got.at(0).code, Code::NONE);
        EXPECT_EQ(take(got.at(0), 0, offsets), 0);
        EXPECT_EQ(take(got.at(1), 0, offsets), 5);
        for (int i = 0; i < 60; ++i)
            EXPECT_EQ(fetch({0}).at(0).code, Code::NONE);
        EXPECT_EQ(position(-2).offset, 0);
        EXPECT_EQ(position(-2).leader_epoch, position(-1).leader_epoch);
        EXPECT_EQ(position(1).code, Code::REQUEST_TIMED_OUT);
        world.at(world.now() + seconds(8), [&] { set_outage(sim::StoreOutage::NONE); });
        EXPECT_EQ(position(1).offset, 0);
        EXPECT_EQ(consume(0), offsets_below(50));
    };
    run_tiered(script, 2);
}

TEST_F(ColdKafka, the_cold_reads_of_a_fetch_start_together) {
    const auto script = [&] {
        for (std::int32_t partition = 0; partition < 8; ++partition)
            produce_batches(1, partition);
        for (std::int32_t partition = 0; partition < 8; ++partition)
            wait_until_cold(partition);
        get_count = 0;  // The nodes have read the end of each object before it left their disks.
        set_outage(sim::StoreOutage::HANGS);
        fetch(Offsets(8, 0));
        EXPECT_EQ(get_count, 8U);
    };
    run_tiered(script, 8);
}

TEST_F(ColdKafka, a_new_leader_knows_the_epochs_and_times_of_cold_records) {
    run_tiered([&] {
        EXPECT_EQ(position(-5).offset, -1);
        produce_batches(10);
        const std::int32_t first_epoch = position(-1).leader_epoch;
        fail_over();
        const auto between = static_cast<std::int64_t>(app.env().clock.wall_unix_ms());
        produce_batches(10);
        pause(milliseconds(10));
        produce(1);
        wait_until_cold();
        get_count = 0;  // The leader has looked each object up before it freed its disk.
        const OffsetForLeaderEpochRequest request{{{"t", {{0, NO_LEADER_EPOCH, first_epoch}}}}};
        const Position end =
            admin->call<OffsetForLeaderEpochResponse>(ApiKey::OFFSET_FOR_LEADER_EPOCH, request)
                .topics.at(0)
                .partitions.at(0);
        EXPECT_EQ(end.offset, 50);
        EXPECT_EQ(end.leader_epoch, first_epoch);
        EXPECT_EQ(position(-2).leader_epoch, first_epoch);
        EXPECT_EQ(position(-4).offset, 101);
        EXPECT_EQ(position(-5).offset, 100);
        EXPECT_EQ(get_count, 0U);
        EXPECT_EQ(position(between).offset, 50);
        EXPECT_EQ(get_count, 1U);
        EXPECT_EQ(position(-3).offset, 100);
        EXPECT_EQ(get_count, 2U);
    });
}

TEST_F(ColdKafka, a_search_by_time_waits_for_the_store_no_longer_than_its_timeout) {
    run_tiered([&] {
        produce_batches(10);
        wait_until_cold();
        set_outage(sim::StoreOutage::HANGS);
        ListOffsetsRequest request{{{"t", {{0, 1}}}}};
        request.timeout_ms = 2000;
        const MonoTime asked_at = app.env().clock.now();
        const auto response = admin->call<ListOffsetsResponse>(ApiKey::LIST_OFFSETS, request);
        EXPECT_EQ(response.topics.at(0).partitions.at(0).code, Code::REQUEST_TIMED_OUT);
        EXPECT_GE(app.env().clock.now() - asked_at, milliseconds(1900));
        EXPECT_LE(app.env().clock.now() - asked_at, milliseconds(2200));
    });
}

TEST_F(ColdKafka, a_missing_object_is_a_storage_error_and_no_record_is_skipped) {
    run_tiered([&] {
        configure_group({{"share.auto.offset.reset", "earliest"}});
        produce_batches(10);
        wait_until_cold();
        const std::string lost = first_object();
        Rng rng = app.env().rng.stream("test");
        bucket->corrupt(lost, sim::SimBucket::Corruption::LOST, rng);
        Code code = Code::NONE;
        for (int i = 0; i < 5 && code == Code::NONE; ++i)
            code = fetch({0}).at(0).code;
        EXPECT_EQ(code, Code::KAFKA_STORAGE_ERROR);
        Worker worker = join("a");
        const Got refused = worker.fetch();
        EXPECT_EQ(refused.ranges, "");
        EXPECT_NE(refused.code, Code::OFFSET_OUT_OF_RANGE);
        EXPECT_EQ(count_lines("object_unreadable"), 1U);
        bucket->restore(lost);
        pause(seconds(3));
        EXPECT_EQ(consume(0), offsets_below(50));
        EXPECT_EQ(worker.fetch().offsets.at(0), 0);
    });
}

TEST_F(ColdKafka, a_released_record_that_the_store_withholds_does_not_stop_a_share_group) {
    run_tiered([&] {
        configure_group({{"share.auto.offset.reset", "earliest"}});
        produce(1);
        Worker worker = join("a");
        const Got first = worker.fetch();
        EXPECT_EQ(worker.acknowledge(first.all(AcknowledgeType::RELEASE)), Code::NONE);
        wait_until_cold();
        set_outage(sim::StoreOutage::HANGS);
        produce(1);
        Worker later = join("b");
        const auto next_ranges = [&] {
            Got got;
            for (int i = 0; i < 10 && got.offsets.empty(); ++i)
                got = later.fetch();
            return got.ranges;
        };
        EXPECT_EQ(next_ranges(), "1");
        set_outage(sim::StoreOutage::NONE);
        EXPECT_EQ(next_ranges(), "0#2");
    });
}

class WithheldShareRecord : public ColdKafka {
  protected:
    // Offset 0 is ready again, and only the store has it.
    void withhold_released_record() {
        configure_group({{"share.auto.offset.reset", "earliest"}});
        produce(1);
        Worker worker = join("first");
        EXPECT_EQ(worker.acknowledge(worker.fetch().all(AcknowledgeType::RELEASE)), Code::NONE);
        wait_until_cold();
        set_outage(sim::StoreOutage::HANGS);
    }
    Worker join_and_wait(const std::string& member_id) {
        Worker worker = join(member_id);
        worker.wishes.wait_ms_max = 20'000;
        worker.send_fetch();
        return worker;
    }
};

TEST_F(WithheldShareRecord, keeps_no_local_one_from_a_fetch_that_waits_for_it) {
    run_tiered([&] {
        withhold_released_record();
        // This fetch has asked for the block, so it is overdue before the next one has waited long.
        Worker other = join("other");
        other.wishes.wait_ms_max = 1000;
        EXPECT_EQ(other.fetch().ranges, "");
        Worker waiting = join_and_wait("waiting");
        pause(milliseconds(300));
        other.wishes.wait_ms_max = 0;
        EXPECT_EQ(other.fetch().ranges, "");
        const MonoTime before = world.now();
        produce(1);
        EXPECT_EQ(waiting.fetched().ranges, "1");
        EXPECT_LT(world.now(), before + milliseconds(200));
    });
}

TEST_F(WithheldShareRecord, is_put_off_by_a_lone_fetch_although_nothing_else_happens) {
    run_tiered([&] {
        withhold_released_record();
        produce(1);
        const MonoTime before = world.now();
        EXPECT_EQ(join_and_wait("waiting").fetched().ranges, "1");
        EXPECT_LT(world.now(), before + seconds(2));
    });
}

TEST_F(ColdKafka, a_share_group_waits_for_the_store_and_gets_every_record_once) {
    run_tiered([&] {
        configure_group({{"share.auto.offset.reset", "earliest"}});
        produce_batches(20);
        wait_until_cold();
        Worker worker = join("a");
        set_outage(sim::StoreOutage::REFUSES);
        for (int i = 0; i < 10; ++i) {
            const Got got = worker.fetch();
            EXPECT_EQ(got.code, Code::NONE);
            EXPECT_EQ(got.ranges, "");
        }
        set_outage(sim::StoreOutage::NONE);
        worker.wishes.wait_ms_max = 5000;
        Offsets offsets;
        for (Got got = worker.fetch(); !got.offsets.empty(); got = worker.fetch()) {
            EXPECT_EQ(got.ranges.find('#'), std::string::npos);
            offsets.insert(offsets.end(), got.offsets.begin(), got.offsets.end());
            EXPECT_EQ(worker.acknowledge(got.all(AcknowledgeType::ACCEPT)), Code::NONE);
        }
        EXPECT_EQ(offsets, offsets_below(100));
    });
}

}  // namespace
}  // namespace mortar::kafka::cold_kafka_test
