#!/usr/bin/env python3
"""The broker opens a data directory in which version 0.1.0 wrote a cursor that it could not read back.

usage: released_cursor_test.py BIN_DIRECTORY

Group `victim` on topic `t` has acknowledged message 1 and the even messages up to 8194, of 9000.
"""

import pathlib
import struct
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker

FIXTURE = pathlib.Path(__file__).resolve().parents[2] / "golden/data/0.1.0/cursor-with-gaps.tar.xz"
UNACKNOWLEDGED = [*range(3, 8194, 2), *range(8195, 9001)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc ^= byte
        for _ in range(8):
            crc = crc >> 1 ^ (0x82F63B78 if crc & 1 else 0)
    return crc ^ 0xFFFFFFFF


def corrupt_victim_cursor(segment):
    """Changes the cursor's acknowledged count and keeps the record's checksum valid."""
    data = bytearray(segment.read_bytes())
    count_at = data.index(struct.pack(">QQ", 0, 9000 - len(UNACKNOWLEDGED))) + 15
    data[count_at] ^= 1
    record = 6
    while (end := record + 4 + struct.unpack_from(">I", data, record)[0]) <= count_at:
        record = end
    struct.pack_into(">I", data, record + 4, crc32c(data[record + 8 : end]))
    segment.write_bytes(data)


class ReleasedCursor(unittest.TestCase):
    def setUp(self):
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)
        self.broker.data.mkdir()
        subprocess.run(["tar", "--no-same-owner", "-xJf", FIXTURE, "-C", self.broker.data], check=True)

    def consume(self, topic, group, count):
        """The sequences of the next messages, after which the group must have nothing left."""
        output = self.broker.cli("consume", topic, "--group", group, "--count", str(count), "--format", "%s\n").stdout
        self.assertEqual(self.stats(group)["not_yet_settled"], 0)
        return [int(line) for line in output.split()]

    def stats(self, group):
        return self.broker.get(f"/stats?group={group}")["groups"][0]

    def test_every_group_gets_exactly_its_unacknowledged_messages(self):
        self.broker.start()
        self.assertEqual(self.broker.get("/healthz"), {"status": "healthy"})
        self.assertEqual(self.stats("victim")["not_yet_settled"], 4902)
        delivered = self.consume("t", "victim", 4902)
        # Message 3 has failed once and comes after its backoff; the others keep their order.
        delivered.remove(3)
        self.assertEqual(delivered, UNACKNOWLEDGED[1:])
        self.assertEqual(self.consume("other", "new", 3), [1, 2, 3])
        self.broker.stop()
        self.broker.start()
        self.assertEqual(self.stats("victim")["acknowledged"], 9000)

    def test_an_undecodable_cursor_is_named_and_stops_only_its_group(self):
        corrupt_victim_cursor(self.broker.data / "topics/65535/2/00000000000000000001.seg")
        self.broker.start()
        self.assertEqual(self.consume("t", "new", 9000), list(range(1, 9001)))

        health = self.broker.get("/healthz")
        self.assertEqual(health["status"], "soft")
        self.assertEqual([entry["group"] for entry in health["unavailable_groups"]], ["victim"])
        node = self.broker.get("/stats?node=self")["node"]
        self.assertEqual(node["unavailable_groups"], health["unavailable_groups"])
        self.assertIsNone(self.stats("victim")["lag"])
        self.assertRegex(self.broker.log.read_text(), "cursor_unreadable.*victim")

        refused = self.broker.cli("consume", "t", "--group", "victim", check=False)
        self.assertEqual((refused.returncode, refused.stdout), (4, ""))
        self.assertIn("cursor for partition 0 cannot be decoded", refused.stderr)

        self.broker.cli("groups", "delete", "victim", "--yes")
        self.assertEqual(self.broker.get("/healthz"), {"status": "healthy"})


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
