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

    def stored(self):
        return self.cli("consume", fixture.TOPIC, "--last", "10").splitlines()

    def expect_all_replicas_whole(self):
        self.cluster.start()
        self.assertEqual(self.stored(), MESSAGES)
        for node in self.cluster.nodes:
            node.process.terminate()
            self.assertEqual(node.process.wait(), 0)
            self.assertEqual(re.findall(r"^record .* value=(.*)", dump(node.data / fixture.LOG_DIRECTORY), re.MULTILINE), MESSAGES)

    def test_they_open_whole(self):
        self.expect_all_replicas_whole()
        self.assertNotIn("log_cut", self.cluster.logs())

    def test_the_removed_records_stay_away_when_the_next_segment_is_lost(self):
        self.segment.unlink()
        self.expect_all_replicas_whole()

    def test_the_replica_is_quarantined_when_its_checkpoint_is_lost_too(self):
        self.segment.unlink()
        (self.truncated / "checkpoint.mqc").unlink()
        for node in self.cluster.nodes:
            node.start()
        self.assertEqual(self.stored(), MESSAGES)
        wait_until(lambda: "log_left_aside" in self.cluster.logs(), "the quarantine")
        (quarantined,) = (node for node in self.cluster.nodes if self.truncated.is_relative_to(node.data))
        self.assertEqual(quarantined.status()["status"], "soft")


if __name__ == "__main__":
    unittest.main()
