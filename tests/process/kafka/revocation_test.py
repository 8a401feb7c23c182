#!/usr/bin/env python3
"""A revocation holds from its acknowledgement. usage: revocation_test.py BIN [TEST...]"""

import json
import re
import signal
import socket
import struct

from kafka_case import BIN, main
from rights_case import RightsCase, allow, allow_administration

# isort: split
from codec import encode
from connection import CLOSED
from declare_manage import CONNECT, DECLARE
from file_order import in_numeric_order
from relay import Relay
from security_scenarios import GROUP, credential

KINDS = ("deleted user", "changed password", "deleted ACL", "revoked token")


class Revocation(RightsCase):
    def follower(self):
        leader = self.cluster.leader()
        return next(node for node in self.cluster.nodes if node is not leader)

    def admit(self, kind, node):
        """Returns a connection that may administer all topics, and a function that takes that right away."""
        name = kind.replace(" ", "-")
        if kind == "revoked token":
            return (self.as_token(self.token(name, "--administer", "*"), node), lambda: self.cli("tokens", "revoke", name, "--yes"))
        self.add_user(name, allow(name, "All"))
        api, fields = {"deleted user": ("AlterUserScramCredentials", {"deletions": [name]}),
                       "changed password": ("AlterUserScramCredentials", {"upsertions": [credential(name, password=b"new")]}),
                       "deleted ACL": ("DeleteAcls", {"filters": [{"principal": f"User:{name}"}]})}[kind]
        return self.as_user(name, node), lambda: self.administer(api, **fields)

    def assert_refused(self, response, results="topics"):
        if response != CLOSED:
            self.assertNotIn("NONE", [each["error"] for each in response[results]])

    def settled_topic_names(self):
        """Changes take turns, so those that the leader has received are done when a later one is."""
        self.cluster.create_topic("later")
        self.cli("topics", "delete", "later", "--yes")
        return self.topic_names()

    def test_a_follower_carries_out_nothing_after_the_acknowledgement(self):
        self.start_secured(3)
        for kind in KINDS:
            with self.subTest(kind):
                client, revoke = self.admit(kind, self.follower())
                revoke()
                self.assert_refused(client.call("DeleteTopics", topics=["orders"]))
                self.assertEqual(self.settled_topic_names(), {"orders"})

    def test_a_paused_follower_carries_out_nothing_when_it_resumes(self):
        self.start_secured(3)
        node = self.follower()
        clients, revocations = zip(*(self.admit(kind, node) for kind in KINDS), strict=True)
        monitor = self.as_token(self.token("monitor", "--monitor"), node)
        self.add_user("boss", allow_administration("boss"))
        boss = self.as_user("boss", node)
        self.cluster.addresses = ",".join(each.client for each in self.cluster.nodes if each is not node)
        self.cluster.nodes.remove(node)
        self.addCleanup(node.kill)
        node.process.send_signal(signal.SIGSTOP)
        frames = {client: client.frame("DeleteTopics", topics=["orders"]) for client in clients}
        frames |= {monitor: monitor.frame("DescribeLogDirs"), boss: boss.frame("AlterUserScramCredentials", upsertions=[credential("boss")])}
        # The first bytes arrive before the leader's news, so the node reads these connections first when it resumes.
        for client, frame in frames.items():
            client.write(frame[:1])
        for revoke in revocations:
            revoke()
        self.cli("tokens", "revoke", "monitor", "--yes")
        self.administer("AlterUserScramCredentials", deletions=["boss"])
        for client, frame in frames.items():
            client.write(frame[1:])
        node.process.send_signal(signal.SIGCONT)
        for client in clients:
            self.assert_refused(client.receive())
        self.assertEqual(monitor.receive(), CLOSED)
        self.assert_refused(boss.receive(), "users")
        self.assertEqual(self.settled_topic_names(), {"orders"})
        self.assertEqual(self.connect().call("DescribeUserScramCredentials", users=["boss"])["users"][0]["error"], "RESOURCE_NOT_FOUND")

    def test_a_request_that_is_being_forwarded_stops(self):
        """The follower's links are slow, so a change is on its way when the leader acknowledges the revocation."""
        self.prepare(3, needs_token=True)
        slow, relays = self.cluster.nodes[-1], []
        for node in self.cluster.nodes:
            config = json.loads(node.config.read_text())
            for peer, target in zip(config["peers"], self.cluster.nodes, strict=True):
                if (node is slow) != (target is slow):
                    relays.append(Relay(target.peer, round_trip_ms=200))
                    self.addCleanup(relays[-1].close)
                    peer["addr"] = relays[-1].address
            node.config.write_text(json.dumps(config))
        self.cli = self.cluster.start().cli
        for number, kind in enumerate(KINDS):
            with self.subTest(kind):
                self.check_that_creations_stop(*self.admit(kind, slow), prefix=f"t{number}.")

    def test_a_request_that_is_under_way_on_the_leader_stops(self):
        self.start_secured()
        for number, kind in enumerate(KINDS):
            with self.subTest(kind):
                self.check_that_creations_stop(*self.admit(kind, None), prefix=f"t{number}.")

    def check_that_creations_stop(self, client, revoke, prefix):
        names = [f"{prefix}{index}" for index in range(200)]
        client.send("CreateTopics", topics=[{"name": name} for name in names], timeout=600_000)
        observer = self.connect()
        self.wait_until(lambda: observer.call("Metadata", 8, topics=names[:1], auto_create=False)["topics"][0]["error"] == "NONE", "the first topic")
        revoke()
        created = {topic["name"] for topic in observer.call("Metadata", 8, topics=None)["topics"]}
        client.receive()
        self.assertEqual(self.settled_topic_names(), created)

    def test_native_changes_that_wait_for_their_turn_are_refused(self):
        self.start_secured()
        [node], token = self.cluster.nodes, self.token("doomed", "--administer", "*").encode()
        for number in range(20):
            frames = [struct.pack(">BBHH", CONNECT, 1, 0, len(token)) + token + bytes(4)]
            frames += [struct.pack(">BH6sHH", DECLARE, 6, f"t{number:02}.{index:02}".encode(), 1, 0) for index in range(50)]
            self.enterContext(socket.create_connection(node.client.split(":"))).sendall(b"".join(encode("bytes", frame) for frame in frames))
        self.wait_until(lambda: len(self.topic_names()) > 1, "the first topic")
        self.cli("tokens", "revoke", "doomed", "--yes")
        self.cluster.create_topic("later")
        node.kill()
        logs = in_numeric_order(node.data.glob("metadata/*.mml"))
        changes = re.findall("topic_created|token_revoked", self.run_program(BIN / "mortarmq-dump", *logs))
        self.assertEqual(changes[changes.index("token_revoked"):], ["token_revoked", "topic_created"])

    def test_a_waiting_join_ends_with_its_acl(self):
        self.start_secured()
        self.add_user("reader", allow("reader", "Read"), allow("reader", "Read", kind=GROUP))
        self.join(self.connect(), "g", "orders")
        subscription = encode("i16", 0) + encode(["str"], ["orders"]) + encode("bytes", None)
        client = self.as_user("reader").send("JoinGroup", 5, group="g", instance="two", session_timeout=600_000, protocol_type="consumer",
                                             protocols=[{"name": "range", "metadata": subscription}])
        observer = self.connect()
        self.wait_until(lambda: len(observer.call("DescribeGroups", groups=["g"])["groups"][0]["members"]) == 2, "the join")
        self.administer("DeleteAcls", filters=[{"type": GROUP}])
        self.leave("g")
        self.assertEqual(client.receive(), CLOSED)

    def test_an_administrator_that_changes_its_own_rights_gets_its_response(self):
        self.start_secured(3)
        for node in self.cluster.leader(), self.follower():
            self.add_user("boss", allow_administration("boss"), *(allow("other", "Read", f"t{index}") for index in range(40)))
            client = self.as_user("boss", node)
            changed = client.call("AlterUserScramCredentials", upsertions=[credential("boss", password=b"new"), credential("other")])
            self.assertEqual({user["name"]: user["error"] for user in changed["users"]}, {"boss": "NONE", "other": "NONE"})
            self.assertEqual(client.call("Metadata"), CLOSED)
            [deleted] = self.as_user("boss", node, password=b"new").call("DeleteAcls", filters=[{}])["results"]
            self.assertEqual([each["error"] for each in deleted["acls"]], ["NONE"] * 41)


if __name__ == "__main__":
    main()
