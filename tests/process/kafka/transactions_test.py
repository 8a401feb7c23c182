#!/usr/bin/env python3
"""Rights, limits, timeouts and recovery of the transaction coordinator. usage: transactions_test.py BIN [TEST...]"""

import contextlib
import json
import shutil
import time

import install_clients
from group_case import GroupCase
from kafka_case import BIN, main

# isort: split
from batches import TRANSACTIONAL, batch
from connection import CLOSED, Connection
from log_requests import one, only_partition
from schemas import ERRORS
from slow_cluster import HANG_MS, SlowCluster

DENIED = "TRANSACTIONAL_ID_AUTHORIZATION_FAILED"
INVALID_COMMIT_OFFSET_SIZE = ERRORS.get(28, 28)
RETRIED = ("COORDINATOR", "CONCURRENT_TRANSACTIONS", "NOT_ENOUGH_REPLICAS", "NOT_LEADER_OR_FOLLOWER")


class TransactionCase(GroupCase):
    """A producer is a dictionary of the fields that name it in a request."""

    def start_with_topics(self, count=1, **settings):
        self.start_with_orders(count, **settings)
        for topic in "x", "y":
            self.cluster.create_topic(topic)
        self.client, self.node = self.connect(), self.cluster.nodes[0]

    def ask(self, api, version=None, **fields):
        def decided():
            response = self.client.call(api, version, **fields)
            return not any(error in repr(response) for error in RETRIED) and response

        return self.wait_until(decided, api)

    def init(self, name="app", timeout=600_000):
        given = self.ask("InitProducerId", transactional_id=name, timeout=timeout)
        self.assertEqual(given["error"], "NONE")
        return {"transactional_id": name, "producer": given["producer"], "epoch": given["epoch"]}

    def produce(self, producer, topic, value):
        records = batch([{"value": value.encode()}], attributes=TRANSACTIONAL, producer=producer["producer"], epoch=producer["epoch"], sequence=0)
        return only_partition(self.ask("Produce", 12, transactional_id=producer["transactional_id"], topics=one(topic, records=records)))["error"]

    def begin(self, **settings):
        """Its records hold back a later one in each topic."""
        producer = self.init(**settings)
        for topic in "x", "y":
            self.assertEqual(self.produce(producer, topic, "open"), "NONE")
        sent = self.ask("TxnOffsetCommit", 5, group="g", topics=one("orders", offset=3, metadata="pending"), **producer)
        self.assertEqual(only_partition(sent)["error"], "NONE")
        for topic in "x", "y":
            self.cli("produce", topic, given="later\n")
        return producer

    def end(self, producer):
        return self.ask("EndTxn", 5, commit=True, **producer)["error"]

    def visible(self):
        return [value for topic in ("x", "y") for value in self.cli("consume", topic, "--from", "earliest").split()]

    def await_abort(self):
        self.wait_until(lambda: self.visible().count("later") == 2, "the end of the transaction")
        self.assertEqual(self.visible(), ["later"] * 2)

    def stop(self):
        self.node.process.terminate()
        self.assertEqual(self.node.process.wait(self.patience_s), 0)

    def restart(self):
        self.cluster.kill()
        self.cluster.start()
        self.client = self.connect()


