#!/usr/bin/env python3
"""Parts of a data directory vanish, go back in time, return or cannot be read.

usage: directory_parts_test.py BIN BAD_BLOCK_LIBRARY [TEST...]
"""

import os
import shutil
import signal
import subprocess
import sys
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import ClusterCase
from local_broker import wait_for_first_write_back
from local_cluster import wait_until

BAD_BLOCK_LIBRARY = str(Path(sys.argv.pop(1)).resolve())


def lines(word, count):
    return "".join(f"{word}-{number}\n" for number in range(count))


def holds(node, text):
    try:
        return any(text.encode() in path.read_bytes() for pattern in ("*.jnl", "*.seg") for path in node.data.rglob(pattern))
    except FileNotFoundError:
        return False


class PartsCase(ClusterCase):
    def begin(self, count):
        self.start(count)
        self.nodes, self.expected = self.cluster.nodes, ""
        wait_until(lambda: all((node.data / "journal/reserve").exists() for node in self.nodes), "converted directories")
        self.cli("topics", "create", "t", "--partitions", 1)
        self.publish(lines("first", 5))
        wait_until(lambda: all(holds(node, "first-4") for node in self.nodes), "level nodes")

    def publish(self, text):
        self.cli("produce", "t", given=text)
        self.expected += text

    def stop(self, *nodes):
        for node in nodes:
            node.process.terminate()
            node.process.wait()

    def spare(self, node):
        return self.cluster.root / f"spare{node.number}"

    def swap(self, node, part):
        """Exchanges the part with the node's spare directory, which is empty unless something was put there."""
        self.spare(node).mkdir(exist_ok=True)
        moved = (node.data / part).rename(self.cluster.root / "moved")
        self.spare(node).rename(node.data / part)
        moved.rename(self.spare(node))

    def expect_service(self):
        for node in self.nodes:
            if node.process.poll() is not None:
                node.start()
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.nodes), "healthy nodes")
        self.assertEqual(self.cli("consume", "t", "--from", "earliest"), self.expected)

    def expect_refusal(self, node, text):
        node.log.write_text("")
        node.start()
        wait_until(lambda: node.process.poll() is not None or " ready " in node.log.read_text(), "the end of the start")
        self.assertIn(text, node.log.read_text())
        self.assertNotEqual(node.process.wait(), 0)

    def check_missing_parts(self, nodes):
        for part in ("topics", "journal", "metadata"):
            self.stop(*self.nodes)
            for node in nodes:
                self.swap(node, part)
                self.expect_refusal(node, f"{part}/")
                self.swap(node, part)
            self.expect_service()


class OneNode(PartsCase):
    def setUp(self):
        self.begin(1)
        (self.node,) = self.nodes

    def put_back_old_copy(self, part):
        self.stop(self.node)
        shutil.copytree(self.node.data / part, self.spare(self.node))
        for word in ("second", "third"):
            self.expect_service()
            self.cli("topics", "create", word)
            self.publish(lines(word, 5))
            self.stop(self.node)
        self.swap(self.node, part)

    def check_old_part(self, part):
        self.put_back_old_copy(part)
        for _ in range(2):
            self.expect_refusal(self.node, f"{part}/ is an old copy")
        self.swap(self.node, part)
        self.expect_service()

    def test_a_missing_part_is_refused_until_it_returns(self):
        self.check_missing_parts(self.nodes)

    def test_a_new_file_system_counts_as_a_missing_part(self):
        (self.spare(self.node) / "lost+found").mkdir(parents=True)
        self.check_missing_parts(self.nodes)

    def test_old_metadata_is_refused(self):
        self.check_old_part("metadata")

    def test_an_old_journal_is_refused(self):
        self.check_old_part("journal")

    def test_a_journal_copied_from_the_running_node_is_refused(self):
        progress = self.node.data / "replica/progress"
        wait_for_first_write_back(self.node.data)
        shutil.copytree(self.node.data / "journal", self.spare(self.node))
        self.publish(lines("second", 300))
        wait_until(lambda: progress.exists() and (305).to_bytes(8, "big") in progress.read_bytes(), "the saved progress")
        self.node.kill()
        self.swap(self.node, "journal")
        self.node.start()
        wait_until(lambda: self.node.process.poll() is not None, "the end of the start")
        self.assertIn("is an old copy", self.node.log.read_text())
        self.swap(self.node, "journal")
        self.expect_service()

    def test_a_loss_is_accepted_once(self):
        self.put_back_old_copy("journal")
        consent = self.node.data / "accept-data-loss"
        consent.touch()
        self.expect_service()
        self.assertFalse(consent.exists())
        self.node.kill()
        self.expect_service()

    def test_a_bad_block_shows_in_health_and_nothing_is_given_up(self):
        self.stop(self.node)
        link = self.cluster.root / "bad"
        with mock.patch.dict(os.environ, LD_PRELOAD=BAD_BLOCK_LIBRARY, MORTAR_BAD_BLOCK=str(link)):
            self.cluster.start()
        os.link(min(self.node.data.glob("topics/1/0/*.seg")), link)
        self.background("consume", "t", "--group", "g", "--count", 5)
        wait_until(lambda: self.node.status().get("status") == "soft", "degraded health")
        link.unlink()
        self.expect_service()

    def test_an_old_replica_state_reuses_no_epoch(self):
        self.put_back_old_copy("replica")
        self.expect_service()
        self.assertGreater(self.node.status()["leader_epoch"], 3)
        self.publish(lines("fourth", 5))
        self.expect_service()


