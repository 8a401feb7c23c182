#!/usr/bin/env python3
"""mortarmq-dump on whole data directories and on the files of storage format 2, intact and with planted faults.

usage: dump_directory_test.py BIN_DIRECTORY
"""

import os
import pathlib
import re
import shutil
import struct
import subprocess
import sys
import tempfile
import unittest

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "process/lib"), str(TESTS / "process/broker")]
import format2_fixture as fixture
from local_broker import LocalBroker, wait_for_first_write_back, wait_until
from released_cursor_test import crc32c

JOURNAL = "journal/00000000000000000003.jnl"
MANIFEST = "journal/manifest"
START = "topics/1/0/start.mqs"
ORDERS_SEGMENT = "topics/3/0/00000000000000000001.seg"
MESSAGES = [
    *fixture.values("trimmed", fixture.TRIMMED_THROUGH + 1, fixture.TRIMMED_COUNT),
    *fixture.values("orders", 1, fixture.ORDERS_COUNT),
    *fixture.values("fresh", 1, fixture.FRESH_COUNT),
]


def checked_file(magic, body, version=1):
    rest = bytes([version]) + body
    return magic + struct.pack(">I", crc32c(rest)) + rest


def damage(output):
    return "\n".join(line for line in output.splitlines() if "DAMAGE" in line)


def messages(output):
    return re.findall(r"^record .* kind=client .* value=(.*)$", output, re.MULTILINE)