class Coordinator(TransactionCase):
    def test_an_open_transaction_and_a_decision_survive_a_crash(self):
        self.start_with_topics()
        producer = self.begin()
        self.assertEqual((self.visible(), self.offsets("g")), ([], {}))
        for _ in range(2):
            self.restart()
            self.assertEqual(self.end(producer), "NONE")
            self.assertEqual((self.visible(), self.offsets("g")), (["open", "later"] * 2, {"orders": 3}))

    def test_a_commit_that_overtakes_its_batches_gets_one_retry(self):
        self.start_with_topics()
        producer = self.init()
        self.assertEqual(self.client.call("EndTxn", 5, commit=True, **producer)["error"], "CONCURRENT_TRANSACTIONS")
        self.assertEqual(self.produce(producer, "x", "late"), "NONE")
        self.assertEqual((self.end(producer), self.visible()), ("NONE", ["late"]))
        producer["epoch"] += 1
        errors = [self.client.call("EndTxn", 5, commit=True, **producer)["error"] for _ in range(2)]
        self.assertEqual(errors, ["CONCURRENT_TRANSACTIONS", "INVALID_TXN_STATE"])

    def test_a_late_end_of_the_older_protocol_loses_its_connection(self):
        self.start_with_topics()
        producer, abandoned = self.init(), self.client
        self.client = self.connect()
        self.assertEqual(self.ask("AddOffsetsToTxn", group="g", **producer)["error"], "NONE")
        self.assertEqual(abandoned.call("EndTxn", 4, commit=False, **producer), CLOSED)
        self.assertEqual(self.ask("EndTxn", 4, commit=True, **producer)["error"], "NONE")

    def test_a_client_that_owes_offsets_after_a_restart_loses_its_idle_connection(self):
        self.start_with_topics()
        self.assertEqual(self.ask("AddOffsetsToTxn", group="g", **self.init())["error"], "NONE")
        self.restart()
        self.init("other")
        self.assertEqual(self.ask("FindCoordinator", 3, key="app", key_type=1)["error"], "NONE")
        self.assertEqual(self.client.read_frame(), CLOSED)

    def test_a_token_cannot_fence_another_application(self):
        self.start_with_topics(needs_token=True)
        self.client = self.connect(self.token("owner", "--publish", "x"))
        producer = self.init()
        for name, rights, is_listed, error in (
                ("reader", "--consume x", False, DENIED), ("monitor", "--monitor", True, DENIED), ("stranger", "--publish y", False, DENIED),
                ("limited", "--publish x --group other", False, DENIED), ("successor", "--publish x*", True, "NONE"),
                ("named", "--publish y --group ap*", True, "NONE")):
            with self.subTest(name):
                self.client = self.connect(self.token(name, *rights.split()))
                self.assertEqual(bool(self.ask("ListTransactions")["transactions"]), is_listed)
                self.assertEqual(self.ask("InitProducerId", transactional_id="app")["error"], error)
                self.assertEqual(self.end(producer), DENIED if error == DENIED else "PRODUCER_FENCED")
                if name == "stranger":
                    self.assertEqual(self.produce(producer, "y", "forged"), DENIED)


