#!/usr/bin/env python3
"""Three real brokers with default settings, after a fault that lasts or a second one.

usage: second_faults_test.py BIN_DIRECTORY HOLD_WRITES_LIBRARY [TEST...]
"""
import contextlib
import re
import shutil
import subprocess
import sys
import unittest

from held_cluster import PATIENCE_SECONDS, HeldCluster, wait_until

MIB = 1 << 20
# A follower keeps 64 MiB free. It may pass that by one frame.
RESERVE_BYTES_MIN = 48 * MIB


def publish_bulk(cluster, topic, mebibytes):
    lines = "".join(f"{number} " + "x" * (MIB // 16 - 16) + "\n" for number in range(mebibytes * 16))
    cluster.cli("produce", topic, given=lines)


def is_level(cluster):
    """Says nothing of free space, unlike the nodes' health."""
    leader = cluster.find_leader(quorum_state=0)
    return leader and all(each["lag_records"] == 0 for each in leader.status().get("followers", [{"lag_records": 1}])) and leader


def wait_until_healthy(cluster):
    cluster.wait_until_healthy()
    return wait_until(lambda: is_level(cluster), "all nodes are level")


def zero_block_with(node, value):
    path, = (each for each in node.segments_with(value) if each.suffix == ".seg")
    with path.open("r+b") as segment:
        segment.seek(segment.read().index(value) // 4096 * 4096)
        segment.write(bytes(4096))


class ClusterTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(HeldCluster.temporary(sys.argv[1], sys.argv[2]))

    def restart(self, node):
        self.cluster.kill_nodes(node)
        self.cluster.start_nodes(node)


class Failover(ClusterTest):
    def test_the_leader_is_replaced_after_a_follower_had_a_torn_tail(self):
        cluster = self.cluster
        leader, torn, _ = cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"the last record")
        wait_until_healthy(cluster)
        cluster.kill_nodes(torn)
        for path in torn.segments_with(b"the last record"):
            path.write_bytes(path.read_bytes().replace(b"the last record", b"half of a write"))
        cluster.start_nodes(torn)
        self.assertIs(wait_until_healthy(cluster), leader)
        self.assertIn("marks_cleared", torn.log.read_text())
        cluster.kill_nodes(leader)
        cluster.publish("t", b"the next")
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), "the last record\nthe next\n")

    def test_a_level_node_leads_before_a_preferred_one_that_is_behind(self):
        cluster = self.cluster
        cluster.start_new()
        preferred = cluster.nodes[0]
        cluster.create_topic("t")
        cluster.kill_nodes(preferred)
        # More than a second of fetching.
        publish_bulk(cluster, "t", 160)
        leader = cluster.leader()
        cluster.kill_nodes(leader)
        cluster.start_nodes(preferred, leader)
        self.assertIsNot(cluster.leader(), preferred)
        wait_until_healthy(cluster)

    def test_a_follower_catches_up_after_its_disk_hung_while_topics_changed(self):
        cluster = self.cluster
        leader, hung, other = cluster.start_new()
        cluster.create_topic("old")
        cluster.create_topic("doomed")
        wait_until_healthy(cluster)
        hung.hold(f"/{hung.data.name}/")
        publish_bulk(cluster, "old", 20)
        publish_bulk(cluster, "doomed", 1)
        cluster.cli("topics", "delete", "doomed", "--yes", addresses=leader.client)
        cluster.cli("topics", "create", "new", "--partitions", 32)
        publish_bulk(cluster, "new", 32)
        hung.release()
        wait_until_healthy(cluster)
        cluster.kill_nodes(other)
        cluster.publish("new", b"with two nodes")