class DumpDirectory(unittest.TestCase):
    def setUp(self):
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name)
        self.data = self.root / "data"
        fixture.unpack(self.data)

    def dump(self, path="", status=0):
        command = [pathlib.Path(sys.argv[1]) / "mortarmq-dump", "--values", self.data / path]
        ended = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(ended.returncode, status, [ended.stderr, damage(ended.stdout)])
        if status == 0:
            self.assertNotIn("DAMAGE", ended.stdout)
        return ended.stdout

    def expect_corruption(self, pattern, path=""):
        output = self.dump(path, status=1)
        self.assertRegex(damage(output), pattern)
        return output

    def write(self, path, offset, content):
        with (self.data / path).open("r+b") as file:
            file.seek(offset)
            file.write(content)

    def flip(self, path, offset):
        self.write(path, offset, bytes([(self.data / path).read_bytes()[offset] ^ 0xFF]))

    def rounds(self):
        """The offset and size of each."""
        return [(int(at), int(size)) for at, size in re.findall(r"^round offset=(\d+) bytes=(\d+)", self.dump(JOURNAL), re.MULTILINE)]

    def journaled_order(self):
        """The bytes of the first record of `orders` that is only in the journal."""
        at, size = re.search(r"record offset=(\d+) bytes=(\d+) .* value=orders 21$", self.dump(JOURNAL), re.MULTILINE).groups()
        return (self.data / JOURNAL).read_bytes()[int(at) :][: int(size)]

    def write_checkpoint(self, log, cut_id):
        body = (self.data / log / "checkpoint.mqc").read_bytes()[9:] + struct.pack(">Q", cut_id)
        (self.data / log / "checkpoint.mqc").write_bytes(b"MMQC\2" + struct.pack(">I", crc32c(body)) + body)

    def test_every_message_is_shown_once_and_nothing_changes(self):
        def contents():
            return {path: path.is_file() and path.read_bytes() for path in self.data.rglob("*")}

        before = contents()
        output = self.dump()
        self.assertEqual(messages(output), MESSAGES)
        self.assertEqual(contents(), before)
        for line in (
            "end log topic_id=1 partition=0 first_sequence=29 last_sequence=40 only_in_journal=0",
            "end log topic_id=3 partition=0 first_sequence=1 last_sequence=30 only_in_journal=10",
            "end log topic_id=7 partition=0 first_sequence=1 last_sequence=4 only_in_journal=4",
            "deleted log topic_id=5 partition=0",
            "progress topic_id=3 partition=0 cut_id=0 stored=20 durable=20",
            "start version=1 trimmed_through=28 leader_epoch=1",
            "event expired group_id=1 partition=0 sequence=6 to=28",
            "event ack group_id=2 partition=0 sequence=1 to=7",
            "format_raised format=2",
            "topic_trimmed topic_id=1 through=[28]",
            "retention_set topic_id=1 max_age_ms=3153600000000 max_bytes=1073741824 drops_unsettled",
            "retention topic_id=1 max_age_ms=3153600000000 max_bytes=1073741824 drops_unsettled trimmed_through=[28]",
        ):
            self.assertIn(line + "\n", output)

    def test_a_topic_or_partition_is_shown_with_its_records_in_the_journal(self):
        (self.data / "topics").rename(self.root / "volume")
        (self.data / "topics").symlink_to(self.root / "volume")
        self.assertEqual(messages(self.dump("topics")), MESSAGES)
        self.flip(START, 20)
        self.expect_corruption(f"{START} is corrupt", "topics/1")
        for path in ("topics/3", "topics/3/0", "topics/3/0/.."):
            self.assertEqual(messages(self.dump(path)), fixture.values("orders", 1, fixture.ORDERS_COUNT))
        self.assertEqual(messages(self.dump("topics/7/0")), fixture.values("fresh", 1, fixture.FRESH_COUNT))
        for path in ("topics/655", "topics/3/9", "topics/3/0/missing.seg", "metadata"):
            self.dump(path, status=3)

    def test_each_file_is_intact_by_itself(self):
        (self.data / "journal/reserve").write_bytes(b"anything")
        (self.data / "replica/probe").write_bytes(bytes(512))
        for path in self.data.glob("*/**/*"):
            if path.is_file():
                self.assertIn(f"# {path}\n", self.dump(path))
        self.assertEqual(messages(self.dump(JOURNAL)), fixture.values("fresh", 1, 4) + fixture.values("orders", 21, 30))

    def test_a_corrupt_round_is_reported_and_later_rounds_are_shown(self):
        at, size = self.rounds()[0]
        self.flip(JOURNAL, at + size - 1)
        for path in ("", JOURNAL):
            self.assertIn("orders 30", messages(self.expect_corruption(f"jnl has no valid round at offset {at}", path)))

    def test_every_corrupt_part_of_the_last_round_is_reported(self):
        at, size = self.rounds()[-1]
        for offset in (0, 8, 10, 11, 12, 16, size - 1):
            self.flip(JOURNAL, at + offset)
            self.expect_corruption(f"no valid round at offset {at}")
            self.flip(JOURNAL, at + offset)

    def test_an_unfinished_round_is_not_corruption(self):
        at = self.rounds()[-1][0] + 512
        (salt,) = struct.unpack_from(">Q", (self.data / JOURNAL).read_bytes(), 17)
        self.write(JOURNAL, at, struct.pack(">QII", (salt + at) % 2**64, 5000, 1).ljust(1024, b"x"))
        output = self.dump()
        self.assertIn(f"unfinished write offset={at}\n", output)
        self.assertEqual(messages(output), MESSAGES)

    def test_the_next_file_says_where_a_journal_file_ends(self):
        at, size = self.rounds()[-1]
        following = self.data / "journal/00000000000000000004.jnl"
        self.write(JOURNAL, at, bytes(size))
        following.write_bytes(checked_file(b"MMQJ", struct.pack(">QQQ", 4, 1, at + 512)).ljust(512, b"\0"))
        self.expect_corruption(f"no valid round at offset {at}")
        self.write(JOURNAL, at, b"never confirmed")
        following.write_bytes(checked_file(b"MMQJ", struct.pack(">QQQ", 4, 1, at)).ljust(512, b"\0"))
        self.assertNotIn("orders 30", messages(self.dump()))

    def test_corrupt_small_files_are_reported(self):
        for path in (JOURNAL, MANIFEST, START):
            for offset in (0, 4, 8, 20):
                self.flip(path, offset)
                self.expect_corruption(f"{path} is corrupt")
                self.expect_corruption(f"{path} is corrupt", path)
                self.flip(path, offset)

    def test_missing_files_are_reported(self):
        for path, report in (
            (MANIFEST, "manifest is missing"),
            ("journal/00000000000000000002.jnl", "2.jnl is missing"),
            (START, "topics/1/0: records 1 to 28 are missing"),
            (ORDERS_SEGMENT, "topics/3/0: its segments end at record 0, but the checkpoint has record 20"),
            ("topics/1", "topics/1/0: its segments end at record 0, but the manifest has record 40"),
        ):
            (self.data / path).rename(self.root / "aside")
            self.expect_corruption(report)
            (self.root / "aside").rename(self.data / path)

    def test_newer_versions_are_unreadable(self):
        for path, size in ((JOURNAL, 33), (MANIFEST, None), (START, None)):
            original = (self.data / path).read_bytes()
            self.write(path, 0, checked_file(original[:4], original[9:size], version=4))
            self.dump(status=3)
            self.dump(path, status=3)
            self.write(path, 0, original)

    def test_a_log_that_ends_before_its_manifest_entry_is_reported(self):
        (self.data / "topics/3/0/checkpoint.mqc").unlink()
        at = int(re.search(r"record offset=(\d+) .* sequence=20 ", self.dump(ORDERS_SEGMENT))[1])
        self.write(ORDERS_SEGMENT, at, bytes(200))
        self.expect_corruption("topics/3/0: its segments end at record 19, but the manifest has record 20")

    def test_records_that_the_manifest_calls_durable_must_be_in_the_journal(self):
        entry = struct.pack(">HHQQIQI", 7, 0, 0, 0, 0, fixture.FRESH_COUNT + 1, 2)
        (self.data / MANIFEST).write_bytes(checked_file(b"MMQM", (self.data / MANIFEST).read_bytes()[9:] + entry))
        self.expect_corruption("topics/7/0: it ends at record 4, but the manifest or the journal has record 5")

    def test_a_record_in_both_places_is_shown_once(self):
        self.write(ORDERS_SEGMENT, 1536, self.journaled_order())
        self.assertEqual(messages(self.dump()), MESSAGES)

    def test_a_torn_batch_that_the_journal_holds_is_not_corruption(self):
        self.write(ORDERS_SEGMENT, 1536, self.journaled_order()[:-1] + b"?")
        self.assertEqual(messages(self.dump()), MESSAGES)
        self.write(ORDERS_SEGMENT, 2048, self.journaled_order())
        self.expect_corruption("no valid record before offset 2048")

    def test_truncated_records_are_not_shown(self):
        self.write_checkpoint("topics/3/0", cut_id=77)
        output = self.dump()
        self.assertIn("checkpoint version=2 next_sequence=21 durable_offset=1291 cut_id=77\n", output)
        self.assertEqual(messages(output), [each for each in MESSAGES if each not in fixture.values("orders", 21, 30)])

    def test_truncated_records_are_not_shown_when_the_segment_after_them_is_lost(self):
        checkpoint = self.data / "topics/3/0/checkpoint.mqc"
        body = checkpoint.read_bytes()[9:] + struct.pack(">QQ", 0, 11)
        checkpoint.write_bytes(b"MMQC\3" + struct.pack(">I", crc32c(body)) + body)
        output = self.expect_corruption("00000000000000000011.seg is missing")
        self.assertIn("truncation_point=11\n", output)
        self.assertEqual(messages(output), [each for each in MESSAGES if each not in fixture.values("orders", 11, 30)])

    def test_a_segment_that_a_trim_has_left_is_ignored(self):
        shutil.copy(self.data / ORDERS_SEGMENT, self.data / "topics/1/0")
        self.assertEqual(messages(self.dump()), MESSAGES)

    def test_directories_of_format_1_are_intact(self):
        for name, directories in (("one", ["data"]), ("three", ["node1", "node2", "node3"])):
            (self.root / name).mkdir()
            subprocess.run(["tar", "--no-same-owner", "-xf", TESTS / f"golden/data/0.1.0/{name}.tar.gz", "-C", self.root / name], check=True)
            for directory in directories:
                output = self.dump(self.root / name / directory)
                self.assertIn("directory format=1 ", output)
                self.assertEqual(len(messages(output)), 60 + 25)

    def test_a_write_that_a_kill_ended_while_it_extended_the_file_is_not_corruption(self):
        broker = LocalBroker(sys.argv[1])
        self.addCleanup(broker.close)
        broker.start()
        broker.cli("topics", "create", "t", "--partitions", "4")
        wait_for_first_write_back(broker.data)
        values = ["first", "x" * 20_000]
        for value in values:
            (self.root / "line").write_text(f"key:{value}\n")
            broker.cli("produce", "t", self.root / "line", "--key-sep", ":")
        broker.stop()
        killed = shutil.copytree(broker.data, self.root / "killed")
        # A clean stop writes the records to their segment.
        broker.start()
        broker.process.terminate()
        broker.process.wait()

        (whole,) = broker.data.glob("topics/1/*/*.seg")
        end_mark = whole.read_bytes().rindex(b"MMQ.")
        self.flip(whole, end_mark)
        self.expect_corruption("no valid record", broker.data)
        self.flip(whole, end_mark)

        def cut_inside_the_last_value(directory, pattern):
            (path,) = (each for each in directory.glob(pattern) if b"x" * 100 in each.read_bytes())
            os.truncate(path, (path.read_bytes().index(b"x" * 100) // 4096 + 2) * 4096)
            return path

        segment = cut_inside_the_last_value(broker.data, "topics/*/*/*.seg")
        self.expect_corruption("its segments end at record 1", broker.data)
        copy = killed / segment.relative_to(broker.data)
        copy.parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(segment, copy)
        self.assertIn("unfinished write", self.dump(killed))
        self.assertEqual(messages(self.dump(killed)), values)
        copy.unlink()
        cut_inside_the_last_value(killed, "journal/*.jnl")
        self.assertIn("unfinished write", self.dump(killed))
        self.assertEqual(messages(self.dump(killed)), values[:1])

    def test_the_dump_and_the_broker_report_a_segment_of_another_topic(self):
        broker = LocalBroker(sys.argv[1])
        self.addCleanup(broker.close)
        broker.start()
        for topic in ("source", "target"):
            (self.root / "line").write_text(topic)
            broker.cli("topics", "create", topic, "--partitions", "1")
            broker.cli("produce", topic, self.root / "line")
        broker.process.terminate()
        broker.process.wait()
        source, target = sorted(broker.data.glob("topics/[13]/0/*.seg"))
        shutil.copy(source, target)
        self.assertEqual(messages(self.expect_corruption("another log", broker.data)), ["source"])
        broker.start()
        wait_until(lambda: "partition_quarantined partition=3/0" in broker.log.read_text(), "the partition is quarantined")
        self.assertIn("segment_of_another_log", broker.log.read_text())

    def test_a_broker_killed_under_load_leaves_an_intact_directory(self):
        broker = LocalBroker(sys.argv[1])
        self.addCleanup(broker.close)
        lines, acks = self.root / "lines", self.root / "acks"
        for topic in ("first", "second", "third"):
            values = [f"{topic} {number} " + "x" * (number % 700) for number in range(20_000)]
            lines.write_text("".join(f"{number}:{value}\n" for number, value in enumerate(values)))
            acks.write_text("")
            broker.start(segment_max_bytes=1 << 20)
            broker.cli("topics", "create", topic, "--partitions", "4")
            command = [broker.programs / "mortarmq", "--addr", broker.address, "produce", topic, lines, "--key-sep", ":", "--ack-log", acks]
            with subprocess.Popen(command, stderr=subprocess.DEVNULL) as producer:
                try:
                    wait_until(lambda: acks.read_text().count("\n") >= 3000, "messages are acknowledged")
                    broker.stop()
                finally:
                    producer.kill()
            acknowledged = {values[int(line.split("\t")[2]) - 1] for line in acks.read_text().split("\n")[:-1]}
            shown = messages(self.dump(broker.data))
            self.assertEqual(len(shown), len(set(shown)))
            self.assertEqual(len(acknowledged - set(shown)), 0)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
