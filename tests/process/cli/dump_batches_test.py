#!/usr/bin/env python3
"""mortarmq-dump on batches and gaps, which this test encodes from docs/file-formats.md.

usage: dump_batches_test.py BIN_DIRECTORY
"""

import gzip
import pathlib
import re
import struct
import subprocess
import sys
import tempfile
import unittest

from dump_directory_test import crc32c

KAFKA_BATCH, NATIVE_BATCH, GAP = 4, 5, 6
BLOCK = 4096


def checksummed(body):
    return struct.pack(">I", crc32c(body)) + body


def record(kind, sequence, span, value=b""):
    body = checksummed(struct.pack(">HHIQQQQIIQ", 0, 8, len(value), sequence, 0, 0, 1000, 1, kind << 24, span) + value)
    return struct.pack(">I", len(body)) + body


def native(*values):
    return b"".join(bytes([1, len(value), 0]) + b"k" + value for value in values)


def kafka(values_by_delta):
    bodies = [bytes([0, 0, 2 * delta, 1, 2 * len(value)]) + value + b"\0" for delta, value in values_by_delta.items()]
    head = struct.pack(">hiqqqhii", 1, max(values_by_delta), 5, 5, -1, -1, -1, len(bodies))
    return checksummed(head + gzip.compress(b"".join(bytes([2 * len(body)]) + body for body in bodies)))


def mark(kind, offset, last):
    return kind + struct.pack(">IQ", crc32c(struct.pack(">QQ4x4sQ", 0, offset, kind, last)), last)


def segment(records, last):
    head = b"MMQS\1\2" + bytes(8)
    blocks = [head + struct.pack(">I", crc32c(head)), mark(b"MMQ+", BLOCK, 0) + b"".join(records)]
    return b"".join(block.ljust(BLOCK, b"\0") for block in blocks) + mark(b"MMQ.", 2 * BLOCK, last)


class DumpBatches(unittest.TestCase):
    def dump(self, records, last, status):
        with tempfile.TemporaryDirectory() as directory:
            path = pathlib.Path(directory) / f"{1:020}.seg"
            path.write_bytes(segment(records, last))
            command = [pathlib.Path(sys.argv[1]) / "mortarmq-dump", "--values", path]
            ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(ended.returncode, status, ended.stdout + ended.stderr)
        return ended.stdout

    def test_each_message_is_a_record_line(self):
        records = [record(NATIVE_BATCH, 1, 2, native(b"a", b"b")), record(KAFKA_BATCH, 3, 3, kafka({0: b"c", 2: b"d"})), record(GAP, 6, 2**40)]
        output = self.dump(records, 2**40 + 5, 0)
        self.assertEqual(re.findall(r"^record .* sequence=(\d+) kind=client .* key=(.?) .* value=(.*)", output, re.MULTILINE),
                         [("1", "k", "a"), ("2", "k", "b"), ("3", "", "c"), ("5", "", "d")])
        self.assertRegex(output, "batch .* first=3 last=5 kind=kafka_batch .* compression=gzip messages=2")
        self.assertRegex(output, f"gap .* first=6 last={2**40 + 5} ")

    def test_a_malformed_batch_is_damage(self):
        for kind, value in [(NATIVE_BATCH, native(b"a")), (NATIVE_BATCH, native(b"a", b"b", b"c")), (KAFKA_BATCH, b"short"),
                            (KAFKA_BATCH, kafka({0: b"a", 2: b"b"})), (KAFKA_BATCH, kafka({0: b"a", 1: b"b"})[:-12])]:
            self.assertIn("DAMAGE offset=4112 ", self.dump([record(kind, 1, 2, value)], 2, 1))

    def test_overlapping_records_are_damage(self):
        self.assertIn("sequence 6 expected", self.dump([record(GAP, 1, 5), record(GAP, 2, 5)], 6, 1))


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
