#!/usr/bin/env python3
"""After a restore or a give-up, a saved position gives all new records or an error. usage: restored_positions_test.py BIN [TEST...]"""

import json
import re
import shutil
import sys
import time
from pathlib import Path

from kafka_case import main
from transactions_test import TransactionCase

# isort: split
from log_requests import LATEST, one, only_partition

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tools/python"))
import mortarmq

FORMAT_3_ARCHIVE = ROOT / "tests/golden/data/format-3/long-ids.mmb"
GAP_MIN = 1 << 32


def named(prefix, count):
    return [f"{prefix}{number}" for number in range(count)]


class RestoreCase(TransactionCase):
    def start_with_topic(self, node_count=1, *options):
        self.cli = self.start(node_count, kafka_initial_rebalance_delay_ms=250).cli
        self.cli("topics", "create", "t", "--partitions", 1, *options)

    def write(self, prefix, count):
        self.kcat("-P", "-t", "t", given="".join(f"{value}\n" for value in named(prefix, count)))
        return named(prefix, count)

    def back_up(self):
        return json.loads(self.cli("backup", self.root / "archive", "--overwrite", "--json"))

    def restore(self, *options, says=""):
        self.cluster.kill()
        for node in self.cluster.nodes:
            shutil.rmtree(node.data)
            self.cli("restore", self.root / "archive", "--config", node.config, *options, says=says)
        self.cluster.start()
        self.client = self.connect()

    def end_offset(self):
        return only_partition(self.ask("ListOffsets", topics=one("t", timestamp=LATEST)))["offset"]

    def read_from(self, offset, **options):
        return self.read_topic("t", "-p", 0, "-o", offset, "-X", "auto.offset.reset=error", **options).split()

    def consume(self, *options):
        return self.cli("consume", "t", *options).split()

    def stats(self, kind, name):
        return json.loads(self.cluster.leader().request(f"/stats?{kind}={name}")[2])[f"{kind}s"][0]

    def metric(self, name, label):
        [value] = re.findall(rf'^mortarmq_{name}{{[^}}]*"{label}"[^}}]*}} (\d+)$', self.cluster.leader().request("/metrics")[2], re.MULTILINE)
        return int(value)

    def check_saved_offsets(self, node_count):
        self.start_with_topic(node_count)
        kept = self.write("kept", 100)
        self.back_up()
        self.write("lost", 100)
        saved = [150, 200]
        for prefix in "new", "newer":
            self.restore(says="large gap")
            self.assertEqual(only_partition(self.ask("Fetch", topics=one("t", offset=saved[-1])))["error"], "OFFSET_OUT_OF_RANGE")
            new = self.write(prefix, 150)
            for offset in saved:
                self.assertEqual(self.read_from(offset), new)
                self.assertEqual(self.consume("--partition", 0, "--from", f"offset:{offset}"), new)
            saved = [self.end_offset()]
        self.assertEqual(self.read_from(0), kept + new)
        self.cluster.leader().kill()
        if node_count == 1:
            self.cluster.start()
        self.cli("produce", "t", given="later\n")
        self.assertEqual(self.cli("consume", "t", "--last", 1, "--format", "%o"), str(saved[0]))


