#!/usr/bin/env python3
"""Leader epochs, topic ids and fetch sessions through elections, restores and deletions. usage: versions_test.py BIN [TEST...]"""

import contextlib
import shutil
import signal
import struct
import sys
from pathlib import Path

from kafka_case import KafkaCase, main
from smoke_test import FROZEN

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import EPOCH_MS, batch, read_batches
from connection import Connection
from log_requests import EARLIEST, LATEST, one, only_partition
from version_scenarios import by_id, id_of

HIGHEST_TIME = -3


class Requests(KafkaCase):
    def connect(self, node=None):
        self.client = Connection(int((node or self.cluster.leader()).kafka.split(":")[1]), set())
        self.addCleanup(self.client.close)
        return self.client

    def ask(self, api, **partition):
        return only_partition(self.client.call(api, topics=one("t", **partition)))

    def elect(self):
        """Returns the epoch of the next leader, and connects to it."""
        self.cluster.kill()
        self.cluster.start()
        self.connect()
        self.wait_until(lambda: self.ask("ListOffsets", timestamp=LATEST)["error"] == "NONE", "the partition")
        return self.ask("ListOffsets", timestamp=LATEST)["leader_epoch"]

    def write_in_epochs(self, *times_of_each):
        self.start().create_topic("t")
        epochs = []
        for times in times_of_each:
            epochs.append(self.elect())
            if times:
                self.assertEqual(self.ask("Produce", records=batch([{"time": time} for time in times]))["error"], "NONE")
        return epochs

    def test_each_epoch_ends_where_a_later_one_begins(self):
        first, idle, third, current = self.write_in_epochs([1, 2, 3], [], [4, 5], [6])
        ends = [self.ask("OffsetForLeaderEpoch", wanted=each) for each in (first - 1, first, idle, third, current, current + 1)]
        self.assertEqual([(each["leader_epoch"], each["end"]) for each in ends],
                         [(first - 1, 0), (first, 3), (first, 3), (third, 5), (current, 6), (-1, -1)])
        self.assertEqual([(header["leader_epoch"], len(records)) for header, records in read_batches(self.ask("Fetch")["records"])],
                         [(first, 3), (third, 2), (current, 1)])
        self.assertEqual(self.ask("ListOffsets", timestamp=EARLIEST)["leader_epoch"], first)
        for api in ("Fetch", "ListOffsets", "OffsetForLeaderEpoch"):
            self.assertEqual([self.ask(api, leader_epoch=current + step)["error"] for step in (-1, 0, 1)],
                             ["FENCED_LEADER_EPOCH", "NONE", "UNKNOWN_LEADER_EPOCH"])
        self.assertNotIn("tags", self.ask("Fetch", offset=3, last_epoch=first))
        diverged = self.ask("Fetch", offset=4, last_epoch=first)
        self.assertEqual((diverged["records"], diverged["tags"]), (b"", {0: struct.pack(">iqx", first, 3)}))

    def test_the_highest_timestamp_is_among_the_records_that_are_kept(self):
        self.write_in_epochs([90, 10, 80, 20], [30, 70, 70], [40])
        for start, offset, time in ((0, 0, 90), (1, 2, 80), (3, 5, 70), (7, 7, 40)):
            self.assertEqual(self.ask("DeleteRecords", offset=start)["error"], "NONE")
            found = self.ask("ListOffsets", timestamp=HIGHEST_TIME)
            self.assertEqual((found["offset"], found["timestamp"]), (offset, EPOCH_MS + time))

    def test_a_directory_of_format_3_gets_epochs(self):
        def fetch(leader_epoch):
            return only_partition(client.call("Fetch", topics=one("orders", leader_epoch=leader_epoch)))

        def announced(version=None):
            return client.call("Metadata", version, topics=["orders"])["topics"][0]["partitions"][0]["leader_epoch"]

        [node] = self.prepare().nodes
        node.data.mkdir()
        self.run_program("tar", "--no-same-owner", "-xJf", FROZEN, "-C", node.data)
        self.cluster.start()
        client = self.connect()
        self.assertEqual([fetch(each)["error"] for each in (0, announced())], ["FENCED_LEADER_EPOCH", "NONE"])
        self.assertEqual(announced(10), announced())

    def test_a_follower_names_the_leader(self):
        self.start(3).create_topic("t")
        leader = self.cluster.leader()
        client = self.connect(next(node for node in self.cluster.nodes if node is not leader))
        [topic] = client.call("Metadata", topics=["t"])["topics"]
        epoch = topic["partitions"][0]["leader_epoch"]
        for api, version, tag in (("Produce", 13, 0), ("Fetch", 16, 1)):
            refused = only_partition(client.call(api, version, topics=by_id(topic["id"])))
            self.assertEqual((refused["error"], refused["tags"]), ("NOT_LEADER_OR_FOLLOWER", {tag: struct.pack(">iix", leader.number, epoch)}))
        self.connect(leader)
        self.assertEqual(self.ask("Fetch", leader_epoch=epoch)["error"], "NONE")

    def test_a_session_of_500_partitions_reports_only_the_one_with_a_record(self):
        self.start().create_topic("t", 500)
        consumer = self.connect()
        topics = [{"id": id_of(consumer, "t"), "partitions": [{"index": index} for index in range(500)]}]
        session = consumer.call("Fetch", 18, session_epoch=0, topics=topics)["session"]
        consumer.send("Fetch", 18, session=session, session_epoch=1, min_bytes=1, max_wait=30_000)
        self.connect()
        self.ask("Produce", index=321, records=batch(1))
        fetched = only_partition(consumer.receive())
        self.assertEqual((fetched["index"], [len(records) for _, records in read_batches(fetched["records"])]), (321, [1]))

    def test_a_flexible_request_above_16_mib_is_served_batch_by_batch(self):
        self.start().create_topic("t")
        client, tags = self.connect(), b"\1\x09\2ab"
        batches = [batch(1), bytes(17 << 20), None, batch([{"value": bytes(300_000)}])]
        topic = {"name": "t", "id": id_of(client, "t"), "tags": tags, "partitions": [{"records": each, "tags": tags} for each in batches]}
        for version in (9, 13):
            response = client.call("Produce", version, topics=[topic, topic], tags=tags)
            self.assertEqual([each["error"] for result in response["topics"] for each in result["partitions"]],
                             ["NONE", "MESSAGE_TOO_LARGE", "INVALID_RECORD", "NONE"] * 2)
        self.assertEqual(self.ask("ListOffsets", timestamp=LATEST)["offset"], 8)

    def test_a_batch_does_not_overtake_one_that_had_the_id_of_a_deleted_topic(self):
        def send(topic_id, sequence):
            records = batch(1, producer=producer, epoch=0, sequence=sequence)
            return only_partition(client.call("Produce", 13, topics=by_id(topic_id, records=records)))

        self.start().create_topic("t")
        client = self.connect()
        producer, old = client.call("InitProducerId", 4)["producer"], id_of(client, "t")
        self.assertEqual(send(old, 0)["error"], "NONE")
        client.call("DeleteTopics", topics=["t"])
        self.cluster.create_topic("t")
        new = id_of(client, "t")
        self.assertEqual([send(old, 1)["error"], send(new, 2)["error"]], ["UNKNOWN_TOPIC_ID", "NOT_ENOUGH_REPLICAS"])
        self.wait_until(lambda: send(new, 1)["offset"] == 0, "the retry")
        self.assertEqual(send(new, 2)["offset"], 1)


