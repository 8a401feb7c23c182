#!/usr/bin/env python3
"""The CLI, the console and native groups on topics with Kafka records. usage: native_tools_test.py BIN [TEST...]"""

import contextlib
import itertools
import json
import os
import shutil
import struct
import sys
import unittest
from pathlib import Path
from typing import Any

from group_case import GroupCase
from kafka_case import BIN, main

# isort: split
from batches import batch
from chromium import Chromium
from local_broker import free_ports
from wire_version2 import Connection, sized, take_sized

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools/python"))
import mortarmq

IMPORT, OK = 0x18, 0x09
DECLARE, APPEND, PROMOTE = 2, 3, 8
DAY_MS = 86_400_000
FIRST_MS = 1_500_000_000_000
# The names of `produce --partitioner`, and librdkafka's for the same.
PARTITIONERS = {"java": "murmur2_random", "librdkafka": "consistent_random", "sarama": "fnv1a_random"}
HUGE_BYTES = 17 << 20


def at_day(day: float) -> str:
    return f"@{int(FIRST_MS + day * DAY_MS) // 1000}"


class ToolsCase(GroupCase):
    def begin(self, **settings: Any) -> None:
        self.start(kafka_initial_rebalance_delay_ms=0, **settings)
        self.cli = self.cluster.cli

    def produce(self, topic: str, records: list[dict[str, Any]], **head: Any) -> None:
        response = self.connect().call("Produce", 8, topics=[{"name": topic, "partitions": [{"records": batch(records, **head)}]}])
        self.assertEqual(response["topics"][0]["partitions"][0]["error"], "NONE")

    def ask_import(self, action: int, fields: bytes) -> bytes:
        with contextlib.closing(Connection(self.cluster.addresses)) as connection:
            connection.socket.sendall(sized(">I", bytes([IMPORT, action]) + fields))
            frame: bytes = take_sized(connection.stream, ">I")
        self.assertEqual(frame[0], OK, frame)
        return frame[6:]

    def migrate_ten_days(self) -> None:
        """The topic gets a record for each day, and after its promotion one whose producer calls it day 20."""
        topic = self.ask_import(DECLARE, sized(">H", b"t") + bytes(4) + sized(">H", b"there") + b"\0\1\0\0")[:4]
        records = batch([{"key": b"%d" % day, "time": day * DAY_MS} for day in range(10)], time=FIRST_MS)[17:]
        self.ask_import(APPEND, b"\0\1" + topic + struct.pack(">HQQ", 0, 0, 10) + sized(">I", records))
        self.ask_import(PROMOTE, topic + struct.pack(">HQH", 1, 10, 0))
        self.produce("t", [{"key": b"live"}], time=FIRST_MS + 20 * DAY_MS)

    def produce_oversized(self) -> None:
        """Offsets 1 and 3 are too large for a native frame."""
        self.cluster.create_topic("t")
        self.produce("t", [{"value": b"a"}, {"key": b"k" * 70_000, "value": b"kept", "headers": [(b"h", b"1")]}, {"value": b"b"},
                           {"key": b"huge", "value": bytes(HUGE_BYTES)}, {"value": b"c"}], codec="gzip")

    def errors_of(self, *arguments: object, given: str = "") -> str:
        with self.cluster.popen(*arguments, token="", text=True, stdin=-1, stdout=-1, stderr=-1) as process:
            errors: str = process.communicate(given)[1]
        self.assertEqual(process.returncode, 0, errors)
        return errors


