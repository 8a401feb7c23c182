#!/usr/bin/env python3
"""Kafka groups, connections and records in the CLI and the console. usage: directory_test.py BIN [TEST...]"""

import contextlib
import json
import os
import shutil
import unittest
from pathlib import Path

from group_case import GroupCase
from kafka_case import main

# isort: split
from batches import batch
from chromium import Chromium

TIME_MS = 1_500_000_000_000
RECORDS = [{"key": b"gone", "value": None}, {"key": b"", "value": b"", "time": 7}, {"key": b"k" * 299 + b"\xff", "time": 3},
           {"headers": [(b"null", None), (b"", b"\xfe"), (b"plain", b"v")], "time": 9}]


class DirectoryCase(GroupCase):
    def produce_records(self):
        self.cluster.create_topic("events")
        response = self.connect().call("Produce", 8, topics=[{"name": "events", "partitions": [{"records": batch(RECORDS, time=TIME_MS)}]}])
        self.assertEqual(response["topics"][0]["partitions"][0]["error"], "NONE")


class Cli(DirectoryCase):
    def by_client_port(self, *arguments, **options):
        return self.run_program(self.cluster.programs / "mortarmq", "--addr", self.cluster.addresses, *arguments, **options)

    def test_a_group_is_shown_wherever_a_native_one_is(self):
        self.start_with_orders()
        for group in "billing", "deleted":
            self.commit(group, 2)
        self.connect().call("DeleteGroups", 1, groups=["deleted"])
        for cli in self.cli, self.by_client_port:
            self.assertEqual(cli("groups", "list", "--kafka"), "billing\torders\t3\tempty\n")
            self.assertRegex(cli("top", "--once", "--interval", "100ms"), r"^orders\tbilling \(Kafka\)\t0\S*\t0\S*\t3\tempty\n$")
            cli("groups", "describe", "billing", code=4, says="--kafka shows it")
        self.cli("topics", "purge", "orders", "--yes", says="billing (Kafka): 3 uncommitted")
        for command in "backup", "verify":
            self.assertEqual(json.loads(self.cli(command, self.root / "archive", "--json"))["groups"], 1)

    def test_a_seek_and_a_deletion_survive_a_failover(self):
        self.start_with_orders(3)
        self.add_topic("refunds")
        for group, topic in ("a b", "orders"), ("a b", "refunds"), ("old", "orders"):
            self.commit(group, 2, topic)
        seek = ("groups", "seek", "a b", "--kafka", "--yes")
        self.cli(*seek, "--to", "0", code=4, says="orders, refunds")
        self.cli(*seek, "--topic", "orders", "--to", "6", code=4, says="does not have that offset")
        self.assertEqual(self.cli(*seek, "--topic", "refunds", "--to", "latest", "--dry-run", says="skips 3 messages and repeats 0"), "0\t2\t5\t0\n")
        self.assertEqual(self.cli(*seek, "--topic", "orders", "--to", "0", says="skips 0 messages and repeats 2"), "0\t2\t0\t5\n")
        self.assertEqual(self.cli("groups", "delete", "old", "--kafka", "--yes"), "deleted\n")
        self.cluster.leader().kill()
        self.assertEqual(self.cli("groups", "delete", "old", "--kafka", "--yes", code=4), "not_found\n")
        self.assertEqual(self.offsets("a b"), {"orders": 0, "refunds": 2})

    def test_a_change_needs_rights_and_a_stopped_group(self):
        self.start_with_orders(needs_token=True, admin_requires_token=True)
        self.commit("billing", 2)
        reader, stranger = self.token("reader", "--consume", "orders"), self.token("stranger", "--administer", "other")
        seek, delete = ("groups", "seek", "billing", "--kafka", "--to", "1", "--yes"), ("groups", "delete", "billing", "--kafka", "--yes")
        self.assertIn("billing", self.cli("groups", "list", "--kafka", token=reader))
        self.assertEqual(self.cli("groups", "list", "--kafka", token=stranger), "")
        for command, token in (seek, stranger), (delete, stranger), (delete, reader), (delete, self.token("monitor", "--monitor")):
            self.cli(*command, token=token, code=4, says="may not")
        self.cli(*seek, token=reader)
        self.wait_until(lambda: any("move Kafka group" in line and "outcome=done" in line for line in self.cluster.logs().splitlines()), "the audit line")
        self.join(self.connect(), "billing", "orders")
        for command in seek, delete:
            self.cli(*command, code=4, says="stop them first")
        self.assertEqual(self.offsets("billing"), {"orders": 1})

    def test_a_copy_through_json_is_exact(self):
        self.start_with_orders()
        self.produce_records()
        self.cluster.create_topic("copy")
        self.cli("produce", "copy", "--from-json", given=self.cli("consume", "events", "--json"))
        self.cluster.kill()
        self.cluster.start()
        fetched = self.connect().call("Fetch", 4, topics=[{"name": name, "partitions": [{}]} for name in ("events", "copy")])
        self.assertEqual(*(topic["partitions"][0]["records"] for topic in fetched["topics"]))
        self.assertEqual(self.read_topic("copy", "-o", f"s@{TIME_MS + 1}", "-f", "%o %K %S\n"), "1 0 0\n2 300 5\n3 -1 5\n")
        self.assertEqual(self.cli("consume", "copy", "--from", "offset:3", "--format", "%o %s"), "3 4")

    def test_a_delayed_copy_has_its_due_time_in_both_protocols(self) -> None:
        self.start_with_orders()
        self.produce_records()
        self.cli("topics", "create", "later", "--partitions", 1, "--max-delay", "1d")
        self.cli("produce", "later", "--from-json", "--delay", "1h", given=self.cli("consume", "events", "--json"))
        for lines in self.cli("consume", "later", "--format", "%h\\n"), self.read_topic("later", "-c", 3, "-f", "%h\n"):
            self.assertEqual([line.count("mortarmq-due") for line in lines.splitlines()[:3]], [1, 1, 1])

    def test_edits_of_a_copy_take_effect(self):
        self.start_with_orders()
        self.produce_records()
        self.cluster.create_topic("copy")
        lines = [json.loads(line) | {"value": "new", "headers": []} for line in self.cli("consume", "events", "--json").splitlines()]
        self.cli("produce", "copy", "--from-json", "--key", "k", given="\n".join(map(json.dumps, lines)))
        self.assertEqual(self.read_topic("copy", "-f", "%k %s %h\n"), "k new \n" * len(RECORDS))
        for kafka in 1, {"value": "x"}, {"key": "short"}, {"headers": [1]}, {"timestamp_unix_ms": 2**63}, {"time": 1}:
            self.cli("produce", "copy", "--from-json", given=json.dumps({"value": "", "kafka": kafka}), code=2, says='"kafka": ')

    def test_a_dead_letter_topic_mentions_its_kafka_namesake(self):
        self.start_with_orders()
        self.add_topic("orders~dlq")
        self.cli("consume", "orders.dlq", says="orders~dlq")


