#!/usr/bin/env python3
"""Writes transactions.tar.xz and transactions.mmb in tests/golden/data/format-4: a killed single node, and its backup.

usage: freeze_transactions.py BIN_DIRECTORY

They hold batches, a compacted topic, transactions in each state, and imported gaps. tests/process/kafka/frozen_transactions_test.py
reads them. Existing files are never overwritten.
"""

import json
import socket
import struct
import sys
from pathlib import Path

from freeze_format import pack

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "process/kafka"), str(HERE.parent / "process/kafka/differential")]
from batches import batch
from confluent_case import ConfluentCase, kafka
from declare_manage import CONNECT, request
from frozen_transactions_test import ARCHIVE, DIRECTORY, GAP
from kafka_case import PATIENCE_S, main
from wire_version2 import sized

IMPORT, DECLARE_MIRROR, APPEND, PROMOTE = 0x18, 2, 3, 8
CHECKSUM_OFFSET = 17


class Freeze(ConfluentCase):
    def write_table(self, native, **records):
        cli = self.cluster.cli
        self.produce("table", [{"key": key, "value": value, "headers": {"h": key}} for key, value in records.items()], compression_type="zstd")
        cli("produce", "table", "--key-sep", ":", "--tombstone", given=native)
        cli("produce", "table", "--key", "end", given="end\n")

        def is_compacted():
            [partition] = json.loads(cli("topics", "describe", "table", "--json"))["partition_list"]
            return partition["compaction"]["compacted_through"] == partition["last"] - 1
        self.wait_until(is_compacted, "a pass")

    def begin(self, name, offset):
        producer = kafka.Producer(self.config({"transactional_id": name, "transaction_timeout_ms": 3_600_000}))
        producer.init_transactions(PATIENCE_S)
        producer.begin_transaction()
        producer.produce("payments", name)
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        producer.send_offsets_to_transaction([kafka.TopicPartition("table", 0, offset)], self.consumer().consumer_group_metadata(), PATIENCE_S)
        return producer

    def import_topic(self, name, promotes):
        with socket.create_connection(self.cluster.addresses.split(":"), PATIENCE_S) as connection, connection.makefile("rwb") as stream:
            request(stream, CONNECT, struct.pack(">BHHI", 2, 0, 0, 0))
            declaration = sized(">H", name) + bytes(4) + sized(">H", b"source") + struct.pack(">HH", 1, 0)
            topic_id = request(stream, IMPORT, bytes([DECLARE_MIRROR]) + declaration)[:4]
            record = batch([{"value": name}])[CHECKSUM_OFFSET:]
            for offset, span, data in (0, 1, record), (1, GAP, b""), (GAP + 1, 1, record):
                request(stream, IMPORT, struct.pack(">BH4sHQQ", APPEND, 1, topic_id, 0, offset, span) + sized(">I", data))
            if promotes:
                request(stream, IMPORT, struct.pack(">B4sHQH", PROMOTE, topic_id, 1, GAP + 2, 0))

    def test_freeze(self):
        self.assertFalse(DIRECTORY.exists() or ARCHIVE.exists(), "frozen data does not change")
        [node] = self.start(metadata_snapshot_records=64).nodes
        cli = self.cluster.cli
        cli("topics", "create", "table", "--partitions", 1, "--compact", "--set", "max.compaction.lag.ms=1")
        self.cluster.create_topic("payments")
        self.write_table("a:2\nb:\n", a="1", b="1", c="c" * 200, d="1")
        self.begin("committed", 1).commit_transaction(PATIENCE_S)
        self.begin("aborted", 2).abort_transaction(PATIENCE_S)
        self.begin("open", 3)
        self.import_topic(b"promoted", promotes=True)
        # So far the state goes to a snapshot, segments and a windows file. The rest stays in the logs and the journal.
        snapshots = set(node.data.glob("metadata/mmms-*.bin"))
        while snapshots >= set(node.data.glob("metadata/mmms-*.bin")):
            cli("topics", "create", "passing")
            cli("topics", "delete", "passing", "--yes")
        node.process.terminate()
        node.process.wait()
        self.cluster.start()
        self.write_table("e:3\n", d=None)
        self.import_topic(b"mirror", promotes=False)
        cli("produce", "payments", given="native-1\nnative-2\n")
        cli("backup", ARCHIVE)
        node.kill()
        pack(node.data, DIRECTORY)


if __name__ == "__main__":
    main()
