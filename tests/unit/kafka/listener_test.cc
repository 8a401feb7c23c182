// The listener on three simulated nodes, where time is exact. Node 0 leads.
#include <deque>

#include "core/fiber/deadline.h"
#include "core/kafka/protocol/requests.h"
#include "tests/unit/cluster_world.h"
#include "tests/unit/kafka/batches.h"
#include "tests/unit/kafka/certifying_net.h"

namespace mortar::kafka::listener_test {

using Fields = std::function<void(Writer&)>;

struct Fetched {
    Code code = Code::NONE;
    std::int64_t end = 0;
    std::size_t bytes = 0;
};

struct Joined {
    Code code = Code::NONE;
    std::int32_t generation = 0;
    std::string member_id;
};

class Client {
  public:
    Client(Fiber& fiber, Env env, const std::string& node)
        : fiber_(fiber), conn_(env.net.connect(fiber, node + ":7192", NEVER).value()) {}

    void send(ApiKey key, std::int16_t version, const Fields& fields) {
        ByteVector request;
        Writer out(request);
        out.i16(static_cast<std::int16_t>(key));
        out.i16(version);
        out.i32(++sent_);
        out.string("test");
        fields(out);
        ByteVector frame;
        Writer(frame).bytes(request);
        const ByteSpan part = frame;
        EXPECT_TRUE(conn_->write(fiber_, {&part, 1}, NEVER).ok());
    }
    // It has failed if the connection closed.
    Reader receive() {
        if (!fill(4) || !fill(load_be<std::uint32_t>(buffer_.data()))) buffer_.clear();
        Reader in(buffer_);
        const std::int32_t correlation_id = in.i32();
        EXPECT_TRUE(in.failed() || correlation_id == ++received_);
        return in;
    }

