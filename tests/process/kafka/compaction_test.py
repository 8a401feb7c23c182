#!/usr/bin/env python3
"""Compaction on real brokers, seen through kcat and the CLI. usage: compaction_test.py BIN [TEST...]"""

import os
import random
import re
import shutil
import subprocess
import sys
import time
import zlib
from pathlib import Path

from kafka_case import BIN, KafkaCase, main
from local_cluster import bytes_in
from slow_cluster import SlowCluster

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch, record
from connection import Connection
from log_requests import one, only_partition

MIB = 1 << 20
AT_ONCE = "max.compaction.lag.ms=1"
COMPACT = "cleanup.policy=compact"
PRODUCE_VERSION = 8


def latest(rows):
    """The last row of each key, and all rows without one."""
    last = {row[0]: row for row in rows}
    return [row for row in rows if row[0] == "NULL" or last[row[0]] is row]


def updates(count, key_count, size=10):
    rng = random.Random(count)
    return [(f"key{rng.randrange(key_count)}", f"{index:0{size}}") for index in range(count)]


class CompactionCase(KafkaCase):
    def configure(self, *settings):
        self.cluster.cli("topics", "alter", "--yes", "t", *(word for setting in settings for word in ("--set", setting)))

    def write(self, pairs, *options):
        """An empty value is a tombstone."""
        self.kcat("-P", "-t", "t", "-K", ":", "-Z", "-X", "enable.idempotence=true", *options,
                  given="".join(f"{key}:{value}\n" for key, value in pairs))

    def write_end(self):
        """Before its deadline, the last batch is not compacted."""
        self.write([(f"end{random.getrandbits(64)}", "end")])

    def rows(self, shape=r"%k %s %o %T %h\n"):
        return [tuple(line.split(" ")) for line in self.read_topic("t", "-Z", "-f", shape).splitlines()]

    def await_rows(self, expected):
        self.wait_until(lambda: len(self.rows()) <= len(expected), "compaction")
        self.assertTrue(self.rows() == expected, "the topic does not hold the expected messages")

    def metric(self, name):
        found = re.search(rf"^mortarmq_compaction_{name}\S* (\d+)", self.cluster.leader().request("/metrics")[2], re.MULTILINE)
        return int(found[1]) if found else 0

    def stop_and_dump(self):
        [node] = self.cluster.nodes
        node.process.terminate()
        self.assertEqual(node.process.wait(), 0)
        return self.run_program(BIN / "mortarmq-dump", node.data)

    def send(self, topics):
        client = Connection(int(self.cluster.leader().kafka.split(":")[1]), set())
        self.addCleanup(client.close)
        client.socket.settimeout(self.patience_s)
        return client.call("Produce", PRODUCE_VERSION, topics=topics, timeout=self.patience_s * 1000)


class Quick(CompactionCase):
    def test_survivors_of_every_codec_and_protocol_are_unchanged(self):
        self.start().create_topic("t")
        self.cluster.cli("produce", "t", given="keyless\n")
        for index, codec in enumerate(("none", "gzip", "snappy", "lz4", "zstd")):
            self.write([*updates(300 + index, 500), (f"key{index}", ""), ("long" * 100 + codec[0], codec)], "-z", codec, "-H", f"codec={codec}")
        self.cluster.cli("produce", "t", "--key", "key7", given="a\nb\nc\n")
        self.write_end()
        expected = latest(self.rows())
        self.configure(COMPACT, AT_ONCE)
        self.await_rows(expected)
        sequences = self.cluster.cli("consume", "t", "--group", "g", "--count", len(expected), "--format", r"%s\n").split()
        self.assertEqual(sequences, [str(int(row[2]) + 1) for row in expected])
        self.assertRegex(self.stop_and_dump(), r"chunk .* pass=1 first=1 .*\nrecord .* sequence=1 ")

    def test_a_final_tombstone_erases_its_value_and_then_itself(self):
        self.start().create_topic("t")
        self.configure(COMPACT, AT_ONCE)
        self.write([("kept", "1"), ("gone", "secret")])
        self.write([("gone", "")])
        self.await_rows([row for row in self.rows() if row[1] != "secret"])
        self.configure("delete.retention.ms=1")
        self.await_rows([row for row in self.rows() if row[0] == "kept"])
        self.cluster.kill()
        self.cluster.start()
        self.write([("later", "2")])
        self.assertEqual([row[:3] for row in self.rows()], [("kept", "1", "0"), ("later", "2", "3")])
        self.assertEqual(self.cluster.cli("consume", "t", "--from", "earliest").split(), ["1", "2"])


