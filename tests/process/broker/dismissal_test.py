#!/usr/bin/env python3
"""Connections that the broker ends: no message fails for it, and a revoked token gets nothing more. usage: dismissal_test.py BIN [TEST...]"""

import json
import os
import signal
import socket
import struct
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from cluster_case import ClusterCase, wait_until
from declare_manage import CONNECT, ERR, ManageError, request
from local_cluster import ROOT_TOKEN
from wire_version2 import PUB, READ, sized

LOCATE = 0x12
AUTH_FAILED, NOT_AUTHORIZED = 0x0006, 0x000C


class Failures(ClusterCase):
    """One failure would make the message a dead letter."""

    def start(self, count):
        super().start(count, delivery_max_attempts=1)
        self.cli("topics", "create", "t", "--partitions", "1")
        self.produce("t", 1)

    def group(self):
        groups = json.loads(self.cluster.leader().request("/stats?group=*")[2]).get("groups")
        return groups[0] if groups else {}

    def hold(self, token=ROOT_TOKEN):
        consumer = self.background("consume", "t", "--group", "g", "--no-ack", token=token, stderr=subprocess.DEVNULL)
        self.wait_until_held()
        return consumer

    def wait_until_held(self):
        wait_until(lambda: (group := self.group()).get("in_flight") or group.get("dropped"), "a delivery")
        self.assertEqual(self.group()["dropped"], 0)

    def restart_the_leader(self, count):
        self.start(count)
        self.hold()
        for _ in range(3):
            self.restart(self.cluster.leader())
            self.wait_until_held()

    def test_a_single_node_stops(self):
        self.restart_the_leader(1)

    def test_a_leader_hands_over(self):
        self.restart_the_leader(3)

    def test_a_token_is_revoked(self):
        self.start(1)
        consumer = self.hold(self.cli("tokens", "create", "app", "--consume", "t").strip())
        self.cli("tokens", "revoke", "app", "--yes")
        self.assertEqual(consumer.wait(), 4)
        self.hold()

    def stall_until_the_member_gives_up(self, start_member):
        self.start(1)
        node = self.cluster.nodes[0]
        printed = self.cluster.root / "printed"
        start_member(self.enterContext(printed.open("w")))
        wait_until(printed.read_text, "a delivery")
        node.process.send_signal(signal.SIGSTOP)
        closed = ["ss", "--no-header", "--tcp", "state", "close-wait", "src", node.client]
        wait_until(lambda: subprocess.check_output(closed), "the member closes its connection")
        node.process.send_signal(signal.SIGCONT)
        wait_until(lambda: printed.read_text() == "x\nx\n" or self.group().get("dropped"), "the next delivery")
        self.assertEqual(self.group()["dropped"], 0)

    def test_the_command_line_leaves_a_stalled_broker(self):
        self.stall_until_the_member_gives_up(
            lambda output: self.background("consume", "t", "--group", "g", "--no-ack", stdout=output, stderr=subprocess.DEVNULL))

    def test_python_leaves_a_stalled_broker(self):
        def start_member(output):
            script = f"""if True:
                import mortarmq
                consumer = mortarmq.Client("{self.cluster.addresses}", "{ROOT_TOKEN}").consume("t", "g")
                while True:
                    print(consumer.receive().text, flush=True)
            """
            package = Path(__file__).resolve().parents[3] / "tools/python/src"
            member = self.enterContext(subprocess.Popen([sys.executable, "-B", "-c", script], cwd=package, stdout=output))
            self.addCleanup(member.kill)

        self.stall_until_the_member_gives_up(start_member)

    def test_a_closed_pipe_ends_the_command_line_in_order(self):
        self.start(1)
        reading, writing = os.pipe()
        os.close(reading)
        consumer = self.background("consume", "t", "--group", "g", stdout=writing, stderr=writing)
        os.close(writing)
        self.assertEqual(consumer.wait(), 2)
        self.hold()

    def test_acknowledgements_that_were_not_stored_fail_the_command(self):
        self.start(1)
        self.cli("produce", "t", given="x" * 1_000_000 + "\n")
        consumer = self.background("consume", "t", "--group", "g", "--count", "2", stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        consumer.stdout.readline()
        consumer.stdout.read(1)  # the rest does not fit into the pipe, so the message is not acknowledged yet
        self.cluster.nodes[0].kill()
        self.assertIn(b"may be delivered again", consumer.communicate()[1])
        self.assertEqual(consumer.returncode, 3)

    def test_a_consumer_that_is_killed_still_counts(self):
        self.start(1)
        self.hold().kill()
        wait_until(lambda: self.group()["dead_letters"] == 1, "the dead letter")


class Rights(ClusterCase):
    def connect(self, token):
        connection = self.enterContext(socket.create_connection(self.cluster.nodes[0].client.split(":"), timeout=60))
        stream = self.enterContext(connection.makefile("rwb"))
        request(stream, CONNECT, struct.pack(">BH", 2, 0) + sized(">H", token.encode()) + struct.pack(">I", 0))
        return stream

    def test_a_waiting_read_gets_nothing_after_the_revocation(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", "1")
        reader = self.connect(self.cli("tokens", "create", "app", "--consume", "t").strip())
        # Each waits for a second, so one of them is waiting whenever the revocation comes.
        read = struct.pack(">HHIHHHQH", 1, 0, 0, 1000, 1, 0, 1, 0)
        reader.write((struct.pack(">IB", 1 + len(read), READ) + read) * 100)
        reader.flush()
        self.cli("tokens", "revoke", "app", "--yes")
        self.cli("produce", "t", given="too late\n")
        received = b""
        while True:
            length, op = struct.unpack(">IB", reader.read(5))
            body = reader.read(length - 1)
            received += body
            if op == ERR and struct.unpack_from(">H", body)[0] == AUTH_FAILED:
                break
        self.assertNotIn(b"too late", received)

    def test_a_denial_names_only_a_topic_that_the_token_may_see(self):
        self.start(1)
        for name in ("visible", "hidden"):
            self.cli("topics", "create", name, "--partitions", "1")
        stream = self.connect(self.cli("tokens", "create", "app", "--publish", "visible").strip())

        def denial(op, payload):
            with self.assertRaises(ManageError) as caught:
                request(stream, op, payload)
            self.assertEqual(caught.exception.code, NOT_AUTHORIZED)
            return caught.exception.text

        def locate(topic_id):
            return struct.pack(">HHBQH", topic_id, 0, 0, 0, 0)

        self.assertIn("consume visible", denial(LOCATE, locate(1)))
        for topic_id in (3, 4):
            for op, payload in (
                (LOCATE, locate(topic_id)),
                (READ, struct.pack(">HHIHHHQH", topic_id, 0, 0, 0, 1, 0, 1, 0)),
                (PUB, struct.pack(">HHQQHH", topic_id, 0, 0, 0, 0, 0) + sized(">I", b"x")),
            ):
                text = denial(op, payload)
                self.assertIn(f"the topic with id {topic_id}", text)
                self.assertNotIn("hidden", text)


if __name__ == "__main__":
    unittest.main()
