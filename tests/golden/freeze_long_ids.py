#!/usr/bin/env python3
"""Writes long-ids.tar.xz and long-ids.mmb in tests/golden/data/format-3: a single node with topic ids on both sides of 65535, and its backup.

usage: freeze_long_ids.py BIN_DIRECTORY

The topics are `short` (1), `edge` (65533) and `long` (65537, whose low 16 bits are 1). Each has one partition, a size limit, and the messages
"NAME 1" to "NAME 4". The first is purged. The group NAME has acknowledged the second and rejected the third, and the Kafka group `kafka` has
read both. The node was killed, so the fourth is only in the journal. Existing files are never overwritten.
"""

import sys
from pathlib import Path

from freeze_format import pack

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "process/kafka"))
from kafka_case import KafkaCase, main
from topic_churn import FROZEN_BACKUP, FROZEN_DATA, churn

NAMES = "short", "edge", "long"


class Freeze(KafkaCase):
    def fill(self, name, topic_id):
        cli = self.cluster.cli
        self.assertEqual(cli("topics", "create", name, "--partitions", 1, "--max-size", "1GiB"), f"created\t{topic_id}\n")
        cli("produce", name, given=f"{name} 1\n")
        cli("topics", "purge", name, "--yes")
        cli("produce", name, given=f"{name} 2\n{name} 3\n")
        cli("consume", name, "--group", name, "--count", 1)
        cli("consume", name, "--group", name, "--count", 1, "--reject")
        self.wait_until(lambda: cli("dlq", "list", name), "the dead letter")

    def test_freeze(self):
        self.assertFalse(FROZEN_DATA.exists() or FROZEN_BACKUP.exists(), "frozen data does not change")
        [node] = self.start().nodes
        self.fill("short", 1)
        churn(node.client, 32765)
        self.fill("edge", 65533)
        self.fill("long", 65537)
        for name in NAMES:
            self.read_in_group("kafka", name)
        churn(node.client, 1)  # a deletion leads to a snapshot
        node.process.terminate()
        node.process.wait()
        self.cluster.start()
        for name in NAMES:
            self.cluster.cli("topics", "alter", f"{name}.dlq", "--max-size", "1GiB")  # a mutation after the snapshot
            self.cluster.cli("produce", name, given=f"{name} 4\n")
        self.cluster.cli("backup", FROZEN_BACKUP)
        node.kill()
        pack(node.data, FROZEN_DATA)


if __name__ == "__main__":
    main()
