#!/usr/bin/env python3
"""Brokers on disks that another program keeps full to the last byte, and on disks of unequal sizes.

usage: no_space_test.py BIN_DIRECTORY HOLD_WRITES_LIBRARY [TEST...]
"""
import contextlib
import os
import shutil
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from local_cluster import LocalCluster, bytes_in, wait_until

BIN, HOLD_WRITES = sys.argv.pop(1), sys.argv.pop(1)
MIB = 1 << 20
LINES = [f"{number:04} {'x' * 1019}" for number in range(2000)]


class SmallDisks(unittest.TestCase):
    def start(self, *sizes_mib):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = LocalCluster(BIN, root / "cluster", len(sizes_mib))
        self.nodes = self.cluster.nodes
        for node, size in zip(self.nodes, sizes_mib):
            node.data.mkdir()
            node.environment = {"LD_PRELOAD": HOLD_WRITES, "MORTAR_HOLD_WRITES": str(node.data.with_suffix(".hold"))}
            if subprocess.run(["mount", *self.make_volume(node, size), node.data], check=False).returncode != 0:
                self.skipTest("it needs to mount small file systems")
            self.addCleanup(subprocess.run, ["umount", "--lazy", node.data], check=True)
        self.enterContext(self.cluster).start()

    def make_volume(self, _node, size_mib):
        return "-t", "tmpfs", "-o", f"size={size_mib}m", "tmpfs"

    def run(self, result=None):
        self.addCleanup(self.print_logs_after_failure, result, len(result.errors + result.failures))
        return super().run(result)

    def print_logs_after_failure(self, result, count_before):
        if len(result.errors + result.failures) > count_before:
            print(self.last_logs, file=sys.stderr)

    def tearDown(self):
        self.last_logs = "\n".join(f"--- node {node.number}\n{node.log.read_text()[-6000:]}" for node in self.nodes)


