#!/usr/bin/env python3
"""Kafka consumer groups: rebalances, static members and committed offsets. usage: groups_test.py BIN [TEST...]"""

from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main

ALL_PARTITIONS = {0, 1, 2, 3}


class Member:
    """A consumer that remembers its rebalances."""

    def __init__(self, consumer, topics):
        self.consumer, self.changes, self.values, self.errors = consumer, [], [], []
        consumer.subscribe(topics, on_assign=self.recorder("assigned"), on_revoke=self.recorder("revoked"), on_lost=self.recorder("lost"))

    def recorder(self, what):
        return lambda _, partitions: partitions and self.changes.append((what, {each.partition for each in partitions}))

    def poll(self):
        for message in self.consumer.consume(100, 0):
            if message.error():
                self.errors.append(message.error())
            else:
                self.values.append(message.value().decode())

    def partitions(self):
        return {each.partition for each in self.consumer.assignment()}


class Groups(ConfluentCase):
    def join(self, topics=("t",), **settings):
        return Member(self.consumer("g", **settings), list(topics))

    def poll_until(self, members, condition, what):
        def poll():
            for member in members:
                member.poll()
            return condition()

        self.wait_until(poll, what)

    def wait_for_even_shares(self, *members):
        def is_even():
            shares = [member.partitions() for member in members]
            return set().union(*shares) == ALL_PARTITIONS and all(len(share) * len(shares) == len(ALL_PARTITIONS) for share in shares)

        self.poll_until(members, is_even, f"even shares for {len(members)} members")

    def check_delivery(self, value, *members):
        """Sends the value to each partition. Each member must get one copy for each of its partitions."""
        self.produce("t", [{"value": value, "partition": partition} for partition in ALL_PARTITIONS])
        self.poll_until(members, lambda: all(each.values.count(value) == len(each.partitions()) for each in members), value)
        self.assertEqual([error for member in members for error in member.errors], [])

    def test_a_cooperative_rebalance_revokes_only_the_partitions_that_move(self):
        self.start().create_topic("t", 4)
        first = self.join(partition_assignment_strategy="cooperative-sticky")
        self.wait_for_even_shares(first)
        self.check_delivery("before", first)
        second = self.join(partition_assignment_strategy="cooperative-sticky")
        self.wait_for_even_shares(first, second)
        self.check_delivery("after", first, second)
        moved = second.partitions()
        self.assertEqual(second.values, ["after"] * 2)
        second.consumer.close()
        self.wait_for_even_shares(first)
        self.assertEqual(first.changes, [("assigned", ALL_PARTITIONS), ("revoked", moved), ("assigned", moved)])

    def test_a_static_member_restarts_without_a_rebalance(self):
        self.start().create_topic("t", 4)
        first = self.join(group_instance_id="a")
        self.wait_for_even_shares(first)
        second = self.join(group_instance_id="b")
        self.wait_for_even_shares(first, second)
        changes, share = list(first.changes), second.partitions()
        second.consumer.close()
        restarted = self.join(group_instance_id="b")
        self.wait_for_even_shares(first, restarted)
        self.check_delivery("after", first, restarted)
        self.assertEqual((first.changes, restarted.changes), (changes, [("assigned", share)]))

    def test_a_second_static_member_with_the_same_id_fences_the_first(self):
        self.start().create_topic("t", 4)
        first = self.join(group_instance_id="a")
        self.wait_for_even_shares(first)
        second = self.join(group_instance_id="a")
        self.poll_until([first, second], lambda: first.errors and second.partitions() == ALL_PARTITIONS, "the first member's error")
        self.assertIn("fenced", first.errors[0].str())

    def test_the_partitions_of_a_killed_member_move_when_its_session_ends(self):
        self.start().create_topic("t", 4)
        survivor = self.join()
        victim = self.background("victim", "kcat", "-b", self.cluster.bootstrap, "-G", "g", "-X", "session.timeout.ms=6000", "t")
        self.poll_until([survivor], lambda: len(survivor.partitions()) == 2, "a share for each member")
        victim.kill()
        self.wait_for_even_shares(survivor)
        self.check_delivery("after", survivor)

    def test_members_keep_their_partitions_through_a_failover(self):
        cluster = self.start(3)
        cluster.create_topic("t", 4)
        members = [self.join(), self.join()]
        self.wait_for_even_shares(*members)
        self.check_delivery("before", *members)
        changes = [list(member.changes) for member in members]
        cluster.leader().kill()
        self.check_delivery("after", *members)
        # The new coordinator accepts a commit only from a member of the current generation.
        for member in members:
            offsets = [kafka.TopicPartition("t", partition, 2) for partition in member.partitions()]
            self.assertEqual([each.error for each in member.consumer.commit(offsets=offsets, asynchronous=False)], [None, None])
            member.poll()
        self.assertEqual([member.changes for member in members], changes)

    def test_a_group_reads_several_topics_by_pattern(self):
        self.start()
        for topic in ("eu.orders", "us.orders", "other"):
            self.cluster.create_topic(topic)
            self.produce(topic, [{"value": topic}])
        member = self.join([r"^.*\.orders"])
        self.poll_until([member], lambda: len(member.values) >= 2, "a record of each topic")
        self.assertEqual(sorted(member.values), ["eu.orders", "us.orders"])
        self.assertEqual(sorted(each.topic for each in member.consumer.assignment()), ["eu.orders", "us.orders"])

    def commit(self, group, offset, metadata):
        consumer = self.consumer(group)
        [result] = consumer.commit(offsets=[kafka.TopicPartition("t", 0, offset, metadata)], asynchronous=False)
        self.assertIsNone(result.error)
        consumer.close()

    def committed(self, group):
        consumer = self.consumer(group)
        [result] = consumer.committed([kafka.TopicPartition("t", 0)], PATIENCE_S)
        consumer.close()
        return result.offset, result.metadata

    def test_offsets_can_go_back_and_survive_a_crash_of_all_nodes(self):
        cluster = self.start(3)
        cluster.create_topic("t")
        cluster.cli("produce", "t", given="a\nb\nc\n")
        self.commit("g", 3, "ahead")
        self.commit("g", 1, "back")
        cluster.kill()
        cluster.start()
        self.assertEqual(self.committed("g"), (1, "back"))
        self.assertEqual(self.committed("unknown"), (kafka.OFFSET_INVALID, None))
        self.assertEqual(self.read_in_group("g", "t"), "b\nc\n")

    def test_offsets_and_records_survive_backup_and_restore(self):
        original, archive = self.start(), self.root / "backup.mmb"
        original.create_topic("t")
        self.produce("t", [{"value": b"read"}, {"key": b"k" * 300, "value": None, "headers": [("h", None)], "timestamp": 1234}],
                     enable_idempotence=True)
        self.commit("g", 1, "checkpoint")
        original.cli("backup", archive)
        original.kill()

        restored = self.prepare(3, name="restored")
        for node in restored.nodes:
            restored.cli("restore", archive, "--config", node.config)
        restored.start()
        self.assertEqual(self.committed("g"), (1, "checkpoint"))
        # If the new cluster gave out the old producer's id again, it would take this batch for a duplicate.
        self.produce("t", [{"value": b"new"}, {"value": b"newer"}], enable_idempotence=True)
        consumer = self.consumer("g")
        consumer.subscribe(["t"])
        old, *new = self.receive(consumer, 3)
        self.assertEqual((old.offset(), old.key(), old.value(), old.headers(), old.timestamp()[1]),
                         (1, b"k" * 300, None, [("h", None)], 1234))
        self.assertEqual([each.value() for each in new], [b"new", b"newer"])

    def test_a_modern_static_member_with_a_pattern_restarts_without_a_rebalance(self):
        def join(instance):
            consumer = kafka.Consumer(self.config({"group_id": "g", "group_protocol": "consumer", "group_instance_id": instance,
                                                   "auto_offset_reset": "earliest"}))
            self.addCleanup(consumer.close)
            return Member(consumer, ["^[st]"])

        self.start(kafka_consumer_heartbeat_interval_ms=100).create_topic("t", 4)
        first, second = join("a"), join("b")
        self.wait_for_even_shares(first, second)
        self.check_delivery("before", first, second)
        changes = list(first.changes)
        second.consumer.close()
        second = join("b")
        self.wait_for_even_shares(first, second)
        self.check_delivery("after", first, second)
        self.assertEqual((first.changes, second.values), (changes, ["after"] * 2))


if __name__ == "__main__":
    main()
