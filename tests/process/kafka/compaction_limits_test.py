#!/usr/bin/env python3
"""What compaction writes and how much disk it needs, on a real broker. usage: compaction_limits_test.py BIN [TEST...]"""

import itertools
import json
import random
import threading
import time
from concurrent.futures import ThreadPoolExecutor

from compaction_test import COMPACT, MIB, PRODUCE_VERSION, CompactionCase
from kafka_case import main
from local_cluster import bytes_in

# isort: split
from batches import batch
from connection import Connection
from log_requests import only_partition

PARTITION_COUNT = 4
CONNECTION_COUNT = 32
KEY_COUNT = 200_000
BATCH_RECORD_COUNT = 1000
LOAD_S = 90
SEGMENT_S = 3


def json_batch(first_key: int) -> bytes:
    rng = random.Random(first_key)
    return batch([{"key": b"user-%d" % key,
                   "value": json.dumps({"id": key, "score": rng.randrange(10**9), "state": "active", "roles": ["reader", "writer"] * 10}).encode()}
                  for key in range(first_key, first_key + BATCH_RECORD_COUNT)], codec="gzip")


class CompactionLimits(CompactionCase):
    def test_a_trickle_of_deletions_does_not_rewrite_the_table(self) -> None:
        self.start().create_topic("t")
        table_bytes = 39 * MIB
        self.write([*((key, "x" * 1024) for key in range(table_bytes // 1024)), (0, "")])
        self.write_end()
        self.configure(COMPACT, "delete.retention.ms=5000", "segment.ms=1000")
        self.wait_until(lambda: self.metric("passes_total"), "the first pass")
        for key in range(1, 46):
            self.write([(key, "")])
            time.sleep(1)
        written = self.metric("written_bytes_total")
        print(f"compaction wrote {written / MIB:.1f} MiB for a table of {table_bytes / MIB:.0f} MiB")
        self.assertLessEqual(written, 2 * table_bytes)

    def overwrite(self, batches: list[bytes], first: int, stop: threading.Event) -> None:
        client = Connection(int(self.cluster.nodes[0].kafka.split(":")[1]), set())
        self.addCleanup(client.close)
        client.socket.settimeout(self.patience_s)
        for number in itertools.takewhile(lambda _: not stop.is_set(), itertools.count(first)):
            index = number % len(batches)
            topics = [{"name": "t", "partitions": [{"index": index % PARTITION_COUNT, "records": batches[index]}]}]
            self.assertEqual(only_partition(client.call("Produce", PRODUCE_VERSION, topics=topics, timeout=30_000))["error"], "NONE")

    def test_many_producers_keep_the_disk_within_its_bound(self) -> None:
        self.start().create_topic("t", PARTITION_COUNT)
        self.configure(COMPACT, f"segment.ms={SEGMENT_S * 1000}")
        batches = [json_batch(key) for key in range(0, KEY_COUNT, BATCH_RECORD_COUNT)]
        [node], stop, samples = self.cluster.nodes, threading.Event(), []
        with ThreadPoolExecutor(CONNECTION_COUNT) as pool:
            producers = [pool.submit(self.overwrite, batches, 7 * index, stop) for index in range(CONNECTION_COUNT)]
            try:
                for _ in range(LOAD_S):
                    time.sleep(1)
                    [sent] = (int(line.split()[1]) for line in node.request("/metrics")[2].splitlines()
                              if line.startswith('mortarmq_topic_bytes_total{topic="t"}'))
                    samples.append((time.monotonic(), sent, bytes_in(node.data / "topics")))
            finally:
                stop.set()
        for producer in producers:
            producer.result()
        rate = max((later[1] - earlier[1]) / (later[0] - earlier[0]) for earlier, later in zip(samples, samples[5:], strict=False))
        live, largest = sum(map(len, batches)), max(sample[2] for sample in samples)
        bound = 10 * live + 2 * ((32 + PARTITION_COUNT) * MIB + rate * (SEGMENT_S + 10))
        print(f"sent {samples[-1][1] / MIB:.0f} MiB at up to {rate / MIB:.1f} MiB/s for {live / MIB:.1f} MiB of live data, with "
              f"{self.metric('delayed_writes_total')} delays; the bound is {bound / MIB:.0f} MiB; MiB on disk:", *(each[2] // MIB for each in samples))
        self.assertLessEqual(largest, bound)


if __name__ == "__main__":
    main()
