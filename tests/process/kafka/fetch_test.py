#!/usr/bin/env python3
"""What Fetch makes of stored batches. usage: fetch_test.py BIN [TEST...]"""

import contextlib
import gzip
import random
import sys
import time
from pathlib import Path

from kafka_case import KafkaCase, main

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import CODECS, batch, read_batches
from connection import Connection
from gap_data import LAYOUTS, Gap, last_of, restore_with_gaps, sequences_of
from log_requests import one, only_partition

MIB = 1 << 20
HEAD_BYTES = 61
CHECKSUM_AT = 17


def numbered(count, size=20):
    return [{"value": b"%0*d" % (size, index)} for index in range(count)]


def offsets_in(data):
    return [record["offset"] for _, records in read_batches(data) for record in records]


class Batches(KafkaCase):
    def setUp(self):
        super().setUp()
        self.start().create_topic("t", 16)
        self.client = self.enterContext(contextlib.closing(Connection(int(self.cluster.bootstrap.split(":")[1]), set())))

    def call(self, api, version, **fields):
        response = only_partition(self.client.call(api, version, **fields))
        self.assertEqual(response["error"], "NONE")
        return response

    def produce(self, records, index=0):
        self.call("Produce", 7, topics=one("t", index, records=records))
        return records

    def fetch(self, offset, index=0, version=11, **fields):
        return self.call("Fetch", version, topics=one("t", index, offset=offset), **fields)["records"]

    def purge(self, offset, index=0):
        self.call("DeleteRecords", 1, topics=one("t", index, offset=offset))

    def test_a_batch_comes_back_as_it_was_sent(self):
        sent = [self.produce(batch(numbered(100, 300), codec=codec), index) for index, codec in enumerate(CODECS)]
        for index, records in enumerate(sent):
            for offset in 0, 99:
                self.assertEqual(self.fetch(offset, index)[CHECKSUM_AT:], records[CHECKSUM_AT:])

    def test_zstandard_is_unpacked_below_version_10(self):
        self.produce(batch(5, codec="zstd"))
        for version, compression, first in (9, 0, 2), (10, 4, 0):
            [(head, records)] = read_batches(self.fetch(2, version=version))
            self.assertEqual((head["compression"], records[0]["offset"], records[-1]["value"]), (compression, first, b"value 4"))

    def test_an_uncompressed_topic_unpacks_its_earlier_batches(self):
        self.produce(batch(5, codec="lz4"))
        for setting, compression in ("uncompressed", 0), ("producer", 3):
            self.client.call("IncrementalAlterConfigs", 0, resources=[{"name": "t", "configs": [{"name": "compression.type", "value": setting}]}])
            [(head, records)] = read_batches(self.fetch(0))
            self.assertEqual((head["compression"], len(records)), (compression, 5))

    def test_purged_messages_are_not_sent_even_if_they_were_read_ahead(self):
        for _ in range(3):
            sent = self.produce(batch(numbered(100)))
        self.assertEqual(offsets_in(self.fetch(0, max_bytes=len(sent))), list(range(100)))
        self.purge(130)
        for offset in 150, 130:
            self.assertEqual(offsets_in(self.fetch(offset)), list(range(offset, 300)))

    def test_a_message_that_is_too_large_to_unpack_stays_compressed(self):
        sent = self.produce(batch([{"value": b"secret"}, {"value": b"kept"}, {"value": bytes(20 * MIB)}, {"value": b"last"}], codec="gzip"))
        self.assertEqual(self.fetch(2, max_bytes=1000)[CHECKSUM_AT:], sent[CHECKSUM_AT:])
        self.purge(1)
        self.assertEqual(offsets_in(self.fetch(1)), [1])
        self.assertFalse(b"secret" in gzip.decompress(self.fetch(2)[HEAD_BYTES:]))
        self.assertEqual(self.read_topic("t", "-p", 0, "-f", "%o:%S "), f"1:4 2:{20 * MIB} 3:4 ")

    def test_librdkafka_reads_batches_above_its_limit_for_a_response(self):
        lines = "".join(f"{index * 2654435761 % 2**32} of a long batch\n" for index in range(5000))
        limits = ("-Xmessage.max.bytes=1000", "-Xfetch.max.bytes=2000", "-Xreceive.message.max.bytes=4000")
        for index, codec in enumerate(("none", "zstd")):
            self.kcat("-P", "-t", "t", "-p", index, f"-Xcompression.codec={codec}", "-Xlinger.ms=100", given=lines)
            self.assertEqual(self.read_topic("t", "-p", index, *limits), lines)

    def test_native_and_kafka_batches_mix(self):
        self.cluster.create_topic("mixed")
        lines = [f"{index}\n" for index in range(1200)]
        for start in range(0, 1200, 400):
            self.cluster.cli("produce", "mixed", given="".join(lines[start:start + 200]))
            self.kcat("-P", "-t", "mixed", "-z", "lz4", given="".join(lines[start + 200:start + 400]))
        for offset in 0, 150, 250:
            self.assertEqual(self.read_topic("mixed", "-o", offset), "".join(lines[offset:]))

    def test_the_minimum_counts_compressed_bytes(self):
        size = len(self.produce(batch(numbered(100, 1000), codec="gzip")))
        self.assertEqual(len(self.fetch(0, min_bytes=size, max_wait=60_000)), size)  # longer than the connection's patience
        start = time.monotonic()
        self.fetch(0, min_bytes=size + 1, max_wait=300)
        self.assertGreaterEqual(time.monotonic() - start, 0.29)

    def test_partitions_take_turns_when_their_batches_exceed_the_brokers_limit(self):
        records = batch(numbered(9, 100_000))
        for index in range(16):
            self.produce(records, index)
        served = set()
        for _ in range(2):
            response = self.client.call("Fetch", 11, topics=[{"name": "t", "partitions": [{"index": index} for index in range(16)]}])
            partitions = response["topics"][0]["partitions"]
            self.assertLessEqual(sum(len(each["records"]) for each in partitions), 8 * MIB)
            served |= {each["index"] for each in partitions if each["records"][CHECKSUM_AT:] == records[CHECKSUM_AT:]}
        self.assertEqual(served, set(range(16)))


