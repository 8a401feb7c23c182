#!/usr/bin/env python3
"""`topics alter --partitions` on real brokers. usage: add_partitions_test.py BIN [TEST...]"""

import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from cluster_case import ClusterCase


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


if __name__ == "__main__":
    unittest.main()
