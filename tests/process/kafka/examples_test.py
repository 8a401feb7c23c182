#!/usr/bin/env python3
"""The examples in tools/kafka-examples, through a leader kill. usage: examples_test.py BIN [TEST...]"""

import json

import install_clients
from confluent_case import kafka
from example_case import ExampleCase
from kafka_case import PATIENCE_S, main

WORDS = ("apple", "pear", "plum")
PARTITION_COUNT = 4


class Examples(ExampleCase):
    def send_words(self, repeats):
        self.produce("words", [{"value": word, "partition": number % PARTITION_COUNT} for number in range(repeats) for word in WORDS],
                     enable_idempotence=True)

    def wait_for_count(self, reader, expected):
        """Returns the counts that arrived until each word reached the expected one."""
        lines = []

        def has_arrived():
            lines.extend(message.value().decode() for message in reader.consume(1000, 0) if not message.error())
            return all(f"{word} {expected}" in lines for word in WORDS)

        self.wait_until(has_arrived, f"a count of {expected}")
        return [int(line.split()[1]) for line in lines]

    def count_words(self, example, is_checkpointed, *arguments):
        cluster = self.start(3)
        cluster.create_topic("words", PARTITION_COUNT)
        cluster.create_topic("counts")
        reader = self.consumer(enable_auto_commit=False)
        reader.assign([kafka.TopicPartition("counts", 0, 0)])
        command = (example, "WordCount", cluster.bootstrap, "checkpoints", *arguments)

        self.send_words(100)
        job = self.run_example(*command)
        self.assertEqual(max(self.wait_for_count(reader, 100)), 100)
        self.wait_until(lambda: is_checkpointed(100 * len(WORDS)), "a checkpoint")
        job.kill()

        # Without these records, only the checkpoint can lead to the right counts.
        ends = [kafka.TopicPartition("words", partition, kafka.OFFSET_END) for partition in range(PARTITION_COUNT)]
        deleted = [each.result(PATIENCE_S).low_watermark for each in self.admin().delete_records(ends).values()]
        self.assertEqual(sum(deleted), 100 * len(WORDS))
        self.send_words(50)
        self.run_example(*command)
        self.assertEqual(max(self.wait_for_count(reader, 150)), 150)

        self.send_words(30)
        cluster.leader().kill()
        self.send_words(20)
        self.wait_for_count(reader, 200)
        self.wait_until(lambda: is_checkpointed(200 * len(WORDS)), "a checkpoint after the failover")
        self.assertEqual(dict(line.split() for line in cluster.cli("consume", "counts").splitlines()), dict.fromkeys(WORDS, "200"))

    def test_flink(self):
        def is_checkpointed(record_count):
            """Flink commits the offsets of a checkpoint when it is complete."""
            return sum(self.committed_offsets("word-count", "words", PARTITION_COUNT)) == record_count

        self.count_words("flink", is_checkpointed, "AT_LEAST_ONCE")

    def test_spark(self):
        def is_checkpointed(record_count):
            """Spark writes offsets/N before batch N and commits/N after it."""
            done = [(self.root / "checkpoints/offsets" / path.name).read_text() for path in self.root.glob("checkpoints/commits/[0-9]*")]
            return any(sum(json.loads(text.splitlines()[-1])["words"].values()) == record_count for text in done)

        self.count_words("spark", is_checkpointed)

    def test_connect(self):
        self.start(3).create_topic("lines")
        source, copy = self.root / "target/source.txt", self.root / "target/copy.txt"
        source.parent.mkdir()
        source.touch()
        copy.touch()
        self.run_example("connect", "org.apache.kafka.connect.cli.ConnectStandalone",
                         *(install_clients.EXAMPLES / f"connect/{name}.properties" for name in ("worker", "source", "sink")))

        def append_and_wait(numbers):
            with source.open("a") as file:
                file.writelines(f"line {number}\n" for number in numbers)
            self.wait_until(lambda: copy.stat().st_size >= source.stat().st_size, "the copy")
            self.assertEqual(copy.read_text(), source.read_text())

        append_and_wait(range(100))
        self.cluster.leader().kill()
        append_and_wait(range(100, 200))


if __name__ == "__main__":
    main()
