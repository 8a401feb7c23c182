#!/usr/bin/env python3
"""Pipelined PUBs of wire version 1 share stored records. usage: native_batches_test.py BIN [TEST...]"""

import socket
import struct
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from cluster_case import ClusterCase
from declare_manage import CONNECT, ERR, request
from local_cluster import ROOT_TOKEN

PUB = 3
PRODUCER = 7
VALUE_BYTES = 100
SEQ_GAP = 0x0010


def value_of(partition, producer_seq):
    return f"{partition}:{producer_seq}:".ljust(VALUE_BYTES, "x")


class NativeBatches(ClusterCase):
    def publish(self, messages):
        """Takes pairs of a partition and a producer_seq. Returns for each an error code, or its sequence and whether it is a duplicate."""
        outcomes = []
        address = self.cluster.leader().client.split(":")
        with socket.create_connection(address, timeout=60) as connection, connection.makefile("rwb") as stream:
            request(stream, CONNECT, struct.pack(">BHH", 1, 0, len(ROOT_TOKEN)) + ROOT_TOKEN.encode() + bytes(4))
            for first in range(0, len(messages), 1000):
                frames = [struct.pack(">IBHHQQHHI", 29 + VALUE_BYTES, PUB, 1, partition, PRODUCER, seq, 0, 0, VALUE_BYTES) +
                          value_of(partition, seq).encode() for partition, seq in messages[first:first + 1000]]
                connection.sendall(b"".join(frames))
                for _ in frames:
                    length, op = struct.unpack(">IB", stream.read(5))
                    body = stream.read(length - 1)
                    outcomes.append(int.from_bytes(body[:2]) if op == ERR else (int.from_bytes(body[5:13]), bool(body[-1])))
        return outcomes

    def expect_values(self, messages):
        values = self.cli("consume", "t", "--group", "g", "--count", len(messages), "--timeout", "60").split()
        self.assertEqual(sorted(values, key=lambda value: int(value.split(":")[0])), [value_of(*each) for each in sorted(messages)])

    def expect_small_overhead(self, partitions):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", partitions)
        messages = [(partition, seq) for seq in range(1, 1 + 20_000 // partitions) for partition in range(partitions)]
        self.assertEqual(self.publish(messages), [(seq, False) for _, seq in messages])
        node = self.cluster.nodes[0]
        self.restart(node)
        stored_bytes = sum(path.stat().st_size for path in node.data.glob("topics/1/*/*.seg"))
        self.assertGreater(stored_bytes / len(messages), VALUE_BYTES)
        self.assertLessEqual(stored_bytes / len(messages), VALUE_BYTES + 16)
        self.expect_values(messages)

    def test_a_message_takes_at_most_16_more_bytes(self):
        self.expect_small_overhead(1)

    def test_so_it_does_on_interleaved_partitions(self):
        self.expect_small_overhead(8)

    def test_each_message_is_deduplicated_in_its_batch_and_after_a_crash(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.assertEqual(self.publish([(0, seq) for seq in (1, 2, 3, 2, 4, 6, 5, 6, 7)]),
                         [(1, False), (2, False), (3, False), (2, True), (4, False), SEQ_GAP, (5, False), (6, False), (7, False)])
        self.cluster.kill()
        self.cluster.start()
        self.assertEqual(self.publish([(0, seq) for seq in range(2, 11)]), [(seq, seq <= 7) for seq in range(2, 11)])
        self.expect_values([(0, seq) for seq in range(1, 11)])


if __name__ == "__main__":
    unittest.main()
