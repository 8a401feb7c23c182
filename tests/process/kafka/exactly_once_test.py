#!/usr/bin/env python3
"""Real clients copy a topic in transactions, while they and the leader are killed. usage: exactly_once_test.py BIN [TEST...]"""

import threading

from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main

STEP_COUNT = 600


class ExactlyOnce(ConfluentCase):
    def copy(self, client, *settings):
        cluster = self.start(3, kafka_initial_rebalance_delay_ms=0, kafka_consumer_session_timeout_ms=6000, kafka_consumer_heartbeat_interval_ms=500)
        for topic in "in", "out":
            cluster.create_topic(topic, 3)
        command, values = [*self.driver(client), "transform", cluster.bootstrap, "in", "out", *settings], []

        def make_progress(program):
            added = [f"{number:05}" for number in range(len(values), len(values) + STEP_COUNT)]
            values.extend(added)
            count = len(program.lines())
            cluster.cli("produce", "in", given="\n".join(added) + "\n")
            self.wait_until(lambda: len(program.lines()) > count + 10, "further commits")

        for life in "first", "second":
            program = self.background(life, *command)
            make_progress(program)
            leader = cluster.leader()
            leader.kill()
            make_progress(program)
            program.kill()
            leader.start()
            self.wait_until(lambda: all(node.status().get("status") == "healthy" for node in cluster.nodes), "healthy nodes")
        make_progress(self.background("last", *command))
        self.wait_until(lambda: set(self.read_topic("out").split()) == set(values), "all output")
        self.assertEqual(sorted(self.read_topic("out").split()), values)
        self.assertEqual(sorted(cluster.cli("consume", "out", "--from", "earliest").split()), values)
        self.assertGreater(len(self.read_topic("out", "-X", "isolation.level=read_uncommitted").split()), len(values))

    def test_librdkafka_new_coordinator(self):
        self.send_offsets_to_a_dead_coordinator(lambda: None)

    def test_librdkafka_new_coordinator_and_a_handover(self):
        def hand_over():
            self.wait_until(lambda: any(each["is_in_sync"] for each in self.cluster.leader().status()["followers"]), "a follower in sync")
            self.cluster.cli("leader", "transfer")

        self.send_offsets_to_a_dead_coordinator(hand_over)

    def send_offsets_to_a_dead_coordinator(self, disturb):
        """librdkafka has dropped the dead broker from its metadata, but still has it as the group's coordinator."""
        self.start(3).create_topic("t")
        producer = kafka.Producer(self.config({"transactional_id": "app", "transaction_timeout_ms": 600_000}))
        group = self.consumer().consumer_group_metadata()

        def commit(*offsets):
            producer.begin_transaction()
            producer.produce("t", b"v")
            for offset in offsets:
                producer.send_offsets_to_transaction([kafka.TopicPartition("t", 0, offset)], group)
            producer.commit_transaction(PATIENCE_S)

        producer.init_transactions(PATIENCE_S)
        commit(1)
        self.cluster.leader().kill()
        commit()
        # The call ignores its timeout.
        threading.Thread(target=commit, args=[2], daemon=True).start()
        self.wait_until(lambda: self.read_topic("t", "-X", "isolation.level=read_uncommitted") == "v\n" * 3, "the open transaction")
        disturb()
        self.wait_until(lambda: self.cluster.cli("consume", "t") == "v\n" * 3, "the last commit")

    def test_java4(self):
        self.copy("java4", "group.instance.id=one")

    def test_java4_modern(self):
        self.copy("java4", "group.protocol=consumer")

    def test_java3(self):
        self.copy("java3", "group.instance.id=one")

    def test_confluent_kafka(self):
        self.copy("confluent_kafka", "group.instance.id=one")

    def test_confluent_kafka_modern(self):
        self.copy("confluent_kafka", "group.protocol=consumer")

    def test_franz_go(self):
        self.copy("franz_go")


if __name__ == "__main__":
    main()
