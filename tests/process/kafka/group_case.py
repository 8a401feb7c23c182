"""The base of tests that send Kafka's group requests themselves."""

import contextlib
import sys
from pathlib import Path

from kafka_case import KafkaCase

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from codec import encode
from connection import Connection


class GroupCase(KafkaCase):
    def start_with_orders(self, count=1, **settings):
        self.start(count, kafka_initial_rebalance_delay_ms=0, **settings)
        self.cli = self.cluster.cli
        self.add_topic("orders")

    def add_topic(self, name):
        self.cluster.create_topic(name)
        self.cli("produce", name, given="a\nb\nc\nd\ne\n")

    def token(self, name, *rights):
        return self.cli("tokens", "create", name, *rights).strip()

    def connect(self, token=None):
        client = self.enterContext(contextlib.closing(Connection(int(self.cluster.leader().kafka.split(":")[1]), set())))
        client.socket.settimeout(self.patience_s)
        if token := token or self.cluster.token:
            client.call("SaslHandshake", mechanism="PLAIN")
            self.assertEqual(client.call("SaslAuthenticate", 1, data=f"\0user\0{token}".encode())["error"], "NONE")
        return client

    def try_commit(self, client, group, topic, partitions):
        return client.call("OffsetCommit", 7, group=group, topics=[{"name": topic, "partitions": partitions}])["topics"][0]["partitions"][0]["error"]

    def commit(self, group, offset, topic="orders"):
        client = self.connect()
        self.wait_until(lambda: self.try_commit(client, group, topic, [{"offset": offset}]) == "NONE", "a commit")

    def offsets(self, group):
        client = self.connect()
        response = self.wait_until(lambda: (got := client.call("OffsetFetch", 7, group=group, topics=None))["error"] == "NONE" and got, "the offsets")
        return {topic["name"]: topic["partitions"][0]["offset"] for topic in response["topics"]}

    def join(self, client, group, *topics, version=5):
        """As the only member, which is static."""
        subscription = encode("i16", 0) + encode(["str"], list(topics)) + encode("bytes", None)
        joined = client.call("JoinGroup", version, client="<b>app", group=group, instance="one", session_timeout=600_000, protocol_type="consumer",
                             protocols=[{"name": "range", "metadata": subscription}])
        if joined["error"] == "NONE":
            self.assertEqual(client.call("SyncGroup", 3, group=group, generation=joined["generation"], member=joined["member"])["error"], "NONE")
        return joined

    def leave(self, group):
        self.connect().call("LeaveGroup", 3, group=group, members=[{"instance": "one"}])