class Cluster(PartsCase):
    def setUp(self):
        self.begin(3)

    def test_removed_records_do_not_return_with_a_volume(self):
        deposed = self.cluster.leader()
        others = [node for node in self.nodes if node is not deposed]
        producer = self.background("produce", "t", stdin=subprocess.PIPE, text=True, bufsize=1)
        producer.stdin.write("connected\n")
        self.expected += "connected\n"
        wait_until(lambda: all(holds(node, "connected") for node in self.nodes), "a connected producer")
        for node in others:
            node.process.send_signal(signal.SIGSTOP)
        producer.stdin.write(lines("removed", 20))
        wait_until(lambda: holds(deposed, "removed-19"), "unreplicated records")
        producer.kill()
        for node in others:
            node.kill()
        self.stop(deposed)
        for node in others:
            node.start()
        self.publish(lines("acknowledged", 10))

        self.swap(deposed, "topics")
        (deposed.data / "accept-data-loss").touch()
        self.expect_service()
        self.stop(deposed)
        self.swap(deposed, "topics")
        self.expect_service()
        for _ in range(2):
            self.cluster.leader().kill()
            self.expect_service()
        self.assertTrue(holds(deposed, "acknowledged-9"))

    def test_two_nodes_serve_again_when_a_missing_part_returns(self):
        self.check_missing_parts(self.nodes[:2])

    def test_marks_are_verified_when_a_partition_returns(self):
        for nodes in (self.nodes[:2], self.nodes):
            self.stop(*self.nodes)
            for node in nodes:
                self.swap(node, "topics/1/0")
            for node in self.nodes:
                node.log.write_text("")
                node.start()
            wait_until(lambda marked=nodes: all("log_not_repaired" in node.log.read_text() for node in marked), "saved marks")
            self.stop(*self.nodes)
            for node in nodes:
                self.swap(node, "topics/1/0")
                shutil.rmtree(self.spare(node))
            self.expect_service()


class BadBlocks(PartsCase):
    def setUp(self):
        self.begin(3)
        self.publish(lines("x" * 1000, 400))
        self.stop(*self.nodes)
        self.link = self.cluster.root / "bad"
        self.enterContext(mock.patch.dict(os.environ, LD_PRELOAD=BAD_BLOCK_LIBRARY, MORTAR_BAD_BLOCK=str(self.link)))
        self.cluster.start()

    def expect_repair(self):
        wait_until(lambda: self.link.stat().st_nlink == 1, "the replacement of the file")
        self.expect_service()

    def test_a_group_gets_past_a_bad_block_of_the_leader(self):
        os.link(min(self.cluster.leader().data.glob("topics/1/0/*.seg")), self.link)
        self.assertEqual(set(self.consume("t", "g", 405)), set(range(1, 406)))
        self.expect_repair()

    def test_a_block_that_recovery_needs_is_repaired(self):
        node = self.cluster.leader()
        self.stop(node)
        os.link(min(node.data.glob("topics/1/0/*.seg")), self.link)
        (node.data / "topics/1/0/producers.mqp").unlink(missing_ok=True)
        node.start()
        self.expect_repair()

    def test_a_block_of_the_journal_is_given_up_only_with_consent(self):
        node = self.cluster.leader()
        self.stop(node)
        os.link(max(node.data.glob("journal/*.jnl")), self.link)
        self.expect_refusal(node, "Input/output error")
        (node.data / "accept-data-loss").touch()
        node.start()
        self.expect_repair()


if __name__ == "__main__":
    unittest.main()
