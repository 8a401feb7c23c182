#include "nemesis/nemesis.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <set>

#include "tests/unit/io-sim/sim_fixture.h"

namespace mortar::sim::nemesis_test {
namespace {

class NemesisTest : public SimFixture {
  protected:
    FaultParameters parameters{
        MonoTime{} + seconds(1), MonoTime{} + seconds(25), {"broker"}, {"c1", "c2"}};
};

TEST_F(NemesisTest, a_schedule_is_sorted_within_its_span_and_the_same_for_the_same_seed) {
    const auto schedule = plan_faults(all_nemeses(), 5, parameters);
    EXPECT_EQ(schedule, plan_faults(all_nemeses(), 5, parameters));
    EXPECT_NE(schedule, plan_faults(all_nemeses(), 6, parameters));
    EXPECT_TRUE(std::is_sorted(schedule.begin(), schedule.end()));
    for (const Fault& fault : schedule) {
        EXPECT_GE(fault.at, parameters.begin);
        EXPECT_LT(fault.at, parameters.end);
    }
}

TEST_F(NemesisTest, leaving_a_family_out_leaves_the_others_as_they_are) {
    auto all = plan_faults(swarm_nemeses(1), 9, parameters);
    const auto without = plan_faults(
        {&kill_nemesis(), &power_nemesis(), &torn_nemesis(), &pause_nemesis()}, 9, parameters);
    std::erase_if(all, [](const Fault& fault) { return fault.family == "reset"; });
    EXPECT_EQ(all, without);
}

TEST_F(NemesisTest, a_schedule_survives_text) {
    const auto schedule = plan_faults(all_nemeses(), 3, parameters);
    ASSERT_FALSE(schedule.empty());
    const std::string text = "# a comment\n\n" + format_schedule(schedule);
    EXPECT_EQ(parse_schedule(text).value(), schedule);
    EXPECT_EQ(format_fault(parse_fault("1500 kill broker 20 0").value()), "1500 kill broker 20 0");
    for (const char* bad : {"", "x kill broker 1 0", "1 kill broker 1", "1 kill broker 1 0 more",
                            "-1 kill broker 1 0", "1 kill broker -1 0", "1 kill broker 1 0x"}) {
        EXPECT_TRUE(parse_fault(bad).is(ErrorCode::INVALID_ARGUMENT)) << bad;
    }
}

TEST_F(NemesisTest, families_are_parsed_by_name) {
    EXPECT_EQ(format_families(parse_families("kill,power,torn", 1).value()), "kill,power,torn");
    EXPECT_EQ(format_families(parse_families("reset,reset", 1).value()), "reset");
    EXPECT_EQ(format_families(parse_families("none", 1).value()), "none");
    EXPECT_EQ(format_families(parse_families("all", 1).value()), "kill,power,torn,pause,reset");
    EXPECT_EQ(format_families(parse_families("all", 1, 3).value()),
              "kill,power,torn,pause,reset,partition,clock,slow-disk,fsync-fail,disk-full,bitrot,"
              "slow-net,rolling,slow-file,file-fail,blackout,blackout-rot,new-log,wipe,upgrade,"
              "ambush,tail-rot,old-image,block-rot,late-frames,midway");
    for (const Nemesis* nemesis : all_nemeses())
        EXPECT_EQ(parse_families(nemesis->name(), 1).value(), std::vector{nemesis});
    EXPECT_TRUE(parse_families("kill,flood", 1).is(ErrorCode::INVALID_ARGUMENT));
    EXPECT_TRUE(parse_families("", 1).is(ErrorCode::INVALID_ARGUMENT));
}

TEST_F(NemesisTest, swarm_leaves_families_out_but_each_is_often_there_with_enough_faults) {
    std::map<std::string, int> seeds_with;
    std::vector<std::size_t> counts;
    std::set<std::string> sets;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        const auto families = parse_families("swarm", seed).value();
        ASSERT_FALSE(families.empty());
        for (const Nemesis* nemesis : families)
            ++seeds_with[std::string(nemesis->name())];
        sets.insert(format_families(families));
        counts.push_back(plan_faults(families, seed, parameters).size());
    }
    for (const Nemesis* nemesis : swarm_nemeses(1)) {
        EXPECT_GT(seeds_with[std::string(nemesis->name())], 100) << nemesis->name();
        EXPECT_LT(seeds_with[std::string(nemesis->name())], 220) << nemesis->name();
    }
    EXPECT_GT(sets.size(), 25u);
    std::sort(counts.begin(), counts.end());
    EXPECT_GT(counts[counts.size() / 2], 15u);
}

TEST_F(NemesisTest, the_runner_kills_brings_back_and_counts_only_what_broke_something) {
    SimNode& broker = world.add_node("broker");
    std::string story;
    FaultRunner runner(world,
                       {[&](SimNode&) { story += "down "; }, [&](SimNode&) { story += "up "; }});
    runner.schedule(parse_schedule("1000 kill broker 50000 0\n"
                                   "2000 kill broker 50000 0\n"   // dead already
                                   "3000 pause broker 50000 0\n"  // dead already
                                   "4000 power broker 90000 7\n"  // the machine still has power
                                   "5000 torn broker 10 7\n"      // not any more
                                   "6000 reset broker 0 7\n"      // no connection
                                   "200000 torn broker 10 7\n"
                                   "300000 pause broker 1000 0\n")
                        .value());
    world.run_until(MonoTime{} + milliseconds(93));
    EXPECT_FALSE(broker.alive());
    world.run_until(MonoTime{} + milliseconds(94));
    EXPECT_TRUE(broker.alive());
    world.run_until(MonoTime{} + seconds(1));
    EXPECT_EQ(story, "down up down up ");
    EXPECT_EQ(runner.fired(), (std::map<std::string, std::uint64_t>{
                                  {"kill", 1}, {"power", 1}, {"torn", 1}, {"pause", 1}}));
    EXPECT_EQ(runner.fired_count(), 4u);
    EXPECT_EQ(runner.history().size(), 4u);
    EXPECT_EQ(broker.life(), 3u);
}

TEST_F(NemesisTest, reset_breaks_a_connection_of_its_node) {
    SimNode& broker = world.add_node("broker");
    SimNode& client = world.add_node("c1");
    broker.scheduler().spawn("broker", [&](Fiber& fiber) {
        const auto listener = broker.net().listen("0.0.0.0:1").value();
        const auto conn = listener->accept(fiber).value();
        fiber.scheduler().park(fiber, NEVER);
    });
    world.run_for(milliseconds(1));
    FaultRunner runner(world, {});
    bool told = false;
    client.scheduler().spawn("client", [&](Fiber& fiber) {
        const auto conn = client.net().connect(fiber, "broker:1", NEVER).value();
        told = read_some(fiber, *conn, 1).is(ErrorCode::CONNECTION_CLOSED);
    });
    world.run_for(milliseconds(100));
    runner.apply({world.now(), "reset", "broker", {}, 1});
    EXPECT_TRUE(world.network().connections().size() == 1) << "the reset is on its way";
    world.run_for(milliseconds(100));
    EXPECT_TRUE(told);
    EXPECT_EQ(runner.fired().at("reset"), 1u);
}

TEST_F(NemesisTest, swarm_over_several_brokers_draws_every_family_of_the_fault_model) {
    std::map<std::string, int> seeds_with;
    for (std::uint64_t seed = 1; seed <= 300; ++seed) {
        const auto families = parse_families("swarm", seed, 3).value();
        for (const Nemesis* nemesis : families)
            ++seeds_with[std::string(nemesis->name())];
    }
    for (const Nemesis* nemesis : swarm_nemeses(3))
        EXPECT_GT(seeds_with[std::string(nemesis->name())], 100) << nemesis->name();
    EXPECT_EQ(seeds_with.count("wild-clock"), 0u);
    EXPECT_EQ(seeds_with.size(), all_nemeses().size() - store_nemeses().size() - 1);
}

TEST_F(NemesisTest, swarm_may_lead_a_list_and_stays_what_it_was) {
    std::vector<const Nemesis*> families = parse_families("swarm", 7, 3).value();
    families.push_back(find_nemesis("wild-clock"));
    EXPECT_EQ(parse_families("swarm,wild-clock", 7, 3).value(), families);
    for (const char* wrong : {"swarm,", "swarm,swarm", "upgrade,swarm"})
        EXPECT_TRUE(parse_families(wrong, 7, 3).is(ErrorCode::INVALID_ARGUMENT)) << wrong;
}

class ClusterNemesisTest : public SimFixture {
  protected:
    SimNode& b1 = world.add_node("broker1");
    SimNode& b2 = world.add_node("broker2");
    SimNode& b3 = world.add_node("broker3");
    SimNode& c1 = world.add_node("c1");
    std::vector<SimNode*> nodes{&b1, &b2, &b3, &c1};
    SimNode* leading = nullptr;
    SimNode* blank = nullptr;
    std::string story;
    FaultParameters parameters{MonoTime{} + seconds(1),
                               MonoTime{} + seconds(25),
                               {"broker1", "broker2", "broker3"},
                               {"c1"},
                               "broker2"};
    FaultRunner runner{world,
                       {.on_down = [this](SimNode& node) { story += node.name() + " down "; },
                        .on_up = [this](SimNode& node) { story += node.name() + " up "; },
                        .leader = [this] { return leading; },
                        .restart = [this](SimNode& node) { story += node.name() + " restarts "; },
                        .install =
                            [this](SimNode& node, bool is_previous) {
                                story +=
                                    node.name() + (is_previous ? " goes back " : " is upgraded ");
                            },
                        .on_rot =
                            [this](SimNode& node, const std::string& path) {
                                story += node.name() + " rots " + path + " ";
                            },
                        .on_wiped = [this](SimNode& node) { story += node.name() + " wiped "; },
                        .is_blank = [this](SimNode& node) { return &node == blank; },
                        .brokers = {&b1, &b2, &b3}}};

