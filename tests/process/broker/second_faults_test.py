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

from held_cluster import PATIENCE_SECONDS, temporary_cluster, wait_until

MIB = 1 << 20
# A follower keeps 64 MiB free. It may pass that by one frame.
RESERVE_BYTES_MIN = 48 * MIB


def publish_bulk(cluster, topic, mebibytes):
    lines = b"".join(b"%d " % number + b"x" * (MIB // 16 - 16) + b"\n" for number in range(mebibytes * 16))
    cli(cluster, "produce", topic, given=lines)


def cli(cluster, *arguments, given=b"", addresses=None):
    command = [cluster.programs / "mortarmq", "--addr", addresses or cluster.addresses(), "--connect-timeout", str(PATIENCE_SECONDS)]
    done = subprocess.run([*command, *map(str, arguments)], input=given, capture_output=True, check=False)
    assert done.returncode == 0, done.stderr
    return done.stdout.decode()


def is_level(cluster):
    """Says nothing of free space, unlike the nodes' health."""
    leader = cluster.leader(quorum_state=0)
    return leader and all(each["lag_records"] == 0 for each in leader.status().get("followers", [{"lag_records": 1}])) and leader


def wait_until_healthy(cluster):
    wait_until(lambda: all(node.status().get("status") == "healthy" for node in cluster.nodes), "all nodes are healthy")
    return wait_until(lambda: is_level(cluster), "all nodes are level")


class ClusterTest(unittest.TestCase):
    def setUp(self):
        self.cluster = self.enterContext(temporary_cluster(sys.argv[1], sys.argv[2]))

    def restart(self, node):
        self.cluster.kill(node)
        self.cluster.start(node)


class Failover(ClusterTest):
    def test_the_leader_is_replaced_after_a_follower_had_a_torn_tail(self):
        cluster = self.cluster
        leader, torn, _ = cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"the last record")
        wait_until_healthy(cluster)
        cluster.kill(torn)
        for path in torn.segments_with(b"the last record"):
            path.write_bytes(path.read_bytes().replace(b"the last record", b"half of a write"))
        cluster.start(torn)
        self.assertIs(wait_until_healthy(cluster), leader)
        self.assertIn("marks_cleared", torn.log())
        cluster.kill(leader)
        cluster.publish("t", b"the next")
        self.assertEqual(cli(cluster, "consume", "t", "--from", "earliest"), "the last record\nthe next\n")

    def test_a_level_node_leads_before_a_preferred_one_that_is_behind(self):
        cluster = self.cluster
        cluster.start_new()
        preferred = cluster.nodes[0]
        cluster.create_topic("t")
        cluster.kill(preferred)
        # More than a second of fetching.
        publish_bulk(cluster, "t", 160)
        leader = wait_until(cluster.leader, "a node leads")
        cluster.kill(leader)
        cluster.start(preferred, leader)
        self.assertIsNot(wait_until(cluster.leader, "a node leads"), preferred)
        wait_until_healthy(cluster)

    def test_a_follower_catches_up_after_its_disk_hung_while_topics_changed(self):
        cluster = self.cluster
        leader, hung, other = cluster.start_new()
        cluster.create_topic("old")
        cluster.create_topic("doomed")
        wait_until_healthy(cluster)
        hung.hold("/data/")
        publish_bulk(cluster, "old", 20)
        publish_bulk(cluster, "doomed", 1)
        cli(cluster, "topics", "delete", "doomed", "--yes", addresses=leader.config["listen_client"])
        cli(cluster, "topics", "create", "new", "--partitions", 32)
        publish_bulk(cluster, "new", 32)
        hung.release()
        wait_until_healthy(cluster)
        cluster.kill(other)
        cluster.publish("new", b"with two nodes")


class LostFiles(ClusterTest):
    def test_a_topic_survives_a_lost_metadata_log_while_its_other_replica_is_down(self):
        cluster = self.cluster
        intact, damaged, lagging = cluster.start_new()
        wait_until_healthy(cluster)
        cluster.kill(lagging)
        cluster.create_topic("young")
        cluster.publish("young", b"acknowledged")
        cluster.kill(intact, damaged)
        max(damaged.data.glob("metadata/log-*.mml"), key=lambda path: int(path.stem.removeprefix("log-"))).unlink()
        # That has left metadata/ empty, which a node takes for a volume that is not mounted.
        (damaged.data / "accept-data-loss").touch()
        cluster.start(damaged, lagging)

        def is_rejected():
            self.assertIsNone(cluster.leader())
            return all("UNCLEAN_ELECTION_REJECTED" in node.status().get("trouble", "") for node in (damaged, lagging))

        wait_until(is_rejected, "both nodes have stood for election in vain")
        cluster.start(intact)
        wait_until_healthy(cluster)
        cluster.kill(intact)
        self.assertEqual(cli(cluster, "consume", "young", "--from", "earliest"), "acknowledged\n")

    def test_replicas_with_a_zeroed_block_in_different_places_repair_each_other(self):
        cluster = self.cluster
        cluster.start_new()
        cluster.create_topic("t")
        lines = "".join(f"line {number}\n" for number in range(20_000))
        cli(cluster, "produce", "t", given=lines.encode())
        wait_until_healthy(cluster)
        for node, value in zip(cluster.nodes, (b"line 3000", b"line 6000", b"line 9000")):
            node.process.terminate()
            node.process.wait()
            cluster.kill(node)
            path, = (each for each in node.segments_with(value) if each.suffix == ".seg")
            with path.open("r+b") as segment:
                segment.seek(segment.read().index(value) // 4096 * 4096)
                segment.write(bytes(4096))
            cluster.start(node)
            wait_until_healthy(cluster)
        self.assertEqual(cli(cluster, "consume", "t", "--from", "earliest"), lines)
        cluster.kill(wait_until_healthy(cluster))
        self.assertEqual(cli(cluster, "consume", "t", "--from", "earliest"), lines)

    def test_a_node_with_a_corrupt_replica_state_rejoins(self):
        cluster = self.cluster
        leader, damaged, _ = cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"before")
        wait_until_healthy(cluster)
        cluster.kill(damaged)
        state = damaged.data / "replica/state"
        content = bytearray(state.read_bytes())
        content[-1] ^= 0xFF
        state.write_bytes(content)
        command = [damaged.broker, "--config", damaged.directory / "broker.json", "--check-config"]
        checked = subprocess.run(command, capture_output=True, text=True, check=False)
        cluster.start(damaged)
        wait_until_healthy(cluster)
        self.assertIn("replica_state_corrupt", damaged.log())
        cluster.kill(leader)
        cluster.publish("t", b"after")
        self.assertEqual(cli(cluster, "consume", "t", "--from", "earliest"), "before\nafter\n")
        self.assertEqual(checked.returncode, 0, checked.stderr)
        self.assertIn("will rejoin", checked.stderr)


class SmallDiskTest(ClusterTest):
    def setUp(self):
        super().setUp()
        self.full = self.cluster.nodes[2]
        kept = self.full.directory / "kept"
        self.full.data.rename(kept)
        self.full.data.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=192m", "tmpfs", self.full.data], check=False).returncode != 0:
            self.skipTest("it needs to mount a small file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", self.full.data], check=True)
        shutil.copytree(kept, self.full.data, dirs_exist_ok=True)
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
        self.restart(wait_until(self.cluster.leader, "a node leads"))
        wait_until(lambda: "the disk is too full to fetch" in self.full.log(), "the follower stops fetching")
        self.assertGreater(self.free_bytes(), RESERVE_BYTES_MIN)

    def expect_freed(self):
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")
        wait_until(lambda: self.free_bytes() > 128 * MIB, "the follower is freed")

    def test_a_deletion_frees_it_after_an_election(self):
        self.elect()
        self.restart(self.full)
        cli(self.cluster, "topics", "delete", "large", "--yes")
        self.expect_freed()

    def test_its_log_says_when_it_is_full_and_when_it_has_room(self):
        wait_until(lambda: "disk_space_low" in self.full.log(), "the full disk is logged")
        self.assertNotIn("disk_space_ok", self.full.log())
        subprocess.run(["mount", "-o", "remount,size=1g", self.full.data], check=True)
        wait_until(lambda: "disk_space_ok" in self.full.log(), "the enlarged disk is logged")

    def test_a_purge_frees_it_after_an_election(self):
        self.elect()
        self.restart(self.full)
        cli(self.cluster, "topics", "purge", "large", "--yes")
        self.expect_freed()

    def test_a_deletion_frees_it_after_a_new_topic_got_traffic(self):
        self.cluster.create_topic("new")
        publish_bulk(self.cluster, "new", 20)
        self.assertGreater(self.free_bytes(), RESERVE_BYTES_MIN)
        cli(self.cluster, "topics", "delete", "large", "--yes")
        self.expect_freed()

    def test_it_starts_and_is_freed_after_others_took_the_last_byte(self):
        self.fill("first")
        wait_until(lambda: "disk_reserve_released" in self.full.log(), "the reserve is released")
        self.cluster.kill(self.full)
        self.fill("second")
        self.cluster.start(self.full)
        wait_until(lambda: self.full.status().get("leader_id"), "the follower has started")
        cli(self.cluster, "topics", "delete", "large", "--yes")
        wait_until(lambda: self.free_bytes() > RESERVE_BYTES_MIN, "the follower is freed")
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")