class Cli(ToolsCase):
    def test_a_key_goes_where_each_kafka_client_puts_it(self) -> None:
        self.begin()
        keys = ["é" * count + tail for count in range(1, 9) for tail in ("", "x")]
        for name, setting in PARTITIONERS.items():
            self.cluster.create_topic(name, 7)
            self.kcat("-P", "-t", name, "-K:", f"-Xpartitioner={setting}", given="".join(f"{key}:v\n" for key in [*keys, "k" * 300]))
            written = sorted(self.read_topic(name, "-f", "%k %p\n").splitlines())
            copies = self.cli("consume", name, "--json").splitlines()
            tombstones = "".join(json.dumps(json.loads(line) | {"value": None}) + "\n" for line in copies)
            self.assertNotIn("warning", self.errors_of("produce", name, "--from-json", given=tombstones))
            rows = [line.rsplit(" ", 1) for line in self.read_topic(name, "-f", "%k %p %S\n").splitlines()]
            self.assertEqual(sorted(place for place, size in rows if size == "-1"), written, name)

    def partitions_by_key(self, topic: str) -> dict[str, set[str]]:
        found: dict[str, set[str]] = {}
        for key, partition in map(str.split, self.read_topic(topic, "-f", "%k %p\n").splitlines()):
            found.setdefault(key, set()).add(partition)
        return found

    def test_tombstones_of_a_running_client_meet_the_keys_of_a_kafka_producer(self) -> None:
        self.begin()
        keys = [f"key{number}" for number in range(20)]
        client = self.enterContext(mortarmq.Client(self.cluster.addresses))
        for name, setting in PARTITIONERS.items():
            self.cli("topics", "create", name, "--partitions", 6, "--compact")
            self.kcat("-P", "-t", name, "-K:", f"-Xpartitioner={setting}", given="".join(f"{key}:v\n" for key in keys))
            written = self.partitions_by_key(name)
            for key in keys:
                client.publish(name, b"", key=key, tombstone=True)
            self.assertEqual(self.partitions_by_key(name), written, name)
        # The choice outlasts the records that it was made from, and a restart.
        self.cli("topics", "purge", "sarama", "--yes")
        self.cluster.kill()
        self.cluster.start()
        self.cli("produce", "sarama", "--key-sep", ":", given="".join(f"{key}:v\n" for key in keys))
        self.assertEqual(self.partitions_by_key("sarama"), written)

    def test_a_first_key_that_fits_two_partitioners_does_not_decide(self) -> None:
        self.begin()
        self.cli("topics", "create", "t", "--partitions", 6, "--compact")
        client = self.enterContext(mortarmq.Client(self.cluster.addresses))
        # Java's partitioner and librdkafka's agree on this key.
        self.kcat("-P", "-t", "t", "-K:", given="a1:v\n")
        client.publish("t", b"", key="a1", tombstone=True)
        keys = [f"key{number}" for number in range(20)]
        self.kcat("-P", "-t", "t", "-K:", given="".join(f"{key}:v\n" for key in keys))
        self.wait_until(lambda: "librdkafka" in self.cli("topics", "describe", "t", "--json"), "the partitioner")
        written = self.partitions_by_key("t")
        for key in "a1", *keys:
            client.publish("t", b"", key=key, tombstone=True)
        self.assertEqual(self.partitions_by_key("t"), written)

    def test_a_topic_of_native_keys_refuses_another_partitioner(self) -> None:
        self.begin()
        lines = "".join(f"key{number}:v\n" for number in range(20))
        java = "-K:", "-Xpartitioner=murmur2_random", "-zgzip"
        for topic, options in ("t", []), ("shared", ["--set", "partitioner=java"]):
            self.cli("topics", "create", topic, "--partitions", 6, *options)
            self.cli("produce", topic, "--key-sep", ":", given=lines)
        self.kcat("-P", "-t", "t", *java, given=lines, code=1, says="failed to validate record")
        self.kcat("-P", "-t", "shared", *java, given=lines)
        for topic in "t", "shared":
            self.assertEqual({len(each) for each in self.partitions_by_key(topic).values()}, {1}, topic)
        self.cli("topics", "alter", "t", "--set", "partitioner=any")
        self.kcat("-P", "-t", "t", *java, given=lines)

    def test_a_topic_without_messages_takes_the_partitioner_of_a_kafka_producer(self) -> None:
        self.begin()
        keys = [f"key{number}" for number in range(20)]
        self.cli("topics", "create", "t", "--partitions", 6, "--compact")
        self.cli("produce", "t", "--key", "trial", given="v\n")
        self.cli("topics", "purge", "t", "--yes")
        # The native partitioner and librdkafka's agree on this key.
        self.kcat("-P", "-t", "t", "-K:", given="b12:v\n")
        self.kcat("-P", "-t", "t", "-K:", given="".join(f"{key}:v\n" for key in keys))
        written = self.partitions_by_key("t")
        self.cli("produce", "t", "--key-sep", ":", given="".join(f"{key}:v\n" for key in keys))
        self.assertEqual(self.partitions_by_key("t"), written)

    def test_a_native_key_in_an_emptied_topic_follows_its_kafka_producers(self) -> None:
        self.begin()
        lines = "".join(f"key{number}:v\n" for number in range(20))
        self.cli("topics", "create", "t", "--partitions", 6)
        self.kcat("-P", "-t", "t", "-K:", given=lines)
        written = self.partitions_by_key("t")
        self.cli("topics", "purge", "t", "--yes")
        self.cli("produce", "t", "--key-sep", ":", given=lines)
        self.kcat("-P", "-t", "t", "-K:", given=lines)
        self.assertEqual(self.partitions_by_key("t"), written)

    def test_keys_of_an_unknown_partitioner_are_not_guessed_in_a_compacted_topic(self) -> None:
        self.begin(needs_token=True)
        self.cli("topics", "create", "t", "--partitions", 6, "--compact")
        publisher = self.token("publisher", "--publish", "t")
        self.produce("t", [{"key": b"key%d" % number, "value": b"v"} for number in range(40)])
        self.cli("produce", "t", "--key", "key1", "--tombstone", given="\n", token=publisher, code=4, says="no known partitioner")
        self.cli("produce", "t", "--key", "key1", "--tombstone", "--partition", 0, given="\n", token=publisher)
        self.cli("produce", "t", "--partition", 6, given="x\n", code=4, says="no partition 6: the topic has 6")
        self.cli("produce", "t", "--partitioner", "jav", code=2, says="java (murmur2)")
        self.cli("produce", "t", "--partitioner", "java", "--partition", 1, code=2)

    def test_a_replay_goes_to_the_partition_of_its_key(self) -> None:
        self.begin()
        self.cluster.create_topic("t", 6)
        self.kcat("-P", "-t", "t", "-K:", "-Xpartitioner=murmur2_random", given="".join(f"key{number}:v\n" for number in range(10)))
        written = self.partitions_by_key("t")
        self.cli("consume", "t", "--group", "g", "--count", 10, "--reject")
        self.cli("dlq", "replay", "t", "--limit", 2, "--same-partition", "--all-groups")
        self.assertEqual(len(self.cli("dlq", "replay", "t", "--all-groups").splitlines()), 8)
        self.assertEqual(self.partitions_by_key("t"), written)

    def test_a_null_value_in_json_is_null_in_kafka(self) -> None:
        self.begin()
        self.cluster.create_topic("t")
        lines = [{"key": "anna", "value": None}, {"value": None}, {"key": "k", "value": ""}, {"key": "k", "value": None, "tombstone": False},
                 {"key": "k", "value": None, "value_hex": "ff"}, {"value": "", "headers": [{"name": "h", "value": None}]}]
        notes = self.errors_of("produce", "t", "--from-json", given="\n".join(map(json.dumps, lines)))
        self.assertRegex(notes, "2 lines have a null value.*\nline 6 has a header with a null value")
        self.assertEqual(self.read_topic("t", "-f", "%S ").split(), ["-1", "-1", "0", "0", "1", "0"])

    def test_each_other_port_of_a_node_is_named(self) -> None:
        websocket = f"127.0.0.1:{free_ports(1)[0]}"
        node = self.prepare(3).nodes[0]
        node.environment = {"MORTARMQ_LISTEN_WS": websocket}
        self.cluster.start()
        kinds = {node.kafka: "a Kafka", node.admin: "an HTTP", websocket: "an HTTP", node.peer: "the peer"}
        programs = {f"{address} is {kind} port": self.background(f"cli{number}", BIN / "mortarmq", "--addr", address, "--connect-timeout", 600, "topics", "list")
                    for number, (address, kind) in enumerate(kinds.items())}
        self.wait_until(lambda: all(text in program.errors.read_text() for text, program in programs.items()), "an explanation of each port")

    def test_a_native_group_dead_letters_what_it_cannot_get(self) -> None:
        self.begin()
        self.produce_oversized()
        self.assertEqual(self.cli("consume", "t", "--group", "g", "--count", 3), "a\nb\nc\n")
        self.wait_until(lambda: self.cli("groups", "list") == "g\tt\t0\tempty\n", "the end of the lag")
        self.assertEqual([(row[2], row[5]) for row in map(str.split, self.cli("dlq", "list", "t").splitlines())], [("2", "undeliverable"), ("4", "undeliverable")])
        long_key, huge = (json.loads(self.cli("dlq", "show", "t", 0, sequence, "--json")) for sequence in (1, 2))
        self.assertEqual((long_key["value"], [header["name"] for header in long_key["headers"]], huge["key"]), ("kept", ["mortarmq-undeliverable", "h"], "huge"))
        self.assertRegex(long_key["headers"][0]["value"], "key has 70000 bytes.* offset 1")
        self.assertRegex(huge["headers"][0]["value"], "at most 15.75 MiB.* offset 3")
        self.cli("dlq", "show", "t", 0, 2, "--value", code=4, says="offset 3")
        self.assertEqual(self.cli("dlq", "replay", "t", "--limit", 2, "--all-groups", code=4, says="cannot be replayed"), "0\t1\t0\t6\n")
        with mortarmq.Client(self.cluster.addresses) as client, client.read("t.dlq", partition=0, sequence=2) as letters:
            self.assertRaisesRegex(mortarmq.MortarError, "cannot be replayed", client.replay, "t", next(letters))
        self.assertEqual(self.read_topic("t", "-f", "%K %S,"), f"-1 1,70000 4,-1 1,4 {HUGE_BYTES},-1 1,255 4,")

    def test_limits_keep_a_record_whose_dead_letter_has_only_a_note(self) -> None:
        def removed() -> int:
            return int(json.loads(self.cli("topics", "describe", "t", "--json"))["removed"])

        self.begin()
        self.produce_oversized()
        self.cli("consume", "t", "--group", "g", "--count", 3)
        self.wait_until(lambda: self.cli("groups", "list") == "g\tt\t0\tempty\n", "the end of the lag")
        self.cli("topics", "alter", "t", "--set", "retention.ms=1", "--yes")
        self.wait_until(lambda: removed() >= 3, "the limit")
        self.cli("topics", "purge", "t", "--yes", says="parked")
        self.assertEqual(self.read_topic("t", "-f", "%o %S,"), f"3 {HUGE_BYTES},4 1,")
        self.cli("groups", "seek", "g", "--partition", 0, "--to", 6, "--yes")
        self.wait_until(lambda: removed() == 5, "the removal of the record that was let go")

    def test_a_native_group_gets_and_rejects_records_with_any_headers(self) -> None:
        self.begin()
        self.cluster.create_topic("t")
        odd = [[(b"", b"tombstone")], [(b"\xff", b"v")], [(b"\xed\xa0\x80", b"v")], [(b"a\nb", None)], [(b"n" * 256, b"v")], [(b"h", bytes(70_000))],
               [(b"h", bytes(1 << 20))], [(b"h", None)] * 40_000, [(b"h", bytes(30_000))] * 3]
        self.produce("t", [{"value": b"%d" % number, "headers": headers} for number, headers in enumerate(odd)], codec="gzip")
        values = [str(number) for number in range(len(odd))]
        self.assertEqual(self.cli("consume", "t", "--group", "g", "--count", len(odd), "--reject").split(), values)
        with mortarmq.Client(self.cluster.addresses) as client, client.consume("t.dlq", "g2") as letters:
            self.assertEqual([letter.dead_letter().text for letter in itertools.islice(letters, len(odd))], values)

    def test_migrated_records_keep_their_time(self) -> None:
        self.begin()
        self.migrate_ten_days()
        self.cluster.kill()
        self.cluster.start()
        times = [str(FIRST_MS + day * DAY_MS) for day in (*range(10), 20)]
        for options in [], ["--group", "g", "--count", 11]:
            *migrated, live = self.cli("consume", "t", "--format", "%U ", *options).split()
            self.assertEqual(migrated, times[:10])
            self.assertGreater(int(live), FIRST_MS + 1000 * DAY_MS)
        self.assertEqual(self.cli("consume", "t", "--format", "%U ", "--record-time").split(), times)
        self.cli("consume", "t", "--group", "g", "--record-time", code=2, says="leave out --group")
        self.commit("k", 0, "t")
        for day, native, by_record in (6.5, 7, 7), (15, 10, 10), (30, 10, 11):
            listed = self.connect().call("ListOffsets", 5, topics=[{"name": "t", "partitions": [{"timestamp": int(FIRST_MS + day * DAY_MS)}]}])
            self.assertEqual(listed["topics"][0]["partitions"][0]["offset"], by_record if by_record < 11 else -1)
            for options, offset in (["k", "--kafka"], by_record), (["g", "--offsets"], native), (["g", "--offsets", "--record-time"], by_record):
                self.assertEqual(self.cli("groups", "seek", *options, "--to", at_day(day), "--yes").split()[2], str(offset), (day, options))
            self.assertEqual(self.offsets("k"), {"t": by_record})
            self.assertEqual(self.cli("consume", "t", "--from", at_day(day), "-n", 1, "--format", "%o", says="--record-time"), str(native))

    def test_offsets_replace_sequences_on_request(self) -> None:
        self.begin()
        self.cluster.create_topic("t")
        self.produce("t", [{}] * 5)
        self.assertEqual(self.cli("topics", "describe", "t").split()[:4], ["0", "1", "5", "5"])
        self.assertEqual(self.cli("topics", "describe", "t", "--offsets").split()[:4], ["0", "0", "5", "5"])
        self.assertEqual(self.cli("consume", "t", "--from", 2, "-n", 1, "--format", "%o", says="write offset:2"), "1")
        shown = json.loads(self.cli("consume", "t", "--from", 2, "-n", 1, "--offsets", "--json"))
        self.assertEqual((shown["offset"], "sequence" in shown), (2, False))
        self.cli("produce", "t", "--from-json", "--ack-log", self.root / "acks", "--offsets", given=json.dumps(shown))
        self.assertEqual((self.root / "acks").read_text().split()[:2], ["0", "5"])
        self.assertEqual(self.cli("groups", "seek", "g", "--topic", "t", "--to", "offset:1", "--yes", says="next are sequences"), "0\t-\t2\t5\n")
        self.assertEqual(self.cli("groups", "seek", "g", "--to", 3, "--offsets", "--yes"), "0\t1\t3\t3\n")
        self.assertEqual(self.cli("groups", "describe", "g", "--offsets"), "0\t3\t6\t3\t0\t-\n")
        self.cli("consume", "t", "--from", "offset:7", code=4, says="does not have that offset")


