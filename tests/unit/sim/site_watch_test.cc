// What a script's cluster is excused for. A report of damage stands for any violation.
#include <fmt/format.h>

#include "nemesis/log_files.h"
#include "sim/acceptance/acceptance.h"
#include "tests/unit/sim/cluster_fixture.h"

namespace mortar::sim::site_watch_test {
namespace {

constexpr int FALSE_ALARM_CHECKER = 24;

class WatchedSite : public ClusterFixture {
  protected:
    // Before `act`, the first broker's replica of topic 1 is corrupted and repaired. Topic 3 stays intact.
    std::string verdict_after(const std::function<void(Site&)>& act) {
        const auto script = [&](Site& site) -> Result<void> {
            MORTAR_TRY(site.restart_all());
            for (const char* topic : {"edited", "intact"}) {
                MORTAR_TRY(site.cluster().create_topic(topic));
                MORTAR_TRY(site.publish(topic));
            }
            MORTAR_TRY(site.cluster().await_healthy());
            BrokerNode& broker = *site.cluster().brokers().front();
            MORTAR_TRY(site.stop(broker));
            SimDisk& disk = broker.node().disk();
            disk.shorten(log_files(disk, partition_folder(1, 0), ".seg").at(0), 0);
            MORTAR_TRY(site.restart_all());
            act(site);
            return {};
        };
        const Result<std::uint64_t> done =
            run_on_quiet_site({cluster, state.params, stacks, nullptr}, script);
        return done.ok() ? "" : done.error().detail;
    }

    static void report_damage(Site& site, std::size_t broker, int topic_id) {
        alarm_seen(&site.cluster().brokers().at(broker)->node().env().log, Alarm::LOG_DAMAGED,
                   fmt::format("log={}/0", topic_id));
    }
};

TEST_F(WatchedSite, excuses_only_the_edited_replica) {
    EXPECT_EQ(verdict_after([](Site& site) { report_damage(site, 0, 1); }), "");
    EXPECT_TRUE(verdict_after([](Site& site) {
                    report_damage(site, 0, 3);
                }).contains("broker1 says log_damaged log=3/0"));
    EXPECT_TRUE(verdict_after([](Site& site) {
                    report_damage(site, 1, 1);
                }).contains("broker2 says log_damaged log=1/0"));
}

TEST_F(WatchedSite, judges_again_when_an_excuse_ends) {
    const std::string verdict = verdict_after([](Site& site) {
        site.excuse(FALSE_ALARM_CHECKER, "the test raises an alarm");
        report_damage(site, 1, 3);
        site.end_excuse(FALSE_ALARM_CHECKER);
        report_damage(site, 2, 3);
    });
    EXPECT_TRUE(verdict.contains("broker3 says")) << verdict;
}

TEST_F(WatchedSite, keeps_a_violation_from_before_the_guarantees_ended) {
    const std::string verdict = verdict_after([](Site& site) {
        report_damage(site, 1, 3);
        site.leave_guarantees("the test says so");
    });
    EXPECT_TRUE(verdict.contains("broker2 says")) << verdict;
}

}  // namespace
}  // namespace mortar::sim::site_watch_test
