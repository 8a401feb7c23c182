#!/usr/bin/env python3
"""`mortarmq-dump --export` and `mortarmq salvage` on the data directories of stopped brokers, intact and damaged.

usage: salvage_test.py BIN_DIRECTORY [TEST...]
"""

import itertools
import json
import re
import shutil
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

TESTS = Path(__file__).resolve().parents[2]
sys.path.insert(0, str(TESTS / "process/lib"))
import format2_fixture as fixture
import truncated_cluster
from local_broker import wait_for_first_write_back
from local_cluster import LocalCluster, wait_until

BIN = Path(sys.argv.pop(1)).resolve()
FROZEN = TESTS / "golden/data"
BLOCK, HEAD = 4096, 56


def lines_of(values):
    return "".join(f"{value}\n" for value in values)


def numbered(first, last, padding=1000):
    return [f"message {number} {'x' * padding}" for number in range(first, last + 1)]


def values_of(messages):
    return [message["value"] for message in messages]


def contents(directory):
    return {path: (path.read_bytes(), path.stat().st_mtime_ns) if path.is_file() else None for path in directory.rglob("*")}


def replace_in(paths, old, new):
    paths = [path for path in paths if old in path.read_bytes()]
    assert paths, f"no file has {old}"
    for path in paths:
        path.write_bytes(path.read_bytes().replace(old, new))


def overwrite(path, offset, content):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(content)