    Code log_in(std::string_view token) {
        send(ApiKey::SASL_HANDSHAKE, 1, [](Writer& out) { out.string("PLAIN"); });
        EXPECT_EQ(receive().i16(), 0);
        send(ApiKey::SASL_AUTHENTICATE, 0, [token](Writer& out) {
            out.bytes(as_byte_span(std::string("\0u\0", 3).append(token)));
        });
        return Code{receive().i16()};
    }
    // The number of partitions of topic t, or -1 if the connection closed.
    std::int32_t use_topic() {
        send(ApiKey::METADATA, 0, write_topic);
        Reader in = receive();
        in.array([&in] { return std::tuple{in.i32(), in.string(), in.i32()}; });
        const std::tuple topic{in.i32(), in.i16(), in.string(), in.i32()};
        return in.failed() ? -1 : std::get<3>(topic);
    }
    void send_produce(std::size_t value_bytes, std::int32_t partition = 0) {
        send(ApiKey::PRODUCE, 3, [&](Writer& out) {
            out.nullable_string(std::nullopt);
            out.i16(1);
            out.i32(30'000);
            write_topic(out);
            out.count(1);
            out.i32(partition);
            out.bytes(testing::batch_of(
                {{1, std::nullopt, as_byte_span(std::string(value_bytes, 'v'))}}));
        });
    }
    // One request with a batch for each size, and null for 0. Nothing if the connection closed.
    std::vector<Code> produce_all(const std::vector<std::size_t>& sizes,
                                  std::size_t missing_count = 0) {
        send(ApiKey::PRODUCE, 3, [&](Writer& out) {
            out.nullable_string(std::nullopt);
            out.i16(1);
            out.i32(30'000);
            write_topic(out);
            out.count(sizes.size() + missing_count);
            for (const std::size_t size : sizes) {
                out.i32(0);
                const std::string value(size, 'v');
                size == 0 ? out.i32(-1)
                          : out.bytes(testing::batch_of({{1, std::nullopt, as_byte_span(value)}}));
            }
            out.i8(0);  // trailing bytes are ignored
        });
        Reader in = receive();
        (void)std::tuple{in.i32(), in.string()};
        return in.array([&in] {
            return std::get<Code>(std::tuple{in.i32(), Code{in.i16()}, in.i64(), in.i64()});
        });
    }
    std::pair<Code, std::int64_t> produced() {
        Reader in = receive();
        const std::tuple fields{in.i32(), in.string(),    in.i32(),
                                in.i32(), Code{in.i16()}, in.i64()};
        EXPECT_FALSE(in.failed());
        return {std::get<Code>(fields), std::get<std::int64_t>(fields)};
    }
    void send_fetch(std::int64_t offset, std::int32_t bytes_min, std::int32_t partition_count = 1,
                    std::int32_t bytes_max = INT32_MAX) {
        send(ApiKey::FETCH, 4, [&](Writer& out) {
            for (const std::int32_t field : {-1, 20'000, bytes_min, bytes_max})
                out.i32(field);
            out.i8(0);
            write_topic(out);
            out.i32(partition_count);
            for (std::int32_t index = 0; index < partition_count; ++index) {
                out.i32(index);
                out.i64(offset);
                out.i32(bytes_max);
            }
        });
    }
    std::vector<Fetched> fetched() {
        Reader in = receive();
        (void)std::tuple{in.i32(), in.i32(), in.string()};
        return in.array([&in] {
            const std::tuple fields{in.i32(), Code{in.i16()}, in.i64(),
                                    in.i64(), in.i32(),       in.bytes()};
            return Fetched{std::get<Code>(fields), std::get<2>(fields),
                           std::get<ByteSpan>(fields).size()};
        });
    }
    Code commit(std::string_view group, std::int32_t partition = 0,
                std::size_t metadata_bytes = 0) {
        send(ApiKey::OFFSET_COMMIT, 5, [&](Writer& out) {
            out.string(group);
            out.i32(-1);
            out.string("");
            write_topic(out);
            out.count(1);
            out.i32(partition);
            out.i64(7);
            out.string(std::string(metadata_bytes, 'm'));
        });
        Reader in = receive();
        const std::tuple fields{in.i32(), in.i32(), in.string(),
                                in.i32(), in.i32(), Code{in.i16()}};
        EXPECT_FALSE(in.failed());
        return std::get<Code>(fields);
    }
    void send_join(std::string_view group, std::string_view member_id = "") {
        send(ApiKey::JOIN_GROUP, 0, [&](Writer& out) {
            out.string(group);
            out.i32(1'800'000);  // session and rebalance timeout
            out.string(member_id);
            out.string("test");
            out.count(1);
            out.string("p");
            out.bytes({});
        });
    }
    Joined joined() {
        Reader in = receive();
        const std::tuple fields{Code{in.i16()}, in.i32(), in.string(), in.string(), in.string()};
        EXPECT_FALSE(in.failed());
        return {std::get<0>(fields), std::get<1>(fields), std::string(std::get<4>(fields))};
    }
    void send_sync(std::string_view group, const Joined& member) {
        send(ApiKey::SYNC_GROUP, 0, [&](Writer& out) {
            out.string(group);
            out.i32(member.generation);
            out.string(member.member_id);
            out.count(0);
        });
    }
    Code synced() {
        Reader in = receive();
        EXPECT_FALSE(in.failed());
        return Code{in.i16()};
    }
    // Each is followed by a space.
    std::string groups() {
        send(ApiKey::LIST_GROUPS, 0, [](Writer&) {});
        Reader in = receive();
        EXPECT_EQ(in.i16(), 0);
        std::string names;
        for (const auto& group : in.array([&in] { return std::pair{in.string(), in.string()}; }))
            names.append(group.first).append(" ");
        EXPECT_FALSE(in.failed());
        return names;
    }
    void send_deletion() {
        send(ApiKey::DELETE_TOPICS, 0, [](Writer& out) {
            write_topic(out);
            out.i32(1000);
        });
    }
    void replace_topic() {
        send_deletion();
        EXPECT_FALSE(receive().failed());
        EXPECT_EQ(use_topic(), 4);
    }
    // Of partition 0.
    std::int64_t end_of_epoch(std::int32_t wanted) {
        send(ApiKey::OFFSET_FOR_LEADER_EPOCH, 2, [wanted](Writer& out) {
            write_topic(out);
            out.count(1);
            for (const std::int32_t field : {0, -1, wanted})
                out.i32(field);
        });
        Reader in = receive();
        (void)std::tuple{in.i32(), in.i32(), in.string(), in.i32(), in.i16(), in.i32(), in.i32()};
        return in.i64();
    }
    Code replace_settings() {
        send(ApiKey::ALTER_CONFIGS, 0, [](Writer& out) {
            out.count(1);
            out.i8(2);  // a topic
            out.string("t");
            out.count(0);
            out.i8(0);
        });
        Reader in = receive();
        return std::get<Code>(std::tuple{in.i32(), in.i32(), Code{in.i16()}});
    }
    // For every operation on topic t.
    Code add_acl(const std::string& user, bool is_denial) {
        send(ApiKey::CREATE_ACLS, 1, [&](Writer& out) {
            out.count(1);
            out.i8(2);  // a topic
            out.string("t");
            out.i8(3);  // literal
            out.string("User:" + user);
            out.string("*");
            out.i8(2);  // all operations
            out.i8(is_denial ? 2 : 3);
        });
        Reader in = receive();
        const std::tuple fields{in.i32(), in.i32(), Code{in.i16()}};
        EXPECT_FALSE(in.failed());
        return std::get<Code>(fields);
    }

  private:
    static void write_topic(Writer& out) {
        out.count(1);
        out.string("t");
    }
    bool fill(std::size_t size) {
        buffer_.resize(size);
        for (MutableByteSpan rest = buffer_; !rest.empty();) {
            const Result<std::size_t> count = conn_->read(fiber_, rest, NEVER);
            if (!count.ok() || *count == 0) return false;
            rest = rest.subspan(*count);
        }
        return true;
    }

    Fiber& fiber_;
    std::unique_ptr<Conn> conn_;
    std::int32_t sent_ = 0;
    std::int32_t received_ = 0;
    ByteVector buffer_;
};

class KafkaListener : public testing::ClusterWorld {
  protected:
    explicit KafkaListener(std::uint32_t retention_minutes = 0) {
        configure = [retention_minutes](std::size_t, Config& config) {
            config.kafka_offsets_retention_minutes = retention_minutes;
            config.listen_kafka = "0.0.0.0:7192";
            config.memory_max_bytes = 512U << 20;
        };
        for (std::size_t i = 0; i < nodes.size(); ++i) {
            kill(i);
            restart(i);
        }
        world.run_for(seconds(5));
    }

    // Afterwards topic t exists, with four partitions.
    Client connect(Fiber& fiber, std::size_t node = 0) {
        Client client(fiber, app.env(), name(node));
        EXPECT_EQ(client.log_in(testing::TOKEN), Code::NONE);
        EXPECT_EQ(client.use_topic(), 4);
        return client;
    }
    void pause(Fiber& fiber, Duration time) {
        EXPECT_TRUE(app.scheduler().sleep_until(fiber, deadline_after(app.env().clock, time)).ok());
    }
    std::vector<sim::PathFaultId> cut_off(std::size_t node) {
        sim::PathFault blocked;
        blocked.is_blocked = true;
        std::vector<sim::PathFaultId> faults;
        for (const sim::SimNode* other : nodes) {
            if (other == nodes.at(node)) continue;
            faults.push_back(world.network().break_path(*nodes.at(node), *other, blocked));
            faults.push_back(world.network().break_path(*other, *nodes.at(node), blocked));
        }
        return faults;
    }
    void run(
        const std::function<void(Fiber&)>& script,
        const std::function<void()>& after_a_second = [] {}) {
        bool is_done = false;
        app.scheduler().spawn("test", [&](Fiber& fiber) {
            script(fiber);
            is_done = true;
        });
        world.run_for(seconds(1));
        after_a_second();
        EXPECT_TRUE(run_until([&] { return is_done; }, patience));
        app.kill();
    }

    Duration patience = seconds(12);  // well within the 20 s that a fetch may wait
    sim::SimNode& app = world.add_node("app");
};

// Node 1 is a follower.
class KafkaCertificateLogin : public KafkaListener {
  protected:
    KafkaCertificateLogin() {
        configure = [base = configure](std::size_t node, Config& config) {
            base(node, config);
            config.kafka_super_users = {"admin"};
        };
        kafka_net = [this](std::size_t node) {
            return &nets.emplace_back(nodes.at(node)->env().net, certificates);
        };
        for (std::size_t i = 0; i < nodes.size(); ++i) {
            kill(i);
            restart(i);
        }
        EXPECT_TRUE(run_until([this] { return leader_of(1) == NodeId(0); }, seconds(60)));
        world.run_for(seconds(5));
    }

    Client connect_as(Fiber& fiber, const std::string& user, std::size_t node = 1) {
        certificates.next = {true, user};
        Client client(fiber, app.env(), name(node));
        pause(fiber, milliseconds(100));
        return client;
    }

    testing::ClientCertificates certificates;
    std::deque<testing::CertifyingNet> nets;
};

TEST_F(KafkaCertificateLogin, gives_the_rights_of_its_user) {
    run([&](Fiber& fiber) {
        EXPECT_EQ(connect_as(fiber, "stranger").use_topic(), 0);
        EXPECT_EQ(brokers[0]->catalog().find_topic("t"), nullptr);
        EXPECT_EQ(connect_as(fiber, "admin").use_topic(), 4);
    });
}

TEST_F(KafkaCertificateLogin, the_leader_checks_the_user_of_a_forwarded_change) {
    run([&](Fiber& fiber) {
        Client admin = connect_as(fiber, "admin", 0);
        ASSERT_EQ(admin.use_topic(), 4);
        ASSERT_EQ(admin.add_acl("owner", false), Code::NONE);
        Client owner = connect_as(fiber, "owner");
        sim::PathFault slow;
        slow.latency = milliseconds(200);
        world.network().break_path(*nodes[1], *nodes[0], slow);
        // The follower's audit line shows that it has allowed the deletion.
        const std::size_t started_count = count_lines("started");
        owner.send_deletion();
        while (count_lines("started") == started_count)
            pause(fiber, milliseconds(1));
        ASSERT_EQ(admin.add_acl("owner", true), Code::NONE);
        pause(fiber, seconds(2));
        EXPECT_NE(brokers[0]->catalog().find_topic("t"), nullptr);
    });
}

TEST_F(KafkaCertificateLogin, sasl_replaces_the_user_of_the_certificate) {
    run([&](Fiber& fiber) {
        Client client = connect_as(fiber, "stranger");
        EXPECT_EQ(client.log_in(testing::TOKEN), Code::NONE);
        EXPECT_EQ(client.use_topic(), 4);
    });
}

TEST_F(KafkaCertificateLogin, a_connection_ends_when_its_authority_is_removed) {
    run([&](Fiber& fiber) {
        Client client = connect_as(fiber, "admin");
        brokers[1]->end_untrusted_connections();
        EXPECT_EQ(client.use_topic(), 4);
        certificates.are_trusted = false;
        brokers[1]->end_untrusted_connections();
        EXPECT_TRUE(client.receive().failed());
    });
    EXPECT_EQ(count_lines("the authority of its certificate was removed"), 1U);
}

TEST_F(KafkaListener, a_follower_creates_a_topic_and_refers_producers_to_the_leader) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber, 1);
        client.send_produce(1);
        EXPECT_EQ(client.produced().first, Code::NOT_LEADER_OR_FOLLOWER);
    });
}

TEST_F(KafkaListener, a_topic_keeps_its_salt_and_its_successor_gets_another) {
    run([&](Fiber& fiber) {
        const auto salt = [this] { return brokers[0]->catalog().find_topic("t")->id_salt; };
        Client client = connect(fiber);
        const IdSalt first = salt();
        EXPECT_NE(first, 0U);
        EXPECT_EQ(client.replace_settings(), Code::NONE);
        EXPECT_EQ(salt(), first);
        client.replace_topic();
        EXPECT_NE(salt(), first);
        EXPECT_NE(salt(), 0U);
    });
}

TEST_F(KafkaListener, epoch_0_is_the_first_one_of_each_topic) {
    run([&](Fiber& fiber) { connect(fiber); });
    for (std::size_t i = 0; i < nodes.size(); ++i) {
        kill(i);
        restart(i);
    }
    world.run_for(seconds(10));
    app.restart();
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        client.replace_topic();
        EXPECT_GT(brokers[0]->catalog().find_topic("t")->created_epoch, LeaderEpoch(1));
        client.send_produce(1);
        EXPECT_EQ(client.produced().first, Code::NONE);
        EXPECT_EQ(client.end_of_epoch(0), 1);
    });
}

