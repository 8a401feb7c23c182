#!/usr/bin/env python3
"""What the log records of changes. usage: audit_log_test.py BIN [TEST...]"""

import os
import re
import signal

from kafka_case import main
from rights_case import RightsCase


class AuditLog(RightsCase):
    def audited(self, action, outcome="done"):
        return sorted(re.findall(f' audit .* action="{action}" name=(\\S+) outcome={outcome}', self.cluster.logs()))

    def test_every_change_of_one_request_is_logged_at_any_level(self):
        self.start(log_level="error")
        names = sorted(f"t{number}" for number in range(60))
        client = self.dial()
        for api, version in ("CreateTopics", 4), ("DeleteTopics", 3):
            results = client.call(api, version, topics=names, timeout=90_000)["topics"]
            self.assertEqual({each["error"] for each in results}, {"NONE"})
        self.cluster.create_topic("native")
        self.wait_until(lambda: "native" in self.audited("create topic"), "the last audit line")
        self.assertEqual((self.audited("create topic"), self.audited("delete topic")), (["native", *names], names))
        self.assertEqual((self.audited("create topic", "started"), self.audited("delete topic", "started")), (["native", *names], names))

    def test_a_killed_leader_has_named_the_requester_of_every_change(self) -> None:
        self.start(3, needs_token=True)
        token = self.cluster.cli("tokens", "create", "shop", "--administer", "*").strip()
        leader = self.cluster.leader()
        survivors = [node for node in self.cluster.nodes if node is not leader]
        self.as_token(token, leader).send("CreateTopics", 4, topics=[f"t{number}" for number in range(1000)], timeout=90_000)
        self.wait_until(lambda: any("change=topic_created" in node.log.read_text() for node in survivors), "the first topic")
        leader.kill()
        self.wait_until(lambda: self.cluster.find_leader() in survivors, "a new leader")
        self.cluster.create_topic("last")
        created = {topic["name"] for topic in self.as_token(token).call("Metadata", 8, topics=None)["topics"]} - {"last"}
        named = re.findall(r' audit token=shop peer=\S+ action="create topic" name=(\S+) outcome=started', leader.log.read_text())
        self.assertTrue(created)
        self.assertEqual(created - set(named), set())

    def test_each_kind_of_change_is_logged_before_it_is_applied(self) -> None:
        self.start(needs_token=True)
        for action, change, command in [("create topic", "topic_created", "topics create t --partitions 1"),
                                        ("create token", "token_created", "tokens create shop --publish t"),
                                        ("revoke token", "token_revoked", "tokens revoke shop --yes"),
                                        ("delete topic", "topic_deleted", "topics delete t --yes")]:
            start = len(self.cluster.logs())
            self.cluster.cli(*command.split())
            self.wait_until(lambda action=action: self.audited(action), "the outcome")
            self.assertRegex(self.cluster.logs()[start:], f'(?s)action="{action}" name=\\S+ outcome=started.* change={change} .* outcome=done')

    def test_a_consumer_cannot_fill_the_log_with_groups_that_do_not_exist(self) -> None:
        self.start(needs_token=True)
        client = self.as_token(self.cluster.cli("tokens", "create", "reader", "--consume", "*").strip())
        names = [f"g{number}" for number in range(1000)]
        self.wait_until(lambda: str(client.call("DeleteGroups", 1, groups=names)).count("GROUP_ID_NOT_FOUND") == len(names), "the refusals")
        self.assertEqual(self.audited("delete Kafka group", "started"), [])

    def test_changes_go_on_while_nobody_reads_the_log(self) -> None:
        [node] = self.prepare().nodes
        node.log = self.root / "pipe"
        os.mkfifo(node.log)
        self.addCleanup(os.close, os.open(node.log, os.O_RDONLY | os.O_NONBLOCK))
        self.cluster.start()
        # Their lines fill the pipe several times.
        names = [f"{number:0200}" for number in range(200)]
        results = self.dial().call("CreateTopics", 4, topics=names, timeout=90_000)["topics"]
        self.assertEqual([each["error"] for each in results], ["NONE"] * len(names))

    def test_of_the_clients_that_create_a_topic_by_using_it_only_one_is_logged(self):
        self.start()
        node, clients = self.cluster.leader(), [self.dial() for _ in range(8)]
        for client in clients:
            client.call("ApiVersions")
        node.process.send_signal(signal.SIGSTOP)
        for client in clients:
            client.send("Metadata", 4, topics=["raced"], auto_create=True)
        node.process.send_signal(signal.SIGCONT)
        self.assertEqual({client.receive()["topics"][0]["error"] for client in clients}, {"NONE"})
        self.cluster.create_topic("last")
        self.wait_until(lambda: "last" in self.audited("create topic"), "the last audit line")
        self.assertEqual(self.audited("create topic"), ["last", "raced"])

    def test_every_node_logs_a_change_that_another_one_served(self):
        self.start(3, needs_token=True)
        token = self.cluster.cli("tokens", "create", "shop", "--publish", "orders").strip()
        for node in self.cluster.nodes:
            self.wait_until(lambda log=node.log: re.search("change_applied .*change=token_created .*shop", log.read_text()), "the line")
        self.assertNotIn(token, self.cluster.logs())

    def test_a_client_id_stays_text(self):
        self.start()
        created = self.dial().call("CreateTopics", topics=["t"], client="a\u009b2J\u202eb")
        self.assertEqual(created["topics"][0]["error"], "NONE")
        self.wait_until(lambda: self.audited("create topic"), "the audit line")
        self.assertIn(r'client="a\xc2\x9b2J\xe2\x80\xaeb"', self.cluster.logs())


if __name__ == "__main__":
    main()
