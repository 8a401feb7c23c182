#!/usr/bin/env python3
"""Three brokers open the frozen data directories in which one node has truncated a log.

usage: truncated_cluster_test.py BIN_DIRECTORY
"""

import pathlib
import re
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import truncated_cluster as fixture
from cluster_case import BIN, ClusterCase
from local_cluster import wait_until

MESSAGES = fixture.BEFORE + fixture.AFTER
POINT = len(fixture.BEFORE) + 1


def dump(path):
    return subprocess.run([BIN / "mortarmq-dump", "--values", path], capture_output=True, text=True, check=True).stdout


class TruncatedCluster(ClusterCase):
    def setUp(self):
        self.prepare(3)
        subprocess.run(["tar", "--no-same-owner", "-xJf", fixture.ARCHIVE, "-C", self.cluster.root], check=True)
        logs = [node.data / fixture.LOG_DIRECTORY for node in self.cluster.nodes]
        (self.truncated,) = (log for log in logs if f"truncation_point={POINT}\n" in dump(log))
        self.segment = self.truncated / f"{POINT:020}.seg"

    def lose_segment_and_checkpoint(self):
        self.segment.unlink()
        (self.truncated / "checkpoint.mqc").unlink()

    def expect_all_replicas_whole(self):
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")
        self.assertEqual(self.cli("consume", fixture.TOPIC, "--last", "10").splitlines(), MESSAGES)
        for node in self.cluster.nodes:
            node.process.terminate()
            self.assertEqual(node.process.wait(), 0)
            self.assertEqual(re.findall(r"^record .* value=(.*)", dump(node.data / fixture.LOG_DIRECTORY), re.MULTILINE), MESSAGES)

    def test_they_open_whole(self):
        self.cluster.start()
        self.expect_all_replicas_whole()
        self.assertNotIn("log_cut", self.cluster.logs())

    def test_the_removed_records_stay_away_when_the_next_segment_is_lost(self):
        self.segment.unlink()
        self.cluster.start()
        self.expect_all_replicas_whole()

    def test_an_election_repairs_the_replica_when_its_checkpoint_is_lost_too(self):
        self.lose_segment_and_checkpoint()
        self.cluster.start()
        self.expect_all_replicas_whole()

    def test_a_follower_that_returns_to_the_same_leader_is_repaired_without_an_election(self):
        (follower,) = (node for node in self.cluster.nodes if self.truncated.is_relative_to(node.data))
        for node in self.cluster.nodes:
            if node is not follower:
                node.start()
        leader = self.cluster.leader()
        follower.start()
        wait_until(lambda: follower.status().get("status") == "healthy", "the third node")
        follower.kill()
        leader_epoch = leader.status()["leader_epoch"]
        self.lose_segment_and_checkpoint()
        follower.start()
        wait_until(lambda: "log_repaired" in follower.log.read_text(), "the repair")
        self.assertEqual(leader.status()["leader_epoch"], leader_epoch)
        self.expect_all_replicas_whole()


if __name__ == "__main__":
    unittest.main()
