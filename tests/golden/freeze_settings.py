#!/usr/bin/env python3
"""Writes tests/golden/data/format-4/settings.tar.xz: a single node with topic settings and the usage record of a Kafka group.

usage: freeze_settings.py BIN_DIRECTORY

tests/process/kafka/topics_test.py reads it. An existing archive is never overwritten.
"""

import sys
from pathlib import Path

from freeze_format import pack

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "process/kafka"))
import topics_test
from kafka_case import main


class Freeze(topics_test.Case):
    def test_freeze(self):
        archive = HERE / "data/format-4/settings.tar.xz"
        self.assertFalse(archive.exists(), "frozen data does not change")
        [node] = self.start(metadata_snapshot_records=64, kafka_offsets_retention_minutes=1).nodes
        # One topic's settings are in a snapshot, and the other's in the log.
        self.create("orders", {"retention.ms": "3153600000000"})
        while not any(node.data.glob("metadata/mmms-*.bin")):
            self.cluster.cli("topics", "create", "passing")
            self.cluster.cli("topics", "delete", "passing", "--yes")
        self.create("configured", {"segment.ms": "600000"})
        self.alter("configured", {"message.timestamp.type": "LogAppendTime"})
        self.kcat("-P", "-t", "orders", given="first\n")
        self.read_in_group("billing", "orders")
        self.kcat("-P", "-t", "orders", given="second\n")
        usage = b"\x01\x05\x00\x07billing"
        self.wait_until(lambda: any(usage in file.read_bytes() for file in node.data.glob("journal/*.jnl")), "a usage record")
        node.process.terminate()
        node.process.wait()
        pack(node.data, archive)


if __name__ == "__main__":
    main()
