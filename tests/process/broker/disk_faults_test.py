#!/usr/bin/env python3
"""Acknowledged messages survive garbled, zeroed, misdirected and truncated blocks, and reads that end too early.

usage: disk_faults_test.py BIN_DIRECTORY HOLD_WRITES_LIBRARY COLD_CACHE_LIBRARY [TEST...]
"""

import os
import pathlib
import random
import sys
import unittest
import unittest.mock

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from held_cluster import Client, HeldCluster, files_with, wait_until
from local_broker import LocalBroker, wait_for_first_write_back
from young_topic_test import expect_delivered

BLOCK = 4096
SECTOR = 512
TOPIC = "orders"


def write(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def block_with(path, text):
    return path.read_bytes().rindex(text) // BLOCK * BLOCK


def zero_block(path, offset):
    write(path, offset, bytes(BLOCK))


def zero_to_end(path, offset):
    write(path, offset, bytes(path.stat().st_size - offset))


def misdirect_last_block(path, offset):
    """The last block of a file is its END mark."""
    content = path.read_bytes()
    write(path, offset, content[(len(content) - 1) // BLOCK * BLOCK :].ljust(BLOCK, b"\0"))


class OneNode(unittest.TestCase):
    def setUp(self):
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)

    def publish(self, topic, values):
        with Client(self.broker.address) as client:
            client.create_topic(topic, 1)
            for value in values:
                client.publish(topic, value)

    def read(self, topic):
        return self.broker.cli("consume", topic, "--from", "earliest", "--format", "%v\n").stdout.splitlines()

    def test_a_read_that_returns_nothing_is_not_the_end_of_the_file(self):
        topics = {f"topic-{number}": [f"{number} {each} " + "x" * 200 for each in range(30)] for number in range(12)}
        self.broker.start()
        for topic, values in topics.items():
            self.publish(topic, values)
        self.broker.terminate()
        false_ends = self.broker.root / "false-ends"
        self.broker.environment = {"LD_PRELOAD": sys.argv[3], "MORTAR_FALSE_ENDS": str(false_ends)}
        self.broker.start()
        self.assertEqual({topic: self.read(topic) for topic in topics}, topics)
        self.assertEqual(self.broker.get("/healthz"), {"status": "healthy"})
        self.assertTrue(false_ends.exists(), "the broker met no false end")

    def garble_next_write(self, path, last_text):
        """A power loss during the write after the one with this text garbles the whole block in which that write starts."""
        content = path.read_bytes()
        end = content.rindex(last_text) + len(last_text) + 16
        next_write = content.find(b"MMQ.", end)
        if next_write < 0:
            next_write = -(-end // SECTOR) * SECTOR
        write(path, next_write // BLOCK * BLOCK, random.Random(1).randbytes(BLOCK))

    def test_a_garbled_block_takes_no_acknowledged_message_or_topic(self):
        values = [f"message {number:02}" for number in range(46)]
        self.broker.start()
        self.publish("first", ["kept"])
        self.publish(TOPIC, values)
        self.broker.stop()
        last = values[-1].encode()
        for path in files_with([*self.broker.data.glob("journal/*.jnl"), *self.broker.data.glob("topics/*/*/*.seg")], last)[-1:]:
            self.garble_next_write(path, last)
        self.garble_next_write(files_with(self.broker.data.glob("metadata/*.mml"), TOPIC.encode())[-1], TOPIC.encode())
        self.broker.start()
        self.assertEqual(self.read(TOPIC), values)
        self.assertEqual(self.read("first"), ["kept"])
        self.assertIn("metadata_tail_torn", self.broker.log.read_text())

    def test_a_garbled_block_takes_no_message_of_a_batch_that_skipped_the_journal(self):
        values = ["first", "x" * 300_000 + "the large one"]
        self.broker.start()
        self.publish(TOPIC, values)
        self.broker.stop()
        (segment,) = files_with([*self.broker.data.glob("journal/*.jnl"), *self.broker.data.glob("topics/*/*/*.seg")], b"the large one")
        self.garble_next_write(segment, b"the large one")
        self.broker.start()
        self.assertEqual(self.read(TOPIC), values)
        self.assertIn("log_tail_cut", self.broker.log.read_text())

    def test_metadata_that_is_cut_off_after_a_clean_stop_is_corrupt(self):
        self.broker.start()
        self.publish(TOPIC, [])
        self.broker.terminate()
        path = files_with(self.broker.data.glob("metadata/*.mml"), TOPIC.encode())[-1]
        os.truncate(path, block_with(path, TOPIC.encode()))
        with unittest.mock.patch.object(self.broker, "is_ready", lambda: "metadata_quarantined" in self.broker.log.read_text()):
            self.broker.start()
        self.assertIn("but it was durable up to", self.broker.log.read_text())


class LostTail(unittest.TestCase):
    """A and B confirm a write while C is down. Then B loses it, and B and C hold an election without A."""

    def lose(self, act, pattern, text, fault, event):
        with HeldCluster.temporary(sys.argv[1], sys.argv[2]) as cluster:
            a, b, c = cluster.start_new()
            wait_until(lambda: (b.data / "identity").read_text().split()[2] == "6", "B has the newest storage format")
            cluster.create_topic(TOPIC)
            cluster.publish(TOPIC, b"first")
            # A manifest that covers the write would reveal its loss by itself. After the first write-back, the next is 30 s away.
            wait_for_first_write_back(b.data)
            wait_until(lambda: c.segments_with(b"first"), "C has the first record")
            cluster.kill_nodes(c)
            topic, expected = act(cluster)
            cluster.kill_nodes(a, b)
            path = files_with(b.data.glob(pattern), text)[-1]
            fault(path, block_with(path, text))

            cluster.start_with_candidate(c, b)
            self.assertIn(event, b.log.read_text())
            self.assertIsNone(cluster.find_leader(), "B voted as if it had lost nothing")
            cluster.start_nodes(a)
            expect_delivered(cluster, topic, expected)
            wait_until(lambda: cluster.find_leader(quorum_state=0, status="healthy"), "all three nodes are in sync")

    def lose_record(self, value, pattern, fault, event):
        def publish(cluster):
            cluster.publish(TOPIC, value)
            return TOPIC, [b"first", value]

        self.lose(publish, pattern, value[:8], fault, event)

    def lose_round(self, fault):
        self.lose_record(b"last one", "journal/*.jnl", fault, "journal_tail_torn")

    def lose_batch(self, fault):
        self.lose_record(b"last one" + b"x" * 300_000, "topics/*/*/*.seg", fault, "log_tail_cut")

    def lose_mutation(self, fault):
        def create(cluster):
            cluster.create_topic("last-topic")
            return "last-topic", []

        self.lose(create, "metadata/*.mml", b"last-topic", fault, "metadata_tail_torn")

    def test_zeroed_round(self):
        self.lose_round(zero_block)

    def test_truncated_journal(self):
        self.lose_round(os.truncate)

    def test_misdirected_round(self):
        self.lose_round(misdirect_last_block)

    def test_missing_journal_file(self):
        self.lose_record(b"last one", "journal/*.jnl", lambda path, _: path.unlink(), "journal_damaged")

    def test_zeroed_batch(self):
        self.lose_batch(zero_to_end)

    def test_truncated_segment(self):
        self.lose_batch(os.truncate)

    def test_zeroed_mutation(self):
        self.lose_mutation(zero_to_end)

    def test_truncated_metadata(self):
        self.lose_mutation(os.truncate)


if __name__ == "__main__":
    if len(sys.argv) < 4:
        sys.exit(__doc__)
    unittest.main(argv=sys.argv[:1] + sys.argv[4:])
