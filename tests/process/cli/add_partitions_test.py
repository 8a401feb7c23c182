#!/usr/bin/env python3
"""`topics alter --partitions` and Kafka's CreatePartitions on real brokers. usage: add_partitions_test.py BIN [TEST...]"""

import socket
import struct
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from cluster_case import ClusterCase
from local_broker import free_ports
from local_cluster import ROOT_TOKEN


def create_partitions(port, total, name=b"t", assignments=None, validate_only=False, version=1, token=ROOT_TOKEN):
    """Logs in, sends the request, and returns Kafka's error code."""
    def ask(key, key_version, body):
        connection.sendall(struct.pack(">ihhih", 10 + len(body), key, key_version, 0, -1) + body)
        return stream.read(int.from_bytes(stream.read(4), "big"))[4:]

    topic = struct.pack(">ih", 1, len(name)) + name
    lists = struct.pack(">i", -1 if assignments is None else len(assignments))
    lists += b"".join(struct.pack(f">i{len(nodes)}i", len(nodes), *nodes) for nodes in assignments or [])
    login = f"\0token\0{token}".encode()
    with socket.create_connection(("127.0.0.1", port), 60) as connection, connection.makefile("rb") as stream:
        ask(17, 1, b"\0\5PLAIN")
        ask(36, 0, struct.pack(">i", len(login)) + login)
        response = ask(37, version, topic + struct.pack(">i", total) + lists + struct.pack(">i?", 60_000, validate_only))
    assert response.startswith(bytes(4) + topic), response
    return struct.unpack_from(">h", response, 4 + len(topic))[0]


class AddPartitions(ClusterCase):
    def grow(self, total, name="t", **expected):
        self.cli("topics", "alter", name, "--partitions", total, **expected)

    def restore(self, archive):
        self.cluster.kill()
        self.prepare(1)
        self.cli("restore", archive, "--config", self.cluster.nodes[0].config)
        self.cluster.start()

    def test_a_running_consumer_follows_and_a_node_that_was_away_takes_over(self):
        self.start(3, metadata_snapshot_records=64)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.produce("t", 1)
        consumer = self.background("consume", "t", "--group", "g", "--count", 5, "--timeout", 60, "--format", "%p:%s\\n",
                                   stdout=subprocess.PIPE, text=True)
        self.assertEqual(consumer.stdout.readline(), "0:1\n")
        leader = self.cluster.leader()
        away = next(node for node in self.cluster.nodes if node is not leader)
        away.kill()
        self.grow(4, says="t has 4 partitions")
        self.produce("t", 4)
        self.assertEqual(sorted(consumer.stdout.read().split()), ["0:2", "1:1", "2:1", "3:1"])
        away.start()
        self.restart(leader)
        self.cluster.leader().kill()
        self.produce("t", 4)
        archive = self.cluster.root / "archive"
        self.cli("backup", archive)
        self.restore(archive)
        self.assertEqual(sorted(self.consume("t", "g", 4)), [2, 2, 2, 3])
        self.assertIn("t.dlq\t4\t", self.cli("topics", "list", "--all"))
        self.assertEqual(self.cli("topics", "create", "t", "--partitions", 1), "existed\t1\n")

    def test_a_running_backup_keeps_its_count(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.produce("t", 40, size=200_000)
        backup = self.background("backup", "-", stdout=subprocess.PIPE)
        beginning = backup.stdout.read(100_000)
        self.grow(2)
        self.produce("t", 2)
        archive = self.cluster.root / "archive"
        archive.write_bytes(beginning + backup.stdout.read())
        self.assertEqual(backup.wait(), 0)
        self.restore(archive)
        self.assertIn("t\t1\t", self.cli("topics", "list"))
        self.assertEqual(self.consume("t", "g", 40), list(range(1, 41)))

    def test_retention_covers_the_new_partitions_and_refusals_name_their_cause(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", 1, "--max-age", "1s")
        self.produce("t", 2)
        self.wait_until_removed("t", 2)
        self.grow(3)
        self.grow(3)
        self.grow(2, code=4, says="none can be removed")
        self.grow(4, "t.dlq", code=4, says="grows with its source topic")
        self.grow(4, "missing", code=4, says="UNKNOWN_TOPIC")
        self.grow(1025, code=2, says="1024")
        token = self.cli("tokens", "create", "app", "--publish", "t").split()[-1]
        self.grow(4, token=token, code=4, says="may not add partitions")
        self.produce("t", 6)
        self.wait_until_removed("t", 8)

    def test_kafka_adds_partitions_and_keeps_the_size_limit_of_each(self):
        unknown_topic, not_authorized, invalid_partitions, invalid_assignment = 3, 29, 37, 39
        port, = free_ports(1)
        self.start(1, listen_kafka=f"127.0.0.1:{port}")
        node = int(self.cli("leader", "get").split()[0])
        self.cli("topics", "create", "t", "--partitions", 2, "--max-size", "2MiB")
        token = self.cli("tokens", "create", "app", "--publish", "t").split()[-1]
        self.assertEqual(create_partitions(port, 3, token=token), not_authorized)
        self.assertEqual(create_partitions(port, 3, b"missing"), unknown_topic)
        for total in (-1, 1, 2, 1025, 65539):
            self.assertEqual(create_partitions(port, total), invalid_partitions)
        for assignments in ([], [[]], [[7]], [[node, node]], [[node], [node]]):
            self.assertEqual(create_partitions(port, 3, assignments=assignments), invalid_assignment)
        self.assertEqual(create_partitions(port, 9, validate_only=True), 0)
        self.assertEqual(create_partitions(port, 3, version=0), 0)
        self.assertEqual(create_partitions(port, 4, assignments=[[node]]), 0)
        self.assertRegex(self.cli("topics", "list", "--wide"), "^t\t4\t.*max-size=4MiB")


if __name__ == "__main__":
    unittest.main()