class Slow(TransactionCase):
    def test_a_timeout_passes_although_no_leader_lasts_that_long(self):
        self.start_with_topics()
        producer = self.begin(timeout=4000)

        def ends_in_a_short_term():
            self.restart()
            time.sleep(0.7)
            return self.visible()

        self.wait_until(ends_in_a_short_term, "the timeout")
        self.await_abort()
        self.assertEqual(self.end(producer), "PRODUCER_FENCED")

    def test_a_leader_without_a_listener_ends_transactions(self):
        self.start_with_topics()
        self.begin(timeout=4000)
        self.node.kill()
        self.node.config.write_text(json.dumps({name: value for name, value in json.loads(self.node.config.read_text()).items() if name != "listen_kafka"}))
        self.cluster.start()
        self.await_abort()

    def test_late_requests_of_the_older_protocol_do_not_cross_a_failover(self):
        self.start_with_topics(3)
        early = {node.number: [self.enterContext(contextlib.closing(Connection(int(node.kafka.split(":")[1]), set()))) for _ in range(3)]
                 for node in self.cluster.nodes}
        producer, offsets = self.init(), {"group": "g", "topics": one("orders", offset=3)}
        for api, fields in ("AddOffsetsToTxn", {"group": "g"}), ("EndTxn", {"commit": False}), ("AddOffsetsToTxn", {"group": "g"}):
            self.assertEqual(self.ask(api, 3, **fields, **producer)["error"], "NONE")
        self.cluster.leader().kill()
        first, second, self.client = early[self.cluster.leader().number]
        self.ask("DescribeTransactions", ids=["app"])
        self.assertEqual(first.call("EndTxn", 3, commit=False, **producer), CLOSED)
        self.assertEqual(second.call("TxnOffsetCommit", 3, **offsets, **producer), CLOSED)
        self.ask("AddOffsetsToTxn", group="g", **producer)
        self.ask("TxnOffsetCommit", 3, **offsets, **producer)
        self.assertEqual((self.ask("EndTxn", 3, commit=True, **producer)["error"], self.offsets("g")), ("NONE", {"orders": 3}))

    def expect_fenced(self, producer, error):
        self.await_abort()
        self.client = self.connect()
        self.assertEqual((self.end(producer), self.offsets("g")), (error, {}))
        successor = self.begin()
        self.assertNotEqual(successor["producer"], producer["producer"])
        self.restart()
        self.assertEqual(self.end(successor), "NONE")

    def test_a_restore_fences_producers(self):
        self.start_with_topics()
        producer = self.begin()
        self.cli("backup", self.root / "backup.mmb")
        self.node.kill()
        shutil.rmtree(self.node.data)
        self.cli("restore", self.root / "backup.mmb", "--config", self.node.config)
        self.cluster.start()
        self.expect_fenced(producer, "PRODUCER_FENCED")

    def stop_with_open_transaction(self):
        self.start_with_topics()
        producer = self.begin()
        self.stop()
        [segment] = (path for path in self.node.data.glob("topics/*/0/*.seg") if b"pending" in path.read_bytes())
        return producer, segment

    def test_a_transaction_that_lost_its_offsets_cannot_commit(self):
        producer, segment = self.stop_with_open_transaction()
        segment.write_bytes(segment.read_bytes().replace(b"pending", b"PENDING"))
        self.node.start()
        self.expect_fenced(producer, "PRODUCER_FENCED")

    def test_no_transaction_outlives_the_offsets_topic(self):
        producer, segment = self.stop_with_open_transaction()
        segment.unlink()
        self.node.start()
        self.cli("topics", "give-up", "$kafka.offsets", "--partition", 0, "--yes")
        self.expect_fenced(producer, "INVALID_PRODUCER_ID_MAPPING")

    def test_a_deleted_topic_does_not_block_the_commit(self):
        self.start_with_topics()
        producer = self.begin()
        self.cli("topics", "delete", "x", "--yes")
        self.cluster.create_topic("x")
        self.assertEqual((self.end(producer), self.visible()), ("NONE", ["open", "later"]))

    def test_only_idle_ids_expire(self):
        self.start_with_topics(kafka_transactional_id_expiration_ms=3000)
        busy, idle = self.begin(), self.init("idle")
        self.wait_until(lambda: self.end(idle) == "INVALID_PRODUCER_ID_MAPPING", "the expiry")
        self.assertEqual(self.end(busy), "NONE")
        renewed, again = (self.ask("InitProducerId", **idle) for _ in range(2))
        self.assertEqual((renewed["error"], renewed), ("NONE", again))

    def test_limits_spare_other_tokens_and_running_transactions(self):
        self.start_with_topics(needs_token=True)
        self.cluster.create_topic("wide", 100)
        self.client = self.connect(self.token("greedy", "--publish", "*", "--consume", "*"))
        producer = self.begin()
        topics = [{"name": "wide", "partitions": [{"index": index, "metadata": "m" * 4000} for index in range(100)]}]
        errors = [self.ask("TxnOffsetCommit", 5, group=f"g{number}", topics=topics, **producer)["topics"][0]["partitions"][0]["error"] for number in range(11)]
        self.assertEqual(errors, ["NONE"] * 10 + [INVALID_COMMIT_OFFSET_SIZE])
        self.assertIn("POLICY_VIOLATION", (self.ask("InitProducerId", transactional_id=f"{number:032767}")["error"] for number in range(2000)))
        self.assertEqual(self.end(producer), "NONE")
        self.assertEqual(self.end(self.begin()), "NONE")
        self.client = self.connect(self.token("modest", "--publish", "x"))
        self.init("modest")
        self.wait_until(lambda: "kafka_transactions_full" in self.cluster.logs(), "the warning")

    def test_kafkas_tool_finds_and_aborts_a_transaction_after_a_failover(self):
        java = install_clients.java(self.installed(install_clients.tools_class_path))

        def tool(arguments):
            output = self.run_program(*java, "org.apache.kafka.tools.TransactionsCommand", "--bootstrap-server", self.cluster.bootstrap, *arguments.split())
            return [line.split() for line in output.splitlines()[1:]]

        self.start_with_topics(3)
        producer = self.begin()
        self.cluster.leader().kill()
        self.client, leader = self.connect(), str(self.cluster.leader().number)
        self.assertEqual(tool("list --transactional-id-pattern a.*"), [["app", leader, str(producer["producer"]), "Ongoing"]])
        self.assertEqual(sorted(tool("describe --transactional-id app")[0][-1].split(",")), ["x-0", "y-0"])
        self.assertEqual(tool("find-hanging --topic x --max-transaction-timeout 0"), [])
        tool("abort --topic x --partition 0 --start-offset 0")
        self.assertEqual((self.visible(), self.end(producer)), (["later"] * 2, "PRODUCER_FENCED"))
        producer = self.begin()
        tool("forceTerminateTransaction --transactionalId app")
        self.assertEqual((self.visible(), self.end(producer)), (["later"] * 4, "PRODUCER_FENCED"))


