#!/usr/bin/env python3
"""Limits and purges free their space on every node. usage: retention_space_test.py BIN [TEST...]"""

import os
import shutil
import subprocess
import sys
import threading
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from cluster_case import ClusterCase, wait_until
from local_cluster import bytes_in

MIB = 1 << 20


class Case(ClusterCase):
    def wait_until_freed(self, limit):
        for node in self.cluster.nodes:
            wait_until(lambda node=node: bytes_in(node.data / "topics/1") <= limit, f"node {node.number} to free its disk")
            wait_until(lambda node=node: not self.removed_but_open(node), f"node {node.number} to close what it has removed")

    @staticmethod
    def removed_but_open(node):
        paths = [os.path.realpath(link) for link in Path(f"/proc/{node.process.pid}/fd").iterdir()]
        return any(path.endswith(".seg (deleted)") for path in paths)

    def expect_readable(self):
        """All that the topic says it holds."""
        messages = self.cli("consume", "t", "--from", "earliest", "--format", "%p %s\\n").splitlines()
        wanted = [f"{row['partition']} {s}" for row in self.topic("t")["partition_list"] for s in range(row["first"], row["last"] + 1)]
        self.assertEqual(sorted(messages), sorted(wanted))
        return len(messages)


class Space(Case):
    def test_a_limit_takes_effect_inside_large_segments(self):
        self.start(3)
        self.cli("topics", "create", "t", "--partitions", "4")
        self.produce("t", 1600, 10_000)
        self.restart(self.cluster.leader())
        self.cli("topics", "alter", "--yes", "t", "--max-size", "4MiB")
        self.wait_until_freed(5 * MIB)
        kept = self.expect_readable()
        self.assertGreater(kept * 10_000, 3 * MIB)
        self.cluster.kill()
        self.cluster.start()
        self.assertEqual(self.expect_readable(), kept)
        self.produce("t", 4)
        self.assertNotIn("damaged", self.cluster.logs())

    def test_the_first_purge_frees_its_space_under_traffic(self):
        self.start(3)
        self.cli("topics", "create", "t", "--partitions", "1")
        self.produce("t", 16, MIB)
        producer = self.background("produce", "t", stdin=subprocess.PIPE, text=True)
        has_ended = threading.Event()

        def trickle():
            while not has_ended.wait(0.005):
                producer.stdin.write("x\n")
                producer.stdin.flush()
            producer.stdin.close()

        threading.Thread(target=trickle).start()
        self.addCleanup(has_ended.set)
        wait_until(lambda: self.topic("t")["messages"] > 100, "traffic")
        self.cli("topics", "purge", "t", "--yes")
        self.wait_until_freed(8 * MIB)
        has_ended.set()
        self.assertEqual(producer.wait(), 0)
        self.assertGreater(self.expect_readable(), 0)

    def test_a_purge_frees_what_precedes_a_held_message(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", "1")
        self.produce("t", 800, 10_000)
        self.consume("t", "g", 400)
        self.assertEqual(self.cli("topics", "purge", "t", "--yes"), "purged\t400\t400\n")
        self.wait_until_freed(5 * MIB)
        self.assertEqual(self.consume("t", "g", 400), list(range(401, 801)))


class Heavy(Case):
    def test_a_limit_cures_a_full_disk(self):
        self.prepare(1)
        node, = self.cluster.nodes
        node.data.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=400m,mode=700", "tmpfs", node.data], check=False).returncode != 0:
            self.skipTest("mounting a small volume needs root")
        self.addCleanup(subprocess.run, ["umount", "-l", node.data], check=True)
        self.cluster.start()
        self.cli("topics", "create", "t", "--partitions", "4")
        messages = self.cluster.root / "messages"
        messages.write_bytes((b"x" * 100_000 + b"\n") * 1500)
        producer = self.background("produce", "t", stdin=self.enterContext(messages.open("rb")), stderr=subprocess.DEVNULL)
        wait_until(lambda: "topic_disk_share_used" in self.cluster.logs(), "the topic to use its share")
        producer.kill()
        wait_until(lambda: bytes_in(node.data / "topics/1") > 40 * MIB, "more than the limit in the segments")
        # One topic stops above the reserve of 256 MiB, so another program takes the rest.
        other = self.enterContext((node.data / "other").open("ab"))

        def fill():
            if (excess := shutil.disk_usage(node.data).free - 252 * MIB) > 0:
                os.posix_fallocate(other.fileno(), os.fstat(other.fileno()).st_size, excess)
            return self.cluster.logs().count(" disk_full ") > self.cluster.logs().count(" disk_has_space ")

        wait_until(fill, "a full disk")
        self.cli("topics", "alter", "--yes", "t", "--max-size", "16MiB")
        self.wait_until_freed(20 * MIB)
        self.produce("t", 4)
        self.assertGreater(self.expect_readable() * 100_000, 12 * MIB)

    def test_many_partitions_stay_within_the_documented_size(self):
        self.start(3)
        self.cli("topics", "create", "t", "--partitions", "256", "--max-size", "32MiB")
        for _ in range(3):
            self.produce("t", 8192, 4096)
            # The segments are small also while the messages are only in the journal.
            wait_until(lambda: self.topic("t")["size_bytes"] <= 32 * MIB, "the limit to act")
            self.wait_until_freed(32 * MIB * 5 // 4 + 256 * (64 << 10))
        self.assertGreater(self.expect_readable() * 4096, 16 * MIB)


if __name__ == "__main__":
    unittest.main()