TEST_F(KafkaListener, responds_in_order_and_then_closes_on_a_malformed_request) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        for (const std::int32_t partition : {0, 4, 0})
            client.send_produce(1, partition);
        client.send(ApiKey::FETCH, 4, [](Writer& out) { out.i8(0); });
        EXPECT_EQ(client.produced(), std::pair(Code::NONE, 0L));
        EXPECT_EQ(client.produced(), std::pair(Code::UNKNOWN_TOPIC_OR_PARTITION, -1L));
        EXPECT_EQ(client.produced(), std::pair(Code::NONE, 1L));
        EXPECT_TRUE(client.receive().failed());
    });
    EXPECT_EQ(count_lines("API key 1 version 4 is malformed"), 1U);
}

TEST_F(KafkaListener, serves_a_request_above_16_mib_batch_by_batch) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        const Code of_null = client.produce_all({0}).at(0);
        EXPECT_EQ(
            client.produce_all({10, 17U << 20, 0, 300'000, 10}),
            (std::vector{Code::NONE, Code::MESSAGE_TOO_LARGE, of_null, Code::NONE, Code::NONE}));
        client.send_produce(1);
        EXPECT_EQ(client.produced(), std::pair(Code::NONE, 3L));
        EXPECT_TRUE(client.produce_all({17U << 20}, 1).empty());
    });
    EXPECT_EQ(count_lines("a Produce request is malformed"), 1U);
}

