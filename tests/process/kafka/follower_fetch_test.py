#!/usr/bin/env python3
"""Consumers with their default settings read from followers, while those and the leader fail.

usage: follower_fetch_test.py BIN [TEST...]
"""

import json
import signal
import time

from failover_test import Feeder, parse
from kafka_case import main
from rights_case import RightsCase, allow

# isort: split
from connection import CLOSED
from log_requests import one, with_records

TOPIC, GROUP = "events", "readers"
PARTITION_COUNT = 6
# Debian's kcat has librdkafka 2.0, which is sent to followers only if it names a rack.
ANY_RACK = ("-X", "client.rack=any")


def counts(node):
    return node.status().get("follower_fetches", {})


class FollowerCase(RightsCase):
    patience_s = 150  # librdkafka waits a minute for a silent node

    def start_with_racks(self, source, count=3, **settings):
        cluster = self.prepare(count, kafka_fetch_from=source, kafka_initial_rebalance_delay_ms=250, **settings)
        for node in cluster.nodes:
            node.configure(rack=f"zone-{node.number}")
        self.cli = cluster.start().cli
        cluster.create_topic(TOPIC, PARTITION_COUNT)
        return cluster

    def followers(self):
        leader = self.cluster.leader()
        return [node for node in self.cluster.nodes if node is not leader]


class Faults(FollowerCase):
    def ride_out_faults(self, client, rack_setting=None, keeps_replica=True):
        """With a rack, the consumer is in that of the follower which fails."""
        cluster = self.start_with_racks("rack" if rack_setting else "spread")
        victim, other = self.followers()
        producer = self.background("producer", *self.driver("confluent_kafka"), "produce", cluster.bootstrap, TOPIC, "enable.idempotence=true")
        settings = [f"{rack_setting}=zone-{victim.number}"] if rack_setting else []

        def start_consumer():
            self.consumers.append(self.background(f"consumer{len(self.consumers)}", *self.driver(client), "consume", cluster.bootstrap, TOPIC,
                                                  f"{GROUP}{len(self.consumers)}", *settings))
            self.wait_until_served_by([] if not keeps_replica else [victim] if rack_setting else self.followers())

        self.consumers = []
        with Feeder(producer) as self.feeder:
            start_consumer()
            if rack_setting:
                self.assertEqual(counts(other)["served"], 0)
            victim.kill()
            self.wait_for_progress("the follower's kill")
            victim.start()
            self.wait_until_healthy()
            # The first one stays with the leader for a minute.
            start_consumer()
            victim.process.send_signal(signal.SIGSTOP)
            self.wait_for_progress("the follower's freeze")
            victim.process.send_signal(signal.SIGCONT)
            self.wait_until_healthy()
            start_consumer()
            cluster.leader().kill()
            self.wait_for_progress("the leader's kill")
        self.assertEqual(producer.finish(), 0)
        self.check_output(sorted(parse(producer.lines())))

    def wait_until_healthy(self):
        self.wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")

    def wait_until_served_by(self, nodes):
        self.wait_for_progress("a consumer's start")
        before = [counts(node)["served_bytes"] for node in nodes]
        self.wait_until(lambda: all(counts(node)["served_bytes"] > bytes_ for node, bytes_ in zip(nodes, before, strict=True)), "followers to serve")

    def wait_for_progress(self, event):
        first_new, start = self.feeder.count, time.monotonic()
        self.wait_until(lambda: all(len({partition for partition, _, number in parse(each.lines()) if number >= first_new}) == PARTITION_COUNT
                                    for each in self.consumers), f"records after {event}")
        print(f"all partitions flow {time.monotonic() - start:.1f} s after {event}")

    def check_output(self, acknowledged):
        """Only a rebalance may repeat records, and then from an earlier offset on."""
        self.assertEqual(sorted(number for _, _, number in acknowledged), list(range(self.feeder.count)))
        for consumer in self.consumers:
            self.wait_until(lambda each=consumer: set(parse(each.lines())) >= set(acknowledged), "the whole log")
            received, ends = parse(consumer.lines()), dict.fromkeys(range(PARTITION_COUNT), 0)
            self.assertEqual(set(received), set(acknowledged))
            for partition, offset, _ in received:
                self.assertLessEqual(offset, ends[partition], f"partition {partition} skips")
                ends[partition] = offset + 1
            print(f"{consumer.output.stem}: {len(received)} received of {len(acknowledged)}")

    def test_java4(self):
        self.ride_out_faults("java4")

    def test_java4_rack(self):
        self.ride_out_faults("java4", "client.rack")

    def test_confluent_kafka(self):
        self.ride_out_faults("confluent_kafka")

    def test_confluent_kafka_rack(self):
        self.ride_out_faults("confluent_kafka", "client.rack")

    def test_franz_go(self):
        self.ride_out_faults("franz_go")

    def test_franz_go_rack(self):
        self.ride_out_faults("franz_go", "Rack")

    def test_kcat(self):
        """Before 2.1, librdkafka would stay for five minutes with a follower that is down, so spread leaves it with the leader."""
        self.ride_out_faults("kcat", keeps_replica=False)

    def test_kafka_python3(self):
        """It forgets its preferred replica after one response, and the leader then serves it."""
        self.ride_out_faults("kafka_python3", keeps_replica=False)

    def test_kafkajs(self):
        """It would stay with a follower that has failed until its metadata expires, so spread leaves it with the leader."""
        self.ride_out_faults("kafkajs", keeps_replica=False)

    def test_sarama(self):
        self.ride_out_faults("sarama")


