#!/usr/bin/env python3
"""Bulk work neither crawls nor starves others. The tests count; bulk_costs.py measures times. usage: bulk_test.py BIN [TEST...]"""

import contextlib
import socket
import struct

from bulk_work import (
    CROWD_SIZE,
    KIB,
    MIB,
    Crowd,
    SteadyProducer,
    TailConsumer,
    allow_many_connections,
    backup_seconds,
    batch,
    bulk_changes,
    connect,
    create_one_each,
    create_topics,
    errors_of,
    fill,
    lasting_leader,
    light_load,
    partitions_of,
    produce_frame,
    repeating,
)
from kafka_case import BIN, KafkaCase, main
from slow_cluster import HANG_MS, SlowCluster
from topic_churn import CONNECT, DECLARE, DELETE, pipeline, request, sized

NAMES = [f"t{number}" for number in range(1000)]
IN_FLIGHT_MAX = 128


class Case(KafkaCase):
    def start_slow(self, count, **settings):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster", count, **settings)).start()
        self.leader = lasting_leader(self.cluster)

    def connect(self, node):
        return self.enterContext(connect(node))


class Metadata(Case):
    def setUp(self):
        super().setUp()
        self.start_slow(3, sync_ms=10, round_trip_ms=10)
        self.follower = next(node for node in self.cluster.nodes if node is not self.leader)

    @contextlib.contextmanager
    def sharing_syncs(self, what):
        """A commit for each topic would take at least as many syncs as there are topics. An idle machine needs far fewer."""
        before = self.cluster.sync_count(self.leader, "metadata")
        yield
        self.assertIn(self.cluster.sync_count(self.leader, "metadata") - before, range(1, len(NAMES)), what)

    def topic_names(self):
        return {topic["name"] for topic in self.connect(self.cluster.leader()).call("Metadata", topics=None)["topics"]}

    def check_changes(self, node, apis):
        changes = bulk_changes(self.connect(node), NAMES)
        for api in apis:
            with self.sharing_syncs(api):
                self.assertEqual(changes[api](), {"NONE": len(NAMES)}, api)

    def test_the_topics_of_one_request_share_commits(self):
        self.check_changes(self.leader, ["CreateTopics", "DeleteRecords", "DeleteTopics"])
        self.assertEqual(self.topic_names(), set())

    def test_they_do_so_through_a_follower_and_survive_a_kill(self):
        self.check_changes(self.follower, ["CreateTopics", "IncrementalAlterConfigs", "CreatePartitions"])
        self.cluster.kill()
        topics = self.connect(self.cluster.start().leader()).call("Metadata", topics=None)["topics"]
        self.assertEqual({topic["name"]: len(topic["partitions"]) for topic in topics}, dict.fromkeys(NAMES, 4))

    def test_many_clients_that_each_create_one_topic_share_commits(self):
        with self.sharing_syncs("CreateTopics"):
            self.assertEqual(create_one_each(self.follower, NAMES), {"NONE": len(NAMES)})
        self.assertEqual(self.topic_names(), set(NAMES))

    def test_only_one_of_the_clients_that_ask_for_a_topic_creates_it(self):
        names = [name for name in NAMES[:100] for _ in range(4)]
        self.assertEqual(create_one_each(self.leader, names), {"NONE": 100, "TOPIC_ALREADY_EXISTS": 300})

    def test_topics_that_are_created_by_use_share_commits(self):
        connection = self.connect(self.follower)
        with self.sharing_syncs("Metadata"):
            self.wait_until(lambda: set(errors_of(connection.call("Metadata", 8, topics=NAMES, auto_create=True)["topics"])) == {"NONE"}, "the topics")

    def test_pipelined_native_changes_share_commits_and_keep_their_order_for_each_topic(self):
        host, port = self.leader.client.rsplit(":", 1)
        peer = self.enterContext(socket.create_connection((host, int(port)), timeout=self.patience_s))
        stream = self.enterContext(peer.makefile("rwb"))
        request(stream, CONNECT, struct.pack(">BHHI", 2, 0, 0, 0))
        creations = [sized(">H", name.encode()) + struct.pack(">HH", 1, 0) for name in NAMES]
        deletions = [sized(">H", name.encode()) + struct.pack(">HH", 0, DELETE) for name in NAMES]
        with self.sharing_syncs("DECLARE"):
            pipeline(stream, DECLARE, creations)
        pipeline(stream, DECLARE, [*deletions[:100], creations[99], deletions[99], creations[99], creations[0]])
        self.assertEqual(self.topic_names(), {NAMES[0], *NAMES[99:]})

    def test_a_handover_makes_no_client_repeat_its_changes(self):
        """After NOT_CONTROLLER, Java's client sends all topics again, and is told that the first ones exist."""
        connection = self.connect(self.follower)
        connection.send("CreateTopics", 4, topics=[{"name": name, "partitions": 1} for name in NAMES], timeout=60_000)
        self.wait_until(self.topic_names, "the first topics")
        self.leader.process.terminate()
        errors = {topic["name"]: topic["error"] for topic in connection.receive()["topics"]}
        self.assertNotIn("NOT_CONTROLLER", errors.values())
        created = {name for name, error in errors.items() if error == "NONE"}
        self.assertGreaterEqual(len(created), len(NAMES) - IN_FLIGHT_MAX)
        self.assertLessEqual(created, self.topic_names())

    def test_a_request_for_the_ends_of_many_topics_waits_only_once(self):
        """A wait of 2 s for each topic in turn would outlast the connection's patience."""
        names = NAMES[:200]
        producer, asker = self.connect(self.leader), self.connect(self.leader)
        self.assertEqual(create_topics(producer, names, 1), {"NONE": len(names)})
        self.cluster.delay_syncs(HANG_MS, *(node for node in self.cluster.nodes if node is not self.leader))
        produced = producer.call("Produce", 8, timeout=2000, topics=[{"name": name, "partitions": [{"index": 0, "records": batch(1)}]} for name in names])
        self.assertNotIn("NONE", errors_of(partitions_of(produced)))
        ends = asker.call("ListOffsets", 1, topics=[{"name": name, "partitions": [{"index": 0, "timestamp": -1}]} for name in names])
        self.assertEqual(len(partitions_of(ends)), len(names))
        self.assertNotIn(1, {each["offset"] for each in partitions_of(ends)})


