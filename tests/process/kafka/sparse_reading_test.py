#!/usr/bin/env python3
"""Reading compacted and transactional partitions. usage: sparse_reading_test.py BIN [TEST...]"""

import contextlib
import json
import sys
from pathlib import Path

from kafka_case import PATIENCE_S, KafkaCase, main

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE / "differential"), str(HERE.parents[2] / "tools/python")]
import mortarmq
from batches import batch, end_of, read_batches
from compaction_scenarios import EAGER
from log_requests import EARLIEST, one, only_partition
from servers import Server
from session import Session
from transaction_requests import Transactional, consume

TOPIC = "s-topic"


def keyed(keys, value=b"v"):
    return [{"key": str(key).encode(), "value": value} for key in keys]


class SparseCase(KafkaCase):
    def setUp(self):
        super().setUp()
        self.start(kafka_initial_rebalance_delay_ms=250)
        self.connect()
        self.s.topic()
        self.client = self.enterContext(mortarmq.Client(self.cluster.addresses))

    def connect(self):
        self.s = self.enterContext(contextlib.closing(Session(Server(int(self.cluster.bootstrap.split(":")[1]), 0), "s")))

    def restart(self):
        self.cluster.kill()
        self.cluster.start()
        self.connect()
        self.s.await_topic(TOPIC)

    def call(self, api, **partition):
        response = only_partition(self.s.call(api, topics=one(TOPIC, **partition)))
        self.assertEqual(response["error"], "NONE")
        return response

    def produce(self, records, **head):
        return self.call("Produce", records=batch(records, **head))["offset"]

    def configure(self, settings):
        self.cluster.cli("topics", "alter", "--yes", TOPIC, *(f"--set={name}={value}" for name, value in settings.items()))

    def native_offsets(self, **start):
        return [message.sequence - 1 for message in self.client.read(TOPIC, **start)]

    def kafka_offsets(self, *arguments, **fields):
        return [record["offset"] for record in consume(self.s, TOPIC, *arguments, **fields)]

    def compact_to(self, offsets):
        self.configure(EAGER | {"delete.retention.ms": 1})
        self.wait_until(lambda: self.native_offsets() == offsets, "compaction")

    def settled_totals(self):
        def totals():
            stats = json.loads(self.cluster.leader().request("/stats?group=g")[2])["groups"][0]
            return stats["not_yet_settled"] == stats["lag"] == 0 and stats

        stats = self.wait_until(totals, "the end of the lag")
        return {name: stats[name] for name in ("acknowledged", "dead_letters", "expired", "skipped") if stats[name]}


class Transactions(SparseCase):
    def test_native_clients_wait_for_the_outcome_and_get_only_what_is_committed(self):
        a, b = (Transactional(self.s, name, TOPIC, is_modern=True) for name in "ab")
        self.produce(1)
        a.write("a", 2, codec="gzip")
        b.write("b", 2)
        self.client.publish(TOPIC, "behind both")
        b.end("b commits")
        self.assertEqual(self.kafka_offsets(0, 0, max_bytes=1), list(range(6)))
        self.assertEqual([self.native_offsets(), self.native_offsets(last=1), self.kafka_offsets()], [[0]] * 3)
        with self.client.consume(TOPIC, "g", prefetch=1) as member, self.client.read(TOPIC, start="latest", follow=True) as follower:
            member.ack(member.receive(PATIENCE_S))
            a.end("a aborts", commit=False)
            for sequence in (4, 5, 6):
                member.ack(message := member.receive(PATIENCE_S))
                self.assertEqual((message.sequence, follower.receive(PATIENCE_S).sequence), (sequence, sequence))
        self.assertEqual(self.settled_totals(), {"acknowledged": 4, "skipped": 4})
        self.assertEqual([self.native_offsets(last=4), self.kafka_offsets(), self.kafka_offsets(max_bytes=1)], [[0, 3, 4, 5]] * 3)

    def test_aborted_transactions_are_listed_as_they_appear(self):
        producers = {name: Transactional(self.s, name, TOPIC, is_modern=True) for name in "abc"}
        for step, name in enumerate("abccab"):
            producers[name].write(step)
        for name in "bac":
            producers[name].end(name, commit=False)
        for offset, firsts in ((0, [0, 1, 2]), (3, [2, 0, 1]), (7, [0, 2])):
            response = only_partition(self.s.call("Fetch", topics=one(TOPIC, offset=offset), isolation=1))
            self.assertEqual([each["first"] for each in response["aborted"]], firsts)


