#!/usr/bin/env python3
"""Migrates a live Apache Kafka while the copier and the leader are killed, or times the copy beside MirrorMaker 2.

usage: migration_load_test.py BIN [--topics N] [--mib N] Kills|Speed
"""

import argparse
import concurrent.futures
import contextlib
import os
import random
import re
import shutil
import signal
import sys
import threading
import time
from pathlib import Path

import install_clients
from confluent_case import kafka
from kafka_case import PATIENCE_S, main
from local_cluster import bytes_in
from migration_test import COMPACTED, KafkaSourceCase

parser = argparse.ArgumentParser(usage=__doc__)
parser.add_argument("--topics", type=int, default=10)
parser.add_argument("--mib", type=int, default=100)
SIZE, sys.argv[1:] = parser.parse_known_args()
VALUE_BYTES, PARTITION_COUNT, MIB = 1024, 3, 1 << 20
TURN_S = 5  # in which the copier reads up to 32 partitions with a backlog
KINDS = ("plain", "compacted", "transactional", "trimmed", "plain")


def peak_mib(program):
    return int(re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{program.process.pid}/status").read_text())[1]) >> 10


class LoadCase(KafkaSourceCase):
    node_count = 3
    patience_s = 240 + SIZE.mib

    def fill(self, kinds):
        self.topics = [f"{kinds[number % len(kinds)]}{number}" for number in range(SIZE.topics)]
        self.values = [random.randbytes(VALUE_BYTES) for _ in range(1000)]
        self.plain = kafka.Producer(self.config(self.there | {"enable_idempotence": True}))
        self.transactional = self.transactional_producer()
        self.step_count = max(SIZE.mib // SIZE.topics, 1)
        for topic in self.topics:
            self.create(topic, COMPACTED | {"segment.ms": "10000"} if topic.startswith("compacted") else {}, PARTITION_COUNT)
            for _ in range(self.step_count):
                self.append(topic, MIB // VALUE_BYTES)
            if topic.startswith("trimmed"):
                self.trim(topic, 100)

    def append(self, topic, count):
        producer = self.transactional if topic.startswith("transactional") else self.plain
        if producer is self.transactional:
            producer.begin_transaction()
        for number in range(count):
            key = str(random.randrange(2000 * self.step_count))
            producer.produce(topic, self.values[number % 1000] if number % 100 != 7 else None, key, number % PARTITION_COUNT)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        if producer is self.transactional:
            (producer.abort_transaction if random.random() < 0.1 else producer.commit_transaction)(PATIENCE_S)

    def end_sum(self, admin):
        """Of the end offsets of all partitions; 0 while one is missing."""
        latest = {kafka.TopicPartition(topic, index): kafka.admin.OffsetSpec.latest() for topic in self.topics for index in range(PARTITION_COUNT)}
        with contextlib.suppress(kafka.KafkaException):
            if admin.list_topics(timeout=PATIENCE_S).topics.keys() >= set(self.topics):
                return sum(each.offset for each in self.await_all(admin.list_offsets(latest)))
        return 0

    def run_to_end(self, *arguments):
        program = self.background(f"{arguments[0]}{len(self.programs)}", *self.migration(*arguments))
        program.is_expected_to_run = False
        self.assertEqual(program.process.wait(self.patience_s), 0, program.lines())
        return program.lines()


class Kills(LoadCase):
    @contextlib.contextmanager
    def live_source(self):
        def write():
            starts = iter(range(101, 300))
            while not stopped.wait(0.1):
                self.append(random.choice(self.topics), 10)
                if may_trim.is_set():
                    self.trim("trimmed3", next(starts, 300))

        stopped, may_trim = threading.Event(), threading.Event()
        with concurrent.futures.ThreadPoolExecutor() as pool:
            writer = pool.submit(write)
            try:
                yield may_trim
            finally:
                stopped.set()
            writer.result()

    def wait_for_share(self, share):
        """Of the node that has most, because a restarted one may catch up only after the copy."""
        def stored_share():
            time.sleep(SIZE.mib / 5000)
            return max(bytes_in(node.data / "topics") for node in self.cluster.nodes) / (SIZE.mib * MIB)

        reached = self.wait_until(lambda: (stored := stored_share()) >= share and stored, f"{share} of the data")
        print(f"a kill at {reached:.0%} of the data", flush=True)

    def test_records_that_expand_a_thousandfold_take_little_memory(self):
        for topic, value, count in (("tiny", "x", 1_000_000), ("same", "x" * 10_000, 30_000)):
            self.create(topic)
            self.run_program("sh", "-c", f"yes {value} | head -{count} | kcat -b {self.address} -P -t {topic} -z zstd -X linger.ms=300")
        copier = self.start_copy()
        self.wait_until(lambda: "copied 1030000 records" in copier.errors.read_text(), "the copy")
        print(f"{peak_mib(copier)} MiB")
        self.assertLess(peak_mib(copier), 256)
        self.migrate("verify")

    def test_backlogs_that_take_turns_lose_nothing(self):
        self.create("wide", partition_count=40)
        self.run_program("sh", "-c", f"seq -f %01000.0f 160000 | kcat -b {self.address} -P -t wide -X sticky.partitioning.linger.ms=0")
        copier = self.start_copy()
        self.wait_until(lambda: any(bytes_in(node.data / "topics") > 16 * MIB for node in self.cluster.nodes), "a part of the copy")
        copier.process.send_signal(signal.SIGSTOP)
        time.sleep(TURN_S)
        copier.process.send_signal(signal.SIGCONT)
        self.wait_until(lambda: "copied 160000 records" in copier.errors.read_text(), "the copy")
        self.assertNotIn("resuming", copier.errors.read_text())
        self.migrate("verify", says="160000 records in 1 topic: no difference")

    def test_the_copy_is_exact(self):
        self.fill(KINDS)
        print("\n" + self.run_to_end("check")[-2])
        peaks = []
        with self.live_source() as may_trim:
            copier = self.start_copy()
            for share in (0.1, 0.4):
                self.wait_for_share(share)
                peaks.append(peak_mib(copier))
                copier.kill()
                copier = self.start_copy()
                self.wait_for_share(share + 0.15)
                leader = self.cluster.leader()
                leader.kill()
                self.cluster.leader()
                leader.start()
            self.wait_until(lambda: "lag 0;" in copier.errors.read_text(), "the end of the backlog")
            may_trim.set()
            print(self.run_to_end("verify")[-1])
        here = self.admin()
        self.wait_until(lambda: self.end_sum(here) >= self.end_sum(self.source_admin), "the last records")
        peaks.append(peak_mib(copier))
        self.run_to_end("promote", "--yes")
        self.assertEqual(copier.finish(), 0)
        print(f"{self.stored_at_source('*') // MIB} MiB at the source; the copier took at most {max(peaks)} MiB of memory")
        self.assertLess(max(peaks), 256)
        for topic in self.topics[:len(KINDS)]:
            if not topic.startswith("compacted"):
                self.assertTrue(self.contents(topic) == self.contents(topic, **self.there), topic)
        self.write("plain0", ["there"])
        self.produce("plain0", [{"value": "here", "partition": 0}])
        self.migrate("verify", "--topic", "plain0", code=1, says="the source has grown by 1 offset since the promotion")


class Speed(LoadCase):
    def time_copy(self, name, program):
        """From the first third on, so that neither a program's start nor Java's warm-up counts."""
        def copied_at_least(goal):
            time.sleep(0.1)
            return (count := self.end_sum(admin)) >= goal and count

        admin, total = self.admin(), SIZE.topics * self.step_count * MIB // VALUE_BYTES
        first_count, began = self.wait_until(lambda: copied_at_least(total // 3), "the first third"), time.monotonic()
        self.assertLess(first_count, total * 2 // 3, "the copy is too short to time: raise --mib")
        self.wait_until(lambda: copied_at_least(total), "the last record")
        rate = (total - first_count) * VALUE_BYTES / MIB / (time.monotonic() - began)
        print(f"\n{name}: {rate:.1f} MiB/s, in {peak_mib(program)} MiB of memory")
        program.kill()
        self.cluster.kill()
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
        os.sync()
        return rate

    def test_beside_mirror_maker(self):
        class_path = self.installed(install_clients.example_class_path, "connect")
        self.fill(["plain"])
        os.sync()
        own = self.time_copy("mortarmq-migrate", self.start_copy())
        self.start(self.node_count, name="second")
        # Tuned for speed: large batches and socket buffers, pipelining, no transactions, few offset records, and Java's optimizing compiler.
        settings = self.root / "mirror.properties"
        settings.write_text((install_clients.EXAMPLES / "connect/mirror.properties").read_text() +
                            "mortarmq.exactly.once.source.support=disabled\noffset.lag.max=10000\ntasks.max=2\n"
                            "mortarmq.producer.batch.size=262144\nmortarmq.producer.linger.ms=20\n"
                            "mortarmq.producer.enable.idempotence=true\nmortarmq.producer.max.in.flight.requests.per.connection=5\n"
                            "mortarmq.producer.send.buffer.bytes=-1\nkafka.consumer.receive.buffer.bytes=-1\n")
        other = self.time_copy("MirrorMaker 2", self.background(
            "mirror", "env", "-C", self.root, f"SOURCE={self.address}", f"BOOTSTRAP={self.cluster.bootstrap}", "java", "-Xmx1g",
            "-XX:+UseParallelGC", "-cp", class_path, "org.apache.kafka.connect.mirror.MirrorMaker", settings,
            "--clusters", "mortarmq"))
        print(f"ratio: {own / other:.2f}")
        self.assertGreaterEqual(own, other)


if __name__ == "__main__":
    main()
