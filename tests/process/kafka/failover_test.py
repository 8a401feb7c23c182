#!/usr/bin/env python3
"""Each client produces, and consumes in a group of two, while the leader of three nodes is killed twice.

usage: failover_test.py BIN [Failover.test_CLIENT...]
"""

import contextlib
import json
import signal
import threading
from collections import Counter

from group_case import GroupCase
from kafka_case import main

TOPIC, GROUP = "orders", "billing"
MODERN = "group.protocol=consumer"
PARTITION_COUNT = 4
SEND_INTERVAL_S = 0.01
VALUE_BYTES = 100  # kcat reads its input in blocks of 1 KiB


class Feeder(threading.Thread):
    """Gives a producer the numbers from 0 at a steady rate, until the block ends."""

    def __init__(self, producer):
        super().__init__(daemon=True)
        self.input, self.count, self.stopped = producer.process.stdin, 0, threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, failure, *_):
        self.stopped.set()
        if not failure:
            self.join()

    def run(self):
        with contextlib.suppress(BrokenPipeError):
            while not self.stopped.wait(SEND_INTERVAL_S):
                self.input.write(b"%0*d\n" % (VALUE_BYTES, self.count))
                self.count += 1


def parse(lines):
    """Returns (partition, offset, number) for each line of a driver."""
    return [tuple(map(int, line.split()[1:])) for line in lines]


def received_by(consumers):
    return [record for consumer in consumers for record in parse(consumer.lines())]