class LastByte:
    """The other program also takes whatever a broker frees, such as its reserve."""

    node_count = 3

    def setUp(self):
        # A topic may take half of the space above the reserve of 256 MiB, and the journal holds a second copy for a while.
        self.start(*[400] * self.node_count)
        for node in self.nodes:
            wait_until(lambda node=node: bytes_in(node.data) > 17 * MIB, "the reserve and the spare files")
        self.cluster.cli("topics", "create", "t", "--partitions", 16)
        self.cluster.cli("produce", "t", "--key-sep", " ", given="\n".join(LINES))

    def fill(self):
        is_over = threading.Event()
        files = [self.enterContext(open(node.data / "other", "ab", buffering=0)) for node in self.nodes]

        def take_all():
            for file in files:
                size = 256 * MIB
                while size >= 4096:
                    try:
                        os.posix_fallocate(file.fileno(), os.fstat(file.fileno()).st_size, size)
                    except OSError:
                        size //= 4

        def keep_full():
            while not is_over.wait(0.005):
                take_all()

        def stop():
            is_over.set()
            filler.join()

        take_all()
        filler = threading.Thread(target=keep_full, daemon=True)
        filler.start()
        self.addCleanup(stop)
        return stop

    def publish_regardless(self):
        """The leader may not have noticed the full disk yet, and the message may still fit."""
        with self.cluster.popen("produce", "u", "--timeout", "1s", stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as producer:
            producer.communicate(bytes(100_000))

    def expect_readable(self):
        self.assertEqual(sorted(self.cluster.cli("consume", "t", "--format", r"%k %v\n").splitlines()), LINES)
        archive = self.cluster.root / "archive.mmb"
        archive.unlink(missing_ok=True)
        self.cluster.cli("backup", archive)
        self.cluster.cli("verify", archive)
        self.assertGreater(archive.stat().st_size, len(LINES) * 1024)

    def expect_deleted(self):
        self.cluster.cli("topics", "delete", "t", "--yes")
        wait_until(lambda: "t\t" not in self.cluster.cli("topics", "list"), "the topic to be unlisted")
        for node in self.nodes:
            if node.process.poll() is None:
                wait_until(lambda node=node: not (node.data / "topics/1").exists(), "the removal of its files")

    def restart(self):
        self.cluster.kill()
        for node in self.nodes:
            node.start()

    def test_it_reads_backs_up_and_deletes_through_restarts(self):
        self.cluster.cli("topics", "create", "u", "--partitions", 1)
        stop_filling = self.fill()
        self.publish_regardless()
        self.expect_readable()
        for _ in range(3):
            self.restart()
            self.expect_readable()
        for node in self.nodes:
            node.process.terminate()
            self.assertEqual(node.process.wait(), 0)
        self.restart()
        self.expect_readable()
        self.expect_deleted()
        stop_filling()
        for node in self.nodes:
            os.truncate(node.data / "other", 0)
        self.cluster.cli("produce", "u", given="with space again\n")
        for node in self.nodes:
            wait_until(lambda node=node: bytes_in(node.data / "spare") > 9 * MIB, "new spare files")

    def test_groups_are_refused_before_they_take_what_an_election_needs(self):
        self.fill()
        wait_until(lambda: "disk_reserve_released" in self.cluster.logs(), "the full disk to be noticed")
        self.assertEqual(len(self.cluster.cli("consume", "t", "--group", "first", "--count", 100, "--timeout", "60s").splitlines()), 100)

        def is_refused():
            with self.cluster.popen("--connect-timeout", 2, "consume", "t", "--group", os.urandom(8).hex(), "--count", 1, "--timeout", "2s",
                                    text=True, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as consumer:
                return "no room even for the progress of groups" in consumer.communicate()[1]

        wait_until(is_refused, "the refusal of a group")
        self.restart()
        self.expect_readable()
        self.expect_deleted()


class OneNode(LastByte, SmallDisks):
    node_count = 1

    def test_it_reads_what_only_the_journal_holds(self):
        lines = [f"{number:04} {'x' * 16_000}" for number in range(2048)]
        self.cluster.cli("topics", "create", "u", "--partitions", 256)
        self.cluster.cli("produce", "u", "--key-sep", " ", given="\n".join(lines))
        self.fill()
        [node] = self.nodes
        wait_until(lambda: "journal_not_cleaned" in node.log.read_text(), "the write-back to wait for space")
        # With the least memory, the cache holds about half of these messages.
        node.configure(memory_max_bytes=512 * MIB)
        self.restart()
        self.assertEqual(sorted(self.cluster.cli("consume", "u", "--format", r"%k %v\n").splitlines()), lines)
        self.assertNotIn("log_closed", node.log.read_text().rpartition(" ready ")[2])


class ThreeNodes(LastByte, SmallDisks):
    def test_a_follower_that_is_behind_helps_to_replace_the_leader(self):
        behind = next(node for node in self.nodes if node is not self.cluster.leader())
        self.cluster.cli("topics", "create", "u", "--partitions", 1)
        behind.kill()
        self.cluster.cli("produce", "u", given="\n".join(LINES[:500]))
        self.cluster.leader().kill()
        self.fill()
        behind.start()
        self.assertEqual(self.cluster.cli("consume", "u").splitlines(), LINES[:500])
        self.expect_readable()
        self.expect_deleted()

    def test_a_follower_that_was_killed_in_its_write_back_helps_to_replace_the_leader(self):
        """The manifest does not cover the last batches, and there are more of them than spare files."""
        partition_count = 200
        lines = [f"{number:04} {'x' * 8000}" for number in range(10 * partition_count)]
        killed = next(node for node in self.nodes if node is not self.cluster.leader())
        hold = killed.data.with_suffix(".hold")
        self.cluster.cli("topics", "create", "u", "--partitions", partition_count)
        hold.write_text("topics/3/")
        self.cluster.cli("produce", "u", "--key-sep", " ", given="\n".join(lines))
        wait_until(Path(f"{hold}.waiting").exists, "the write-back to begin")
        hold.write_text("journal/manifest")
        wait_until(lambda: bytes_in(killed.data / "topics/3") > len(lines) * 8000, "the write-back to end")
        killed.kill()
        hold.unlink()
        self.cluster.leader().kill()
        self.fill()
        killed.start()
        self.assertEqual(sorted(self.cluster.cli("consume", "u", "--format", r"%k %v\n").splitlines()), lines)
        self.expect_readable()

    def test_a_message_that_no_follower_can_store_holds_up_no_reader(self):
        """Followers whose journals hang leave the same state as disks that fill up while the message is on its way."""
        leader = self.cluster.leader()
        holds = [node.data.with_suffix(".hold") for node in self.nodes if node is not leader]
        for hold in holds:
            hold.write_text(".jnl")
        with self.cluster.popen("produce", "t", "--timeout", "4s", stdin=subprocess.PIPE, stderr=subprocess.DEVNULL) as producer:
            producer.communicate(b"never acknowledged")
        self.assertNotEqual(producer.returncode, 0)
        self.expect_readable()
        self.assertIs(self.cluster.leader(), leader)

    def test_an_election_can_be_forced(self):
        self.cluster.kill()
        self.fill()
        self.cluster.cli("cluster", "force-leader", "--config", self.nodes[0].config, "--accept-data-loss")
        for node in self.nodes[:2]:
            node.start()
        self.expect_readable()


class ThreeNodesOnExt4(ThreeNodes):
    def make_volume(self, node, size_mib):
        image = node.data.with_suffix(".image")
        subprocess.run(["mkfs.ext4", "-q", "-b", "4096", "-m", "0", image, f"{size_mib}m"], check=True, stdout=subprocess.DEVNULL)
        return "-o", "loop", image


class UnequalDisks(SmallDisks):
    def test_producers_leave_the_followers_room_for_compaction(self):
        self.start(1000, 440, 440)
        leader, *followers = self.nodes
        wait_until(lambda: self.cluster.leader() is leader, "the node with the large disk to lead")
        self.cluster.cli("topics", "create", "t", "--partitions", 1, "--compact", "--set", "min.compaction.lag.ms=3600000")
        table = "".join(f"{key} {'x' * 65_000}\n" for key in range(80))

        def overwrite():
            with self.cluster.popen("produce", "t", "--key-sep", " ", "--timeout", "10s", text=True, stdin=subprocess.PIPE,
                                    stderr=subprocess.DEVNULL) as producer, contextlib.suppress(BrokenPipeError):
                producer.communicate(table)
            return producer.wait() == 0

        while overwrite():
            pass
        self.assertRegex(leader.log.read_text(), r"topic_disk_share_used topic=t disk_of=follower free_bytes=[23]\d{8} ")
        # The topic stops above the followers' reserve, so it takes another program to fill them.
        for node in followers:
            free = shutil.disk_usage(node.data).free
            self.assertGreater(free, 256 * MIB)
            with (node.data / "other").open("wb") as file:
                os.posix_fallocate(file.fileno(), 0, free - 240 * MIB)
        wait_until(lambda: "follower_disks_full" in leader.log.read_text(), "the leader to notice")
        self.cluster.cli("produce", "t", "--key-sep", " ", "--timeout", "1s", given="0 x\n", code=3, says="too few followers have disk space")
        self.assertIs(self.cluster.leader(), leader)
        self.cluster.cli("topics", "alter", "t", "--set", "min.compaction.lag.ms=0", "--set", "segment.ms=1000")
        wait_until(overwrite, "compaction to free the followers")
        self.assertEqual(set(self.cluster.cli("consume", "t", "--format", r"%k %v\n").splitlines()), set(table.splitlines()))


if __name__ == "__main__":
    unittest.main()
