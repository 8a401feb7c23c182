#!/usr/bin/env python3
"""Real idempotent and transactional producers go on after a refused batch or a restart. usage: refusals_test.py BIN [TEST...]"""

import itertools
import sys
from pathlib import Path

from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch
from connection import Connection

# Records that are sent together share a batch. Few retries make a producer give up without a timer, and fail one that is kept waiting.
COMMON = ["linger.ms=1000", "batch.size=300000", "retries=4", "compression.type=gzip"]
SETTINGS = {
    "confluent_kafka": ([*COMMON, "enable.idempotence=true"], "transactional.id=app"),
    "java4": (COMMON, "transactional.id=app"),
    "franz_go": (["ProducerLinger=1s", "RecordRetries=4", "MetadataMinAge=100ms"], "TransactionalID=app"),
}
SMALL_BATCHES = {"max.message.bytes": "100000"}
# The settings of a topic, and records of which it refuses the one that has "bad" in its key.
REFUSALS = {
    "large": (SMALL_BATCHES, "bad:200000"),
    "large-in-a-batch": (SMALL_BATCHES, "a bad:200000"),
    "large-before-other-batches": (SMALL_BATCHES, "a bad:250000 b:80000 c"),
    # The limit applies only to compressed batches, and clients send a batch as it is unless it shrinks. Values are random, so the key is long.
    "large-when-decompressed": ({"max.decompressed.message.bytes": "1000"}, "a bad" + "x" * 1100),
    "old": ({"message.timestamp.before.max.ms": "3600000"}, "a old-bad b:250000 c:250000"),
    "keyless": ({"cleanup.policy": "compact"}, "a keyless-bad b:250000 c:250000"),
}


class Application:
    """It keeps the keys that it was told are stored, by topic."""

    def __init__(self, case, client, is_transactional):
        settings, transactional_id = SETTINGS[client]
        self.case, self.is_transactional, self.stored = case, is_transactional, {}
        self.program = case.background("producer", *case.driver(client), "obey", case.cluster.bootstrap, *settings,
                                       *[transactional_id] * is_transactional)
        if is_transactional:
            self.do("init")

    def attempt(self, step):
        count = len(self.program.lines())
        self.program.process.stdin.write(f"{step}\n".encode())
        return self.case.wait_until(lambda: self.program.lines()[count:], f"the result of {step[:60]}")[0].split()

    def do(self, step):
        result = self.attempt(step)
        self.case.assertEqual(result[0], "ok", f"{step}: {' '.join(result)}")
        return result[1:]

    def send(self, topic, records):
        """Returns the stored keys. A transaction is aborted unless all are acknowledged."""
        if self.is_transactional:
            self.do("begin")
        # Java refuses further records once it knows that their transaction has failed.
        step = f"send {topic} {records}"
        keys = self.attempt(step)[1:] if self.is_transactional else self.do(step)
        if self.is_transactional and keys != [record.partition(":")[0] for record in records.split()]:
            self.do("abort")
            return []
        if self.is_transactional:
            self.do("commit")
        self.stored.setdefault(topic, []).extend(keys)
        return keys

    def go_on(self, topic):
        """As with Apache Kafka, librdkafka learns of a gap in its sequence from its next transaction, which it must abort."""
        if not self.send(topic, "next"):
            self.case.assertTrue(self.is_transactional, f"the producer cannot write to {topic}")
            self.case.assertEqual(self.send(topic, "again"), ["again"], topic)

    def check_topics(self):
        for topic, keys in self.stored.items():
            self.case.assertEqual(self.case.read_topic(topic, "-f", r"%k\n").split(), keys, topic)


class Case(ConfluentCase):
    def create(self, topics):
        for future in self.admin().create_topics([kafka.admin.NewTopic(name, 1, config=each) for name, each in topics.items()]).values():
            future.result(PATIENCE_S)

    def restart(self):
        self.cluster.kill()
        self.cluster.start()


