#!/usr/bin/env python3
"""Two nodes continue by themselves after a write that never completed, and with `cluster force-leader` after a real loss.

usage: forced_election_test.py BIN_DIRECTORY [TEST]
"""

import json
import os
import pathlib
import shutil
import signal
import struct
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import ClusterCase
from local_cluster import wait_until

BLOCK = 4096


def newest_journal(node):
    return max(node.data.glob("journal/*.jnl"))


def end_of_rounds(content):
    marks = [at for at in range(BLOCK, len(content), BLOCK) if content.startswith(b"MMQ.", at)]
    assert marks, f"a journal file of {len(content)} bytes has no END mark"
    return marks[0]


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


def cut_off_end_mark(node):
    """Nothing shows whether rounds followed."""
    os.truncate(newest_journal(node), end_of_rounds(newest_journal(node).read_bytes()))


def begin_round(node):
    """The head of a large round has replaced the END mark, and the file has not grown."""
    content = newest_journal(node).read_bytes()
    end = end_of_rounds(content)
    (salt,) = struct.unpack_from(">Q", content, 17)
    os.truncate(newest_journal(node), end + 16)
    overwrite(newest_journal(node), end, struct.pack(">QII", (salt + end) % 2**64, 100_000, 0))


def freeze(node):
    node.process.send_signal(signal.SIGSTOP)
    os.waitid(os.P_PID, node.process.pid, os.WSTOPPED)


def kill_between_writes(*nodes):
    """SIGKILL can end a write after its first page, and the journal then has no END mark to edit. SIGSTOP lets the write finish."""
    for node in nodes:
        freeze(node)
    for node in nodes:
        node.kill()


def stamp_of(node):
    path = node.data / "replica/stamps"
    return struct.unpack_from(">Q", path.read_bytes(), 17)[0] if path.exists() else 0


