#!/usr/bin/env python3
"""Rights, memory, expiry and retention holds of Kafka groups. usage: coordinator_test.py BIN [TEST...]"""

import contextlib
import itertools
import json
import time

from group_case import GroupCase
from kafka_case import BIN, main

# isort: split
from declare_manage import PURGE, ManageError, manage
from schemas import ERRORS
from slow_cluster import SlowCluster

GROUP_AUTHORIZATION_FAILED = ERRORS.get(30, 30)


class Coordinator(GroupCase):
    def test_a_file_token_may_end_with_its_newline(self):
        self.start_with_orders(needs_token=True)
        for ending in "\n", "\r\n":
            self.assertEqual(self.connect(self.cluster.token + ending).call("ListGroups", 4)["error"], "NONE")

    def test_a_topic_that_may_not_be_created_is_refused(self):
        self.start_with_orders(needs_token=True)
        client = self.connect(self.token("shop", "--publish", "orders*"))
        for auto_create, error in (False, "UNKNOWN_TOPIC_OR_PARTITION"), (True, "TOPIC_AUTHORIZATION_FAILED"):
            self.assertEqual(client.call("Metadata", 8, topics=["orders.new"], auto_create=auto_create)["topics"][0]["error"], error)
        self.wait_until(lambda: "request_denied" in self.cluster.logs(), "the denial in the log")

    def test_a_restarted_static_leader_learns_that_it_leads(self):
        self.start_with_orders()
        first, again = (self.join(self.connect(), "g", "orders", version=9) for _ in range(2))
        self.assertEqual((again["leader"], again["generation"], again["skip_assignment"], len(again["members"])),
                         (again["member"], first["generation"], True, 1))

    def test_old_offsets_do_not_lock_a_token_out(self):
        self.start_with_orders(needs_token=True)
        for topic in "old", "private":
            self.add_topic(topic)
        for group, topic in ("g", "old"), ("g", "orders"), ("reserved", "old"):
            self.commit(group, 1, topic)
        client = self.connect(self.token("app", "--consume", "orders", "--consume", "private"))
        self.assertEqual(self.try_commit(client, "g", "private", [{}]), GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(self.join(client, "g", "orders", "private")["error"], GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(self.join(client, "g", "orders")["error"], "NONE")
        self.assertEqual([topic["name"] for topic in client.call("OffsetFetch", 7, group="g", topics=None)["topics"]], ["orders"])
        self.join(self.connect(), "g", "orders", "old")
        self.assertEqual(self.join(client, "g", "orders")["error"], GROUP_AUTHORIZATION_FAILED)
        owner = self.connect(self.token("owner", "--consume", "orders", "--group", "reserved"))
        self.assertEqual(self.join(owner, "reserved", "orders")["error"], "NONE")

    def test_one_token_cannot_fill_the_memory_of_all_groups(self):
        self.start_with_orders(needs_token=True, memory_max_bytes=512 << 20)
        self.cluster.create_topic("wide", 100)
        greedy, modest = (self.token(name, "--consume", "*") for name in ("greedy", "modest"))
        client, offsets = self.connect(greedy), [{"index": index, "metadata": "m" * 4000} for index in range(100)]
        errors = (self.try_commit(client, f"g{number}", "wide", offsets) for number in range(200))
        self.assertGreater(len(list(itertools.takewhile(lambda error: error == "NONE", errors))), 50)
        self.cluster.kill()
        self.cluster.start()
        self.assertEqual(self.offsets("g0"), {"wide": 0})
        self.assertEqual(self.try_commit(self.connect(greedy), "more", "wide", offsets), ERRORS.get(28, 28))
        self.assertEqual(self.try_commit(self.connect(modest), "other", "wide", offsets), "NONE")

    def test_a_subscription_holds_a_topic_that_is_created_later(self):
        self.start_with_orders()
        self.join(self.connect(), "g", "later")
        self.cli("topics", "purge", "orders", "--yes")
        self.add_topic("later")
        self.cli("topics", "purge", "later", "--yes")
        self.assertEqual(self.cli("consume", "later"), "a\nb\nc\nd\ne\n")


class Slow(GroupCase):
    def test_a_new_group_works_after_thousands_were_abandoned(self):
        self.start_with_orders()
        self.cluster.create_topic("wide", 100)
        client, offsets = self.connect(), [{"index": index} for index in range(100)]
        self.assertEqual({self.try_commit(client, f"g{number}", "wide", offsets) for number in range(3000)}, {"NONE"})
        self.assertEqual(self.join(client, "new", "orders")["error"], "NONE")

    def test_a_group_ages_across_restarts(self):
        self.start_with_orders(kafka_offsets_retention_minutes=1)
        began = time.monotonic()
        self.commit("abandoned", 1)
        self.commit("used", 1)
        self.add_topic("other")
        for _ in range(15):
            self.commit("used", 1, "other")
            time.sleep(13)  # the life of one leader
            if not self.offsets("abandoned"):
                break
            self.cluster.kill()
            self.cluster.start()
        self.assertEqual((self.offsets("abandoned"), self.offsets("used")), ({}, {"orders": 1, "other": 1}))
        self.assertGreater(time.monotonic() - began, 60)

    def test_a_group_holds_its_messages_until_its_deletion_is_synced(self):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster", 1))
        self.cluster.token, self.cli = "", self.cluster.cli
        node = self.cluster.start().leader()
        self.cli("topics", "create", "orders", "--partitions", 1)
        self.cli("produce", "orders", given="a\n")
        self.commit("g", 0)
        self.cluster.delay_syncs(600_000)
        self.connect().send("DeleteGroups", 1, groups=["g"])
        self.wait_until(lambda: not json.loads(node.request("/kafka/groups")[2]).get("groups"), "the deletion to begin")
        with contextlib.suppress(ManageError):
            manage(node.client, PURGE, "orders")
        self.cluster.delay_syncs(0)
        self.cli("topics", "create", "after-the-purge")
        self.assertEqual(self.cli("consume", "orders"), "a\n")


if __name__ == "__main__":
    main()