class LostFiles(ClusterTest):
    def test_a_topic_survives_a_lost_metadata_log_while_its_other_replica_is_down(self):
        cluster = self.cluster
        intact, damaged, lagging = cluster.start_new()
        wait_until_healthy(cluster)
        cluster.kill_nodes(lagging)
        cluster.create_topic("young")
        cluster.publish("young", b"acknowledged")
        cluster.kill_nodes(intact, damaged)
        max(damaged.data.glob("metadata/log-*.mml"), key=lambda path: int(path.stem.removeprefix("log-"))).unlink()
        # That has left metadata/ empty, which a node takes for a volume that is not mounted.
        (damaged.data / "accept-data-loss").touch()
        cluster.start_nodes(damaged, lagging)

        def is_rejected():
            self.assertIsNone(cluster.find_leader())
            return all("UNCLEAN_ELECTION_REJECTED" in node.status().get("trouble", "") for node in (damaged, lagging))

        wait_until(is_rejected, "both nodes have stood for election in vain")
        cluster.start_nodes(intact)
        wait_until_healthy(cluster)
        cluster.kill_nodes(intact)
        self.assertEqual(cluster.cli("consume", "young", "--from", "earliest"), "acknowledged\n")

    def test_replicas_with_a_zeroed_block_in_different_places_repair_each_other(self):
        cluster = self.cluster
        cluster.start_new()
        cluster.create_topic("t")
        lines = "".join(f"line {number}\n" for number in range(20_000))
        cluster.cli("produce", "t", given=lines)
        wait_until_healthy(cluster)
        for node, value in zip(cluster.nodes, (b"line 3000", b"line 6000", b"line 9000")):
            node.terminate()
            zero_block_with(node, value)
            cluster.start_nodes(node)
            wait_until_healthy(cluster)
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), lines)
        cluster.kill_nodes(wait_until_healthy(cluster))
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), lines)

    def test_a_reader_waits_while_two_corrupt_replicas_are_merged(self):
        """Both blocks follow the same entry of the index, so neither node can read what follows the second one in the usual way."""
        cluster = self.cluster
        cluster.start_new()
        cluster.create_topic("t")
        lines = "".join(f"line {number}\n" for number in range(20_000))
        cluster.cli("produce", "t", given=lines)
        wait_until_healthy(cluster)
        for node in cluster.nodes:
            node.terminate()
        for node, value in zip(cluster.nodes, (b"line 7000", b"line 9000")):
            zero_block_with(node, value)
        cluster.start_nodes(*cluster.nodes[:2])
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), lines)
        self.assertIn("replicas_merged", cluster.logs())

    def test_a_node_with_a_corrupt_replica_state_rejoins(self):
        cluster = self.cluster
        leader, damaged, _ = cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"before")
        wait_until_healthy(cluster)
        cluster.kill_nodes(damaged)
        state = damaged.data / "replica/state"
        content = bytearray(state.read_bytes())
        content[-1] ^= 0xFF
        state.write_bytes(content)
        checked = subprocess.run(damaged.command("--check-config"), capture_output=True, text=True, check=False)
        cluster.start_nodes(damaged)
        wait_until_healthy(cluster)
        self.assertIn("replica_state_corrupt", damaged.log.read_text())
        cluster.kill_nodes(leader)
        cluster.publish("t", b"after")
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), "before\nafter\n")
        self.assertEqual(checked.returncode, 0, checked.stderr)
        self.assertIn("will rejoin", checked.stderr)


class SmallDiskTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.full = self.cluster.nodes[2]
        self.full.data.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=192m,mode=700", "tmpfs", self.full.data], check=False).returncode != 0:
            self.skipTest("it needs to mount a small file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.full.data], check=True)
        self.cluster.start_new()
        reserve = self.full.data / "journal/reserve"
        wait_until(lambda: reserve.exists() and reserve.stat().st_size == 8 * MIB, "the follower has its reserve file")

    def free_bytes(self):
        return shutil.disk_usage(self.full.data).free

    def fill(self, name):
        with open(self.full.data / name, "wb", buffering=0) as file, contextlib.suppress(OSError):
            while True:
                file.write(bytes(MIB))


class FullFollower(SmallDiskTest):
    def setUp(self):
        super().setUp()
        self.cluster.create_topic("large")
        publish_bulk(self.cluster, "large", 200)
        wait_until(lambda: self.free_bytes() < 2 * RESERVE_BYTES_MIN, "the follower is nearly full")

    def elect(self):
        self.restart(self.cluster.leader())
        wait_until(lambda: "the disk is too full to fetch" in self.full.log.read_text(), "the follower stops fetching")
        self.assertGreater(self.free_bytes(), RESERVE_BYTES_MIN)

    def expect_freed(self):
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")
        wait_until(lambda: self.free_bytes() > 128 * MIB, "the follower is freed")

    def test_a_deletion_frees_it_after_an_election(self):
        self.elect()
        self.restart(self.full)
        self.cluster.cli("topics", "delete", "large", "--yes")
        self.expect_freed()

    def test_its_log_says_when_it_is_full_and_when_it_has_room(self):
        wait_until(lambda: "disk_space_low" in self.full.log.read_text(), "the full disk is logged")
        self.assertNotIn("disk_space_ok", self.full.log.read_text())
        subprocess.run(["mount", "-o", "remount,size=1g", self.full.data], check=True)
        wait_until(lambda: "disk_space_ok" in self.full.log.read_text(), "the enlarged disk is logged")

    def test_a_purge_frees_it_after_an_election(self):
        self.elect()
        self.restart(self.full)
        self.cluster.cli("topics", "purge", "large", "--yes")
        self.expect_freed()

    def test_a_deletion_frees_it_after_a_new_topic_got_traffic(self):
        self.cluster.create_topic("new")
        publish_bulk(self.cluster, "new", 20)
        self.assertGreater(self.free_bytes(), RESERVE_BYTES_MIN)
        self.cluster.cli("topics", "delete", "large", "--yes")
        self.expect_freed()

    def test_it_starts_and_is_freed_after_others_took_the_last_byte(self):
        self.fill("first")
        wait_until(lambda: "disk_reserve_released" in self.full.log.read_text(), "the reserve is released")
        self.cluster.kill_nodes(self.full)
        self.fill("second")
        self.cluster.start_nodes(self.full)
        wait_until(lambda: self.full.status().get("leader_id"), "the follower has started")
        self.cluster.cli("topics", "delete", "large", "--yes")
        wait_until(lambda: self.free_bytes() > RESERVE_BYTES_MIN, "the follower is freed")
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")


class FullJournal(SmallDiskTest):
    """With several partitions, the journal holds records that have yet to be written to their segments."""

    def publish(self, partition_count, mebibytes):
        self.cluster.cli("topics", "create", "large", "--partitions", partition_count)
        lines = "".join(f"{number}:" + "x" * (MIB // 64) + "\n" for number in range(mebibytes * 64))
        self.cluster.cli("produce", "large", "--key-sep", ":", given=lines)

    def expect_freed_by(self, remedy):
        self.cluster.cli("topics", remedy, "large", "--yes")
        wait_until(lambda: self.free_bytes() > 24 * MIB, "the follower is freed")
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")

    def fill_before_the_write_back(self, publish_more=lambda: None):
        self.publish(256, 32)
        publish_more()
        wait_until(lambda: is_level(self.cluster), "the follower has all records")
        self.fill("other")
        wait_until(lambda: "journal_not_cleaned" in self.full.log.read_text(), "the write-back finds no room")

    def test_an_election_that_needs_the_follower_leaves_room_for_a_deletion(self):
        self.publish(64, 250)
        leader = self.cluster.leader()
        self.cluster.kill_nodes(leader)
        self.cluster.leader()
        wait_until(lambda: re.search("log_not_caught_up .*too full to fetch", self.full.log.read_text()), "it says why it does not catch up")
        # A clean shutdown writes the journal back.
        self.full.process.terminate()
        self.full.process.wait()
        self.assertNotIn("NO_SPACE", self.full.log.read_text())
        self.restart(self.full)
        self.cluster.start_nodes(leader)
        self.expect_freed_by("delete")

    def test_a_deletion_frees_it_after_others_took_the_room_for_the_write_back(self):
        self.fill_before_the_write_back()
        self.expect_freed_by("delete")

    def test_a_deletion_frees_it_after_acknowledgements_took_what_they_could(self):
        self.cluster.create_topic("small")
        # Its messages stay in the journal too, so they must be carried before the deleted ones can go.
        self.fill_before_the_write_back(lambda: self.cluster.cli("produce", "small", given="message\n" * 2000))
        with self.cluster.client() as client, client.consume("small", group="g", prefetch=1) as consumer:
            for _ in range(2000):
                consumer.ack(consumer.receive(timeout=PATIENCE_SECONDS))
        wait_until(lambda: "journal_write_failed" in self.full.log.read_text(), "the journal is refused")
        self.assertGreater(self.free_bytes(), MIB)
        self.expect_freed_by("delete")

    def test_a_purge_frees_it_after_others_took_the_room_for_the_write_back(self):
        self.fill_before_the_write_back()
        self.expect_freed_by("purge")

    def test_it_starts_again_and_again_without_room_for_the_write_back(self):
        self.fill_before_the_write_back()
        for _ in range(2):
            self.restart(self.full)
            wait_until(lambda: self.full.status().get("leader_id"), "the follower has started")
            wait_until(lambda: "NO_SPACE" in self.full.log.read_text().rpartition(" ready ")[2], "the write-back fails again")
        self.expect_freed_by("delete")


class Restores(ClusterTest):
    def setUp(self):
        super().setUp()
        cluster = self.cluster
        cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"archived")
        self.archive = cluster.root / "backup.mmb"
        cluster.cli("backup", self.archive)
        self.restore(*cluster.nodes)

    def restore(self, *nodes):
        self.cluster.kill_nodes(*(node for node in nodes if node.process))
        for node in nodes:
            shutil.rmtree(node.data)
            self.cluster.cli("restore", self.archive, "--config", node.config)

    def messages(self):
        return self.cluster.cli("consume", "t", "--from", "earliest").split()

    def check_a_stray_harms_no_other(self, does_stray_run):
        cluster = self.cluster
        stray, *others = cluster.nodes
        cluster.start_new()
        cluster.cli("produce", "t", given="first\n" * 60)
        wait_until_healthy(cluster)
        if not does_stray_run:
            cluster.kill_nodes(stray)
        self.restore(*others)
        cluster.start_nodes(*others)
        cluster.cli("produce", "t", given="second\n" * 50)
        if not does_stray_run:
            cluster.start_nodes(stray)
        wait_until(lambda: "another restore of the same backup" in stray.log.read_text(), "the stray node is refused")
        if not does_stray_run:  # one that still leads, read-only, runs no election
            wait_until(lambda: "another restore of the same backup" in stray.status().get("trouble", ""), "it says why it has no leader")
        for node in others:
            self.restart(node)
        self.assertEqual(self.messages(), ["archived"] + ["second"] * 50)
        self.assertEqual(stray.status()["quorum_state"], 2)
        self.assertTrue(stray.segments_with(b"first"))

    def test_a_node_of_an_earlier_restore_is_refused(self):
        self.check_a_stray_harms_no_other(does_stray_run=False)

    def test_a_running_node_of_an_earlier_restore_is_refused(self):
        self.check_a_stray_harms_no_other(does_stray_run=True)

    def test_a_node_that_stayed_when_two_went_back_to_disk_copies_is_refused(self):
        cluster = self.cluster
        stray, *others = cluster.nodes
        cluster.start_new()
        wait_until_healthy(cluster)
        cluster.kill_nodes(*cluster.nodes)
        for node in others:
            shutil.copytree(node.data, node.data.with_suffix(".copy"))
        for _ in range(2):
            cluster.start_nodes(*cluster.nodes)
            cluster.cli("produce", "t", given="first\n" * 30)
            wait_until_healthy(cluster)
            stamps = (stray.data / "replica/stamps").read_bytes
            seen = stamps()
            wait_until(lambda seen=seen, stamps=stamps: stamps() != seen, "a new stamp")
            cluster.kill_nodes(*cluster.nodes)
        for node in others:
            shutil.rmtree(node.data)
            node.data.with_suffix(".copy").rename(node.data)
        cluster.start_nodes(*others)
        cluster.cli("produce", "t", given="second\n" * 50)
        for is_state_removed in (False, True):
            refusals = stray.log.read_text().count("peer_forked")
            if is_state_removed:
                cluster.kill_nodes(stray)
                (stray.data / "replica/state").unlink()
            cluster.start_nodes(stray)
            wait_until(lambda seen=refusals: stray.log.read_text().count("peer_forked") > seen, "the stray node is refused")
            for node in others:
                self.restart(node)
            self.assertEqual(self.messages(), ["archived"] + ["second"] * 50)
            self.assertEqual(stray.status()["quorum_state"], 2)
            self.assertTrue(stray.segments_with(b"first"))

    def test_an_empty_preferred_node_joins_two_restored_ones(self):
        empty = self.cluster.nodes[0]
        shutil.rmtree(empty.data)
        self.cluster.start_nodes(*self.cluster.nodes)
        wait_until_healthy(self.cluster)
        self.restart(empty)
        self.cluster.kill_nodes(wait_until_healthy(self.cluster))
        self.assertEqual(self.messages(), ["archived"])

    def test_a_node_that_starts_late_or_is_restored_again_joins(self):
        cluster = self.cluster
        late, again, other = cluster.nodes
        cluster.start_nodes(again, other)
        cluster.publish("t", b"new")
        cluster.start_nodes(late)
        wait_until_healthy(cluster)
        self.restore(again)
        cluster.start_nodes(again)
        wait_until_healthy(cluster)
        cluster.kill_nodes(other)
        self.assertEqual(self.messages(), ["archived", "new"])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