class Rules(FollowerCase):
    def fill(self, count=600):
        self.kcat("-P", "-t", TOPIC, "-K", ":", given="".join(f"{number}:{number}\n" for number in range(count)))

    def fetch(self, client, topic="orders", offset=0, version=12, **fields):
        topics = one(topic, 0, offset=offset)
        response = with_records(client.call("Fetch", version, topics=topics, **fields), topics)
        return response if response == CLOSED else response["topics"][0]["partitions"][0]

    def wait_until_served(self, client):
        self.wait_until(lambda: self.fetch(client)["records"], "a follower to serve")

    def test_kcat_reads_all_from_five_nodes_and_stops_at_the_true_end(self):
        self.start_with_racks("spread", 5)

        def reads_from_all():
            self.fill()
            self.filled += 600
            self.assertEqual(sorted(map(int, self.read_topic(TOPIC, *ANY_RACK).split())), sorted(list(range(600)) * (self.filled // 600)))
            return all(counts(node)["served_bytes"] for node in self.followers())

        self.filled = 0
        self.wait_until(reads_from_all, "all followers to serve")

    def test_kcat_without_a_rack_stays_with_the_leader(self) -> None:
        leader = self.start_with_racks("spread").leader()
        self.fill()
        self.wait_until(lambda: self.read_topic(TOPIC, *ANY_RACK) and counts(leader)["redirected"], "a redirection")
        redirected = counts(leader)["redirected"]
        self.assertEqual(sorted(map(int, self.read_topic(TOPIC).split())), list(range(600)))
        self.assertEqual(counts(leader)["redirected"], redirected)

    def test_kcat_is_sent_back_for_a_purged_offset_and_starts_again(self):
        self.start_with_racks("spread")
        consumer = self.background("consumer", "kcat", "-b", self.cluster.bootstrap, "-C", "-t", TOPIC, "-u", "-o", "beginning",
                                   "-X", "auto.offset.reset=earliest", "-X", "queued.min.messages=1", *ANY_RACK)
        self.wait_until(lambda: all(counts(node)["served"] for node in self.followers()), "followers to serve")
        consumer.process.send_signal(signal.SIGSTOP)
        for _ in range(2):  # the fetches that were waiting may get the first
            self.fill()
        self.cli("topics", "purge", TOPIC, "--yes")
        self.kcat("-P", "-t", TOPIC, "-K", ":", given="".join(f"{number}:late{number}\n" for number in range(100)))
        consumer.process.send_signal(signal.SIGCONT)
        self.wait_until(lambda: sum(line.startswith("late") for line in consumer.lines()) == 100, "the later records")
        self.assertTrue(all(counts(node)["sent_back"] for node in self.followers()))

    def test_kcat_leaves_followers_that_are_removed(self):
        """Debian's kcat has a librdkafka that leaves a follower only when that names another node."""
        cluster = self.start_with_racks("spread", 5)
        consumer = self.background("consumer", "kcat", "-b", cluster.bootstrap, "-C", "-E", "-t", TOPIC, "-u", "-o", "beginning", *ANY_RACK)
        self.wait_until(lambda: all(counts(node)["served"] for node in self.followers()), "followers to serve")
        removed = self.followers()[-2:]
        self.cli("cluster", "change", "--remove", ",".join(str(node.number) for node in removed))
        cluster.bootstrap = ",".join(node.kafka for node in cluster.nodes if node not in removed)
        self.fill()
        self.wait_until(lambda: sorted(map(int, consumer.lines())) == list(range(600)), "all records")

    def test_racks_are_shown(self):
        cluster = self.start_with_racks("rack")
        racks = {node.number: f"zone-{node.number}" for node in cluster.nodes}
        client = self.dial(self.followers()[0])
        for api, version, fields in ("Metadata", 1, {"topics": []}), ("Metadata", 12, {"topics": []}), ("DescribeCluster", 1, {}):
            self.assertEqual({each["node"]: each["rack"] for each in client.call(api, version, **fields)["brokers"]}, racks)
        status = json.loads(self.cli("broker", "status", "--json"))
        self.assertEqual((status["rack"], status["follower_fetches"]["fetch_from"]), (racks[status["node_id"]], "rack"))
        self.assertIn("zone-", self.cli("broker", "status", "--wide"))
        self.assertIn("\nmortarmq_kafka_follower_fetches_total 0\n", cluster.nodes[0].request("/metrics")[2])

    def test_old_clients_and_topics_that_wait_for_their_readers_stay_with_the_leader(self):
        self.start_with_racks("rack")
        self.add_topic("orders")
        follower = self.followers()[0]
        rack = f"zone-{follower.number}"
        self.wait_until(lambda: self.fetch(self.dial(), rack=rack)["read_replica"] == follower.number, "a redirection")
        self.assertEqual(len(self.fetch(self.dial(), version=10)["records"]), 5)
        self.assertEqual(self.fetch(self.dial(follower), version=10)["error"], "NOT_LEADER_OR_FOLLOWER")
        self.cli("topics", "alter", "--yes", "orders", "--when-settled")
        self.assertEqual(len(self.fetch(self.dial(), rack=rack)["records"]), 5)
        self.assertEqual(self.fetch(self.dial(follower), rack=rack)["read_replica"], self.cluster.leader().number)

    def test_revocations_hold_on_a_follower_that_was_paused(self):
        self.start_with_racks("spread", needs_token=True)
        self.add_topic("orders")
        follower = self.followers()[0]
        for user in "deleted", "limited", "kept":
            self.add_user(user, allow(user, "Read"))
        token = self.token("reader", "--consume", "*")
        clients = {name: self.as_user(name, follower) for name in ("deleted", "limited", "kept")} | {"token": self.as_token(token, follower)}
        for client in clients.values():
            self.wait_until_served(client)
        self.cluster.addresses = ",".join(node.client for node in self.cluster.nodes if node is not follower)
        self.cluster.nodes.remove(follower)
        self.addCleanup(follower.kill)
        follower.process.send_signal(signal.SIGSTOP)
        frames = {name: client.frame("Fetch", 12, topics=one("orders", 0, offset=0)) for name, client in clients.items()}
        # The first bytes arrive before the leader's news, so the node reads these connections first when it resumes.
        for name, client in clients.items():
            client.write(frames[name][:1])
        self.administer("AlterUserScramCredentials", deletions=["deleted"])
        self.administer("DeleteAcls", filters=[{"principal": "User:limited"}])
        self.cli("tokens", "revoke", "reader", "--yes")
        for name, client in clients.items():
            client.write(frames[name][1:])
        follower.process.send_signal(signal.SIGCONT)
        responses = {name: client.receive() for name, client in clients.items()}
        for name in "deleted", "limited", "token":
            self.assertTrue(responses[name] == CLOSED or not responses[name]["topics"][0]["partitions"][0]["records"], name)
        self.wait_until_served(clients["kept"])
        self.assertEqual(self.fetch(clients["limited"])["error"], "TOPIC_AUTHORIZATION_FAILED")


if __name__ == "__main__":
    main()
