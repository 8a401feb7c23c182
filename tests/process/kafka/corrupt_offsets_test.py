#!/usr/bin/env python3
"""Corruption in $kafka.offsets on a single node. usage: corrupt_offsets_test.py BIN [TEST...]"""

from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main

COMMITS = [("billing", 1, "obsolete"), ("audit", 2, "only"), ("billing", 3, "previous"), ("billing", 4, "newest")]


class CorruptOffsets(ConfluentCase):
    def setUp(self):
        super().setUp()
        self.start().create_topic("t")
        [self.node] = self.cluster.nodes
        self.cluster.cli("produce", "t", given="v\n" * 5)
        for commit in COMMITS:
            self.commit(*commit)
        self.stop()
        [self.segment] = self.node.data.glob("topics/3/0/*.seg")

    def stop(self):
        self.node.process.terminate()
        self.node.process.wait(PATIENCE_S)

    def start_until(self, event):
        self.node.start()
        self.wait_until(lambda: event in self.cluster.logs(), event)

    def commit(self, group, offset, metadata=""):
        consumer = self.consumer(group)
        consumer.commit(offsets=[kafka.TopicPartition("t", 0, offset, metadata)], asynchronous=False)
        consumer.close()

    def offsets(self, *groups):
        return [self.consumer(group).committed([kafka.TopicPartition("t", 0)], PATIENCE_S)[0].offset for group in groups]

    def flip_bit(self, text):
        data = bytearray(self.segment.read_bytes())
        data[data.index(text)] ^= 1
        self.segment.write_bytes(data)

    def assert_all_works(self):
        self.commit("new", 5)
        self.cluster.cli("backup", self.root / "backup.mmb")
        self.node.kill()
        self.cluster.start()
        self.assertEqual(self.offsets("new"), [5])
        self.assertEqual(self.cluster.cli("consume", "t"), "v\n" * 5)

    def test_an_obsolete_commit_costs_nothing(self):
        self.cluster.start()
        self.commit("journaled", 5)
        self.node.kill()
        self.flip_bit(b"obsolete")
        self.start_until("kafka_offsets_salvaged")
        self.assert_all_works()
        self.assertEqual(self.offsets("billing", "audit", "journaled"), [4, 2, 5])

    def test_the_newest_commit_costs_only_itself(self):
        self.flip_bit(b"newest")
        self.start_until("kafka_offsets_salvaged")
        self.assert_all_works()
        self.assertEqual(self.offsets("billing", "audit"), [3, 2])

    def test_a_missing_file_is_awaited(self):
        aside = self.segment.rename(self.root / "aside")
        self.start_until("kafka_offsets_corrupt")
        self.cluster.cli("topics", "purge", "t", "--yes", code=4, says="$kafka.offsets cannot be read")
        self.stop()
        aside.rename(self.segment)
        self.cluster.start()
        self.assertEqual(self.offsets("billing", "audit"), [4, 2])

    def test_lost_offsets_can_be_given_up(self):
        self.segment.unlink()
        self.start_until("kafka_offsets_corrupt")
        self.cluster.cli("topics", "give-up", "$kafka.offsets", "--partition", 0, "--yes")
        self.assertEqual(self.offsets("billing"), [kafka.OFFSET_INVALID])
        self.assert_all_works()


if __name__ == "__main__":
    main()