class ForcedElection(ClusterCase):
    def setUp(self):
        self.start(3)
        self.values = []
        self.cli("topics", "create", "t", "--partitions", 1)
        self.publish("first")
        self.a, self.b, self.c = self.cluster.nodes

    def publish(self, value):
        self.cli("produce", "t", given=value + "\n")
        self.values.append(value)

    def assert_serves(self):
        self.publish(f"after {len(self.values)}")
        self.assertEqual(self.cli("consume", "t", "--from", "earliest").splitlines(), self.values)

    def holds(self, node, value):
        try:
            return any(value.encode() in path.read_bytes() for pattern in ("journal/*.jnl", "topics/*/*/*.seg") for path in node.data.glob(pattern))
        except FileNotFoundError:
            return False

    def wait_for_rejection(self, node):
        trouble = wait_until(lambda: "UNCLEAN_ELECTION_REJECTED" in (text := str(node.status().get("trouble"))) and text, "a rejected election")
        self.assertIn("mortarmq cluster force-leader", trouble)

    def wait_until_healthy(self):
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")

    def force_leader(self, node, *options, **expected):
        return self.cli("cluster", "force-leader", "--config", node.config, *options, **expected)

    def force(self, node):
        node.kill()
        self.assertEqual(json.loads(self.force_leader(node, "--accept-data-loss", "--json"))["result"], "forced")
        node.start()

    def empty(self, node):
        node.kill()
        shutil.rmtree(node.data)
        node.start()

    def test_a_round_that_never_completed_needs_no_command(self):
        self.c.kill()
        self.publish("on two nodes")
        kill_between_writes(self.a, self.b)
        for node in (self.a, self.b):
            begin_round(node)
            node.start()
        self.assert_serves()
        self.assertIn("journal_tail_torn", self.a.log.read_text())

    def test_two_uncertain_nodes_keep_what_either_has(self):
        kill_between_writes(self.a)
        self.publish("not on the forced node")
        kill_between_writes(self.b, self.c)
        for node in (self.a, self.b):
            cut_off_end_mark(node)
            node.start()
        self.wait_for_rejection(self.a)
        self.force_leader(self.a, "--accept-data-loss", code=2, says="stop it first")
        self.a.kill()
        before = {path: path.read_bytes() for path in self.a.data.glob("replica/*")}
        self.assertRegex(self.force_leader(self.a, says="every partition may lack its newest messages"), r"^assessed\t1\t")
        self.assertEqual({path: path.read_bytes() for path in self.a.data.glob("replica/*")}, before)
        self.force(self.a)
        self.assert_serves()
        self.assertIn("election_forced", self.a.log.read_text())

        # The permission is used up.
        kill_between_writes(self.a, self.b)
        cut_off_end_mark(self.a)
        self.a.start()
        self.b.start()
        self.wait_for_rejection(self.a)
        self.force(self.a)
        self.assert_serves()

    def test_the_last_node_continues_after_it_has_missed_messages(self):
        leader = self.cluster.leader()
        self.continue_on_the_last_node(next(node for node in self.cluster.nodes if node is not leader))

    def test_the_last_node_continues_after_it_has_missed_an_election(self):
        self.continue_on_the_last_node(self.cluster.leader())

    def continue_on_the_last_node(self, last):
        """An old node that returns is refused with the cause, and keeps its data."""
        self.a, self.b, self.c = sorted(self.cluster.nodes, key=lambda node: node is last)
        wait_until(lambda: self.holds(self.c, "first"), "the message on the last node")
        self.c.kill()
        self.cli("produce", "t", given="only on the lost nodes\n")
        self.cluster.kill()
        old = self.a.data.rename(self.cluster.root / "old")
        self.a.start()
        self.empty(self.b)
        self.c.start()
        self.wait_for_rejection(self.c)
        self.a.kill()
        self.force_leader(self.a, "--accept-data-loss", code=2, says="this node is blank")
        self.force(self.c)
        self.assert_serves()

        shutil.rmtree(self.a.data)
        old.rename(self.a.data)
        self.a.start()
        wait_until(lambda: "force-leader" in "".join(line for line in self.a.log.read_text().splitlines() if "peer_forked" in line), "the refusal")
        self.assert_serves()
        self.assertTrue(self.holds(self.a, "only on the lost nodes"))
        self.assertNotIn("log_cut", self.a.log.read_text())
        self.empty(self.a)
        self.wait_until_healthy()
        self.c.kill()
        self.assert_serves()

    def test_snapshots_of_running_nodes_continue_from_the_newest(self):
        for node in self.cluster.nodes:
            self.publish(f"before the snapshot of {node.number}")
            wait_until(lambda node=node: self.holds(node, self.values[-1]), "the message on that node")
            # A copy without stamps begins a new series, which nobody can tell from the present.
            wait_until(lambda node=node: stamp_of(node) > 0, "the first stamp")
            freeze(node)
            shutil.copytree(node.data, self.cluster.root / f"snapshot{node.number}")
            copied = stamp_of(node)
            node.process.send_signal(signal.SIGCONT)
            # By then its peers have saved a later stamp than the snapshot has.
            wait_until(lambda node=node, copied=copied: node is self.c or stamp_of(node) > copied + 2, "later stamps")
        self.cluster.kill()
        for node in reversed(self.cluster.nodes):
            shutil.rmtree(node.data)
            (self.cluster.root / f"snapshot{node.number}").rename(node.data)
            node.start()
        for node in (self.a, self.b):
            self.assertEqual(node.process.wait(timeout=90), 3)
            self.assertIn("disk_outdated", node.log.read_text())
            node.start()
        self.wait_for_rejection(self.c)
        self.force(self.c)
        self.assert_serves()
        self.wait_until_healthy()
        self.c.kill()
        self.assert_serves()

    def test_it_refuses_what_is_not_the_directory_of_that_node(self):
        self.cli("cluster", "force-leader", code=2, says="give --config")
        self.force_leader(self.a, "--data-dir", self.b.data, code=2, says="belongs to node 2")
        self.force_leader(self.a, "--data-dir", self.cluster.root / "absent", code=2, says="no data directory")
        self.assertFalse((self.cluster.root / "absent").exists())


if __name__ == "__main__":
    unittest.main()
