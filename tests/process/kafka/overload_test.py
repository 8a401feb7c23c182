#!/usr/bin/env python3
"""Producers offer more than slow links and disks can carry, and must only be slowed down. usage: overload_test.py BIN [TEST]"""

import base64
import contextlib
import os
import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_case import ConfluentCase, kafka
from kafka_case import BIN, PATIENCE_S, main
from relay import Relay
from slow_cluster import HANG_MS, SlowCluster

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch
from connection import Connection

MIB = 1 << 20
NATIVE_CONNECT, NATIVE_PUB, NATIVE_OK = 0x01, 0x03, 0x09


def in_topic(name, *partitions):
    return [{"name": name, "partitions": list(partitions)}]


def errors_of(response):
    return [partition["error"] for topic in response["topics"] for partition in topic["partitions"]]


def port_of(address):
    return int(address.rpartition(":")[2])


def native_frame(op, payload):
    return struct.pack(">IB", 1 + len(payload), op) + payload


class OverloadCase(ConfluentCase):
    def start_slow(self, count, partition_count=1, **settings):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster", count, **settings))
        self.cluster.start()
        self.cluster.cli("topics", "create", "t", "--partitions", partition_count)
        self.wait_until(lambda: self.cluster.leader() is self.cluster.nodes[0], "the preferred leader")
        self.election_count = self.count_elections()

    def count_elections(self):
        return self.cluster.logs().count("leader_steps_down")

    def require_same_leader(self):
        if self.count_elections() != self.election_count:
            self.skipTest("the machine is so busy that the leader changed, which may cause retries")

    def connect(self, address=None):
        client = self.enterContext(contextlib.closing(Connection(port_of(address or self.cluster.leader().kafka), set())))
        client.socket.settimeout(PATIENCE_S)
        return client

    def stored_count(self):
        return len(self.read_topic("t", "-f", "."))


class SlowLinks(OverloadCase):
    def test_a_bulk_load_is_stored_once(self):
        self.start_slow(3, 4, mbit_per_s=40)
        with ThreadPoolExecutor(3) as pool:
            list(pool.map(lambda _: self.kcat("-P", "-t", "t", given=("x" * 1000 + "\n") * 10_000), range(3)))
        self.require_same_leader()
        self.assertEqual(self.stored_count(), 30_000)

    def test_a_native_producer_gets_no_error(self):
        """It uses no library, which would hide errors by retrying."""
        self.start_slow(3, mbit_per_s=40)
        count, value = 500, bytes(50_000)
        pub = struct.pack(">HHQQHHI", 1, 0, 0, 0, 0, 0, len(value)) + value
        requests = native_frame(NATIVE_CONNECT, struct.pack(">BHHI", 1, 0, 0, 0)) + native_frame(NATIVE_PUB, pub) * count
        with socket.create_connection(("127.0.0.1", port_of(self.cluster.leader().client)), PATIENCE_S) as client, client.makefile("rb") as stream:
            client.sendall(requests)
            responses = [stream.read(int.from_bytes(stream.read(4))) for _ in range(1 + count)]
        self.require_same_leader()
        self.assertEqual({response for response in responses if response[0] != NATIVE_OK}, set())

    def test_a_request_arrives_over_48_kbit_per_second(self):
        self.start_slow(1)
        relay = self.enterContext(contextlib.closing(Relay(self.cluster.bootstrap, mbit_per_s=0.048)))
        response = self.connect(relay.address).call("Produce", topics=in_topic("t", {"records": batch([{"value": bytes(80_000)}])}))
        self.assertEqual(errors_of(response), ["NONE"])


