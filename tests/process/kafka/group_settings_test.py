#!/usr/bin/env python3
"""The settings of Kafka groups: forwarding, rights and effects. usage: group_settings_test.py BIN [TEST...]"""

from kafka_case import main
from rights_case import RightsCase, allow

# isort: split
from connection import Connection
from security_scenarios import GROUP

GROUP_RESOURCE, GROUP_SOURCE = 32, 8
LIMIT, LETTERS, COPIES = "share.delivery.count.limit", "errors.deadletterqueue.topic.name", "errors.deadletterqueue.copy.record.enable"
DENIED = "GROUP_AUTHORIZATION_FAILED"


def alter(client: Connection, group: str, values: dict[str, str]) -> str:
    configs = [{"name": name, "value": value} for name, value in values.items()]
    return client.call("IncrementalAlterConfigs", resources=[{"type": GROUP_RESOURCE, "name": group, "configs": configs}])["resources"][0]["error"]


def own_settings(client: Connection, group: str) -> dict[str, str] | str:
    [resource] = client.call("DescribeConfigs", resources=[{"type": GROUP_RESOURCE, "name": group}])["resources"]
    if resource["error"] != "NONE":
        return resource["error"]
    return {each["name"]: each["value"] for each in resource["configs"] if each["source"] == GROUP_SOURCE}


class GroupSettings(RightsCase):
    def test_a_follower_forwards_a_change_that_survives_a_failover(self) -> None:
        self.start_secured(3)
        leader = self.cluster.leader()
        follower = next(node for node in self.cluster.nodes if node is not leader)
        client = self.as_token(self.token("ops", "--administer", "*"), follower)
        self.wait_until(lambda: alter(client, "a b", {LIMIT: "3"}) == "NONE", "the change")
        self.wait_until(lambda: any("configure Kafka group" in line and "ops" in line and "outcome=done" in line
                                    for line in self.cluster.logs().splitlines()), "the audit line")
        leader.kill()
        self.wait_until(lambda: own_settings(client, "a b") == {LIMIT: "3"}, "the settings after the failover")
        self.assertIn(f"{LIMIT}\t3\tgroup\ttrue\n", self.cli("groups", "settings", "a b", "--kafka"))

    def test_a_token_needs_all_topics_or_group_names_of_its_own(self) -> None:
        self.start_secured()
        for name, rights, sees, changes in (("reader", ["--consume", "*"], {}, DENIED), ("writer", ["--publish", "*"], DENIED, DENIED),
                                            ("watcher", ["--monitor"], {}, DENIED), ("some", ["--administer", "orders"], {}, DENIED),
                                            ("other", ["--administer", "*", "--group", "b*"], DENIED, DENIED),
                                            ("owner", ["--administer", "orders", "--group", "a*"], {}, "NONE")):
            token = self.token(name, *rights)
            client = self.as_token(token)
            self.assertEqual((own_settings(client, "a"), alter(client, "a", {LIMIT: "3"})), (sees, changes), name)
            self.cli("groups", "configure", "a", "--kafka", "--max-attempts", 3, token=token, code=0 if changes == "NONE" else 4)

    def test_dead_letters_go_only_where_the_client_may_copy_them(self) -> None:
        self.start_secured()
        self.add_user("ann", allow("ann", "AlterConfigs", "a", GROUP), allow("ann", "Write", "dlq.a"), allow("ann", "Read", "orders"))
        tenant = self.token("tenant", "--administer", "orders", "--consume", "orders", "--publish", "dlq.a", "--group", "b")
        root = self.connect()
        for group, client in ("a", self.as_user("ann")), ("b", self.as_token(tenant)):
            self.assertEqual(alter(client, "c", {LIMIT: "3"}), DENIED)
            self.assertEqual(alter(client, group, {LETTERS: "dlq.other"}), DENIED)
            self.assertEqual(alter(client, group, {LETTERS: "dlq.a"}), "NONE")
            self.assertEqual(alter(client, group, {COPIES: "true"}), DENIED)
            self.assertEqual(alter(root, group, {LETTERS: "dlq.other", COPIES: "true"}), "NONE")
            self.assertEqual(alter(client, group, {LETTERS: "dlq.a"}), DENIED)
            self.assertEqual(alter(client, group, {LIMIT: "3"}), "NONE")
            self.assertEqual(own_settings(root, group), {LETTERS: "dlq.other", COPIES: "true", LIMIT: "3"})
        self.cli("groups", "configure", "b", "--kafka", "--set", f"{LETTERS}=dlq.a", token=tenant, code=4, says="consume all topics")

    def test_a_group_has_its_own_session_timeout_and_heartbeat_interval(self) -> None:
        self.start_with_orders(kafka_wide_group_bounds=True, kafka_consumer_session_timeout_ms=600_000)
        client = self.connect()
        self.assertEqual(alter(client, "short", {"consumer.session.timeout.ms": "1000", "consumer.heartbeat.interval.ms": "1000"}), "INVALID_CONFIG")
        self.assertEqual(alter(client, "short", {"consumer.session.timeout.ms": "1000", "consumer.heartbeat.interval.ms": "700"}), "NONE")
        for group, interval_ms in ("long", 5000), ("short", 700):
            joined = client.call("ConsumerGroupHeartbeat", group=group, member="a", rebalance_timeout=600_000, owned=[], topics=["orders"])
            self.assertEqual(joined["interval"], interval_ms)

        def member_count(group: str) -> int:
            return len(client.call("ConsumerGroupDescribe", groups=[group])["groups"][0]["members"])

        self.wait_until(lambda: member_count("short") == 0, "the end of the session")
        self.assertEqual(member_count("long"), 1)


if __name__ == "__main__":
    main()