@unittest.skipUnless(shutil.which("chromium"), "chromium is not installed")
class Console(DirectoryCase):
    def setUp(self):
        super().setUp()
        self.start_with_orders(needs_token=True, admin_console=True)
        self.commit("<i>billing", 2)
        self.produce_records()
        self.cli("groups", "seek", "native", "--topic", "orders", "--to", "latest", "--yes")
        self.page = self.enterContext(contextlib.closing(Chromium()))
        self.page.open(f"http://{self.cluster.leader().admin}/#topics")
        self.page.fill(".sign-in", token=self.cluster.token)
        self.page.click(".sign-in button", "Sign in")

    def shows(self, name, selector, text):
        self.page.says(selector, text)
        if directory := os.environ.get("SCREENSHOTS"):
            self.page.screenshot(Path(directory) / f"kafka-{name}.png")

    def confirm(self, verb, outcome):
        self.page.click("dialog .danger", verb)
        self.page.says("dialog .verdict", outcome)
        self.page.click("dialog button", "Close")

    def test_groups_and_connections(self):
        page = self.page
        self.join(self.connect(), "<i>billing", "orders")
        self.shows("topics", ".console td", "native, <i>billing (Kafka)")
        page.click("nav a", "Overview")
        page.click("#kafka-groups button", "<i>billing")
        self.shows("overview", "#kafka-groups .detail", "1: one at 127.0.0.1")
        page.click("nav a", "Connections")
        self.shows("connections", ".console .name", "<b>app")
        page.click(".console a", "<i>billing (Kafka)")
        self.shows("group", ".console .name", "1: one")
        self.leave("<i>billing")
        page.click(".console button", "Seek…")
        page.fill("dialog", **{"from": "offset", "offset": "0"})
        page.click("dialog button", "Review")
        self.shows("seek", "dialog td", "repeats 2")
        self.confirm("Seek", "was moved")
        self.assertEqual(self.offsets("<i>billing"), {"orders": 0})
        page.says(".console .facts", "empty")
        page.click(".console button", "Delete…")
        self.confirm("Delete", "was deleted")
        page.click(".console a", "native")
        page.click(".console button", "Delete…")
        self.confirm("Delete", "was deleted")
        self.assertEqual((self.offsets("<i>billing"), self.cli("groups", "list")), ({}, ""))

    def test_records(self):
        self.page.click(".console a", "events")
        for offset, text in (0, "tombstone"), (1, f"({TIME_MS + 7})"), (3, "plain"):
            self.page.click(".console button", f"0, offset {offset}")
            self.shows("records", ".message", text)
        self.assertEqual(self.page.texts(".messages [data-label=Value]"), ["value", "value", "", "null"])
        self.assertEqual(self.page.texts(".headers dd"), ["null", "hex fe", "v"])


if __name__ == "__main__":
    main()