    // "12 21" : broker1 to broker2 and back are blocked; c is the client.
    std::string blocked() {
        static constexpr const char* SHORT[] = {"1", "2", "3", "c"};
        std::string text;
        for (std::size_t from = 0; from < nodes.size(); ++from) {
            for (std::size_t to = 0; to < nodes.size(); ++to) {
                if (!world.network().is_blocked(*nodes[from], *nodes[to])) continue;
                text += std::string(SHORT[from]) + SHORT[to] + " ";
            }
        }
        return text;
    }
    void make_file(SimNode& node, const std::string& folder, const std::string& name,
                   const std::string& text) {
        run_on(node, [&](Fiber& fiber) {
            Disk& disk = node.disk();
            ASSERT_TRUE(disk.make_folders(fiber, folder).ok());
            const auto file = disk.open(fiber, folder + "/" + name, OpenMode::CREATE).value();
            ASSERT_TRUE(write_text(fiber, *file, 0, text).ok());
            ASSERT_TRUE(file->sync_data(fiber).ok());
            ASSERT_TRUE(disk.sync_folder(fiber, folder).ok());
        });
    }
};

TEST_F(ClusterNemesisTest, faults_that_last_are_over_at_the_end_of_the_span) {
    for (std::uint64_t seed = 1; seed <= 40; ++seed) {
        for (const char* family :
             {"partition", "slow-net", "slow-disk", "fsync-fail", "disk-full", "slow-file",
              "file-fail", "blackout", "blackout-rot", "new-log", "late-frames", "midway"}) {
            for (const Fault& fault : plan_faults({find_nemesis(family)}, seed, parameters))
                ASSERT_LE(fault.at + fault.duration, parameters.end) << format_fault(fault);
        }
        for (const Fault& fault : plan_faults({find_nemesis("rolling")}, seed, parameters))
            ASSERT_LT(fault.at + fault.duration * 3, parameters.end) << format_fault(fault);
    }
}

TEST_F(ClusterNemesisTest, each_family_strikes_in_most_runs_and_the_leader_often) {
    std::size_t of_leader = 0;
    std::size_t of_brokers = 0;
    for (const Nemesis* nemesis : swarm_nemeses(3)) {
        std::size_t runs = 0;
        for (std::uint64_t seed = 1; seed <= 50; ++seed) {
            const auto schedule = plan_faults({nemesis}, seed, parameters);
            if (!schedule.empty()) ++runs;
            for (const Fault& fault : schedule) {
                if (fault.node == LEADER_TARGET) ++of_leader;
                if (fault.node.starts_with("broker")) ++of_brokers;
            }
        }
        EXPECT_GE(runs, 45u) << nemesis->name();
    }
    EXPECT_GT(of_leader, of_brokers / 5);
    EXPECT_LT(of_leader, of_brokers);
}

TEST_F(ClusterNemesisTest, blackouts_restart_the_brokers_in_every_order_with_one_late) {
    std::set<std::string> orders;
    for (std::uint64_t seed = 1; seed <= 60; ++seed) {
        std::vector<Fault> outage = plan_faults({find_nemesis("blackout-rot")}, seed, parameters);
        ASSERT_GE(outage.size(), 3u);
        outage.resize(3);
        std::ranges::sort(outage, {}, &Fault::duration);
        for (const Fault& fault : outage) {
            EXPECT_EQ(fault.at, outage[0].at);
            EXPECT_EQ(fault.family, fault.node == parameters.victim ? "blackout-rot" : "blackout");
        }
        const Duration until_end = parameters.end - outage[2].at;
        EXPECT_GE(outage[2].duration, std::min(outage[1].duration + seconds(1), until_end));
        orders.insert(outage[0].node + outage[1].node + outage[2].node);
    }
    EXPECT_EQ(orders.size(), 6u);
}

TEST_F(ClusterNemesisTest, upgrade_installs_the_other_release_and_restarts_one_broker) {
    std::map<std::string, std::uint64_t> installed;
    std::size_t mixed_count = 0;
    const auto schedule = plan_faults({find_nemesis("upgrade")}, 1, parameters);
    for (const Fault& fault : schedule) {
        EXPECT_EQ(fault.draw, installed[fault.node] == 1 ? 2u : 1u) << format_fault(fault);
        installed[fault.node] = fault.draw;
        const auto older = std::count_if(installed.begin(), installed.end(),
                                         [](const auto& at) { return at.second == 1; });
        if (older == 1 || older == 2) ++mixed_count;
    }
    EXPECT_GT(mixed_count, schedule.size() / 2);
    runner.apply({world.now(), "upgrade", "broker3", Duration{}, 1});
    EXPECT_EQ(story, "broker3 goes back broker3 restarts ");
}

TEST_F(ClusterNemesisTest, a_fault_of_the_leader_strikes_who_leads_then_and_says_whom) {
    runner.apply({world.now(), "kill", "leader", milliseconds(1), 0});
    EXPECT_EQ(runner.fired_count(), 0u) << "nobody leads";
    leading = &b3;
    runner.apply({world.now(), "kill", "leader", milliseconds(1), 0});
    EXPECT_EQ(story, "broker3 down ");
    EXPECT_EQ(runner.history().at(0).node, "broker3");
}

TEST_F(ClusterNemesisTest, partitions_come_in_all_shapes_and_heal) {
    std::set<std::string> shapes;
    for (std::uint64_t draw = 1; draw <= 400; ++draw) {
        runner.apply({world.now(), "partition", "broker1", seconds(2), draw});
        shapes.insert(blocked());
        world.run_for(seconds(2));
        EXPECT_EQ(blocked(), "") << draw;
    }
    for (const char* shape : {"12 13 21 31 ",             // alone, and clients reach it
                              "12 13 ", "21 31 ",         // one way
                              "12 13 1c 21 31 c1 ",       // cut off from everybody
                              "1c 21 31 ",                // never: one direction for all
                              "1c c1 ", "1c ", "c1 ",     // from the clients
                              "23 32 ", "23 ", "32 "}) {  // the only one that sees both
        EXPECT_EQ(shapes.contains(shape), std::string_view(shape) != "1c 21 31 ") << shape;
    }
    shapes.clear();
    for (std::uint64_t draw = 1; draw <= 100; ++draw) {
        runner.apply({world.now(), "partition", "c1", milliseconds(500), draw});
        shapes.insert(blocked());
        world.run_for(seconds(2));
    }
    for (const char* shape : {"1c c1 ", "2c ", "c3 ", "1c 2c 3c c1 c2 c3 ", "c1 c2 c3 "})
        EXPECT_TRUE(shapes.contains(shape)) << shape;
}

TEST_F(ClusterNemesisTest, a_flapping_partition_goes_on_and_off_until_its_end) {
    std::size_t flapping = 0;
    for (std::uint64_t draw = 1; draw <= 40; ++draw) {
        runner.apply({world.now(), "partition", "broker1", seconds(10), draw});
        int changes = 0;
        for (bool was_on = true; const int step : std::vector<int>(1000, 10)) {
            world.run_for(milliseconds(step));
            const bool is_on = !blocked().empty();
            changes += is_on != was_on ? 1 : 0;
            was_on = is_on;
        }
        flapping += changes > 5 ? 1 : 0;
        world.run_for(milliseconds(1));
        EXPECT_EQ(blocked(), "");
    }
    EXPECT_GT(flapping, 3u);
    EXPECT_LT(flapping, 25u);
}

TEST_F(ClusterNemesisTest, clocks_drift_within_the_margin_and_wild_ones_beyond) {
    std::int64_t within = 0;
    std::int64_t wild = 0;
    for (std::uint64_t draw = 1; draw <= 50; ++draw) {
        const MonoTime before = b1.clock().now();
        runner.apply({world.now(), "clock", "broker1", {}, draw});
        within = std::max(within, std::abs(b1.clock().drift_ppm()));
        runner.apply({world.now(), "wild-clock", "broker2", {}, draw});
        wild = std::max(wild, std::abs(b2.clock().drift_ppm()));
        EXPECT_EQ(b1.clock().now(), before) << "it never jumps";
    }
    EXPECT_GT(within, 15'000);
    EXPECT_LE(within, 20'000);
    EXPECT_GT(wild, 100'000);
    const std::uint64_t wall = b1.clock().wall_unix_ms();
    for (std::uint64_t draw = 1; b1.clock().wall_unix_ms() == wall; ++draw) {
        ASSERT_LT(draw, 20u);
        runner.apply({world.now(), "clock", "broker1", {}, draw});
    }
}

TEST_F(ClusterNemesisTest, disk_faults_turn_their_knob_and_turn_it_back) {
    std::set<std::string> seen;
    const auto look = [&] {
        const DiskFaults& faults = b1.disk().faults();
        if (faults.slow_factor > 1) seen.insert("slow");
        if (faults.delay_max.ns > 0) seen.insert("delayed");
        if (faults.stalled_until > world.now()) seen.insert("stalled");
        if (faults.sync_error_per_mille > 0)
            seen.insert("sync " + std::to_string(static_cast<int>(faults.failed_sync)));
        if (faults.write_error_per_mille > 0) seen.insert("write");
        if (faults.capacity_bytes == b1.disk().used_bytes()) seen.insert("full");
        if (faults.capacity_bytes < 100'000) seen.insert("nearly full");
    };
    make_file(b1, "a", "f", "some bytes");
    for (std::uint64_t draw = 1; draw <= 40; ++draw) {
        for (const char* family : {"slow-disk", "fsync-fail", "disk-full"})
            runner.apply({world.now(), family, "broker1", milliseconds(100), draw});
        look();
        world.run_for(milliseconds(100));
        const DiskFaults& faults = b1.disk().faults();
        EXPECT_EQ(faults.slow_factor, 1);
        EXPECT_EQ(faults.delay_max, Duration{});
        EXPECT_LE(faults.stalled_until, world.now());
        EXPECT_EQ(faults.sync_error_per_mille + faults.write_error_per_mille, 0u);
        EXPECT_GT(faults.capacity_bytes, 1'000'000u);
    }
    EXPECT_EQ(seen, (std::set<std::string>{"slow", "delayed", "stalled", "sync 0", "sync 1",
                                           "sync 2", "sync 3", "write", "full", "nearly full"}));
}

TEST_F(ClusterNemesisTest,
       rot_strikes_the_victim_only_in_the_older_half_of_a_log_and_in_its_metadata) {
    for (const Fault& fault :
         plan_faults({find_nemesis("bitrot"), find_nemesis("wipe")}, 1, parameters))
        EXPECT_EQ(fault.node, "broker2");
    FaultParameters spared = parameters;
    spared.victim = "";
    EXPECT_TRUE(plan_faults({find_nemesis("bitrot"), find_nemesis("wipe")}, 1, spared).empty());

    runner.apply({world.now(), "bitrot", "broker2", {}, 1});
    EXPECT_EQ(runner.fired_count(), 0u) << "it has no log yet";
    const std::string text = "older and newer!";
    make_file(b2, "topics/1/0", "1.seg", text + std::string(100, '\0'));
    make_file(b2, "topics/1/0", "1.idx", text);
    blank = &b3;
    runner.apply({world.now(), "bitrot", "broker2", {}, 1});
    EXPECT_EQ(runner.fired_count(), 0u) << "broker3 is blank: it may be the only other copy";
    blank = nullptr;
    for (std::uint64_t draw = 1; draw <= 20; ++draw)
        runner.apply({world.now(), "bitrot", "broker2", {}, draw});
    EXPECT_TRUE(story.starts_with("broker2 rots topics/1/0/1.seg ")) << story;
    const std::string rotten = text_of(b2.disk().durable_read("topics/1/0/1.seg").value());
    EXPECT_NE(rotten.substr(0, 8), text.substr(0, 8));
    EXPECT_EQ(rotten.substr(8, 8), text.substr(8));
    EXPECT_EQ(text_of(b2.disk().durable_read("topics/1/0/1.idx").value()), text);

    make_file(b2, "metadata", "log-1.mml", text);
    make_file(b2, "metadata", "durable.mmd", text);
    make_file(b2, "metadata/quarantine/1", "log-1.mml", text);
    for (std::uint64_t draw = 1; draw <= 60; ++draw)
        runner.apply({world.now(), "bitrot", "broker2", {}, draw});
    EXPECT_NE(story.find("broker2 rots metadata/log-1.mml "), std::string::npos) << story;
    const std::string metadata = text_of(b2.disk().durable_read("metadata/log-1.mml").value());
    EXPECT_NE(metadata.substr(8, 8), text.substr(8)) << "its end too";
    EXPECT_EQ(metadata.substr(4, 2), text.substr(4, 2)) << "its version never";
    EXPECT_EQ(text_of(b2.disk().durable_read("metadata/durable.mmd").value()), text);
    EXPECT_EQ(text_of(b2.disk().durable_read("metadata/quarantine/1/log-1.mml").value()), text);
}

TEST_F(ClusterNemesisTest, tail_rot_strikes_the_last_written_byte_of_a_log) {
    make_file(b2, "topics/1/0", "1.seg", "an older segment");
    make_file(b2, "topics/1/0", "2.seg", std::string("the last one: 0\0\0", 17));
    for (std::uint64_t draw = 1; runner.fired_count() == 0; ++draw)
        runner.apply({world.now(), "tail-rot", "broker2", seconds(1), draw});
    EXPECT_EQ(text_of(b2.disk().durable_read("topics/1/0/1.seg").value()), "an older segment");
    EXPECT_EQ(text_of(b2.disk().durable_read("topics/1/0/2.seg").value()),
              std::string("the last one: 1\0\0", 17));
}

TEST_F(ClusterNemesisTest, an_ambush_strikes_once_at_a_moment_of_its_node_and_is_over_in_time) {
    const auto tell_moments = [this](SimNode& node) {
        for (std::string kind = "a"; kind.size() < 500; kind += 'a')
            runner.on_moment(node, {kind});
        world.run_for(milliseconds(10));
    };
    for (std::uint64_t draw = 1; draw <= 5; ++draw) {
        const MonoTime end = world.now() + milliseconds(50);
        runner.apply({world.now(), "ambush", "broker2", milliseconds(50), draw});
        const std::uint64_t before = runner.fired_count();
        tell_moments(b1);
        EXPECT_EQ(runner.fired_count(), before);
        tell_moments(b2);
        EXPECT_EQ(runner.fired().at("ambush"), draw);
        for (const Fault& blow : runner.history())
            EXPECT_LE(blow.at + blow.duration, end);
        world.run_for(seconds(1));
    }
    EXPECT_FALSE(runner.history().empty());
    runner.apply({world.now(), "ambush", "broker2", milliseconds(50), 6});
    world.run_for(seconds(1));
    tell_moments(b2);
    EXPECT_EQ(runner.fired().at("ambush"), 5u);
}

TEST_F(ClusterNemesisTest, an_ambush_prefers_a_rare_moment_to_one_that_differs_only_in_numbers) {
    std::map<std::string, int> struck;
    for (std::uint64_t draw = 1; draw <= 400; ++draw) {
        Ambushes ambushes;
        ambushes.lay(b1, {world.now(), "ambush", "broker1", {}, draw});
        for (int i = 0; i < 100; ++i)
            ASSERT_TRUE(ambushes.spring(b1, {"write", std::to_string(i)}, {&b1}).empty());
        ambushes.lay(b1, {world.now(), "ambush", "broker1", seconds(1), draw});
        for (const char* what : {"write", "cut"})
            struck[what] += !ambushes.spring(b1, {what, "100"}, {&b1}).empty();
    }
    EXPECT_GT(struck["cut"], 25);
    EXPECT_LT(struck["write"], 5);
}

TEST_F(ClusterNemesisTest, no_disk_is_wiped_while_another_broker_is_blank) {
    blank = &b3;
    runner.apply({world.now(), "wipe", "broker2", seconds(1), 0});
    EXPECT_EQ(runner.fired_count(), 0u);
    runner.apply({world.now(), "wipe", "broker3", seconds(1), 0});
    EXPECT_EQ(runner.fired_count(), 1u);
}

TEST_F(ClusterNemesisTest, a_wiped_machine_comes_back_empty_once) {
    make_file(b2, "a", "f", "synced");
    runner.apply({world.now(), "wipe", "broker2", seconds(1), 0});
    EXPECT_EQ(story, "broker2 down ");
    EXPECT_EQ(text_of(b2.disk().durable_read("a/f").value()), "synced")
        << "it was, when it said so";
    world.run_for(seconds(2));
    EXPECT_EQ(story, "broker2 down broker2 wiped broker2 up ");
    EXPECT_TRUE(b2.disk().cached_names("").empty());

    make_file(b2, "a", "f", "synced");
    runner.apply({world.now(), "kill", "broker2", seconds(1), 0});
    world.run_for(seconds(2));
    EXPECT_EQ(text_of(b2.disk().durable_read("a/f").value()), "synced");
}

TEST_F(ClusterNemesisTest, rolling_restarts_each_broker_in_turn) {
    runner.apply({world.now(), "rolling", "broker2", seconds(1), 0});
    world.run_for(milliseconds(500));
    EXPECT_EQ(story, "broker2 restarts ");
    world.run_for(seconds(2));
    EXPECT_EQ(story, "broker2 restarts broker3 restarts broker1 restarts ");
}

TEST_F(ClusterNemesisTest, late_frames_let_another_connection_overtake_and_end_in_time) {
    constexpr std::size_t FRAME_COUNT = 100;
    std::array<std::vector<MonoTime>, 2> arrivals;
    for (std::size_t lane = 0; lane < arrivals.size(); ++lane) {
        const std::string address = "broker2:" + std::to_string(lane + 1);
        b2.scheduler().spawn("server", [&, lane, address](Fiber& fiber) {
            const auto listener = b2.net().listen(address).value();
            const auto conn = listener->accept(fiber).value();
            while (read_some(fiber, *conn, 1).ok())
                arrivals[lane].push_back(world.now());
        });
        b1.scheduler().spawn("client", [&, address](Fiber& fiber) {
            const auto conn = b1.net().connect(fiber, address, NEVER).value();
            for (MonoTime at = b1.clock().now() + seconds(1);; at = at + milliseconds(100)) {
                ASSERT_TRUE(fiber.scheduler().sleep_until(fiber, at).ok());
                ASSERT_TRUE(send_text(fiber, *conn, "f").ok());
            }
        });
    }
    leading = &b2;
    world.run_until(MonoTime{} + seconds(1));
    for (std::uint64_t draw = 1; draw <= FRAME_COUNT / 10; ++draw) {
        runner.apply({world.now(), "late-frames", "broker1", milliseconds(900), draw});
        world.run_for(milliseconds(990));
        for (const std::vector<MonoTime>& lane : arrivals)
            ASSERT_EQ(lane.size(), draw * 10);
        world.run_for(milliseconds(10));
    }
    // A retransmission takes at most 40 ms.
    for (std::size_t lane = 0; lane < arrivals.size(); ++lane) {
        std::size_t overtaken_count = 0;
        for (std::size_t i = 0; i < FRAME_COUNT; ++i)
            overtaken_count += arrivals[lane][i] - arrivals[1 - lane][i] > milliseconds(45);
        EXPECT_GT(overtaken_count, 0u);
    }
    b1.kill();
    b2.kill();
}

TEST_F(ClusterNemesisTest, midway_stops_the_broker_of_its_event_and_then_often_the_next_leader) {
    leading = &b2;
    std::set<std::string> strikes;
    for (std::uint64_t draw = 1; draw <= 40; ++draw) {
        runner.apply({world.now(), "midway", "broker1", seconds(10), draw});
        const std::size_t before = runner.history().size();
        runner.on_moment(b1, {"dead letter: appended"});
        runner.on_moment(b3, {"members: a step begins"});
        world.run_for(seconds(1));
        ASSERT_EQ(runner.history().size(), before);
        runner.on_moment(b1, {"members: a step begins"});
        world.run_for(seconds(9));
        EXPECT_TRUE(b1.alive() && !b1.paused() && !b2.paused());
        std::string text;
        for (std::size_t i = before; i < runner.history().size(); ++i)
            text += runner.history()[i].family + " " + runner.history()[i].node + ";";
        strikes.insert(text);
    }
    EXPECT_EQ(strikes,
              (std::set<std::string>{"", "kill broker1;", "pause broker1;pause broker2;"}));
}

TEST_F(ClusterNemesisTest, slow_net_delays_narrows_or_lets_only_small_frames_pass) {
    bool gray = false;
    bool slow = false;
    for (std::uint64_t draw = 1; draw <= 60; ++draw) {
        MonoTime small_came;
        MonoTime bulk_came;
        const MonoTime begun = world.now();
        runner.apply({world.now(), "slow-net", "broker1", seconds(60), draw});
        const std::string address = "broker2:" + std::to_string(draw);
        b2.scheduler().spawn("server", [&, address](Fiber& fiber) {
            const auto listener = b2.net().listen(address).value();
            const auto conn = listener->accept(fiber).value();
            std::size_t received = 0;
            while (received < 100'100) {
                const auto piece = read_some(fiber, *conn, 100'100);
                if (!piece.ok() || piece->empty()) return;
                if (received == 0) small_came = world.now();
                received += piece->size();
            }
            bulk_came = world.now();
        });
        b1.scheduler().spawn("client", [&, address](Fiber& fiber) {
            const auto conn = b1.net().connect(fiber, address, NEVER).value();
            EXPECT_TRUE(send_text(fiber, *conn, std::string(100, 's')).ok());
            const MonoTime later = b1.clock().now() + seconds(1);
            EXPECT_TRUE(fiber.scheduler().sleep_until(fiber, later).ok());
            EXPECT_TRUE(send_text(fiber, *conn, std::string(100'000, 'b')).ok());
            (void)read_some(fiber, *conn, 1);
        });
        world.run_for(seconds(100));
        EXPECT_GT(bulk_came, begun) << "it gets through in the end";
        slow = slow || small_came - begun > milliseconds(50);
        gray = gray || (small_came - begun < milliseconds(50) && bulk_came - begun > seconds(30));
    }
    EXPECT_TRUE(slow);
    EXPECT_TRUE(gray);
}

}  // namespace
}  // namespace mortar::sim::nemesis_test