class Failover(GroupCase):
    def ride_out_failovers(self, client, *producer_settings, idempotent, modern=False):
        driver = self.driver(client)
        cluster = self.start(3)
        cluster.create_topic(TOPIC, PARTITION_COUNT)
        producer = self.background("producer", *driver, "produce", cluster.bootstrap, TOPIC, *producer_settings)
        consumers = [self.background(f"consumer{number}", *driver, "consume", cluster.bootstrap, TOPIC, GROUP, *[MODERN] * modern)
                     for number in (1, 2)]
        with Feeder(producer) as feeder:
            self.wait_for_progress(feeder, consumers)
            for kill_leader in (self.kill_leader_before_it_acknowledges, self.kill_leader):
                killed = kill_leader()
                sent_before_last_kill = feeder.count
                self.wait_for_progress(feeder, consumers)
                killed.start()
                self.wait_until(lambda: all(node.status().get("status") == "healthy" for node in cluster.nodes), "healthy nodes")
        self.assertEqual(producer.finish(), 0)
        self.wait_for_group("consumer" if modern else "classic")

        acknowledged, log = parse(producer.lines()), self.read_log()
        self.assertGreaterEqual(max(number for _, _, number in acknowledged), sent_before_last_kill)
        self.check_log(log, acknowledged, feeder.count)
        if idempotent:
            self.check_exactly_once_and_in_order(log, acknowledged, feeder.count)
        self.check_group(log, consumers)
        print(f"{feeder.count} sent, {len(acknowledged)} acknowledged, {len(log)} in the log with {len({each[2] for each in log})} "
              f"distinct values, {len(received_by(consumers))} received")

    def wait_for_progress(self, feeder, consumers):
        """Waits until new records have arrived from every partition and at every consumer."""
        first_new = feeder.count

        def has_progressed():
            partitions = [{partition for partition, _, number in parse(each.lines()) if number >= first_new} for each in consumers]
            return all(partitions) and len(set().union(*partitions)) == PARTITION_COUNT

        self.wait_until(has_progressed, f"records from number {first_new} on")

    def wait_for_group(self, protocol):
        def listed():
            with contextlib.closing(self.connect()) as client:
                return [(each["type"], each["state"]) for each in client.call("ListGroups", 5)["groups"]]

        self.wait_until(lambda: listed() == [(protocol, "Stable")], f"a stable {protocol} group")

    def kill_leader(self):
        leader = self.cluster.leader()
        leader.kill()
        return leader

    def kill_leader_before_it_acknowledges(self):
        """The followers get a batch whose producer has no answer, so the producer's retry is a duplicate."""
        leader = self.cluster.leader()
        followers = [node for node in self.cluster.nodes if node is not leader]

        def has_uncommitted_records():
            partitions = json.loads(leader.request(f"/stats?topic={TOPIC}")[2])["topics"][0]["partition_list"]
            return any((each["last_seq"] or 0) > (each["commit_seq"] or 0) for each in partitions)

        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        # On a busy machine the leader's lease can end before the next batch arrives.
        self.wait_until(lambda: has_uncommitted_records() or leader.status()["role"] != "leader", "an uncommitted batch")
        leader.kill()
        for node in followers:
            node.process.send_signal(signal.SIGCONT)
        return leader

    def read_log(self):
        log = sorted(parse(self.read_topic(TOPIC, "-f", "record %p %o %s\n").splitlines()))
        native = parse(self.cluster.cli("consume", TOPIC, "--format", "record %p %s %v\\n").splitlines())
        self.assertEqual(log, sorted((partition, sequence - 1, number) for partition, sequence, number in native))
        return log

    def check_log(self, log, acknowledged, sent_count):
        numbers = {number for _, _, number in log}
        self.assertEqual(numbers - set(range(sent_count)), set(), "never sent")
        self.assertEqual({number for _, _, number in acknowledged} - numbers, set(), "acknowledged and lost")
        self.assertEqual({record for record in acknowledged if record[0] >= 0} - set(log), set(), "acknowledged with a wrong offset")
        for partition in range(PARTITION_COUNT):
            offsets = [record[1] for record in log if record[0] == partition]
            self.assertEqual(offsets, list(range(len(offsets))), f"the offsets of partition {partition}")

    def check_exactly_once_and_in_order(self, log, acknowledged, sent_count):
        self.assertEqual(sorted(number for _, _, number in acknowledged), list(range(sent_count)), "not every record was acknowledged")
        self.assertEqual([number for number, count in Counter(record[2] for record in log).items() if count > 1], [], "doubled")
        for partition in range(PARTITION_COUNT):
            numbers = [record[2] for record in log if record[0] == partition]
            self.assertEqual(numbers, sorted(numbers), f"partition {partition} is out of order")

    def check_group(self, log, consumers):
        self.wait_until(lambda: set(received_by(consumers)) >= set(log), "the group to receive the whole log")
        self.assertEqual(set(received_by(consumers)), set(log))
        for consumer in consumers:
            consumer.process.stdin.close()
        self.assertEqual([consumer.finish() for consumer in consumers], [0] * len(consumers))
        self.assertEqual(self.read_in_group(GROUP, TOPIC), "", "the group has not committed all of its offsets")

    def test_java4(self):
        self.ride_out_failovers("java4", idempotent=True)

    def test_java3(self):
        self.ride_out_failovers("java3", idempotent=True)

    def test_kcat(self):
        self.ride_out_failovers("kcat", idempotent=False)

    def test_confluent_kafka(self):
        self.ride_out_failovers("confluent_kafka", idempotent=False)

    def test_confluent_kafka_idempotent(self):
        self.ride_out_failovers("confluent_kafka", "enable.idempotence=true", idempotent=True)

    def test_kafka_python3(self):
        self.ride_out_failovers("kafka_python3", idempotent=True)

    def test_kafka_python2(self):
        self.ride_out_failovers("kafka_python2", idempotent=False)

    def test_kafkajs(self):
        self.ride_out_failovers("kafkajs", idempotent=False)

    def test_franz_go(self):
        self.ride_out_failovers("franz_go", idempotent=True)

    def test_java4_modern(self):
        self.ride_out_failovers("java4", idempotent=True, modern=True)

    def test_confluent_kafka_modern(self):
        self.ride_out_failovers("confluent_kafka", idempotent=False, modern=True)

    def test_franz_go_modern(self):
        self.ride_out_failovers("franz_go", idempotent=True, modern=True)

    def test_rolling_change_of_protocol(self):
        cluster = self.start(3, kafka_consumer_heartbeat_interval_ms=500)
        cluster.create_topic(TOPIC, PARTITION_COUNT)
        producer = self.background("producer", *self.driver("franz_go"), "produce", cluster.bootstrap, TOPIC)
        consumers = []

        def start_consumer(*settings):
            driver = self.driver(("java4", "confluent_kafka")[len(consumers) % 2])
            consumers.append(self.background(f"consumer{len(consumers)}", *driver, "consume", cluster.bootstrap, TOPIC, GROUP, *settings))

        def restart_oldest(protocol, *settings):
            self.assertEqual(consumers[-2].finish(), 0)
            start_consumer(*settings)
            self.wait_for_progress(feeder, consumers[-2:])
            self.wait_for_group(protocol)

        with Feeder(producer) as feeder:
            start_consumer()
            start_consumer()
            self.wait_for_progress(feeder, consumers)
            restart_oldest("consumer", MODERN)
            self.kill_leader()
            self.wait_for_progress(feeder, consumers[-2:])
            restart_oldest("consumer", MODERN)
            restart_oldest("consumer", "partition.assignment.strategy=org.apache.kafka.clients.consumer.CooperativeStickyAssignor")
            restart_oldest("classic", "partition.assignment.strategy=cooperative-sticky")
        self.assertEqual(producer.finish(), 0)
        self.check_group(self.read_log(), consumers)
        print(f"{feeder.count} sent, {len(received_by(consumers))} received")

    def test_sarama(self):
        self.ride_out_failovers("sarama", idempotent=False)


if __name__ == "__main__":
    main()
