#!/usr/bin/env python3
"""Writes tests/golden/data/format-3/kafka.tar.xz: a single node with Kafka records, a Kafka group and an added partition.

usage: freeze_kafka.py BIN_DIRECTORY

tests/process/kafka/smoke_test.py reads it. An existing archive is never overwritten.
"""

import sys
from pathlib import Path

from freeze_format import pack

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "process/kafka"))
from kafka_case import KafkaCase, main


class Freeze(KafkaCase):
    def test_freeze(self):
        archive = HERE / "data/format-3/kafka.tar.xz"
        self.assertFalse(archive.exists(), "frozen data does not change")
        [node] = self.start(partition_default_count=1).nodes
        produce = ["-P", "-t", "orders", "-K", ":", "-Z", "-X", "enable.idempotence=true"]
        self.kcat(*produce, "-H", "a=1", "-H", "b", given=f"{'k' * 300}:first\ngone:\n")
        self.read_in_group("billing", "orders")
        self.cluster.cli("topics", "alter", "orders", "--partitions", 2)
        self.kcat(*produce, "-p", 1, given="new:third\n")
        node.process.terminate()
        node.process.wait()
        pack(node.data, archive)


if __name__ == "__main__":
    main()
