#!/usr/bin/env python3
"""Java, librdkafka and franz-go produce and consume while a cluster grows, loses all its first nodes, and shrinks.

usage: member_changes_test.py BIN [TEST...]
"""

import contextlib
import json
import shutil
import subprocess
import threading
import time

from kafka_case import KafkaCase, main  # isort: skip; it puts lib on the path
from changing_cluster import change_arguments, start_new_node

CLIENTS = ("java4", "confluent_kafka", "franz_go")
PARTITION_COUNT = 2
SEND_INTERVAL_S = 0.02


def numbers_of(program):
    return [int(line.split()[-1]) for line in program.lines()]


class Traffic(threading.Thread):
    """Gives each producer the numbers from 0, and notes how long each program goes without printing a record."""

    def __init__(self, producers, consumers):
        super().__init__(daemon=True)
        self.producers, self.programs = producers, producers + consumers
        self.count, self.stopped, self.pauses = 0, threading.Event(), {}

    def run(self):
        seen = {}
        with contextlib.suppress(BrokenPipeError):
            while not self.stopped.wait(SEND_INTERVAL_S):
                for producer in self.producers:
                    producer.process.stdin.write(b"%d\n" % self.count)
                self.count += 1
                now = time.monotonic()
                for program in self.programs:
                    name, size = program.output.stem, program.output.stat().st_size
                    if size != seen.get(name, (-1, now))[0]:
                        seen[name] = size, now
                    self.pauses[name] = max(self.pauses.get(name, 0), round(now - seen[name][1], 1))


class MemberChanges(KafkaCase):
    def test_clients_follow_without_their_first_addresses(self):
        self.change_everything(kills_leader=False)

    def test_a_leader_dies_in_each_change(self):
        self.change_everything(kills_leader=True)

    def change_everything(self, kills_leader):
        drivers = {client: self.driver(client) for client in CLIENTS}
        cluster = self.start(3, kafka_initial_rebalance_delay_ms=0)
        producers, consumers = [], []
        for client, driver in drivers.items():
            cluster.create_topic(client, PARTITION_COUNT)
            settings = ["enable.idempotence=true"] * (client == "confluent_kafka")
            producers.append(self.background(f"{client}-producer", *driver, "produce", cluster.bootstrap, client, *settings))
            consumers.append(self.background(f"{client}-consumer", *driver, "consume", cluster.bootstrap, client, client))
        traffic = Traffic(producers, consumers)
        traffic.start()
        self.addCleanup(traffic.stopped.set)
        self.wait_for_progress(traffic)
        traffic.pauses = {}

        self.change(2, [], kills_leader)
        self.change(3, cluster.nodes[:3], kills_leader)
        self.change(0, cluster.nodes[3:5], kills_leader)
        self.wait_for_progress(traffic)
        traffic.stopped.set()
        traffic.join()
        print(f"longest pauses in seconds: {traffic.pauses}")

        cluster.bootstrap = json.loads(cluster.nodes[-1].config.read_text())["listen_kafka"]
        everything = list(range(traffic.count))
        for client, producer, consumer in zip(CLIENTS, producers, consumers, strict=True):
            self.assertEqual(producer.finish(), 0)
            self.assertEqual(sorted(numbers_of(producer)), everything)
            self.assertEqual(sorted(map(int, self.read_topic(client).split())), everything)
            self.wait_until(lambda each=consumer: sorted(set(numbers_of(each))) == everything, f"{client} to receive everything")

    def wait_for_progress(self, traffic):
        first = traffic.count
        self.wait_until(lambda: all(max(numbers_of(each), default=-1) >= first for each in traffic.programs), f"record {first}")

    def change(self, added_count, removed, kills_leader):
        arguments = change_arguments([start_new_node(self.cluster) for _ in range(added_count)], removed)
        if kills_leader:
            # A node that is just returning may be needed for the majority, and the change is then refused for a moment.
            self.wait_until(lambda: self.cluster.popen(*arguments, "--no-wait", token="", stdout=subprocess.DEVNULL).wait() == 0, "the change")
            leader = self.cluster.leader()
            leader.kill()
            self.cluster.leader()
            leader.start()
        self.cluster.cli(*arguments, says="the change is done")
        for node in removed:
            node.kill()
            shutil.rmtree(node.data)


if __name__ == "__main__":
    main()
