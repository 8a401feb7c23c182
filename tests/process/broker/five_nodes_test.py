#!/usr/bin/env python3
"""A cluster of five nodes. usage: five_nodes_test.py BIN_DIRECTORY [TEST...]"""

import json
import pathlib
import shutil
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import BIN, ClusterCase
from local_cluster import LocalCluster, wait_until


class FiveNodes(ClusterCase):
    def publish(self, *values):
        self.cli("produce", "t", given="".join(f"{value}\n" for value in values))

    def stored(self):
        return self.cli("consume", "t", "--from", "earliest", "--format", "%v\\n").split()

    def wait_until_healthy(self):
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")

    def restore_as(self, count, archive):
        self.cluster.kill()
        self.prepare(count)
        for node in self.cluster.nodes:
            self.cli("restore", archive, "--config", node.config)

    def test_three_serve_and_two_do_not(self):
        self.start(5)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.publish("a")
        first = self.cluster.leader()
        second = self.cluster.nodes[first.number % 5]
        first.kill()
        second.kill()
        shutil.rmtree(second.data)
        self.publish("b")

        leader = self.cluster.leader()
        third = next(node for node in self.cluster.nodes if node not in (first, second, leader))
        third.kill()
        # An empty node makes no majority.
        second.start()
        wait_until(lambda: "too few nodes vote" in str(leader.status().get("trouble")), "a failed election")
        first.start()
        self.publish("c")
        third.start()
        self.wait_until_healthy()
        self.assertEqual(self.stored(), ["a", "b", "c"])

    def test_backups_move_between_sizes_and_late_nodes_join(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.publish("a")
        archive = self.cluster.root / "one.mmb"
        self.cli("backup", archive)

        self.restore_as(5, archive)
        for node in self.cluster.nodes[:3]:
            node.start()
        self.publish("b")
        late = self.cluster.nodes[3:]
        for node in late:
            node.start()
        self.wait_until_healthy()
        for node in late:
            self.assertIn("restored_node_rejoins", node.log.read_text())
        for node in self.cluster.nodes[:2]:
            node.kill()
        self.publish("c")
        archive = self.cluster.root / "five.mmb"
        self.cli("backup", archive)

        self.restore_as(3, archive)
        self.cluster.start()
        self.assertEqual(self.stored(), ["a", "b", "c"])

    def test_a_wrong_configuration_is_refused(self):
        def refusal(node, **changes):
            path = self.cluster.root / "changed.json"
            path.write_text(json.dumps(json.loads(node.config.read_text()) | changes))
            done = subprocess.run([BIN / "mortarmqd", "--config", path], capture_output=True, text=True, timeout=60, check=False)
            self.assertNotEqual(done.returncode, 0)
            return done.stderr

        self.start(3)
        self.cluster.kill()
        node = LocalCluster(BIN, self.cluster.root / "five", 5).nodes[0]
        peers = json.loads(node.config.read_text())["peers"]
        self.assertIn("has 4 entries; allowed: an array of 1, 3 or 5 entries", refusal(node, peers=peers[:4]))
        self.assertIn("too little for a cluster of 5 nodes; allowed: 576 MiB or more", refusal(node, memory_max_bytes=512 << 20))
        self.assertIn("one of 3 nodes, but peers names 5", refusal(node, data_dir=str(self.cluster.nodes[0].data)))

    def test_init_and_renew_cover_all_five(self):
        self.prepare(1)
        root = self.cluster.root / "made"
        self.cli("cluster", "init", "a,b,c,d,e", "--dir", root, says="mortarmq-setup-node ~/node[1-5]")
        self.assertEqual(len(json.loads((root / "node5/broker.json").read_text())["peers"]), 5)
        before = (root / "node5/node.pem").read_text()
        self.cli("cluster", "renew", "--dir", root, "--days", 30)
        self.assertNotEqual((root / "node5/node.pem").read_text(), before)


if __name__ == "__main__":
    unittest.main()
