#!/usr/bin/env python3
"""Fills a broker with producers, groups and transactional ids, lets time pass, and checks its peak memory against memory_max_bytes.

usage: state_memory_test.py BIN ADVANCE_CLOCK [TEST...]
"""

import collections
import contextlib
import itertools
import json
import mmap
import os
import re
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kafka_case import KafkaCase, main

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch
from codec import decode_response
from connection import Connection
from log_requests import one, only_partition

ADVANCE_CLOCK = Path(sys.argv.pop(1)).resolve()
MIB = 1 << 20
MINUTE, HOUR, DAY = 60, 3600, 86_400
NUMBER = "########"  # in a request, where `repeat` puts a number
CONNECTION_COUNT = 64
PRODUCER_COUNT, TABLE_PARTITION_COUNT = 4096, 300
# A Flink job with 64 subtasks and a checkpoint every 5 s.
JOB_IDS_PER_MINUTE = 64 * 12
JOB_ID = f"orders-sink-17-{NUMBER}"


class StateCase(KafkaCase):
    patience_s = 300

    def start_with_bound(self, bound_mib):
        [self.node] = self.prepare(memory_max_bytes=bound_mib * MIB, kafka_initial_rebalance_delay_ms=0).nodes
        self.bound_mib, self.passed_s = bound_mib, 0
        clock = self.root / "clock"
        clock.write_bytes(bytes(8))
        with clock.open("r+b") as file:
            self.clock = self.enterContext(mmap.mmap(file.fileno(), 8))
        self.node.environment = {"LD_PRELOAD": str(ADVANCE_CLOCK), "MORTAR_ADVANCE_CLOCK": str(clock)}
        self.connections = self.enterContext(contextlib.ExitStack())
        self.cluster.start()
        self.reconnect()

    def connect(self):
        client = self.connections.enter_context(contextlib.closing(Connection(int(self.node.kafka.split(":")[1]), set())))
        client.socket.settimeout(self.patience_s)
        return client

    def reconnect(self):
        self.connections.close()
        self.clients = [self.connect() for _ in range(CONNECTION_COUNT)]
        self.client = self.clients[0]

    def advance(self, seconds):
        self.passed_s += seconds
        memoryview(self.clock).cast("q")[0] = self.passed_s

    def wait_idly(self, seconds):
        self.advance(seconds)
        self.wait_until(self.node.status, "the node to wake up")
        self.reconnect()

    def exchange(self, frames):
        """Pipelines the requests over all connections, and returns the bodies of the responses."""
        shares = [frames[index::CONNECTION_COUNT] for index in range(CONNECTION_COUNT)]
        for client, share in zip(self.clients, shares, strict=True):
            client.socket.sendall(b"".join(share))
        bodies = []
        for client, share in zip(self.clients, shares, strict=True):
            with client.socket.makefile("rb") as stream:
                bodies += [stream.read(int.from_bytes(stream.read(4)))[4:] for _ in share]
        return bodies

    def template(self, api, version, **fields):
        frame = self.client.frame(api, version, **fields)
        self.client.awaited.pop()
        return frame

    def repeat(self, template, numbers):
        before, after = template.split(NUMBER.encode())
        return self.exchange([b"%b%08d%b" % (before, number, after) for number in numbers])

    def count_errors(self, api, version, bodies):
        errors = collections.Counter()
        for body, count in collections.Counter(bodies).items():
            for partition in decode_response(api, version, body)["topics"][0]["partitions"]:
                errors[partition["error"]] += count
        return errors

    def metrics(self):
        return {name: float(value) for name, value in re.findall(r"^mortarmq_(memory\S+) (\S+)$", self.node.request("/metrics")[2], re.MULTILINE)}

    def charged_mib(self, use):
        return self.metrics()[f'memory_bytes{{use="{use}"}}'] / MIB

    def check_memory(self, stage):
        metrics = self.metrics()
        status = Path(f"/proc/{self.node.process.pid}/status").read_text()
        peak, resident = (int(re.search(rf"{name}:\s*(\d+)", status)[1]) >> 10 for name in ("VmHWM", "VmRSS"))
        charged = {name.split('"')[1]: round(value / MIB) for name, value in metrics.items() if name.startswith("memory_bytes") and value}
        ticks = sum(map(int, Path(f"/proc/{self.node.process.pid}/stat").read_text().split()[13:15]))
        print(f"\n{stage}: {resident} MiB resident, peak {peak}, charged {charged}; {ticks / os.sysconf('SC_CLK_TCK')} s of CPU; "
              f"longest turn {json.dumps(self.node.status()['longest_turn'])}", file=sys.stderr)
        self.assertLessEqual(peak, self.bound_mib)
        self.assertLessEqual(resident, sum(charged.values()))

    def add_groups(self, numbers):
        """Returns how many were taken. Each has 100 offsets."""
        template = self.template("OffsetCommit", 7, group=f"service-{NUMBER}",
                                 topics=[{"name": "wide", "partitions": [{"index": index} for index in range(100)]}])
        errors = self.count_errors("OffsetCommit", 7, self.repeat(template, numbers))
        self.assertLessEqual(errors.keys(), {"NONE", 28})  # INVALID_COMMIT_OFFSET_SIZE
        return errors["NONE"] // 100

    def add_ids(self, numbers):
        """Returns how many were taken."""
        template = self.template("InitProducerId", 1, transactional_id=JOB_ID)
        pending, errors = list(numbers), collections.Counter()

        # A jump of the clock times out the writes in progress. Clients retry COORDINATOR_LOAD_IN_PROGRESS.
        def is_answered():
            in_order = [number for index in range(CONNECTION_COUNT) for number in pending[index::CONNECTION_COUNT]]
            codes = [body[4:6] for body in self.repeat(template, pending)]
            pending[:] = [number for number, code in zip(in_order, codes, strict=True) if code == struct.pack(">h", 14)]
            errors.update(code for code in codes if code != struct.pack(">h", 14))
            return not pending

        self.wait_until(is_answered, "the transaction coordinator")
        self.assertLessEqual(errors.keys(), {bytes(2), struct.pack(">h", 44)})  # POLICY_VIOLATION
        return errors[bytes(2)]

    def fill(self, add, step=512):
        count = 0
        while (added := add(range(count, count + step))) == step:
            count += step
        return count + added

    def init(self, name):
        def attempt():
            response = self.client.call("InitProducerId", transactional_id=name)
            return "COORDINATOR" not in response["error"] and response

        response = self.wait_until(attempt, "the coordinator")
        self.assertEqual(response["error"], "NONE")
        return response["producer"], response["epoch"]

    def add_producers(self):
        """Each writes one record to every partition of a compacted topic, and leaves."""
        self.cluster.cli("topics", "create", "table", "--partitions", TABLE_PARTITION_COUNT, "--compact")
        marker = batch([{"key": b"key"}], producer=0, epoch=0, sequence=0)
        template = self.template("Produce", 3, timeout=120_000,
                                 topics=[{"name": "table", "partitions": [{"index": index, "records": marker} for index in range(TABLE_PARTITION_COUNT)]}])
        # After the topic, each partition has its index, its error, its offset and its time.
        start, size = len(b"....table") + 6, 22

        def are_taken(frames):
            errors = {error for body in self.exchange(frames) for error in body[start + 5:-4:size]}
            self.assertLessEqual(errors, {0, 19})  # NOT_ENOUGH_REPLICAS, which producers retry
            return errors == {0}

        for _ in range(PRODUCER_COUNT // CONNECTION_COUNT):
            given = self.exchange([self.template("InitProducerId", 1)] * CONNECTION_COUNT)
            producers = [decode_response("InitProducerId", 1, body)["producer"] for body in given]
            frames = [template.replace(marker, batch([{"key": b"key"}], producer=each, epoch=0, sequence=0)) for each in producers]
            self.wait_until(lambda frames=frames: are_taken(frames), "the batches")

    def load_with_large_batches(self, key_count):
        """Producers write batches that decompress to 15 MiB, while compaction and a native reader work on them."""
        self.cluster.cli("topics", "create", "large", "--partitions", 1, "--compact", "--set", "max.compaction.lag.ms=1")
        self.cluster.create_topic("bulk")
        self.kcat("-P", "-t", "large", "-K:", "-z", "zstd", "-X", "batch.num.messages=100000", "-X", "linger.ms=200",
                  given="".join(f"{number}:\n" for number in range(key_count)))
        records = batch([{"key": b"key%d" % number, "value": bytes(MIB)} for number in range(15)], codec="gzip")

        def send(client, topic):
            return only_partition(client.call("Produce", timeout=120_000, topics=one(topic, records=records)))["error"]

        with ThreadPoolExecutor(CONNECTION_COUNT + 1) as pool:
            reading = pool.submit(self.cluster.cli, "consume", "bulk", "--from", "earliest", "--follow", "--count", 150, "--format", r"%s\n")
            self.assertEqual(set(pool.map(send, self.clients, itertools.cycle(("large", "bulk")))), {"NONE"})
            self.assertEqual(len(reading.result().split()), 150)

        def is_compacted():
            [partition] = json.loads(self.cluster.cli("topics", "describe", "large", "--json"))["partition_list"]
            return partition["compaction"]["compacted_through"] >= partition["last"] - 15

        self.wait_until(is_compacted, "compaction")

    def restart(self):
        self.node.process.terminate()
        self.assertEqual(self.node.process.wait(self.patience_s), 0)
        began = time.monotonic()
        self.cluster.start()
        self.reconnect()
        healthy = time.monotonic()

        def offsets():
            response = self.client.call("OffsetFetch", group=f"service-{0:08}", topics=None)
            return response["error"] == "NONE" and response["topics"][0]["partitions"]

        self.assertEqual(len(self.wait_until(offsets, "the groups")), 100)
        print(f"\nhealthy after {healthy - began:.1f} s, groups after {time.monotonic() - began:.1f} s", file=sys.stderr)


class Everything(StateCase):
    def check_everything(self, bound_mib, group_count_min, id_count_min, key_count):
        self.start_with_bound(bound_mib)
        self.cluster.create_topic("wide", 100)
        older = self.init("billing")
        self.check_memory("empty")
        group_count = self.fill(self.add_groups)
        self.check_memory(f"{group_count} groups")
        id_count = self.fill(self.add_ids)
        self.check_memory(f"{id_count} ids")
        self.assertGreaterEqual(group_count, group_count_min)
        self.assertGreaterEqual(id_count, id_count_min)
        self.init("newcomer")
        self.add_producers()
        self.check_memory("producers")
        self.load_with_large_batches(key_count)
        self.check_memory("compaction and large batches")

        self.restart()
        self.assertEqual(self.init("billing"), (older[0], older[1] + 1))
        self.check_memory("restarted")
        self.assertEqual(len(self.client.call("ListGroups")["groups"]), group_count)
        self.assertEqual(len(self.client.call("ListTransactions")["transactions"]), id_count + 2)
        self.cluster.cli("topics", "purge", "wide", "--yes")
        self.check_memory("listed and purged")
        self.assertGreater(self.charged_mib("kafka_producers"), 50)
        self.wait_idly(DAY + HOUR)
        self.wait_until(lambda: self.charged_mib("kafka_producers") < 1, "the producers to expire")
        self.check_memory("a day later")

    def test_the_smallest_bound(self):
        self.check_everything(512, group_count_min=3700, id_count_min=11_000, key_count=1_000_000)

    def test_the_default_bound(self):
        self.check_everything(2048, group_count_min=47_000, id_count_min=140_000, key_count=3_000_000)


class JobCase(StateCase):
    def check_job(self, bound_mib, duration_s, ids_per_minute):
        self.start_with_bound(bound_mib)
        older = self.init("billing")
        step_s = 5 * MINUTE
        count = ids_per_minute * step_s // MINUTE
        for step in range(duration_s // step_s):
            self.assertEqual(self.add_ids(range(step * count, (step + 1) * count)), count, f"after {self.passed_s} s")
            self.advance(step_s)
            if self.passed_s % DAY == 0:
                self.check_memory(f"day {self.passed_s // DAY}")
            # Any id expires after a week, so this is the last chance.
            if self.passed_s == min(duration_s, 7 * DAY - HOUR):
                self.assertEqual(self.init("billing"), (older[0], older[1] + 1))
        self.assertIn("pattern=orders-sink-#-#", self.cluster.logs().replace('"', ""))
        self.init("newcomer")
        self.check_memory("the end")


class NewIdsForEver(JobCase):
    def test_eight_hours_at_the_default_bound(self):
        self.check_job(2048, 8 * HOUR, JOB_IDS_PER_MINUTE)

    def test_a_week_of_a_smaller_job_at_the_smallest_bound(self):
        self.check_job(512, 7 * DAY, JOB_IDS_PER_MINUTE // 16)


class AWeekOfNewIds(JobCase):
    def test_at_the_default_bound(self):
        self.check_job(2048, 7 * DAY, JOB_IDS_PER_MINUTE)


if __name__ == "__main__":
    main()