TEST_F(KafkaListener, a_leader_that_is_cut_off_does_not_keep_a_producer_until_its_timeout) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        pause(fiber, seconds(1));
        cut_off(0);
        const MonoTime began_at = world.now();
        client.send_produce(1);
        EXPECT_EQ(client.produced().first, Code::NOT_LEADER_OR_FOLLOWER);
        EXPECT_EQ((world.now() - began_at).to_ms() / 1000, 1) << "when the leader steps down";
    });
}

TEST_F(KafkaListener, serves_nothing_without_the_token) {
    run([&](Fiber& fiber) {
        EXPECT_EQ(Client(fiber, app.env(), name(0)).use_topic(), -1);
        Client client(fiber, app.env(), name(1));
        EXPECT_EQ(client.log_in("mqn_unknown"), Code::SASL_AUTHENTICATION_FAILED);
        EXPECT_TRUE(client.receive().failed());
    });
    EXPECT_EQ(brokers[0]->catalog().find_topic("t"), nullptr);
}

TEST_F(KafkaListener, a_fetch_waits_until_commits_bring_its_minimum) {
    run([&](Fiber& fiber) {
        Client consumer = connect(fiber);
        Client producer = connect(fiber);
        consumer.send_fetch(0, 1500, 4);
        for (const std::int32_t partition : {3, 1, 2}) {
            pause(fiber, seconds(1));
            producer.send_produce(1000, partition);
        }
        std::vector<std::size_t> kilobytes;
        for (const Fetched& partition : consumer.fetched())
            kilobytes.push_back(partition.bytes / 1000);
        EXPECT_EQ(kilobytes, (std::vector<std::size_t>{0, 1, 0, 1}));
    });
}

