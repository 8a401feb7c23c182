#!/usr/bin/env python3
"""Overloads brokers with hundreds of Kafka connections, and checks their peak memory against memory_max_bytes. usage: memory_test.py BIN"""

import contextlib
import itertools
import re
import socket
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from kafka_case import KafkaCase, main

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch
from connection import CLOSED, Connection

MIB = 1 << 20
BOUND_MIB = 512
CLIENT_COUNT = 400
TOPIC = "t" * 240


def in_topic(partitions):
    return [{"name": TOPIC, "partitions": partitions}]


def errors_of(response):
    return {partition["error"] for partition in response["topics"][0]["partitions"]}


def is_one_served(clients):
    responses = (client.receive() for client in clients)
    return any(response != CLOSED and errors_of(response) == {"NONE"} for response in responses)


class Memory(KafkaCase):
    def start_with_topic(self, node_count=1, partition_count=1):
        self.start(node_count, memory_max_bytes=BOUND_MIB * MIB, kafka_initial_rebalance_delay_ms=0).create_topic(TOPIC, partition_count)
        self.connections = self.enterContext(contextlib.ExitStack())
        self.find_leader()

    def find_leader(self):
        self.port = int(self.cluster.leader().kafka.split(":")[1])

    def tearDown(self):
        self.connections.close()
        self.kcat("-P", "-t", "afterwards", given="served\n")
        self.assertEqual(self.read_topic("afterwards"), "served\n")
        peaks = [int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) >> 10 for node in self.cluster.nodes]
        print(f"peak MiB of each node: {peaks}", file=sys.stderr)
        self.assertLessEqual(max(peaks), BOUND_MIB)

    def connect(self):
        client = self.connections.enter_context(contextlib.closing(Connection(self.port, set())))
        client.socket.settimeout(self.patience_s)
        return client

    def flood(self, api, count=CLIENT_COUNT, **fields):
        """Sends a request on many connections at once, and reads nothing. Returns when each has a response or is closed."""
        def send(client):
            client.awaited = list(template.awaited)
            client.write(frame)
            with contextlib.suppress(ConnectionError):
                client.socket.recv(1, socket.MSG_PEEK)
            return client

        template = self.connect()
        frame = template.frame(api, **fields)
        with ThreadPoolExecutor(count) as pool:
            return list(pool.map(send, [self.connect() for _ in range(count)]))

    def flood_with_batch(self, count, records):
        """Retries as producers do, since an overloaded cluster may refuse them all."""
        def attempt():
            self.connections.close()
            self.find_leader()
            return is_one_served(self.flood("Produce", count, topics=in_topic([{"records": records}])))

        self.wait_until(attempt, "an acknowledgement")

    def join(self, client, group, size, member=""):
        return client.call("JoinGroup", 3, group=group, member=member, session_timeout=600_000, protocols=[{"name": "p", "metadata": bytes(size)}])

    def test_large_batches(self):
        self.start_with_topic(3)
        self.flood_with_batch(200, batch([{"value": bytes(5 * MIB)}]))

    def test_requests_of_100_mib(self):
        self.start_with_topic()
        records = batch([{"value": bytes(MIB)}])
        for client in self.flood("Produce", 8, timeout=60_000, topics=in_topic([{"records": records}] * 99)):
            self.assertEqual(errors_of(client.receive()), {"NONE"})

    def test_highly_compressed_batches(self):
        self.start_with_topic(3)
        self.flood_with_batch(100, batch([{"value": bytes(150)}] * 100_000, codec="gzip"))

    def test_half_sent_requests(self):
        def send(client):
            client.socket.settimeout(5)
            with contextlib.suppress(TimeoutError):
                client.write(half)

        self.start_with_topic()
        half = self.connect().frame("Produce", topics=in_topic([{"records": bytes(15 * MIB)}]))[:8 * MIB]
        with ThreadPoolExecutor(200) as pool:
            list(pool.map(send, [self.connect() for _ in range(200)]))

    def test_unread_fetches(self):
        self.start_with_topic(partition_count=6)
        shapes = itertools.product(("none", "gzip"), [(4 * MIB, 2), (15 * MIB, 1), (1000, 10_000)])
        for index, (codec, (size, count)) in enumerate(shapes):
            records = batch([{"value": bytes(size)}] * count, codec=codec)
            self.assertEqual(errors_of(self.connect().call("Produce", topics=in_topic([{"index": index, "records": records}]))), {"NONE"})
            for limit in 16 * MIB, 1000:  # whole, and unpacked
                self.assertTrue(is_one_served(self.flood("Fetch", topics=in_topic([{"index": index, "max_bytes": limit}]))))
                self.connections.close()

    def test_waiting_fetches_of_many_partitions(self):
        self.start_with_topic()
        self.assertTrue(is_one_served(self.flood("Fetch", version=4, min_bytes=1, max_wait=5000, topics=in_topic([{}] * 9000))))

    def test_members_and_assignments_that_grow(self):
        self.start_with_topic()
        client = self.connect()
        members = {f"g{number}": self.join(client, f"g{number}", 0)["member"] for number in range(CLIENT_COUNT)}
        joined = {group: self.join(client, group, MIB, member) for group, member in members.items()}
        synced = [client.call("SyncGroup", 4, group=group, member=member, generation=max(joined[group]["generation"], 1),
                              assignments=[{"member": member, "assignment": bytes(MIB // 8)}]) for group, member in members.items()]
        for responses in joined.values(), synced:
            self.assertEqual({response["error"] for response in responses}, {"NONE", "COORDINATOR_NOT_AVAILABLE"})
        self.assertEqual(self.join(client, "g0", MIB, members["g0"])["error"], "NONE")

    def test_unread_descriptions(self):
        self.start_with_topic()
        self.cluster.create_topic("t")
        self.flood("DescribeConfigs", 40, resources=[{"name": "t"}] * 100_000)
        self.assertIn("no memory for a response", self.cluster.leader().log.read_text())

    def test_offsets_that_are_fetched_during_commits(self):
        self.start_with_topic(3, 1000)
        client = self.connect()
        offsets = [{"index": index, "metadata": "m" * 4096} for index in range(1000)]
        self.wait_until(lambda: errors_of(client.call("OffsetCommit", group="g", topics=in_topic(offsets))) == {"NONE"}, "a commit")
        with ThreadPoolExecutor(1) as pool:
            fetching = pool.submit(self.flood, "OffsetFetch", group="g", topics=None)
            while not fetching.done():
                client.call("OffsetCommit", group="g", topics=in_topic(offsets[:1]))
        self.assertTrue(is_one_served(fetching.result()))

    def test_many_producers_in_many_partitions(self):
        self.start_with_topic(partition_count=1000)
        for _ in range(CLIENT_COUNT):
            client = self.connect()
            records = batch(producer=client.call("InitProducerId")["producer"], epoch=0, sequence=0)
            self.assertEqual(errors_of(client.call("Produce", 3, topics=in_topic([{"index": index, "records": records} for index in range(1000)]))),
                             {"NONE"})


if __name__ == "__main__":
    main()
