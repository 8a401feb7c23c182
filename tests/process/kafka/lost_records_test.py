#!/usr/bin/env python3
"""Kafka groups and transactions after a give-up, a salvage and a forced election. usage: lost_records_test.py BIN [TEST...]"""

import collections
import contextlib
import json
import re
import shutil
import subprocess

from kafka_case import BIN, main
from transactions_test import TransactionCase

# isort: split
from batches import TRANSACTIONAL, batch
from local_broker import wait_for_first_write_back
from log_requests import one, only_partition
from relay import Relay

SEQUENCE_FIELD = 16
TOPIC_IDS = {"x": 3, "$kafka.offsets": 7}


class LossCase(TransactionCase):
    def setUp(self):
        super().setUp()
        self.sent = collections.Counter()

    def send(self, producer, value, topic="x"):
        key = producer["producer"], topic
        records = batch([{"value": value.encode()}], attributes=TRANSACTIONAL, producer=producer["producer"], epoch=producer["epoch"], sequence=self.sent[key])
        sent = self.ask("Produce", 12, transactional_id=producer["transactional_id"], topics=one(topic, records=records))
        self.assertEqual(only_partition(sent)["error"], "NONE")
        self.sent[key] += 1

    def finish(self, producer, commit=True):
        """In this version all its transactions share an epoch, so the log does not show where one ends."""
        self.assertEqual(self.ask("EndTxn", 4, commit=commit, **producer)["error"], "NONE")

    def values(self, topic="x"):
        return self.cluster.cli("consume", topic, "--from", "earliest").split()

    def salvage(self, data, code=1):
        done = subprocess.run([BIN / "mortarmq", "salvage", data, self.root / "archive", "--overwrite"], capture_output=True, text=True, timeout=120, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done.stderr

    @contextlib.contextmanager
    def restored(self):
        original = self.cluster
        self.prepare(name="restored", kafka_initial_rebalance_delay_ms=0)
        self.cluster.cli("restore", self.root / "archive", "--config", self.cluster.nodes[0].config)
        self.cluster.start()
        yield
        self.cluster.kill()
        shutil.rmtree(self.cluster.root)
        self.cluster = original

    def expect_group_to_get_new_messages(self):
        self.cluster.cli("produce", "x", given="".join(f"new{number}\n" for number in range(50)))
        self.assertEqual(self.read_in_group("g", "x").split(), [f"new{number}" for number in range(50)])


class SingleNode(LossCase):
    def directory(self, topic):
        return self.node.data / f"topics/{TOPIC_IDS[topic]}/0"

    def destroy(self, sequence):
        """Nothing shows what kind of record it was."""
        [segment] = self.directory("x").glob("*.seg")
        dump = self.run_program(BIN / "mortarmq-dump", segment)
        content = bytearray(segment.read_bytes())
        content[int(re.search(rf"offset=(\d+) bytes=\d+ (first|sequence)={sequence} ", dump)[1]) + SEQUENCE_FIELD] ^= 0x40
        segment.write_bytes(content)

    def forget_outcomes(self, keeps_windows=False, keeps_coordinator=False):
        if not keeps_windows:
            (self.directory("x") / "producers.mqp").unlink()
        if not keeps_coordinator:
            shutil.rmtree(self.directory("$kafka.offsets"))

    def expect(self, values, guesses=()):
        """Both commands keep these values and name these guesses, and the result does not depend on producers.mqp."""
        def guesses_in(text):
            return [(int(first), outcome) for first, outcome in re.findall(r"transaction that begins at sequence (\d+) is unknown, so it counts as (\w+)", text)]

        self.assertEqual(guesses_in(self.salvage(self.node.data)), list(guesses))
        with self.restored():
            self.wait_until(lambda: self.values() == values, f"{values} in the restored topic")
        lacks_coordinator = not self.directory("$kafka.offsets").exists()
        self.node.start()
        self.cli("consume", "x", "--from", "earliest", code=4, says="DIVERGENT_COMMITTED")
        with self.cluster.popen("topics", "give-up", "x", "--partition", 0, "--yes", token="", text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE) as command:
            row, said = command.communicate(timeout=120)
        self.assertEqual((row.split(), guesses_in(said)), (["given_up", "1", str(len(values))], list(guesses)), said)
        if lacks_coordinator:
            self.cli("topics", "give-up", "$kafka.offsets", "--partition", 0, "--yes")
        self.wait_until(lambda: self.values() == values, f"{values} after the give-up")
        self.stop()
        (self.directory("x") / "producers.mqp").unlink(missing_ok=True)
        self.cluster.start()
        self.assertEqual(self.values(), values)

    def test_a_group_beyond_the_end_skips_no_new_message(self):
        self.start_with_topics()
        self.cli("produce", "x", "--outstanding", 1, given="a\nb\nc\nd\ne\n")
        self.commit("g", 9, "x")
        self.commit("absurd", 2**63 - 1, "x")
        self.stop()
        self.destroy(2)
        self.assertIn("topic x, partition 0: the messages at sequences 6 to 9 cannot be read", self.salvage(self.node.data))
        with self.restored():
            self.expect_group_to_get_new_messages()
        self.node.start()
        self.cli("consume", "x", "--from", "earliest", code=4, says="DIVERGENT_COMMITTED")
        self.assertEqual(self.cli("topics", "give-up", "x", "--partition", 0, "--yes").split(), ["given_up", "1", "4"])
        self.expect_group_to_get_new_messages()

    def test_later_batches_and_a_marker_show_that_a_transaction_went_on(self):
        self.start_with_topics()
        a, b = self.init("a"), self.init("b")
        for producer, value in (a, "a1"), (b, "b1"), (a, "a2"), (b, "b2"), (a, "a3"):
            self.send(producer, value)
        self.finish(a)
        self.finish(b)
        self.stop()
        self.destroy(3)
        self.forget_outcomes()
        self.expect(["a1", "b1", "b2", "a3"])

    def lose_one_of_two_markers(self, **kept):
        self.start_with_topics()
        a, b = self.init("a"), self.init("b")
        self.send(a, "a1")
        self.send(b, "b1")
        self.finish(b)
        self.send(a, "a2")
        self.finish(a)
        self.cli("produce", "x", given="plain\n")
        self.stop()
        self.destroy(3)
        self.forget_outcomes(**kept)

    def test_the_saved_index_restores_a_marker_beside_an_open_transaction(self):
        self.lose_one_of_two_markers(keeps_windows=True)
        self.expect(["a1", "b1", "a2", "plain"])

    def test_the_coordinator_restores_a_marker_beside_an_open_transaction(self):
        self.lose_one_of_two_markers(keeps_coordinator=True)
        self.expect(["a1", "b1", "a2", "plain"])

    def test_each_guess_is_named_and_not_counted(self):
        self.lose_one_of_two_markers()
        self.expect(["a1", "a2", "plain"], [(1, "committed"), (2, "aborted")])

    def test_a_later_commit_does_not_cover_an_aborted_transaction(self):
        self.start_with_topics()
        wait_for_first_write_back(self.node.data)
        producer = self.init()
        for value, commit in ("aborted", False), ("lost", True), ("kept", True):
            self.send(producer, value)
            self.finish(producer, commit)
        self.stop()
        [segment] = self.directory("x").glob("*.seg")
        content = segment.read_bytes()
        # The first marker and the next batch, so that a commit follows the aborted batch.
        segment.write_bytes(content.replace(bytes([8, 0, 0, 0, 0, 12, 0]), bytes([8, 0, 0, 0, 0, 12, 1])).replace(b"lost", b"LOST"))
        self.forget_outcomes(keeps_coordinator=True)
        self.expect(["kept"], [(1, "aborted")])


class LaggingNode(LossCase):
    def start_with_relays(self):
        self.prepare(3, kafka_initial_rebalance_delay_ms=0)
        self.relays = []
        for node in self.cluster.nodes:
            config = json.loads(node.config.read_text())
            for peer in config["peers"]:
                if peer["node_id"] != node.number:
                    self.relays.append(self.enterContext(contextlib.closing(Relay(peer["addr"]))))
                    peer["addr"] = self.relays[-1].address
            node.config.write_text(json.dumps(config))
        self.cli = self.cluster.start().cli
        for topic in "x", "y":
            self.cluster.create_topic(topic)
        self.client = self.connect()

    def wait_until_held(self, node, *values):
        def holds_all():
            with contextlib.suppress(FileNotFoundError):
                content = b"".join(path.read_bytes() for pattern in ("journal/*.jnl", "topics/*/*/*.seg") for path in node.data.glob(pattern))
                return all(value in content for value in values)
            return False

        self.wait_until(holds_all, f"{values} on node {node.number}")

    def fall_behind(self):
        """Returns a node that has all of y and of the offsets topic, but lacks the marker and the last messages of x."""
        self.start_with_relays()
        leader = self.cluster.leader()
        node = next(each for each in self.cluster.nodes if each is not leader)
        committed, undecided = self.init("committed"), self.init("undecided")
        self.send(committed, "in-x")
        self.send(committed, "in-y", "y")
        self.wait_until_held(node, b"in-x", b"in-y")
        node.kill()
        self.cli("produce", "x", given=f"{'.' * 900_000}\n" * 30)
        self.finish(committed)
        self.init("committed")  # The coordinator's table no longer shows the commit.
        self.send(undecided, "undecided-in-y", "y")
        self.commit("g", 32, "x")
        self.commit("the-last-group", 1, "y")
        for relay in self.relays:
            relay.shape(0, 16)
        node.start()
        self.wait_until_held(node, b"undecided-in-y", b"the-last-group")
        self.cluster.kill()
        for relay in self.relays:
            relay.shape(0, 0)
        return leader, node

    def expect_commit_and_new_messages(self):
        self.expect_group_to_get_new_messages()
        self.assertEqual((self.values("x")[0], self.values("y")), ("in-x", ["in-y"]))

    def test_a_salvage_and_a_forced_election(self):
        leader, node = self.fall_behind()
        self.assertIn("topic x, partition 0 ends at sequence 32 of epoch", self.salvage(leader.data))
        said = self.salvage(node.data)
        end = int(re.search(r"topic x, partition 0 ends at sequence (\d+) of epoch", said)[1])
        self.assertEqual(re.findall("lost: (.*)", said), [
            f"topic x, partition 0: the messages at sequences {end + 1} to 32 cannot be read",
            "topic y, partition 0: the outcome of the transaction that begins at sequence 3 is unknown, so it counts as aborted"])
        with self.restored():
            self.expect_commit_and_new_messages()

        self.cli("cluster", "force-leader", "--config", node.config, "--accept-data-loss", says="lost or aborted in others")
        for other in self.cluster.nodes:
            if other is not node:
                shutil.rmtree(other.data)
        self.cluster.start()
        self.assertEqual(self.offsets("g"), {"x": end})
        self.expect_commit_and_new_messages()
        for event in f"kafka_offset_rewound group=g log=1/0 from=32 to={end}", "transaction_commit_restored log=1/0 first=1", "transaction_in_doubt log=3/0 first=3":
            self.assertIn(event, self.cluster.logs())

        # What is committed after the election stays, even beyond the end.
        self.commit("g", 1000, "x")
        self.restart()
        self.assertEqual((self.offsets("g"), self.offsets("the-last-group")), ({"x": 1000}, {"y": 1}))

    def force_before_the_end(self, refer_to_backlog):
        """Forces an election on a node that lacks messages of x, but knows of them from what refer_to_backlog has done."""
        self.start_with_relays()
        node = next(each for each in self.cluster.nodes if each is not self.cluster.leader())
        self.cli("produce", "x", given="first\n")
        self.wait_until_held(node, b"first")
        node.kill()
        self.cli("produce", "x", given=f"{'.' * 900_000}\n" * 60)
        for relay in self.relays:
            relay.shape(0, 16)
        node.start()
        self.wait_until(lambda: node.status().get("role") == "follower", "the node to follow")
        refer_to_backlog()
        self.commit("the-last-group", 1, "y")
        self.wait_until_held(node, b"the-last-group")
        self.cluster.kill()
        for relay in self.relays:
            relay.shape(0, 0)
        self.cli("cluster", "force-leader", "--config", node.config, "--accept-data-loss")
        for other in self.cluster.nodes:
            if other is not node:
                shutil.rmtree(other.data)
        for each in self.cluster.nodes:
            each.start()
        self.wait_until(lambda: "partition_offline log=1/0" in self.cluster.logs(), "the partition to go offline")
        self.cli("produce", "y", given="meanwhile\n")

    def give_up(self):
        self.cli("topics", "give-up", "x", "--partition", 0, "--yes")
        self.cli("produce", "x", given="new\n")
        self.cli("backup", self.root / "archive")

    def test_a_partition_that_ends_before_its_start_can_be_given_up(self):
        def delete_records():
            # The leader cannot write its new start, or it would give that to the lagging node along with the metadata.
            (self.cluster.leader().data / "topics/1/0/start.mqs.tmp").mkdir()
            deleted = self.ask("DeleteRecords", 2, topics=one("x", offset=60))
            self.assertEqual(only_partition(deleted)["error"], "NONE")

        self.force_before_the_end(delete_records)
        self.give_up()
        self.assertEqual(self.values(), ["new"])

    def test_a_partition_that_ends_before_a_native_group_can_be_given_up(self):
        self.force_before_the_end(lambda: self.cli("consume", "x", "--group", "native", "--from", "earliest", "--count", 61))
        # The next leader has to find out for itself.
        leader = self.cluster.leader()
        leader.kill()
        self.cli("produce", "y", given="under another leader\n")
        leader.start()
        self.wait_until(lambda: leader.status().get("leader_id"), "the node to return")
        self.give_up()
        self.assertEqual((self.values()[0], self.values()[-1]), ("first", "new"))
        self.assertEqual(self.cli("consume", "x", "--group", "native", "--count", 1), "new\n")


if __name__ == "__main__":
    main()