class Slow(CompactionCase):
    def test_a_node_that_missed_a_tombstone_revives_nothing(self):
        self.start(3).create_topic("t")
        self.write([("gone", "1"), ("kept", "1")])
        self.wait_until(lambda: all(node.status()["status"] == "healthy" for node in self.cluster.nodes), "three replicas")
        away = self.cluster.leader()
        away.kill()
        self.write([("gone", ""), ("kept", "2")])
        self.write_end()
        rows = self.rows()
        self.configure(COMPACT, AT_ONCE)
        self.await_rows(rows[2:])
        self.configure("delete.retention.ms=100")
        self.await_rows(rows[3:])
        away.start()
        self.wait_until(lambda: away.status().get("status") == "healthy", "the node's return")
        self.wait_until(lambda: self.depose_unless(away), "the node to lead")
        self.assertEqual(self.rows(), rows[3:])

    def depose_unless(self, wanted):
        if (leader := self.cluster.leader()) is not wanted:
            leader.kill()
            self.cluster.leader()
            leader.start()
        return leader is wanted

    def test_more_keys_than_fit_through_leader_kills(self):
        self.start(3, compaction_memory_bytes=100_000).create_topic("t")
        self.write(updates(200_000, 40_000, 200), "-X", "batch.num.messages=500")
        self.write_end()
        expected = latest(self.rows())
        self.configure(COMPACT, AT_ONCE)
        for passes in (5, 25):
            self.wait_until(lambda passes=passes: self.metric("passes_total") >= passes, "some passes")
            self.assertLessEqual(self.metric("key_map_bytes"), 100_000)
            self.depose_unless(None)
            self.assertTrue(latest(self.rows()) == expected, "a last value has changed")
        self.await_rows(expected)
        self.wait_until(lambda: all(bytes_in(node.data / "topics") < 2 * 210 * len(expected) for node in self.cluster.nodes), "free space")

    def test_the_minimum_lag_holds_messages_and_ages_survive_restarts(self):
        self.start().create_topic("t")
        self.write([("a", "1"), ("a", "")])
        self.write_end()
        rows = self.rows()
        self.configure(COMPACT, "min.compaction.lag.ms=3600000", "segment.ms=1", "delete.retention.ms=5000")
        self.await_pass_of_another_topic("first")
        self.assertEqual(self.rows(), rows)
        self.configure("min.compaction.lag.ms=0")
        names = (f"later{index}" for index in range(1000))

        def is_gone_after_a_short_life():
            self.cluster.kill()
            self.cluster.start()
            self.await_pass_of_another_topic(next(names))
            return self.rows() == rows[2:]
        self.wait_until(is_gone_after_a_short_life, "the tombstone to expire")

    def await_pass_of_another_topic(self, name):
        self.cluster.cli("topics", "create", name, "--partitions", 1, "--compact", "--set", AT_ONCE)
        for _ in range(3):
            self.cluster.cli("produce", name, "--key", "k", given="v\n")
        self.wait_until(lambda: self.read_topic(name, "-f", "%o\n") == "2\n", "a pass")

    def test_an_idle_topic_settles_by_default_and_is_freed_after_compaction_is_off(self):
        self.start().create_topic("t")
        self.write(updates(20_000, 5000, 1000))
        self.write_end()
        expected = latest(self.rows())
        self.configure(COMPACT)
        self.await_rows(expected)
        self.configure("cleanup.policy=delete")
        self.await_rows(expected)
        self.configure("retention.ms=1")
        self.await_rows([])
        self.wait_until(lambda: bytes_in(self.cluster.nodes[0].data / "topics") < MIB, "free space")

    def test_a_pause_for_a_backup_is_reported(self):
        self.start().create_topic("t")
        self.write([("key", "x" * 100_000)] * 400)
        self.write_end()
        with self.cluster.popen("backup", "-", token="", stdout=subprocess.PIPE) as backup:
            # It has begun, and blocks on the pipe.
            self.assertTrue(os.read(backup.stdout.fileno(), 1))
            self.configure(COMPACT, AT_ONCE)
            self.wait_until(lambda: self.metric("failing_partitions") and "compaction_paused" in self.cluster.logs(), "the pause")
            self.assertIn("until the running backup ends", self.cluster.cli("topics", "describe", "t", "--json"))
            while os.read(backup.stdout.fileno(), MIB):
                pass
        self.assertEqual(backup.returncode, 0)
        self.wait_until(lambda: self.metric("passes_total"), "the pass")
        self.assertEqual(self.metric("failing_partitions"), 0)

    def test_thousands_of_partitions(self):
        self.start()
        names, partition_count = ("t", "u"), 1024
        for name in names:
            self.cluster.cli("topics", "create", name, "--partitions", partition_count, "--compact", "--set", AT_ONCE)
        for records in (batch([{"key": b"k", "value": b"old"}, {"key": b"k", "value": b"new"}]), batch([{"key": b"end"}])):
            self.send([{"name": name, "partitions": [{"index": index, "records": records} for index in range(partition_count)]} for name in names])
        for name in names:
            self.wait_until(lambda name=name: "old" not in self.read_topic(name), "all partitions")
            self.assertEqual(sorted(self.read_topic(name).split()), ["new"] * partition_count + ["value"] * partition_count)

    def test_a_pass_leaves_room_for_producers_on_slow_links(self):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster")).start()
        for name in ("t", "other"):
            self.cluster.cli("topics", "create", name, "--partitions", 1)
        self.write([(index, "x" * 10_000) for index in range(1200)], "-X", "batch.size=65536")
        self.cluster.shape_links(mbit_per_s=4)
        self.configure(COMPACT, AT_ONCE)
        self.wait_until(lambda: self.metric("written_bytes_total") > 2 * MIB, "a pass")

        def bytes_copied_during_a_commit():
            before = self.metric("written_bytes_total")
            sent = self.send(one("other", records=batch()))
            after = self.metric("written_bytes_total")
            return after - before if only_partition(sent)["error"] == "NONE" and after > before else float("inf")
        self.assertLess(min(bytes_copied_during_a_commit() for _ in range(3)), MIB)

    def test_tiny_messages_are_spread_over_chunks(self):
        self.start().create_topic("t")
        self.cluster.cli("produce", "t", "--key-sep", ":", "--outstanding", 100, given="".join(f"{index // 2}:v\n" for index in range(8000)))
        self.write_end()
        expected = latest(self.rows())
        self.configure(COMPACT, AT_ONCE)
        self.await_rows(expected)
        offsets = self.cluster.cli("consume", "t", "--group", "g", "--count", len(expected), "--format", r"%o\n").split()
        self.assertEqual(offsets, [row[2] for row in expected])
        self.assertGreaterEqual(self.stop_and_dump().count("\nchunk "), 7)

    def test_a_small_backlog_waits_after_a_large_pass(self):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster", 1)).start()
        self.cluster.cli("topics", "create", "t", "--partitions", 1)
        self.write([(index, "x" * 100_000) for index in range(400)])
        self.write_end()
        self.cluster.delay_syncs(50)
        unfinished_at = time.monotonic()
        self.configure(COMPACT, AT_ONCE)

        def has_copied_all():
            nonlocal unfinished_at
            now = time.monotonic()
            if self.metric("written_bytes_total") < 40_000_000:
                unfinished_at = now
            return unfinished_at != now
        self.wait_until(has_copied_all, "the first pass")
        self.write_end()
        self.wait_until(lambda: self.metric("written_bytes_total") > 41_000_000, "the second pass")
        self.assertGreater(time.monotonic() - unfinished_at, 5)

    def test_a_huge_batch_is_filtered_in_little_memory(self):
        self.start().create_topic("t")
        packer = zlib.compressobj(wbits=31)
        payload = b"".join(packer.compress(record(index, bytes(4_000_000), b"%d" % (index % 20))) for index in range(100)) + packer.flush()
        sent = self.send(one("t", records=batch([], codec="gzip", payload=payload, count=100, last_delta=99)))
        self.assertEqual(only_partition(sent)["error"], "NONE")
        self.write_end()
        self.configure(COMPACT, AT_ONCE)
        self.wait_until(lambda: self.metric("passes_total"), "a pass")
        self.assertEqual(self.rows(r"%o %S\n")[:-1], [(str(offset), "4000000") for offset in range(80, 100)])
        status = Path(f"/proc/{self.cluster.nodes[0].process.pid}/status").read_text()
        self.assertLess(int(re.search(r"VmHWM:\s*(\d+)", status)[1]) * 1024, 64 * MIB)

    def test_more_live_data_than_free_space(self):
        [node] = self.prepare().nodes
        node.data.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=1200m", "tmpfs", node.data], check=False).returncode != 0:
            self.skipTest("it needs to mount a small file system")
        self.addCleanup(subprocess.run, ["umount", "--lazy", node.data], check=True)
        self.cluster.start().create_topic("t")
        # The first half survives whole, so copying it frees nothing.
        self.write([(index, "x" * 100_000) for index in range(2000)])
        self.write([("hot", "x" * 100_000)] * 2000)
        self.write_end()
        expected = latest(self.rows(r"%k %o %S\n"))
        self.run_program("fallocate", "-l", shutil.disk_usage(node.data).free - 130 * MIB, node.data / "ballast")
        self.wait_until(lambda: "disk_full" in self.cluster.logs(), "producers to be refused")
        self.configure(COMPACT, AT_ONCE)
        self.wait_until(lambda: self.metric("passes_total") and "disk_has_space" in self.cluster.logs(), "free space")
        self.assertEqual(self.rows(r"%k %o %S\n"), expected)
        self.write_end()


if __name__ == "__main__":
    main()