class FullJournal(SmallDiskTest):
    """With several partitions, the journal holds records that have yet to be written to their segments."""

    def publish(self, partition_count, mebibytes):
        cli(self.cluster, "topics", "create", "large", "--partitions", partition_count)
        lines = b"".join(b"%d:" % number + b"x" * (MIB // 64) + b"\n" for number in range(mebibytes * 64))
        cli(self.cluster, "produce", "large", "--key-sep", ":", given=lines)

    def expect_freed_by(self, remedy):
        cli(self.cluster, "topics", remedy, "large", "--yes")
        wait_until(lambda: self.free_bytes() > 24 * MIB, "the follower is freed")
        wait_until(lambda: is_level(self.cluster), "the follower has caught up")

    def fill_before_the_write_back(self, publish_more=lambda: None):
        self.publish(256, 32)
        publish_more()
        wait_until(lambda: is_level(self.cluster), "the follower has all records")
        self.fill("other")
        wait_until(lambda: "journal_not_cleaned" in self.full.log(), "the write-back finds no room")

    def test_an_election_that_needs_the_follower_leaves_room_for_a_deletion(self):
        self.publish(64, 250)
        leader = wait_until(self.cluster.leader, "a node leads")
        self.cluster.kill(leader)
        wait_until(self.cluster.leader, "the other node leads")
        wait_until(lambda: re.search("log_not_caught_up .*too full to fetch", self.full.log()), "it says why it does not catch up")
        # A clean shutdown writes the journal back.
        self.full.process.terminate()
        self.full.process.wait()
        self.assertNotIn("NO_SPACE", self.full.log())
        self.restart(self.full)
        self.cluster.start(leader)
        self.expect_freed_by("delete")

    def test_a_deletion_frees_it_after_others_took_the_room_for_the_write_back(self):
        self.fill_before_the_write_back()
        self.expect_freed_by("delete")

    def test_a_deletion_frees_it_after_acknowledgements_took_what_they_could(self):
        self.cluster.create_topic("small")
        # Its messages stay in the journal too, so they must be carried before the deleted ones can go.
        self.fill_before_the_write_back(lambda: cli(self.cluster, "produce", "small", given=b"message\n" * 2000))
        with self.cluster.client() as client, client.consume("small", group="g", prefetch=1) as consumer:
            for _ in range(2000):
                consumer.ack(consumer.receive(timeout=PATIENCE_SECONDS))
        wait_until(lambda: "journal_write_failed" in self.full.log(), "the journal is refused")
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
            wait_until(lambda: "NO_SPACE" in self.full.log().rpartition(" ready ")[2], "the write-back fails again")
        self.expect_freed_by("delete")


class Restores(ClusterTest):
    def setUp(self):
        super().setUp()
        cluster = self.cluster
        cluster.start_new()
        cluster.create_topic("t")
        cluster.publish("t", b"archived")
        self.archive = cluster.nodes[0].directory / "backup.mmb"
        cli(cluster, "backup", self.archive)
        self.restore(*cluster.nodes)

    def wipe(self, node):
        for entry in node.data.iterdir():
            if entry.is_file():
                entry.unlink()
            elif entry.name != "auth":
                shutil.rmtree(entry)

    def restore(self, *nodes):
        self.cluster.kill(*(node for node in nodes if node.process))
        for node in nodes:
            self.wipe(node)
            cli(self.cluster, "restore", self.archive, "--config", node.directory / "broker.json", addresses=node.config["listen_client"])

    def messages(self):
        return cli(self.cluster, "consume", "t", "--from", "earliest").split()

    def check_a_stray_harms_no_other(self, does_stray_run):
        cluster = self.cluster
        stray, *others = cluster.nodes
        cluster.start_new()
        cli(cluster, "produce", "t", given=b"first\n" * 60)
        wait_until_healthy(cluster)
        if not does_stray_run:
            cluster.kill(stray)
        self.restore(*others)
        cluster.start(*others)
        cli(cluster, "produce", "t", given=b"second\n" * 50)
        if not does_stray_run:
            cluster.start(stray)
        wait_until(lambda: "another restore of the same backup" in stray.log(), "the stray node is refused")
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
        cluster.kill(*cluster.nodes)
        for node in others:
            shutil.copytree(node.data, node.directory / "copy")
        for _ in range(2):
            cluster.start(*cluster.nodes)
            cli(cluster, "produce", "t", given=b"first\n" * 30)
            wait_until_healthy(cluster)
            stamps = (stray.data / "replica/stamps").read_bytes
            seen = stamps()
            wait_until(lambda seen=seen, stamps=stamps: stamps() != seen, "a new stamp")
            cluster.kill(*cluster.nodes)
        for node in others:
            shutil.rmtree(node.data)
            (node.directory / "copy").rename(node.data)
        cluster.start(*others)
        cli(cluster, "produce", "t", given=b"second\n" * 50)
        for is_state_removed in (False, True):
            refusals = stray.log().count("peer_forked")
            if is_state_removed:
                cluster.kill(stray)
                (stray.data / "replica/state").unlink()
            cluster.start(stray)
            wait_until(lambda seen=refusals: stray.log().count("peer_forked") > seen, "the stray node is refused")
            for node in others:
                self.restart(node)
            self.assertEqual(self.messages(), ["archived"] + ["second"] * 50)
            self.assertEqual(stray.status()["quorum_state"], 2)
            self.assertTrue(stray.segments_with(b"first"))

    def test_an_empty_preferred_node_joins_two_restored_ones(self):
        empty = self.cluster.nodes[0]
        self.wipe(empty)
        self.cluster.start(*self.cluster.nodes)
        wait_until_healthy(self.cluster)
        self.restart(empty)
        self.cluster.kill(wait_until_healthy(self.cluster))
        self.assertEqual(self.messages(), ["archived"])

    def test_a_node_that_starts_late_or_is_restored_again_joins(self):
        cluster = self.cluster
        late, again, other = cluster.nodes
        cluster.start(again, other)
        cluster.publish("t", b"new")
        cluster.start(late)
        wait_until_healthy(cluster)
        self.restore(again)
        cluster.start(again)
        wait_until_healthy(cluster)
        cluster.kill(other)
        self.assertEqual(self.messages(), ["archived", "new"])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[3:]])