TEST_F(KafkaListener, a_backlog_in_one_partition_does_not_starve_the_next) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        for (int i = 0; i < 20; ++i) {
            client.send_produce(500'000, i / 19);
            EXPECT_EQ(client.produced().first, Code::NONE);
        }
        client.send_fetch(0, 1, 2);
        EXPECT_GT(client.fetched().at(1).bytes, 500'000U);
        client.send_fetch(0, 1, 2, 10);
        const std::vector<Fetched> limited = client.fetched();
        EXPECT_EQ(limited.at(0).bytes / 500'000, 1U);
        EXPECT_EQ(limited.at(1).bytes, 0U);
        client.send_fetch(20, 1);
        EXPECT_EQ(client.fetched().at(0).code, Code::OFFSET_OUT_OF_RANGE);
    });
}

TEST_F(KafkaListener, a_leader_without_a_majority_acknowledges_nothing_and_ends_its_fetches) {
    const auto script = [&](Fiber& fiber) {
        Client consumer = connect(fiber);
        Client producer = connect(fiber);
        consumer.send_fetch(0, 1);
        pause(fiber, seconds(1));
        producer.send_produce(1);
        EXPECT_NE(producer.produced().first, Code::NONE);
        EXPECT_EQ(consumer.fetched().at(0).code, Code::NOT_LEADER_OR_FOLLOWER);
    };
    run(script, [this] {
        kill(1);
        kill(2);
    });
}

