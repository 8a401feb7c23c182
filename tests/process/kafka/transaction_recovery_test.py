#!/usr/bin/env python3
"""Aborted and open transactions stay hidden however a node recovers its log. usage: transaction_recovery_test.py BIN [TEST...]"""

import json
import shutil

from confluent_case import ConfluentCase, kafka
from kafka_case import BIN, PATIENCE_S, main

SEGMENT_BYTES = 1 << 20
ROUND_COUNT = 12


class Recovery(ConfluentCase):
    def prepare_topic(self, node_count):
        self.start(node_count, segment_max_bytes=SEGMENT_BYTES).create_topic("t")

    def begin(self, name):
        producer = kafka.Producer(self.config({"transactional_id": name, "transaction_timeout_ms": 600_000, "reconnect_backoff_max_ms": 200}))
        producer.list_topics("t", PATIENCE_S)
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        return producer

    def send(self, producer, key):
        producer.produce("t", bytes(SEGMENT_BYTES // 8), key)
        self.assertEqual(producer.flush(PATIENCE_S), 0)

    def interleave(self):
        """Both transactions span all segments. Round N has the offsets 2N and 2N + 1."""
        aborting, committing = self.begin("aborting"), self.begin("committing")
        for number in range(ROUND_COUNT):
            self.send(aborting, f"aborted-{number}")
            self.send(committing, f"committed-{number}")
        aborting.abort_transaction(PATIENCE_S)
        committing.commit_transaction(PATIENCE_S)
        committing.begin_transaction()
        self.send(committing, "open")
        return committing

    def expect(self, first_round, *later, lost=()):
        keys = [*(f"committed-{number}" for number in range(first_round, ROUND_COUNT) if number not in lost), *later]
        self.assertEqual(self.cluster.cli("consume", "t", "--from", "earliest", "--format", "%k\\n").split(), keys)
        self.assertEqual(self.read_topic("t", "-f", "%k\n").split(), keys)

    def expect_until_commit(self, producer, first_round, lost=()):
        self.expect(first_round, lost=lost)
        producer.commit_transaction(PATIENCE_S)
        self.expect(first_round, "open", lost=lost)

    def delete_before(self, first_round):
        for deleted in self.admin().delete_records([kafka.TopicPartition("t", 0, 2 * first_round)]).values():
            deleted.result(PATIENCE_S)
        running = [node for node in self.cluster.nodes if node.process.poll() is None]
        self.wait_until(lambda: all((node.data / "topics/1/0/start.mqs").exists() for node in running), "the trim")

    def stop(self, node):
        node.process.terminate()
        self.assertEqual(node.process.wait(PATIENCE_S), 0)

    def corrupt(self, node, key):
        (node.data / "topics/1/0/producers.mqp").unlink()
        [segment] = (path for path in node.data.glob("topics/1/0/*.seg") if key in path.read_bytes())
        segment.write_bytes(segment.read_bytes().replace(key, key.upper()))

    def follower(self):
        leader = self.cluster.leader()
        return next(node for node in self.cluster.nodes if node is not leader)

    def start_as_leader(self, node):
        def is_elected():
            self.wait_until(lambda: all(each.status().get("status") == "healthy" for each in self.cluster.nodes), "healthy nodes")
            if (leader := self.cluster.leader()) is not node:
                leader.kill()
                self.cluster.leader()
                leader.start()
            return leader is node

        node.start()
        self.wait_until(is_elected, "its election")

    def test_restarts_with_and_without_the_saved_index(self):
        self.prepare_topic(1)
        producer, [node] = self.interleave(), self.cluster.nodes
        saved = node.data / "topics/1/0/producers.mqp"
        self.delete_before(8)
        node.kill()
        for change in saved.stat, lambda: saved.write_bytes(saved.read_bytes()[:-1]), saved.unlink:
            self.cluster.start()
            self.expect(8)
            self.stop(node)
            change()
        self.cluster.start()
        self.expect_until_commit(producer, 8)

    def test_an_adopted_start(self):
        self.prepare_topic(3)
        self.stop(node := self.follower())
        producer = self.interleave()
        self.delete_before(8)
        self.start_as_leader(node)
        self.expect_until_commit(producer, 8)

    def test_a_repair(self):
        self.prepare_topic(3)
        producer, node = self.interleave(), self.follower()
        self.wait_until((node.data / "topics/1/0/producers.mqp").exists, "a checkpoint")
        self.stop(node)
        self.corrupt(node, b"aborted-0")
        self.start_as_leader(node)
        self.assertIn("partition_quarantined", node.log.read_text())
        self.expect_until_commit(producer, 0)

    def test_a_salvage(self):
        self.prepare_topic(1)
        producer, [node] = self.interleave(), self.cluster.nodes
        self.stop(node)
        self.corrupt(node, b"committed-4")
        node.start()
        self.cluster.cli("topics", "give-up", "t", "--partition", 0, "--yes")
        self.expect_until_commit(producer, 0, lost=[4])

    def check_lost_marker(self, node_count, is_commit, keeps_windows, expected):
        """One producer ends a transaction, and then ends another one the other way. The first marker is corrupt on every node."""
        self.prepare_topic(node_count)
        producer = self.begin("only")
        for key, commits in ("first", is_commit), ("second", not is_commit):
            self.send(producer, key)
            (producer.commit_transaction if commits else producer.abort_transaction)(PATIENCE_S)
            producer.begin_transaction()
        self.cluster.cli("produce", "t", "--key", "last", given="value\n")
        self.wait_until(lambda: all(each["lag_records"] == 0 for each in self.cluster.leader().status()["followers"]), "level nodes")
        for node in self.cluster.nodes:
            self.stop(node)
            [segment] = node.data.glob("topics/1/0/*.seg")
            content = bytearray(segment.read_bytes())
            # The key of a control record: its length, its version and its type.
            content[content.index(bytes([8, 0, 0, 0, is_commit, 12])) + 6] ^= 1
            segment.write_bytes(content)
            if not keeps_windows:
                (node.data / "topics/1/0/producers.mqp").unlink()
        self.assertEqual([json.loads(line)["key"] for line in self.run_program(
            BIN / "mortarmq-dump", "--export", "t", node.data, code=1, says="sequence 2 cannot be read").splitlines()], expected)
        for node in self.cluster.nodes:
            node.start()
        self.cluster.cli("consume", "t", "--from", "earliest", code=4, says="DIVERGENT_COMMITTED")
        self.cluster.cli("topics", "give-up", "t", "--partition", 0, "--yes")
        self.expect(ROUND_COUNT, *expected)
        if node_count > 1:
            self.wait_until(lambda: all(each.status().get("status") == "healthy" for each in self.cluster.nodes), "healthy nodes")
            self.cluster.leader().kill()
            self.expect(ROUND_COUNT, *expected)

    def test_a_lost_abort_marker_exposes_nothing(self):
        self.check_lost_marker(1, is_commit=False, keeps_windows=False, expected=["second", "last"])

    def test_a_lost_commit_marker_is_restored_from_the_saved_index(self):
        self.check_lost_marker(3, is_commit=True, keeps_windows=True, expected=["first", "last"])

    def test_a_restore(self):
        self.prepare_topic(1)
        self.interleave()
        self.delete_before(8)
        self.cluster.cli("backup", self.root / "backup.mmb")
        [node] = self.cluster.nodes
        node.kill()
        shutil.rmtree(node.data)
        self.cluster.cli("restore", self.root / "backup.mmb", "--config", node.config)
        self.cluster.start().cli("produce", "t", "--key", "later", given="value\n")
        self.wait_until(lambda: "later" in self.read_topic("t", "-f", "%k\n"), "the abort of the open transaction")
        self.expect(8, "later")


if __name__ == "__main__":
    main()