class Clients(KafkaCase):
    def start_consumers(self, *clients):
        self.start(kafka_initial_rebalance_delay_ms=0, kafka_auto_create_topics=False).create_topic("t")
        self.consumers = [self.background(name, *self.driver(name), "consume", self.cluster.bootstrap, "t", name) for name in clients]

    def produce(self, prefix, count):
        values = [f"{prefix}{number}" for number in range(count)]
        self.kcat("-P", "-t", "t", given="".join(f"{value}\n" for value in values))
        return values

    def await_values(self, values):
        for consumer in self.consumers:
            def read(consumer=consumer):
                return {line.split()[3] for line in consumer.lines()}

            self.wait_until(lambda: values[-1] in read(), f"{consumer.output.stem} to read {values[-1]}")
            self.assertFalse(set(values) - read(), f"{consumer.output.stem} skipped these")

    def signal_consumers(self, number):
        for consumer in self.consumers:
            consumer.process.send_signal(number)

    def test_consumers_that_outlive_a_restore_skip_nothing(self):
        self.start_consumers("java4", "confluent_kafka", "franz_go")
        [node], archive = self.cluster.nodes, self.root / "archive"
        self.await_values(self.produce("kept", 100))
        self.cluster.cli("backup", archive)
        # The old cluster goes on to the epoch that would follow the archive's.
        self.cluster.kill()
        self.cluster.start()
        self.await_values(self.produce("lost", 100))
        for name, count in (("new", 150), ("newer", 200)):
            self.signal_consumers(signal.SIGSTOP)
            self.cluster.kill()
            shutil.rmtree(node.data)
            self.cluster.cli("restore", archive, "--config", node.config)
            self.cluster.start()
            values = self.produce(name, count)
            self.signal_consumers(signal.SIGCONT)
            self.await_values(values)

    def test_java_continues_at_an_offset_with_the_epoch_of_another_cluster(self):
        self.start(kafka_initial_rebalance_delay_ms=0).create_topic("t")
        self.produce("v", 3)
        with contextlib.closing(Connection(int(self.cluster.leader().kafka.split(":")[1]), set())) as client:
            client.socket.settimeout(self.patience_s)
            copied = one("t", offset=2, leader_epoch=57)
            self.wait_until(lambda: only_partition(client.call("OffsetCommit", 7, group="g", topics=copied))["error"] == "NONE", "the commit")
        consumer = self.background("java", *self.driver("java4"), "consume", self.cluster.bootstrap, "t", "g")
        self.assertEqual(self.wait_until(consumer.lines, "the record"), ["record 0 2 v2"])

    def test_clients_follow_a_topic_that_is_created_again(self):
        self.start_consumers("java4", "confluent_kafka")
        producer = self.background("producer", *self.driver("java4"), "produce", self.cluster.bootstrap, "t")
        producer.process.stdin.write(b"a\nb\nc\n")
        self.await_values(["a", "b", "c"])
        self.cluster.cli("topics", "delete", "t", "--yes")
        self.cluster.create_topic("t")
        producer.process.stdin.write(b"d\n")
        self.await_values(["d"])


if __name__ == "__main__":
    main()