class Positions(RestoreCase):
    def test_saved_offsets_after_two_restores(self):
        self.check_saved_offsets(1)

    def test_a_restore_of_an_older_archive_passes_the_positions_of_all_earlier_restores(self):
        self.start_with_topic()
        self.write("kept", 3)
        self.back_up()
        oldest = shutil.copy(self.root / "archive", self.root / "oldest")
        saved = []
        for prefix in "first", "second", "third":
            if prefix == "third":
                shutil.copy(oldest, self.root / "archive")
            self.restore()
            new = self.write(prefix, 3)
            for offset in saved:
                self.assertEqual(self.read_from(offset), new)
            saved.append(self.end_offset())
            self.back_up()

    def test_a_consumer_that_steps_through_the_gap_is_reported(self):
        self.start_with_topic()
        self.write("kept", 5)
        self.back_up()
        self.restore()
        self.write("new", 1)
        for offset in range(1000, 5000, 1000):
            self.assertNotIn("kafka_consumer_in_gap", self.cluster.logs())
            self.assertEqual(only_partition(self.ask("Fetch", topics=one("t", offset=offset)))["error"], "NONE")
        self.wait_until(lambda: "kafka_consumer_in_gap" in self.cluster.logs(), "the error")

    def test_a_kafka_group_that_has_reached_the_gap_is_shown_after_it(self):
        self.start_with_topic()
        self.write("kept", 5)
        self.commit("g", 5, "t")
        self.back_up()
        self.restore()
        self.assertEqual(self.offsets("g"), {"t": 5})
        new = self.write("new", 4)
        self.assertEqual(self.end_offset() - self.offsets("g")["t"], 4)
        self.assertEqual(self.read_in_group("g", "t").split(), new)

    def test_without_a_gap_the_offsets_continue(self):
        self.start_with_topic()
        self.write("kept", 3)
        self.back_up()
        self.restore("--no-gap")
        self.write("new", 2)
        self.assertEqual(self.read_topic("t", "-f", "%o "), "0 1 2 3 4 ")

    def test_an_archive_of_format_3_gets_the_gap_too(self):
        [node] = self.prepare().nodes
        self.cluster.cli("restore", FORMAT_3_ARCHIVE, "--config", node.config)
        self.cluster.start().cli("produce", "short", given="new\n")
        self.assertGreater(int(self.cluster.cli("consume", "short", "--last", 1, "--format", "%o")), 1 << 32)

    def test_searches_and_a_second_backup_pass_the_gap(self):
        self.start_with_topic()
        kept = self.write("kept", 5)
        self.back_up()
        self.restore()
        between_s = int(time.time()) + 1
        self.wait_until(lambda: time.time() > between_s, "the next second")
        new = self.write("new", 3)
        self.assertEqual(self.read_from(f"s@{between_s * 1000}"), new)
        self.assertEqual(self.consume("--from", f"@{between_s}"), new)
        for count in 2, 3, 4, 8, 9:
            self.assertEqual(self.consume("--last", count), (kept + new)[-count:])
        rows = self.read_topic("t", "-f", "%o:%s ").split()
        self.assertEqual(self.back_up()["messages"], 8)
        self.restore()
        self.write("newer", 1)
        self.assertEqual(self.read_topic("t", "-f", "%o:%s ").split(), [*rows, f"{self.end_offset() - 1}:newer0"])

    def test_compaction_crosses_the_gap(self):
        self.start_with_topic(1, "--compact")
        self.cli("produce", "t", "--key-sep", ":", given="a:old\nb:kept\n")
        self.back_up()
        self.restore()
        self.cli("produce", "t", "--key-sep", ":", given="a:new\n")
        self.cli("produce", "t", "--key-sep", ":", given="end:last\n")
        self.cli("topics", "alter", "t", "--set", "max.compaction.lag.ms=1")
        self.wait_until(lambda: self.consume() == ["kept", "new", "last"], "compaction")
        self.assertEqual((self.read_from(0), self.read_from(1000)), (["kept", "new", "last"], ["new", "last"]))
        self.assertEqual(self.consume("--last", 3), ["kept", "new", "last"])

    def test_transactions_end_after_the_gap(self):
        self.start_with_topic()
        self.client = self.connect()
        kept = self.write("kept", 2)
        self.assertEqual(self.produce(self.init("interrupted"), "t", "aborted"), "NONE")
        self.back_up()
        self.restore()
        producer = self.init()
        self.assertEqual((self.produce(producer, "t", "committed"), self.end(producer)), ("NONE", "NONE"))
        self.wait_until(lambda: self.consume() == [*kept, "committed"], "both markers")
        self.assertEqual((self.read_from(0), self.read_from(50)), ([*kept, "committed"], ["committed"]))

    def test_dead_letters_follow_a_gap_too(self):
        self.start_with_topic()
        self.write("kept", 1)
        self.consume("--group", "g", "--count", 1, "--reject")
        self.wait_until(lambda: self.cli("dlq", "list", "t", "--json"), "a dead letter")
        self.back_up()
        self.restore()
        self.write("new", 1)
        self.consume("--group", "g", "--count", 1, "--reject")
        self.wait_until(lambda: len(self.cli("dlq", "list", "t", "--json").splitlines()) == 2, "both dead letters")
        first, second = map(int, self.cli("consume", "t.dlq", "--format", "%s ").split())
        self.assertGreater(second, first + GAP_MIN)
        self.cli("dlq", "replay", "t", "--all-groups")
        self.assertEqual(self.consume(), ["kept0", "new0"] * 2)
        self.assertEqual(self.cli("dlq", "list", "t", "--json"), "")

    def test_lags_and_counts_leave_the_gap_out(self):
        self.start_with_topic()
        self.write("kept", 5)
        self.consume("--group", "native", "--count", 3)
        self.commit("kafka", 3, "t")
        self.back_up()
        self.restore()
        self.write("new", 4)
        for _ in range(2):
            self.assertEqual(self.offsets("kafka"), {"t": 3})
            group, topic = self.stats("group", "native"), self.stats("topic", "t")
            self.assertEqual((group["lag"], group["not_yet_settled"], topic["committed"], topic["partition_list"][0]["depth"]), (6, 6, 9, 6))
            self.assertEqual(self.cli("groups", "describe", "native", "--partitions").split()[3], "6")
            self.assertEqual(self.cli("groups", "describe", "kafka", "--kafka", "--partitions").split()[-2], "6")
            self.assertEqual(json.loads(self.cli("topics", "describe", "t", "--json"))["partition_list"][0]["messages"], 9)
            self.assertEqual((self.metric("group_lag", "native"), self.metric("kafka_group_lag", "kafka")), (6, 6))
            self.assertEqual(self.metric("topic_messages_produced_total", "t"), 9)
            self.restart()
        for group in ("native",), ("kafka", "--kafka"):
            self.assertIsNone(json.loads(self.cli("groups", "seek", *group, "--to", "earliest", "--dry-run", "--json"))[0]["lag"])
        self.cli("topics", "purge", "t", "--drop-unsettled", "--yes", says="removed 9 messages")
        self.assertEqual((self.metric("topic_messages_removed_total", "t"), self.stats("group", "native")["expired"]), (9, 6))
        listed = self.run_program(self.cluster.programs / "mortarmq", "--addr", self.cluster.addresses, "topics", "describe", "t", "--json")
        self.assertIsNone(json.loads(listed)["removed"], "without the admin port, the gap cannot be told from messages")

    def give_up(self, damage):
        """Returns the number of messages that the command says it has kept."""
        [node] = self.cluster.nodes
        node.process.terminate()
        self.assertEqual(node.process.wait(self.patience_s), 0)
        damage(max(node.data.glob("topics/1/0/*.seg")))
        node.start()
        self.cli("consume", "t", code=4, says="DIVERGENT_COMMITTED")
        kept_count = json.loads(self.cli("topics", "give-up", "t", "--partition", 0, "--yes", "--json"))["kept"]
        self.client = self.connect()
        return kept_count

    def test_a_give_up_that_loses_the_end_leaves_a_gap(self):
        self.start_with_topic()
        self.write("lost", 100)
        self.assertEqual(self.give_up(Path.unlink), 0)
        new = self.write("new", 150)
        self.assertEqual(self.end_offset(), 100 + GAP_MIN + 150)
        self.assertEqual((self.read_from(100), self.read_from(200)), (new, new))

    def test_a_give_up_does_not_count_the_gap_of_a_restore(self):
        self.start_with_topic()
        kept = self.write("kept", 3)
        self.back_up()
        self.restore()
        for value in "before", "corrupt", "after":
            self.cli("produce", "t", given=f"{value}\n")
        self.assertEqual(self.give_up(lambda segment: segment.write_bytes(segment.read_bytes().replace(b"corrupt", b"CORRUPT"))), 5)
        self.assertEqual(self.read_from(0), [*kept, "before", "after"])