class HangingSyncs(TransactionCase):
    def start(self, count=1, **settings):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster", count, **settings))
        self.cluster.token = ""
        self.cluster.start()

    def test_batches_do_not_wait_for_the_record_of_an_age(self):
        self.start()
        self.cluster.cli("topics", "create", "x", "--set", "message.timestamp.type=LogAppendTime")
        self.client = self.connect()

        def appends_during_a_sync():
            producer = self.init()
            self.produce(producer, "x", "first")
            self.cluster.delay_syncs(HANG_MS)
            time.sleep(0.6)
            for sequence in 1, 2:
                records = batch([{"value": b"v"}], attributes=TRANSACTIONAL, producer=producer["producer"], epoch=producer["epoch"], sequence=sequence)
                self.client.send("Produce", 12, transactional_id="app", topics=one("x", records=records))
            time.sleep(0.6)
            latest_ms = time.time() * 1000 - 100
            self.cluster.delay_syncs(0)
            _, last = self.client.receive(), self.client.receive()
            return 0 < only_partition(last)["append_time"] < latest_ms

        self.wait_until(appends_during_a_sync, "pipelined batches")

    def test_the_requests_for_offsets_outlast_a_stall(self):
        self.start()
        self.cluster.cli("topics", "create", "x")
        self.client = self.connect()
        producer = self.init()

        def succeeds_at_once(api, **fields):
            self.cluster.delay_syncs(HANG_MS)
            self.client.send(api, 1, group="g", **fields, **producer)
            time.sleep(3)
            self.cluster.delay_syncs(0)
            return "NONE" in repr(self.client.receive())

        self.wait_until(lambda: succeeds_at_once("AddOffsetsToTxn"), "the group")
        self.wait_until(lambda: succeeds_at_once("TxnOffsetCommit", topics=one("x", offset=0)), "its offset")
        self.assertEqual((self.ask("EndTxn", 1, commit=True, **producer)["error"], self.offsets("g")), ("NONE", {"x": 0}))

    def test_a_commit_outlasts_slow_syncs_of_its_decision_and_its_marker(self):
        self.start()
        self.cluster.cli("topics", "create", "x")
        self.client = self.connect()

        def commits_at_the_first_request():
            self.cluster.delay_syncs(0)
            producer = self.init()
            self.produce(producer, "x", "v")
            self.cluster.delay_syncs(2500)
            return self.client.call("EndTxn", 1, commit=True, **producer)["error"] == "NONE"

        self.wait_until(commits_at_the_first_request, "a commit")
        self.assertIn("v", self.cluster.cli("consume", "x"))


if __name__ == "__main__":
    main()