class Case(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.archive, self.numbers, self.said = self.root / "archive", itertools.count(), ""

    def prepare(self, count=1, **settings):
        return self.enterContext(LocalCluster(BIN, self.root / f"cluster{next(self.numbers)}", count, **settings))

    def start(self, *topics, count=1):
        self.cluster = self.prepare(count, segment_max_bytes=1 << 20).start()
        self.cli, self.data = self.cluster.cli, self.cluster.nodes[0].data
        for topic in topics:
            self.cli("topics", "create", topic, "--partitions", 1)

    def produce(self, topic, values, *options):
        """Each message gets a record of its own."""
        self.cli("produce", topic, "--outstanding", 1, *options, given=lines_of(values))

    def stop(self):
        for node in self.cluster.nodes:
            node.process.terminate()
            node.process.wait()

    def unpack(self, archive, inner="."):
        (directory := self.root / f"frozen{next(self.numbers)}").mkdir()
        subprocess.run(["tar", "--no-same-owner", "-xf", archive, "-C", directory], check=True)
        self.data = directory / inner

    def run_offline(self, program, *arguments, code):
        before = contents(self.data)
        done = subprocess.run([BIN / program, *arguments], capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        self.assertTrue(contents(self.data) == before, "the directory has changed")
        self.said = done.stderr
        return done.stdout

    def export(self, topic, code=0):
        return [json.loads(line) for line in self.run_offline("mortarmq-dump", "--export", topic, self.data, code=code).splitlines()]

    def restore(self, code=0, count=1):
        summary = self.run_offline("mortarmq", "salvage", self.data, self.archive, "--overwrite", code=code)
        self.assertEqual(summary.split()[0], "incomplete" if code else "saved")
        restored = self.prepare(count)
        for node in restored.nodes:
            restored.cli("restore", self.archive, "--config", node.config)
        return restored.start()

    def consume(self, cluster, topic):
        return [json.loads(line) for line in cluster.cli("consume", topic, "--json").splitlines()]

    def expect(self, topic, values, *losses):
        """Both commands give these values, and report these losses and no others."""
        exported = self.export(topic, code=int(bool(losses)))
        self.assertTrue(values_of(exported) == values, [message["sequence"] for message in exported])
        self.expect_losses(losses)
        restored = self.restore(code=int(bool(losses)))
        self.expect_losses(losses)
        self.assertTrue(self.consume(restored, topic) == exported)
        return restored

    def expect_losses(self, patterns):
        losses = re.findall("lost: (.*)", self.said)
        self.assertEqual(len(losses), len(patterns), self.said)
        for loss, pattern in zip(losses, patterns, strict=True):
            self.assertRegex(loss, pattern)

    def segments(self, topic_id=1):
        return sorted(self.data.glob(f"topics/{topic_id}/0/*.seg"))

    def corrupt(self, old, new, topic_id=1):
        """The journal would have a second copy."""
        replace_in(self.segments(topic_id), old, new)
        self.assertFalse(any(old in path.read_bytes() for path in self.data.glob("journal/*.jnl")))


class Frozen(Case):
    def test_each_format_with_records_that_are_only_in_the_journal(self):
        expected = {"trimmed": fixture.values("trimmed", fixture.TRIMMED_THROUGH + 1, fixture.TRIMMED_COUNT),
                    "orders": fixture.values("orders", 1, fixture.ORDERS_COUNT), "fresh": fixture.values("fresh", 1, fixture.FRESH_COUNT)}
        for storage_format in 2, 3, 4:
            self.unpack(fixture.archive(storage_format))
            restored = self.restore()
            for topic, values in expected.items():
                self.assertTrue(values_of(exported := self.export(topic)) == values)
                self.assertTrue(self.consume(restored, topic) == exported)
            rest = expected["orders"][fixture.BILLING_ACKNOWLEDGED:]
            self.assertEqual(restored.cli("consume", "orders", "--group", "billing", "--count", len(rest)), lines_of(rest))

    def test_each_release(self):
        for release, name in itertools.product(("0.1.0", "0.3.0", "0.4.0"), ("one", "three")):
            self.unpack(FROZEN / release / f"{name}.tar.gz")
            self.data = min(self.data.rglob("identity")).parent
            restored = self.restore()
            for topic in "orders", "events", "orders.dlq":
                self.assertEqual(self.consume(restored, topic), self.export(topic))
            self.assertTrue(self.export("orders"))

    def test_the_first_release_without_its_topics(self):
        self.unpack(FROZEN / "0.1.0/one.tar.gz", "data")
        shutil.rmtree(self.data / "topics/3")
        self.restore()
        self.assertIn("topics/ has no directory for 1 of the partitions", self.said)
        shutil.rmtree(self.data / "topics")
        self.restore(code=1)
        self.expect_losses(["topics/ is missing or empty"])

    def test_a_damaged_message_of_format_2_leaves_a_gap(self):
        self.unpack(fixture.archive(2))
        replace_in(self.segments(3), b"orders 12", b"orders !2")
        values = [value for value in fixture.values("orders", 1, fixture.ORDERS_COUNT) if value != "orders 12"]
        self.expect("orders", values, "topic orders, partition 0: the messages at sequence 12 cannot be read")

    def test_truncated_records_do_not_return(self):
        self.unpack(truncated_cluster.ARCHIVE)
        for identity in list(self.data.rglob("identity")):
            self.data = identity.parent
            self.assertEqual(values_of(self.export(truncated_cluster.TOPIC)), truncated_cluster.BEFORE + truncated_cluster.AFTER)

    def test_transactions_compaction_and_imported_gaps(self):
        self.unpack(FROZEN / "format-4/transactions.tar.xz")
        self.assertEqual(values_of(payments := self.export("payments")), ["committed", "native-1", "native-2"])
        self.assertIn("is still open, and is left out", self.said)
        self.assertEqual([(each["sequence"], each["key"], each.get("tombstone", False)) for each in self.export("table")],
                         [(3, "c", False), (5, "a", False), (6, "b", True), (7, "end", False), (8, "d", True), (9, "e", False), (10, "end", False)])
        restored = self.restore()
        compacted = [each for each in self.export("table") if each["sequence"] != 7]
        wait_until(lambda: self.consume(restored, "table") == compacted, "the compaction of the table")
        for topic in "promoted", "mirror":
            self.assertEqual(self.consume(restored, topic), self.export(topic))
        wait_until(lambda: self.consume(restored, "payments") == payments, "the abort of the open transaction")


class Intact(Case):
    def test_the_export_is_what_a_consumer_gets_and_can_be_published(self):
        self.start("copy")
        self.cli("topics", "create", "orders", "--partitions", 3)
        self.cli("produce", "orders", given=lines_of(["purged"] * 9))
        self.cli("topics", "purge", "orders", "--yes")
        given = [{"key": f"k{number}", "value": f"two\nlines {number}", "headers": {"a": "b"}} for number in range(50)]
        self.cli("produce", "orders", "--from-json", given=lines_of(map(json.dumps, [*given, {"key_hex": "ff00", "value_hex": "fe"}])))
        consumed = self.consume(self.cluster, "orders")
        self.cluster.kill()
        self.assertFalse(list(self.data.glob("metadata/mmms-*")))
        exported = self.export("orders")
        self.assertEqual((len(exported), exported), (51, sorted(consumed, key=lambda each: (each["partition"], each["sequence"]))))
        self.cluster.start().cli("produce", "copy", "--from-json", given=lines_of(map(json.dumps, exported)))
        members = "key", "key_hex", "value", "value_hex", "headers"
        self.assertEqual([[each.get(name) for name in members] for each in self.consume(self.cluster, "copy")],
                         [[each.get(name) for name in members] for each in exported])

    def test_one_node_of_three_makes_a_new_cluster(self):
        self.start("orders", count=3)
        self.produce("orders", values := numbered(1, 20))
        self.cli("consume", "orders", "--group", "billing", "--count", 5)
        self.data = self.cluster.leader().data
        self.cli("consume", "orders", "--group", "audit", "--count", 20)
        values.append("undelivered")
        self.produce("orders", values[-1:])
        token = self.cli("tokens", "create", "reader", "--consume", "orders").split()[-1]
        self.cluster.kill()
        restored = self.restore(count=3)
        self.assertIn("topic orders, partition 0: this node cannot prove that sequences 21 to 21 were committed", self.said)
        self.assertIn("lacks whatever the others acknowledged", self.said)
        self.assertEqual(restored.cli("consume", "orders", token=token), lines_of(values))
        self.assertEqual(restored.cli("consume", "orders", "--group", "billing", "--count", 16), lines_of(values[5:]))

    def test_mistakes_are_named(self):
        self.start("orders")
        for command, code in (("mortarmq-dump", "--export", "orders", self.data), 3), (("mortarmq", "salvage", self.data, self.archive), 2):
            done = subprocess.run([BIN / command[0], *command[1:]], capture_output=True, text=True, timeout=120, check=False)
            self.assertEqual((done.returncode, "a broker is running there" in done.stderr), (code, True))
        self.stop()
        for command, said in (
            (("mortarmq-dump", "--export", "oders", self.data), "no topic named oders; its topics are: orders"),
            (("mortarmq-dump", "--export", self.data), "needs one data directory"),
            (("mortarmq-dump", self.data, "--export"), "needs the name of a topic"),
            (("mortarmq-dump", "--export=orders", self.data / "metadata"), "not a data directory"),
            (("mortarmq", "salvage", self.data / "identity", self.archive), "Not a directory"),
            (("mortarmq", "salvage", self.root / "nothing", self.archive), "No such file"),
            (("mortarmq", "salvage", self.data, self.data / "identity"), "it exists"),
        ):
            self.run_offline(*command, code=2)
            self.assertIn(said, self.said)
        self.assertEqual(list(self.root.glob("archive*")), [])


class Damaged(Case):
    def produce(self, topic, values, *options):
        wait_for_first_write_back(self.data)
        super().produce(topic, values, *options)

    def start_with(self, values):
        self.start("orders")
        self.produce("orders", values)
        self.stop()

    def test_only_corrupt_records_are_lost(self):
        self.start_with(values := numbered(1, 300))
        for number in 1, 100, 203, 300:
            self.corrupt(b"message %d " % number, b"massage %d " % number)
        kept = [value for number, value in enumerate(values, 1) if number not in (1, 100, 203, 300)]
        restored = self.expect("orders", kept, *(f"sequence {number} cannot be read" for number in (1, 100, 203, 300)))
        restored.cli("produce", "orders", given="new\n")
        self.assertGreater(self.consume(restored, "orders")[-1]["sequence"], 300 + 2**32)
        self.assertTrue(restored.cli("consume", "orders", "--group", "new", "--count", 297) == lines_of([*kept, "new"]))

    def test_the_records_after_a_destroyed_block_are_found(self):
        self.start_with(values := numbered(1, 100))
        segment, = self.segments()
        # Records after the damage are believed only if a checksum ties their block to the next, so the write must go on that far.
        content = segment.read_bytes()
        block = next(each for each in range(3, 22) if not any(content.startswith(b"MMQ+", (each + more) * BLOCK) for more in range(4)))
        overwrite(segment, block * BLOCK, bytes(BLOCK))
        kept = values_of(self.export("orders", code=1))
        self.assertIn(len(values) - len(kept), (4, 5))
        self.expect("orders", [value for value in values if value in kept], "sequences .* cannot be read")

    def test_a_block_of_another_log_is_not_believed(self):
        self.start("orders", "other")
        self.produce("orders", numbered(1, 200, 100))
        self.produce("other", [value.upper() for value in numbered(1, 200, 100)])
        self.stop()
        (own,), (foreign,) = self.segments(1), self.segments(3)
        intact = own.read_bytes()
        # If only the length of a record precedes the block, the other log's record is intact and in its place, also for a broker.
        undetectable = {(match.start() - HEAD + 7) // BLOCK for match in re.finditer(b"message ", intact) if (match.start() - HEAD + 7) % BLOCK < 7}
        for first, count in (1, 20), *((block, 1) for block in range(1, 9) if block not in undetectable):
            own.write_bytes(intact)
            overwrite(own, first * BLOCK, foreign.read_bytes()[first * BLOCK:(first + count) * BLOCK])
            self.assertEqual([value for value in values_of(self.export("orders", code=1)) if value.isupper()], [])

    def start_with_siblings(self, write_count=1):
        """One producer writes records of the same sizes to two partitions. Returns the first one's segment, and the bytes of both."""
        self.start()
        self.cli("topics", "create", "orders", "--partitions", 2)
        for write in range(write_count):
            if write > 0:
                self.stop()
                self.cluster.start()
            self.produce("orders", [f"message {write}{number:03} {'x' * 299}" for number in range(400 // write_count)])
        self.own = {message["value"] for message in self.consume(self.cluster, "orders") if message["partition"] == 0}
        self.stop()
        (own,), (sibling,) = self.segments(), self.data.glob("topics/1/1/*.seg")
        self.assertEqual(len(self.own), 200)
        return own, own.read_bytes(), sibling.read_bytes()

    def export_first_partition(self):
        return [message for message in self.export("orders", code=1) if message["partition"] == 0]

    def test_the_end_of_a_sibling_partition_is_not_believed(self):
        self.check_foreign_ends(*self.start_with_siblings())

    def test_a_later_write_of_a_sibling_partition_is_not_believed(self):
        self.check_foreign_ends(*self.start_with_siblings(write_count=2))

    def check_foreign_ends(self, segment, own, sibling):
        for first in range(2, 9):
            segment.write_bytes(own[:first * BLOCK] + sibling[first * BLOCK:])
            kept = self.export_first_partition()
            self.assertEqual(set(values_of(kept)) - self.own, set())
            self.assertEqual(kept[0]["sequence"], 1)
            self.expect_losses([f"partition 0: the messages at sequences {len(kept) + 1} to 200 cannot be read"])

    def test_a_shared_producer_does_not_vouch_for_blocks_between_two_corrupt_records(self):
        segment, own, sibling = self.start_with_siblings()
        content = bytearray(own[:5 * BLOCK] + sibling[5 * BLOCK:13 * BLOCK] + own[13 * BLOCK:])
        # As if the two logs had different values there.
        for offset in 5 * BLOCK, 13 * BLOCK:
            content[offset:offset + 8] = b"distinct"
        segment.write_bytes(content)
        kept = self.export_first_partition()
        self.assertEqual((set(values_of(kept)) - self.own, kept[-1]["sequence"]), (set(), 200))
        self.assertGreater(len(kept), 100)

    def test_a_corrupt_end_mark_loses_nothing(self):
        self.start_with(values := numbered(1, 100))
        segment, = self.segments()
        content = bytearray(segment.read_bytes())
        content[content.rindex(b"MMQ.") + 5] ^= 0xFF
        segment.write_bytes(content)
        self.expect("orders", values)

    def test_missing_files(self):
        self.start_with(values := numbered(1, 200, 20_000))
        _, second, third, last = (int(path.stem) for path in self.segments())
        for path in self.segments()[1::2]:
            path.unlink()
        for name in "identity", "replica/state", "topics/1/0/producers.mqp":
            (self.data / name).unlink()
        self.expect("orders", values[:second - 1] + values[third - 1:last - 1], f"{second} to {third - 1} cannot", f"{last} to 200 cannot")

    def test_the_journal_is_read_after_a_hole(self):
        self.unpack(fixture.archive(4))
        shutil.rmtree(self.data / "topics/3")
        values = fixture.values("orders", fixture.ORDERS_IN_SEGMENTS + 1, fixture.ORDERS_COUNT)
        self.expect("orders", values, f"sequences 1 to {fixture.ORDERS_IN_SEGMENTS} cannot be read")

    def test_a_group_that_is_ahead_of_its_partition_skips_no_new_message(self):
        self.start_with(numbered(1, 10))
        self.cluster.start().cli("consume", "orders", "--group", "billing", "--count", 10)
        self.stop()
        for name in "journal", "topics/1", "replica":
            shutil.rmtree(self.data / name)
        restored = self.restore(code=1)
        self.expect_losses(["manifest is missing", "sequences 1 to 10 cannot be read"])
        restored.cli("produce", "orders", given="new\n")
        self.assertEqual(restored.cli("consume", "orders", "--group", "billing", "--count", 1), "new\n")

    def test_a_lost_ledger_only_repeats_messages(self):
        self.start_with(values := numbered(1, 10))
        self.cluster.start().cli("consume", "orders", "--group", "billing", "--count", 5)
        self.stop()
        shutil.rmtree(self.data / "topics/65535")
        restored = self.restore(code=1)
        self.expect_losses(["delivery ledger cannot be read"])
        self.assertEqual(restored.cli("consume", "orders", "--group", "billing", "--count", 10), lines_of(values))

    def test_a_group_without_its_ledger_starts_after_the_purged_messages(self):
        self.start_with(values := numbered(1, 10))
        self.cluster.start().cli("consume", "orders", "--group", "billing", "--count", 5)
        self.cli("topics", "purge", "orders", "--yes")
        self.stop()
        shutil.rmtree(self.data / "topics/65535")
        restored = self.restore(code=1)
        self.assertEqual(restored.cli("consume", "orders", "--group", "billing", "--count", 5, "--timeout", 20), lines_of(values[5:]))

    def test_a_lost_chunk_costs_only_its_keys(self):
        self.start("table")
        self.produce("table", [f"k{number % 1500}:value-{number}-" for number in range(3000)], "--key-sep", ":")
        self.produce("table", ["end:end"], "--key-sep", ":")
        self.cli("topics", "alter", "--yes", "table", "--compact", "--set", "max.compaction.lag.ms=1")
        wait_until(lambda: len(self.consume(self.cluster, "table")) == 1501, "a pass")
        values = values_of(self.consume(self.cluster, "table"))
        self.stop()
        self.expect("table", values)
        self.corrupt(b"value-2200-", b"VALUE-2200-", topic_id=3)
        self.export("table", code=1)
        first, last = map(int, re.search(r"compacted messages at sequences (\d+) to (\d+)", self.said).groups())
        self.assertTrue(1501 < first <= 2201 <= last < 3000)
        self.expect("table", values[:first - 1501] + values[last - 1500:], "compacted messages")


class Metadata(Case):
    def setUp(self):
        super().setUp()
        self.start("first", "second", "third")
        for topic in "first", "second", "third":
            self.produce(topic, [f"of {topic}"])
        self.stop()
        self.log, = self.data.glob("metadata/*.mml")
        self.creation = self.log.read_bytes().index(b"second") // BLOCK * BLOCK

    def test_a_corrupt_creation_in_quarantine_keeps_all_names(self):
        overwrite(self.log, self.creation + 4, b"\0\0\0\0")
        self.cluster.nodes[0].start()
        wait_until(lambda: list(self.data.glob("metadata/quarantine/*/*.txt")), "the quarantine")
        self.stop()
        for topic in "second", "third":
            self.expect(topic, [f"of {topic}"], "the name and the settings of topic second may be wrong")

    def test_no_topic_gets_the_name_of_another(self):
        overwrite(self.log, self.creation, bytes(BLOCK))
        losses = "mutations .* cannot be read", "the id of topic third is unknown", "topic recovered-3", "topic recovered-5"
        restored = self.expect("recovered-5", ["of third"], *losses)
        self.assertEqual([restored.cli("consume", topic) for topic in ("first", "recovered-3")], ["of first\n", "of second\n"])
        self.export("third", code=2)

    def test_without_metadata_all_messages_are_there(self):
        shutil.rmtree(self.data / "metadata")
        restored = self.restore(code=1)
        self.assertEqual([restored.cli("consume", f"recovered-{topic_id}") for topic_id in (1, 3, 5)], ["of first\n", "of second\n", "of third\n"])


if __name__ == "__main__":
    unittest.main()