@unittest.skipUnless(shutil.which("chromium"), "chromium is not installed")
class Console(ToolsCase):
    def setUp(self) -> None:
        super().setUp()
        self.begin(admin_console=True)
        self.page = self.enterContext(contextlib.closing(Chromium()))

    def open(self, route: str) -> None:
        self.page.open(f"http://{self.cluster.leader().admin}/#{route}")

    def shows(self, name: str, selector: str, text: str) -> None:
        self.page.says(selector, text)
        if directory := os.environ.get("SCREENSHOTS"):
            self.page.screenshot(Path(directory) / f"kafka-{name}.png")

    def column(self, label: str) -> list[str]:
        texts: list[str] = self.page.texts(f".console tbody [data-label='{label}']")
        return texts

    def test_one_page_has_one_numbering_and_one_kind_of_time(self) -> None:
        self.migrate_ten_days()
        self.cli("produce", "t", given="native\n")
        self.commit("k", 0, "t")
        self.open(f"topic=t&from=time&at={FIRST_MS + 9 * DAY_MS}")
        self.shows("offsets", ".console", "3 messages shown")
        self.assertEqual(self.column("Position"), ["0, offset 9", "0, offset 10", "0, offset 11"])
        self.assertEqual([text.startswith("2017-") for text in self.column("Timestamp")], [True, True, False])
        self.page.fill(".controls", **{"from": "offset", "offset": "10"})
        self.page.click(".controls input", "Show")
        self.page.says(".console", "2 messages shown")
        self.page.click(".console button", "Use sequences")
        self.shows("sequences", ".messages", "0:11")
        self.assertEqual(self.column("Position"), ["0:11", "0:12"])
        self.assertFalse(self.column("Published")[0].startswith("2017-"))
        self.page.evaluate("location.hash = 'kafka_group=k'")
        self.page.click(".console button", "Seek…")
        self.page.fill("dialog", **{"from": "time", "time": "2017-09-01T00:00"})
        self.page.click("dialog button", "Review")
        self.page.says("dialog td", "skips 11")

    def test_publishing_warns_about_native_hashing(self) -> None:
        self.cluster.create_topic("t", 6)
        self.kcat("-P", "-t", "t", "-K:", "-Xpartitioner=murmur2_random", given="bob:v\n")
        partition = self.read_topic("t", "-f", "%p")
        self.open("topic=t")
        self.page.click(".console button", "Publish…")
        self.page.fill("dialog", key="bob", value_form="null", partition="native")
        self.page.click("dialog button", "Review")
        self.shows("hashing", "dialog .warn", f"{partition} in Kafka's Java client")
        for choice in "java", "topic":
            self.page.click("dialog button", "Back")
            self.page.fill("dialog", partition=choice)
            self.page.click("dialog button", "Review")
            self.page.says("dialog", f"{partition}, by key as in Kafka's Java client")
            self.assertEqual(self.page.texts("dialog .warn"), [])
        self.page.click("dialog .danger", "Publish")
        self.page.says("dialog .verdict", f"in partition {partition}, offset 1.")

    def test_oversized_records_are_passed_and_explained(self) -> None:
        self.produce_oversized()
        self.cli("consume", "t", "--group", "g", "--count", 3)
        self.wait_until(lambda: self.cli("groups", "list") == "g\tt\t0\tempty\n", "the dead letters")
        self.open("topic=t&from=oldest")
        self.page.says(".console", "5 messages shown")
        self.assertEqual([text[:16] for text in self.column("Value")], ["a", "kept", "b", "MortarMQ omitted", "c"])
        self.page.click(".console a", "t.dlq")
        self.page.click(".messages button", "0:2")
        self.shows("undeliverable", ".headers", "offset 3")
        self.assertEqual(self.page.texts(".messages .cause[data-label]"), ["undeliverable in g"] * 2)
        self.assertEqual(self.column("Original"), ["0, offset 3"])


if __name__ == "__main__":
    main()