class Producers:
    def test_invalid_records(self):
        self.start(3)
        cases = {f"{name}-{when}": (when, *refusal) for (name, refusal), when in itertools.product(REFUSALS.items(), ("first", "later"))}
        self.create({topic: settings for topic, (_, settings, _) in cases.items()})
        application = Application(self, self.client, self.is_transactional)
        for topic, (when, _, records) in cases.items():
            if when == "later":
                application.go_on(topic)
            self.assertNotIn("bad", " ".join(application.send(topic, records)), topic)
            application.go_on(topic)
        application.check_topics()

    def test_a_refusal_that_outlasts_the_retries(self):
        self.start(3)
        self.create({"t": {"min.insync.replicas": "3"}})
        application = Application(self, self.client, self.is_transactional)
        application.go_on("t")
        leader = self.cluster.leader()
        follower = next(node for node in self.cluster.nodes if node is not leader)
        follower.kill()
        self.wait_until(lambda: not application.send("t", "a b"), "the refusal")
        follower.start()
        self.wait_until(lambda: len(self.admin().list_topics("t", PATIENCE_S).topics["t"].partitions[0].isrs) == 3, "the follower")
        # Java raises its epoch only when this record, too, has used up its retries.
        if self.client == "java4" and not self.is_transactional:
            application.send("t", "spent")
        application.go_on("t")
        application.check_topics()

    def test_several_batches_behind_a_refused_one_of_the_last_transaction(self):
        self.start()
        self.create({"t": {"cleanup.policy": "compact"}})
        application = Application(self, self.client, self.is_transactional)
        application.go_on("t")
        self.assertEqual(application.send("t", "keyless"), [])
        application.send("t", " ".join(f"large{number}:250000" for number in range(8)))
        application.go_on("t")
        application.check_topics()

    def test_restarts_of_a_single_node(self):
        self.start().create_topic("t")
        application = Application(self, self.client, self.is_transactional)
        application.go_on("t")
        self.restart()
        self.assertEqual(application.send("t", "later"), ["later"])
        if self.is_transactional:
            application.do("begin")
            application.stored["t"] += application.do("send t before")
            self.restart()
            application.stored["t"] += application.do("send t after")
            application.do("commit")
            self.assertEqual(application.stored["t"][-2:], ["before", "after"])
        application.check_topics()


class LibrdkafkaIdempotent(Producers, Case):
    client, is_transactional = "confluent_kafka", False


class LibrdkafkaTransactional(Producers, Case):
    client, is_transactional = "confluent_kafka", True


class JavaIdempotent(Producers, Case):
    client, is_transactional = "java4", False


class JavaTransactional(Producers, Case):
    client, is_transactional = "java4", True

    def test_batches_are_split_in_order(self):
        self.start()
        self.create({"known": SMALL_BATCHES, "new": SMALL_BATCHES})
        application = Application(self, self.client, self.is_transactional)
        keys = [f"k{number}" for number in range(40)]
        application.do("begin")
        application.stored = {"known": application.do("send known first"), "new": []}
        for topic, stored in application.stored.items():
            self.assertEqual(application.do(f"send {topic} {' '.join(f'{key}:20000' for key in keys)}"), keys)
            stored.extend(keys)
        application.do("commit")
        application.check_topics()


class FranzGoIdempotent(Producers, Case):
    client, is_transactional = "franz_go", False


class FranzGoTransactional(Producers, Case):
    client, is_transactional = "franz_go", True


class Offsets(Case):
    def send_offsets_across_restarts(self, client):
        self.start().create_topic("t")
        application = Application(self, client, is_transactional=True)
        for step in ("begin", "offsets t", "send t a", "commit", "restart", "begin", "send t b", "offsets t", "restart", "send t c",
                     "offsets t", "commit"):
            self.restart() if step == "restart" else application.do(step)
        self.assertEqual(self.read_topic("t", "-f", "%k"), "abc")

    def test_librdkafka(self):
        self.send_offsets_across_restarts("confluent_kafka")

    def test_java(self):
        self.send_offsets_across_restarts("java4")


class Responses(Case):
    def setUp(self):
        super().setUp()
        self.client = Connection(int(self.start().leader().kafka.split(":")[1]), set())
        self.addCleanup(self.client.close)
        self.create({"t": SMALL_BATCHES})
        self.producer = self.client.call("InitProducerId")["producer"]
        self.assertEqual(self.send(0), "NONE")

    def send(self, sequence, *sizes, edit=bytes):
        records = edit(batch([{"value": bytes(size)} for size in sizes or [1]], producer=self.producer, epoch=0, sequence=sequence))
        response = self.client.call("Produce", 9, topics=[{"name": "t", "partitions": [{"index": 0, "records": records}]}])
        return response["topics"][0]["partitions"][0]["error"]

    def test_the_batch_behind_a_large_one_is_out_of_order_at_once(self):
        self.assertEqual([self.send(1, 1, 200_000), self.send(3)], ["MESSAGE_TOO_LARGE", "OUT_OF_ORDER_SEQUENCE_NUMBER"])

    def test_the_batch_behind_an_abandoned_one_is_out_of_order_at_its_first_retry(self):
        self.assertEqual(self.send(1, edit=lambda data: data[:-1] + b"\x55"), "CORRUPT_MESSAGE")
        self.assertEqual([self.send(2), self.send(2)], ["NOT_ENOUGH_REPLICAS", "OUT_OF_ORDER_SEQUENCE_NUMBER"])


if __name__ == "__main__":
    main()