class Repacking(KafkaCase):
    def test_a_batch_that_outgrows_the_limit_is_refused(self):
        self.start().create_topic("t")
        value = self.root / "value"
        value.write_bytes(random.randbytes(MIB // 16) * 16 * 33)  # it repeats beyond gzip's window
        self.kcat("-P", "-t", "t", "-Xcompression.codec=zstd", f"-Xmessage.max.bytes={40 * MIB}", value)
        with contextlib.closing(Connection(int(self.cluster.bootstrap.split(":")[1]), set())) as client:
            for version, error in (9, "MESSAGE_TOO_LARGE"), (10, "NONE"):
                self.assertEqual(only_partition(client.call("Fetch", version, topics=one("t", 0, offset=0)))["error"], error)


class Gaps(KafkaCase):
    def test_librdkafka_passes_gaps_and_reaches_the_end(self):
        restore_with_gaps(self.start())
        for name, layout in LAYOUTS.items():
            expected = "".join(f"{sequence - 1}:m{sequence} " for sequence in sequences_of(layout))
            for limit in 1, MIB:
                with self.subTest(name, limit=limit):
                    self.assertEqual(self.read_topic(name, "-f", "%o:%s ", f"-Xmax.partition.fetch.bytes={limit}",
                                                     says=f"at offset {last_of(layout)}: exiting"), expected)

    def test_other_clients_pass_gaps_and_go_on_after_a_trailing_one(self):
        # KafkaJS and kafka-python have only gzip.
        layout = [part._replace(codec="gzip") if hasattr(part, "codec") else part for each in LAYOUTS.values() for part in each] + [Gap(2)]
        clients = ("java4", "java3", "franz_go", "sarama", "kafkajs", "kafka_python3")
        # Without the default delay of the first rebalance, kafka-python 3 can assign before it has the topic's metadata.
        restore_with_gaps(self.start(), {client: [layout] for client in clients})
        for client in clients:
            with self.subTest(client):
                self.check_client(client, layout)

    def check_client(self, client, layout):
        expected = [f"record 0 {sequence - 1} m{sequence}" for sequence in sequences_of(layout)]
        consumer = self.background(client, *self.driver(client), "consume", self.cluster.bootstrap, client, client)
        self.wait_until(lambda: len(consumer.lines()) >= len(expected), "the messages between the gaps")
        self.kcat("-P", "-t", client, given="later\n")
        self.wait_until(lambda: len(consumer.lines()) > len(expected), "the message after the last gap")
        self.assertEqual(consumer.finish(), 0)
        self.assertEqual(consumer.lines(), [*expected, f"record 0 {last_of(layout)} later"])


if __name__ == "__main__":
    main()