class Compaction(SparseCase):
    def test_messages_vanish_while_they_are_leased(self):
        self.produce(keyed("aaaaa"))
        self.produce(keyed("z"))
        with self.client.consume(TOPIC, "g") as member:
            messages = [member.receive(PATIENCE_S) for _ in range(6)]
            self.compact_to([4, 5])
            for message, reason in zip(messages, (None, "retry", "requeue", "reject", "reject", None), strict=True):
                self.assertTrue(member.nack(message, reason) if reason else member.ack(message))
            self.assertEqual(self.settled_totals(), totals := {"acknowledged": 2, "dead_letters": 1, "skipped": 3})
        self.restart()
        self.assertEqual(self.settled_totals(), totals)

    def test_an_oversized_record_that_compaction_has_kept_becomes_a_dead_letter(self):
        self.produce(keyed("a") + keyed("b", bytes(17 << 20)), codec="gzip")
        for key in "az":
            self.produce(keyed(key))
        self.configure(EAGER)
        self.wait_until(lambda: self.cluster.cli("consume", TOPIC, "--format", "%k", code=4) == "", "a pass")
        with self.client.consume(TOPIC, "g") as member:
            self.assertEqual(member.receive(PATIENCE_S).sequence, 3)
        self.assertEqual(self.wait_until(lambda: self.cluster.cli("dlq", "list", TOPIC), "the dead letter").split()[2], "2")

    def test_fetches_keep_no_value_whose_tombstone_is_gone(self):
        for records in (keyed("a"), keyed("b"), keyed("b", None), keyed("z")):
            self.produce(records)
        waiting = self.s.connect().send("Fetch", topics=one(TOPIC), min_bytes=10_000, max_wait=30_000)
        self.configure(EAGER | {"delete.retention.ms": 1})

        def is_compacted():
            # This makes the connection read ahead, and keep what it has read.
            self.assertEqual(end_of(self.call("Fetch", max_bytes=1)["records"]), 1)
            return self.native_offsets() == [0, 3]

        self.wait_until(is_compacted, "compaction")
        self.assertEqual(self.kafka_offsets(1), [3])
        self.produce(keyed("y", bytes(10_000)))
        got = [(each["key"], each["value"]) for _, records in read_batches(only_partition(waiting.receive())["records"]) for each in records]
        self.assertEqual(got[0], (b"a", b"v"))
        self.assertNotIn((b"b", b"v"), got)

    def test_leader_epochs_outlast_their_records(self):
        def ends():
            return [self.call("ListOffsets", timestamp=EARLIEST), *(self.call("OffsetForLeaderEpoch", wanted=epoch) for epoch in range(3))]

        for keys in ("ab", "ac", "ac"):
            self.produce(keyed(keys))
            self.restart()
        self.produce(keyed("z"))
        before = ends()
        self.assertEqual([before[0]["offset"], *(each["end"] for each in before[1:])], [0, 2, 4, 6])
        self.compact_to([1, 4, 5, 6])
        self.assertEqual(ends(), before)

    def test_native_messages_with_holes_between_them_share_a_batch(self):
        for sent in [self.client.publish_async(TOPIC, "v", str(number // 2)) for number in range(2000)]:
            sent.result()
        self.client.publish(TOPIC, "v", "last")
        self.compact_to(left := [*range(1, 2000, 2), 2000])
        self.assertLess(len(list(read_batches(self.call("Fetch")["records"]))), 10)
        self.assertEqual([self.kafka_offsets(), self.kafka_offsets(max_bytes=200), self.native_offsets(last=1001)], [left] * 3)
        self.cluster.cli("consume", TOPIC, "--group", "g", "--count", len(left), "--timeout", 60)
        self.assertEqual(self.settled_totals(), {"acknowledged": 1001, "skipped": 1000})


class Clients(SparseCase):
    def write_transactions(self, prefix):
        """Returns the committed offsets. The first batch exceeds every client's limit for a partition."""
        a, b = (Transactional(self.s, prefix + name, TOPIC, is_modern=name == "a") for name in "ab")
        committed = []
        for turn in range(6):
            value = bytes(600_000) if turn == 0 else b"v"
            first = {each: each.write(f"{each.id} {turn}", keyed([f"{each.id} {turn}"] * 2, value if each is a else b"v"),
                                      codec=("none", "gzip")[turn % 2])["offset"] for each in (a, b)}
            for each, commit in ((b, turn % 2 == 0), (a, turn % 3 == 1)):
                each.end(f"{each.id} ends {turn}", commit=commit)
                committed += [first[each], first[each] + 1] if commit else []
        return sorted(committed)

    def test_every_client_reads_what_is_committed_and_goes_on_after_markers(self):
        offsets = self.write_transactions("early ")[1::2]
        offsets += [self.client.publish(TOPIC, "v", key).sequence - 1 for key in "aabbcc"][1::2]
        offsets.append(self.produce(keyed("z")))
        self.compact_to(offsets)
        self.configure({"cleanup.policy": "delete"})
        offsets += self.write_transactions("late ")
        self.assertEqual(self.read_topic(TOPIC, "-f", "%o ").split(), list(map(str, offsets)))
        for client in ("java4", "java3", "confluent_kafka", "franz_go", "sarama", "kafkajs", "kafka_python3"):
            with self.subTest(client):
                self.check_client(client, offsets)

    def check_client(self, client, offsets):
        def received():
            return [int(line.split()[2]) for line in consumer.lines()]

        producer = Transactional(self.s, client, TOPIC)
        consumer = self.background(client, *self.driver(client), "consume", self.cluster.bootstrap, TOPIC, client,
                                   "isolation.level=read_committed")
        self.wait_until(lambda: offsets[-1] in received(), "the backlog")
        offsets.append(producer.write(f"{client} writes")["offset"])
        producer.end(f"{client} commits")
        self.wait_until(lambda: offsets[-1] in received(), "the next transaction")
        self.assertEqual((consumer.finish(), received()), (0, offsets))


if __name__ == "__main__":
    main()