class Backup(Case):
    def test_a_light_load_does_not_throttle_it(self):
        """The load's requests serve as a clock that slows down with the machine. A backup at 5 MiB/s would outlast 600 of them."""
        self.start_slow(3)
        fill(self.leader, "old", 4, 128 * MIB, 256 * KIB)
        self.cluster.delay_syncs(5)
        self.cluster.shape_links(round_trip_ms=20)  # so that batches wait for their commit most of the time
        producer = light_load(self.connect(self.leader))
        with repeating(producer.step):
            self.wait_until(lambda: producer.acknowledged_count > 20, "the load")
            before = producer.acknowledged_count
            backup_seconds(self.cluster)
            self.assertIn(producer.acknowledged_count - before, range(1, 300))


class Crowds(Case):
    def setUp(self):
        super().setUp()
        self.start_slow(1, memory_max_bytes=512 * MIB)

    def check_tail_beside(self, backlog_partition_count, backlog_mib, live_partition_count):
        """The crowd's responses serve as the clock. In one queue with the crowd, the consumer would wait for several rounds of them."""
        fill(self.leader, "old", backlog_partition_count, backlog_mib * MIB)
        crowd = Crowd(self.leader, "old", backlog_partition_count)
        producer = SteadyProducer(self.connect(self.leader), "live", live_partition_count, batch([{"value": bytes(KIB)}] * 4), 8 * MIB)
        consumer = TailConsumer(self.connect(self.leader), "live", live_partition_count, lambda: crowd.response_count.value)
        with repeating(producer.step, consumer.step):
            first = self.wait_until(lambda: len(consumer.progress), "the consumer")
            with crowd:
                self.wait_until(lambda: crowd.response_count.value > 3 * CROWD_SIZE, "the crowd")
            last = len(consumer.progress)
            self.wait_until(lambda: len(consumer.progress) > last, "the consumer")
        self.assertLess(consumer.longest_gap(first), CROWD_SIZE)

    def test_a_crowd_that_reads_the_disk_does_not_hold_up_the_tail(self):
        self.check_tail_beside(16, 32, 64)

    def test_a_crowd_that_reads_the_cache_does_not_hold_up_the_tail(self):
        self.check_tail_beside(1, 1, 8)

    def test_a_crowd_that_leaves_its_responses_unread_leaves_memory_for_the_tail(self):
        fill(self.leader, "old", 1, 16 * MIB)
        writing = self.connect(self.leader)
        self.assertEqual(create_topics(writing, ["live"], 1), {"NONE": 1})
        records = batch([{"value": bytes(200 * KIB)}])

        def produce():
            writing.write(produce_frame(writing, "live", records, [0]))
            self.assertEqual(errors_of(partitions_of(writing.receive())), {"NONE": 1})

        produce()
        consumer = TailConsumer(self.connect(self.leader), "live", 1)

        def starves_a_newcomer():
            consumer.step(wait_ms=0)
            stuck = self.connect(self.leader)
            stuck.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * KIB)
            stuck.send("Fetch", 11, topics=[{"name": "old", "partitions": [{"index": 0}]}])
            stuck.socket.recv(1, socket.MSG_PEEK)
            newcomers = [TailConsumer(self.connect(self.leader), "live", 1) for _ in range(3)]
            for newcomer in newcomers:
                newcomer.step(wait_ms=0)
            return all(newcomer.offsets == [0] for newcomer in newcomers)

        self.wait_until(starves_a_newcomer, "full outboxes")
        for count in range(2, 20):
            produce()
            consumer.step()
            self.assertEqual(consumer.offsets, [count])


if __name__ == "__main__":
    allow_many_connections()
    main()
