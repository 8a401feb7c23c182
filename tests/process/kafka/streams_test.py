#!/usr/bin/env python3
"""Kafka Streams and Flink write each count once, through their own kill and the leader's. usage: streams_test.py BIN [TEST...]"""

import shutil
import signal

from confluent_case import kafka
from example_case import PROMPT_COMPACTION, ExampleCase
from kafka_case import PATIENCE_S, main

WORDS = ("apple", "pear", "plum")
PARTITION_COUNT = 4


class WordCount(ExampleCase):
    def setUp(self):
        super().setUp()
        self.start(3).create_topic("words", PARTITION_COUNT)
        self.cluster.create_topic("counts")
        self.producer = kafka.Producer(self.config({"enable_idempotence": True}))
        self.counts = self.follow("counts")
        self.sent_count = 0

    def send(self):
        for word in WORDS:
            self.producer.produce("words", word, partition=self.sent_count // len(WORDS) % PARTITION_COUNT)
            self.sent_count += 1

    def make_progress(self, what):
        goal = self.sent_count + 100
        self.wait_under_load(self.send, lambda: len(self.counts()) >= goal, what)

    def wait_for_open_transaction(self):
        readers = [self.consumer(isolation_level=level) for level in ("read_uncommitted", "read_committed")]

        def is_open():
            end, stable = (reader.get_watermark_offsets(kafka.TopicPartition("counts", 0), PATIENCE_S)[1] for reader in readers)
            return stable < end

        self.wait_under_load(self.send, is_open, "an open transaction")

    def wait_until_processed(self, topic):
        self.assertEqual(self.producer.flush(PATIENCE_S), 0)
        self.wait_until(lambda: sum(self.committed_offsets("word-count", topic, PARTITION_COUNT)) == self.sent_count, f"the offsets of {topic}")

    def fail_over_and_check(self):
        self.cluster.leader().kill()
        self.make_progress("counts after the failover")
        self.wait_until_processed("words")
        self.wait_until(lambda: len(self.counts()) >= self.sent_count, "the last counts")
        lines = [message.value().decode() for message in self.counts()]
        for word in WORDS:
            self.assertEqual([line for line in lines if line.startswith(word)],
                             [f"{word} {count + 1}" for count in range(self.sent_count // len(WORDS))])
        self.assertEqual(self.cluster.cli("consume", "counts").splitlines(), lines)

    def start_streams(self, guarantee):
        """It has to rebuild its state."""
        shutil.rmtree(self.root / "state", ignore_errors=True)
        job = self.run_example("streams", "WordCount", self.cluster.bootstrap, "state", f"processing.guarantee={guarantee}",
                               "commit.interval.ms=1000", *(f"topic.{name}={value}" for name, value in PROMPT_COMPACTION.items()))
        self.make_progress("counts of a new job")
        self.wait_for_compaction("word-count-totals-changelog", self.send)
        return job

    def test_streams(self):
        job = self.start_streams("at_least_once")
        # Without transactions, it would count again what it had not committed.
        self.wait_until_processed("words")
        self.wait_until_processed("word-count-words-repartition")
        job.kill()
        self.start_streams("at_least_once")
        self.fail_over_and_check()

    def interrupt_transactions(self, start_job):
        job = start_job()
        self.wait_for_open_transaction()
        job.kill()
        start_job()
        self.wait_for_open_transaction()
        self.fail_over_and_check()

    def test_streams_exactly_once(self):
        self.interrupt_transactions(lambda: self.start_streams("exactly_once_v2"))

    def test_streams_zombie(self):
        zombie = self.start_streams("exactly_once_v2")
        self.wait_for_open_transaction()
        zombie.process.send_signal(signal.SIGSTOP)
        self.run_example("streams", "WordCount", self.cluster.bootstrap, "other_state")
        self.make_progress("counts of its successor")
        zombie.process.send_signal(signal.SIGCONT)
        self.make_progress("counts beside the zombie")
        self.fail_over_and_check()

    def test_flink_exactly_once(self):
        def start_flink():
            job = self.run_example("flink", "WordCount", self.cluster.bootstrap, "checkpoints")
            self.make_progress("counts of a new job")
            return job

        self.interrupt_transactions(start_flink)


if __name__ == "__main__":
    main()