class ThreeNodes(RestoreCase):
    def test_saved_offsets_after_two_restores_and_a_failover(self):
        self.check_saved_offsets(3)

    def test_a_followers_lag_leaves_the_gap_out(self):
        def lag():
            return next(each["lag_records"] for each in leader.status()["followers"] if each["node_id"] == follower.number)

        self.start_with_topic(3)
        self.write("kept", 5)
        self.back_up()
        self.restore()
        leader = self.cluster.leader(status="healthy")
        follower = next(node for node in self.cluster.nodes if node is not leader)
        follower.kill()
        self.cli("produce", "t", given="new\n" * 1000)
        # The lag also counts the few records of the metadata.
        self.assertIn(lag(), range(1000, 1010))


class Clients(RestoreCase):
    def restore_and_write(self):
        """Returns the offsets and values of the new records."""
        self.start_with_topic()
        self.write("kept", 100)
        self.back_up()
        self.write("lost", 100)
        self.restore()
        new = self.write("new", 150)
        return list(enumerate(new, self.end_offset() - len(new)))

    def test_kafka_clients_continue_from_a_lost_offset(self):
        records = self.restore_and_write()
        for client in "java4", "confluent_kafka", "franz_go", "kafkajs", "kafka_python3", "sarama":
            with self.subTest(client):
                self.commit(client, 200, "t")
                end = self.end_offset()
                produced = self.run_program(*self.driver(client), "produce", self.cluster.bootstrap, "t", given=f"{client}\n")
                records.append((end, client))
                self.assertEqual(produced, f"ack 0 {end} {client}\n")
                consumer = self.background(client, *self.driver(client), "consume", self.cluster.bootstrap, "t", client)
                self.wait_until(lambda consumer=consumer: len(consumer.lines()) >= len(records), "the new records")
                self.assertEqual(consumer.finish(), 0)
                self.assertEqual(consumer.lines(), [f"record 0 {offset} {value}" for offset, value in records])
                self.assertEqual(self.offsets(client), {"t": end + 1})

    def test_native_clients_continue_from_a_lost_position(self):
        new = [(offset + 1, value) for offset, value in self.restore_and_write()]
        with mortarmq.Client(self.cluster.addresses) as client:
            self.assertEqual([(each.sequence, each.text) for each in client.read("t", partition=0, sequence=201)], new)
            client.seek_group("t", "javascript", partition=0, sequence=201)
            self.assertEqual(client.describe_group("javascript").lag, len(new))
            self.assertEqual(client.publish("t", "python").sequence, new[-1][0] + 1)
        expected = [f"0 {sequence} {value}" for sequence, value in [*new, (new[-1][0] + 1, "python")]]
        script = "node", ROOT / "tests/process/clients/gaps.mjs", ROOT / "tools/js/mortarmq.js", self.cluster.addresses, "t"
        self.assertEqual(self.run_program(*script).splitlines()[100:], expected)
        self.assertEqual(self.run_program(*script, "javascript", len(expected)).splitlines(), expected)
        self.assertEqual(self.stats("group", "javascript")["lag"], 0)


if __name__ == "__main__":
    main()