TEST_F(KafkaListener, groups_go_on_while_full_disks_stop_producers) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        for (sim::SimNode* node : nodes)
            node->disk().faults().capacity_bytes = 250U << 20;
        pause(fiber, seconds(3));
        client.send_produce(1);
        EXPECT_EQ(client.produced().first, Code::KAFKA_STORAGE_ERROR);
        EXPECT_EQ(client.commit("g"), Code::NONE);
    });
}

TEST_F(KafkaListener, abandoned_groups_leave_memory_for_those_that_exist) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        Code code = client.commit("old");
        for (int i = 0; i < 600 && code == Code::NONE; ++i)
            code = client.commit(std::string(30'000, 'g') + std::to_string(i));
        EXPECT_EQ(code, Code::INVALID_COMMIT_OFFSET_SIZE);
        EXPECT_EQ(client.commit("old", 1), Code::NONE);
    });
    EXPECT_EQ(count_lines("kafka_groups_full"), 1U);
}

TEST_F(KafkaListener, deleting_a_topic_frees_its_offsets_and_then_their_groups) {
    patience = seconds(800);
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        Code code = Code::NONE;
        for (int i = 0; i < 12'000 && code == Code::NONE; ++i)
            code = client.commit(std::to_string(i / 4), i % 4, 4096);
        EXPECT_EQ(code, Code::INVALID_COMMIT_OFFSET_SIZE);
        client.replace_topic();
        pause(fiber, seconds(60));
        EXPECT_EQ(client.commit("new"), Code::NONE);
        pause(fiber, seconds(610));
        EXPECT_EQ(connect(fiber).groups(), "new ");
    });
}

class KafkaExpiry : public KafkaListener {
  protected:
    KafkaExpiry() : KafkaListener(1) { patience = seconds(400); }
};

TEST_F(KafkaExpiry, counts_from_the_last_commit_and_spares_groups_with_members) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        EXPECT_EQ(client.commit("joined"), Code::NONE);
        client.send_join("joined");
        client.send_sync("joined", client.joined());
        EXPECT_EQ(client.synced(), Code::NONE);
        for (const char* group : {"abandoned", "committing"})
            EXPECT_EQ(client.commit(group), Code::NONE);
        nodes[0]->clock().set_wall_offset(seconds(86'400));
        pause(fiber, seconds(58));
        EXPECT_EQ(client.groups(), "abandoned committing joined ");
        EXPECT_EQ(client.commit("committing"), Code::NONE);
        pause(fiber, seconds(58));
        EXPECT_EQ(client.groups(), "committing joined ");
        pause(fiber, seconds(4));
        EXPECT_EQ(client.groups(), "joined ");
        cut_off(0);
        pause(fiber, seconds(10));
        EXPECT_EQ(connect(fiber, 1).groups(), "joined ");
    });
    EXPECT_EQ(count_lines("kafka_group_expired"), 2U);
}

TEST_F(KafkaExpiry, starts_again_after_an_outage) {
    run([&](Fiber& fiber) {
        EXPECT_EQ(connect(fiber).commit("g"), Code::NONE);
        cut_off(2);
        const std::vector<sim::PathFaultId> faults = cut_off(1);
        pause(fiber, seconds(70));
        for (const sim::PathFaultId fault : faults)
            world.network().heal_path(fault);
        pause(fiber, seconds(55));
        Client client = connect(fiber);
        EXPECT_EQ(client.groups(), "g ");
        pause(fiber, seconds(30));
        EXPECT_EQ(client.groups(), "");
    });
}