class SlowDisks(OverloadCase):
    def send_slowly(self, producers, count, pause_s):
        for number in range(count):
            for producer in producers:
                producer.produce("t", str(number))
            time.sleep(pause_s)

    def test_a_default_producer_waits_for_hanging_syncs(self):
        self.start_slow(3)
        producer = kafka.Producer(self.config({}))
        self.cluster.delay_syncs(HANG_MS)
        self.send_slowly([producer], 70, 0.1)
        self.cluster.delay_syncs(0)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        self.require_same_leader()
        self.assertEqual(self.read_topic("t").split(), [str(number) for number in range(70)])

    def test_syncs_may_take_longer_than_the_quorum_timeout(self):
        self.start_slow(1)
        self.cluster.delay_syncs(2200)
        self.produce("t", [{"value": "once"}], message_timeout_ms=30_000)
        self.assertEqual(self.stored_count(), 1)

    def test_no_gap_opens_behind_a_batch_with_an_unknown_outcome(self):
        def send(sequence, size):
            records = batch([{"value": bytes(size)}], producer=producer, epoch=0, sequence=sequence)
            return errors_of(client.call("Produce", timeout=3000, topics=in_topic("t", {"records": records})))[0]

        self.start_slow(1, memory_max_bytes=512 * MIB)
        client = self.connect()
        producer = client.call("InitProducerId")["producer"]
        sizes = [12 * MIB] * 3 + [1]  # The third finds no memory.
        self.cluster.delay_syncs(HANG_MS)
        errors = [send(*each) for each in enumerate(sizes)]
        self.assertEqual(errors, ["REQUEST_TIMED_OUT"] * 2 + ["NOT_ENOUGH_REPLICAS"] * 2)
        self.cluster.delay_syncs(0)
        for each in enumerate(sizes):
            self.wait_until(lambda each=each: send(*each) == "NONE", "an acknowledgement")
        self.assertEqual(self.stored_count(), len(sizes))

    def test_idempotent_producers_store_once_after_their_own_timeout(self):
        self.start_slow(3)
        producers = [kafka.Producer(self.config({"enable_idempotence": True, "request_timeout_ms": timeout_ms}))
                     for timeout_ms in range(2000, 6000, 500)]
        self.send_slowly(producers, 1, 0)
        self.assertFalse(any(producer.flush(PATIENCE_S) for producer in producers))
        self.cluster.delay_syncs(HANG_MS)
        self.send_slowly(producers, 6, 1.2)
        self.cluster.delay_syncs(0)
        self.assertFalse(any(producer.flush(PATIENCE_S) for producer in producers))
        self.assertEqual(self.stored_count(), 7 * len(producers))


class LargeRequests(OverloadCase):
    def test_franz_go_fills_its_requests(self):
        self.start_slow(1, 64, sync_ms=100)
        lines = "".join(base64.b64encode(os.urandom(3000)).decode() + "\n" for _ in range(10_000))
        self.run_program(*self.driver("franz_go"), "produce", self.cluster.bootstrap, "t", given=lines)
        self.assertEqual(self.stored_count(), 10_000)

    def test_only_the_oversized_record_fails(self):
        self.start_slow(1)
        errors = self.try_produce("t", [{"value": bytes(20 * MIB)}] + [{"value": "small"}] * 100, message_max_bytes=30 * MIB,
                                  message_timeout_ms=30_000)
        self.assertEqual(errors, [kafka.KafkaError.MSG_SIZE_TOO_LARGE] + [None] * 100)


class Backlog(OverloadCase):
    def test_a_modest_producer_does_not_pause_a_reader(self):
        def fetches_without_pause():
            for _ in range(8):
                time.sleep(0.04)
                client.call("Produce", topics=in_topic("t", {"index": 1, "records": records}))
            client.send("Fetch", topics=in_topic("t", {"max_bytes": 150_000}))
            sent_at = time.monotonic()
            client.socket.recv(1, socket.MSG_PEEK)
            waited_s = time.monotonic() - sent_at
            self.assertEqual(errors_of(client.receive()), ["NONE"])
            return waited_s < 0.09  # A pause lasts 100 ms. A busy machine only needs more attempts.

        self.start_slow(1, 2)
        self.kcat("-P", "-t", "t", "-p", 0, given="x\n" * 50_000)
        client, records = self.connect(), batch(200)
        self.wait_until(fetches_without_pause, "a fetch that is not paused")


if __name__ == "__main__":
    main()