TEST_F(KafkaListener, an_empty_group_waits_three_seconds_after_each_new_member) {
    run([&](Fiber& fiber) {
        std::array members{connect(fiber), connect(fiber), connect(fiber)};
        const MonoTime began_at = world.now();
        for (Client& member : members) {
            member.send_join("g");
            pause(fiber, seconds(2));
        }
        std::vector<std::string> ids;
        for (Client& member : members) {
            const Joined joined = member.joined();
            EXPECT_EQ(joined.generation, 1);
            ids.push_back(joined.member_id);
        }
        EXPECT_EQ((world.now() - began_at).to_ms() / 1000, 7);

        // Later rebalances wait only for the members.
        Client late = connect(fiber);
        late.send_join("g");
        pause(fiber, seconds(1));
        for (std::size_t i = 0; i < members.size(); ++i)
            members.at(i).send_join("g", ids[i]);
        EXPECT_EQ(late.joined().generation, 2);
        EXPECT_EQ((world.now() - began_at).to_ms() / 1000, 8);
    });
}

TEST_F(KafkaListener, a_leader_that_is_cut_off_responds_to_waiting_joins_and_syncs) {
    patience = patience + seconds(9);  // the initial delays of three groups
    run([&](Fiber& fiber) {
        Client first = connect(fiber);
        Client joining = connect(fiber);
        Client syncing = connect(fiber);
        // One waits for the first member to join again, and one for its assignment.
        first.send_join("a");
        EXPECT_EQ(first.joined().code, Code::NONE);
        joining.send_join("a");
        first.send_join("b");
        const std::string first_id = first.joined().member_id;
        syncing.send_join("b");
        pause(fiber, seconds(1));
        first.send_join("b", first_id);
        EXPECT_EQ(first.joined().generation, 2);
        syncing.send_sync("b", syncing.joined());
        first.send_join("c");
        const Joined alone = first.joined();
        pause(fiber, seconds(1));
        cut_off(0);
        // This one waits for its assignment to be stored.
        first.send_sync("c", alone);
        EXPECT_EQ(joining.joined().code, Code::NOT_COORDINATOR);
        EXPECT_EQ(syncing.synced(), Code::NOT_COORDINATOR);
        EXPECT_NE(first.synced(), Code::NONE);
    });
}

TEST_F(KafkaListener, a_fetch_stops_reading_records_that_do_not_fit) {
    run([&](Fiber& fiber) {
        Client client = connect(fiber);
        std::int32_t partition = 0;
        for (const std::size_t bytes : {10U, 500'000U, 10U}) {
            client.send_produce(bytes, partition++);
            EXPECT_EQ(client.produced().first, Code::NONE);
        }
        pause(fiber, seconds(1));
        client.send_fetch(0, 1, 3, 100'000);
        const std::vector<Fetched> fetched = client.fetched();
        EXPECT_GT(fetched.at(0).bytes, 0U);
        EXPECT_EQ(fetched.at(1).bytes + fetched.at(2).bytes, 0U);
    });
}

TEST_F(KafkaListener, nodes_that_advertise_the_same_address_say_so) {
    configure = [](std::size_t, Config& config) {
        config.listen_kafka = "0.0.0.0:7192";
        config.advertise_kafka = "n0:7192";
    };
    kill(1);
    restart(1);
    EXPECT_TRUE(run_until([this] { return count_lines("kafka_address_shared") == 2; }, seconds(5)));
}

TEST_F(KafkaListener, a_waiting_fetch_does_not_delay_a_stop) {
    const auto script = [&](Fiber& fiber) {
        Client consumer = connect(fiber);
        consumer.send_fetch(0, 1);
        EXPECT_EQ(consumer.fetched().at(0).code, Code::NOT_LEADER_OR_FOLLOWER);
        EXPECT_TRUE(consumer.receive().failed());
    };
    run(script, [this] { brokers[0]->stop(); });
    EXPECT_TRUE(run_until([this] { return count_lines("stopped") == 1; }, seconds(3)));
}

}  // namespace mortar::kafka::listener_test
