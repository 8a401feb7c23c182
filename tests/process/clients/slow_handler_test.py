#!/usr/bin/env python3
"""Slow handlers in JavaScript, Python and `mortarmq consume` see each message once and in order, also across a rebalance.

usage: slow_handler_test.py BIN_DIRECTORY [TEST...]
"""

import importlib
import os
import pathlib
import signal
import subprocess
import sys
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "tools/python"))
mortarmq = importlib.import_module("mortarmq")

LEASE_MS = 300
# Longer than a member may be silent, and than a released member may take to confirm a REVOKE.
SLOW_HANDLER_S = 12


class BrokerTest(unittest.TestCase):
    def setUp(self):
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)
        self.broker.start(delivery_lease_ms=LEASE_MS, delivery_max_attempts=100)

    def fill(self, count, partitions=1, key=b"a", value=b""):
        """With two partitions, key "b" selects the one that moves when a second member joins."""
        self.broker.cli("topics", "create", "t", "--partitions", str(partitions))
        client = self.connect()
        for _ in range(count):
            client.publish("t", value, key)

    def connect(self):
        client = mortarmq.Client(self.broker.address, patience=10)
        self.addCleanup(client.close)
        return client

    def member(self, **options):
        client = self.connect()
        client.subscribe("t", "g", **options)
        return client

    def spawn(self, *command):
        environment = {**os.environ, "NODE_PATH": "/usr/share/nodejs"}
        process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, env=environment)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def assert_next(self, client, sequence):
        message = client.receive(60)
        self.assertEqual(message and message.sequence, sequence)
        self.assertTrue(client.ack(message))


class JavaScript(BrokerTest):
    def consume(self, *arguments):
        return self.spawn("node", HERE / "slow_handler.mjs", self.broker.websocket, *arguments)

    def check_backlog(self, count, style, handler_ms):
        self.fill(count)
        consumer = self.consume(style, str(handler_ms))
        expected = [f"{event} 0 {sequence}\n" for sequence in range(1, count + 2) for event in ("start", "end")]
        self.assertEqual([consumer.stdout.readline() for _ in range(2 * count)], expected[:-2])
        self.connect().publish("t", b"")  # a duplicate would come before this one
        self.assertEqual(consumer.stdout.readline(), expected[-2])

    def test_backlog_that_takes_many_leases(self):
        self.check_backlog(40, "async", 50)

    def test_handler_that_blocks_the_event_loop_for_longer_than_the_lease(self):
        self.check_backlog(6, "sync", 2 * LEASE_MS)

    def test_rebalance_waits_for_the_handler(self):
        self.fill(2, partitions=2, key=b"b")
        slow = self.consume("async", "stdin")
        self.assertEqual(slow.stdout.readline(), "start 1 1\n")
        other = self.member()
        self.assertIsNone(other.receive(SLOW_HANDLER_S))
        slow.stdin.close()
        self.assert_next(other, 2)

    def test_rebalance_timeout(self):
        self.fill(1, partitions=2, key=b"b")
        slow = self.consume("async", "stdin", "200")
        self.assertEqual(slow.stdout.readline(), "start 1 1\n")
        self.assertIsNotNone(self.member().receive(30))

    def test_message_whose_reject_is_refused_comes_again(self):
        self.fill(2)
        consumer = self.spawn("node", HERE / "refused_reject.mjs", self.broker.websocket)
        self.assertEqual([consumer.stdout.readline() for _ in range(3)], ["1\n", "2\n", "1\n"])

    def test_stopped_process_loses_its_messages(self):
        self.fill(1, partitions=2, key=b"b")
        hung = self.consume("async", "stdin", "3600000")
        self.assertEqual(hung.stdout.readline(), "start 1 1\n")
        hung.send_signal(signal.SIGSTOP)
        self.assert_next(self.member(), 1)


class Python(BrokerTest):
    def test_rebalance_waits_for_the_handler(self):
        self.fill(2, partitions=2, key=b"b")
        slow, other = self.member(), self.member()
        message = slow.receive(30)
        self.assertIsNone(other.receive(SLOW_HANDLER_S))
        self.assertTrue(slow.ack(message))
        self.assert_next(other, 2)

    def test_rebalance_timeout(self):
        self.fill(1, partitions=2, key=b"b")
        slow = self.member(rebalance_timeout=0.2)
        message = slow.receive(30)
        self.assertIsNotNone(self.member().receive(30))
        self.assertFalse(slow.ack(message))

    def test_message_that_is_passed_over_comes_again(self):
        self.fill(1)
        client = self.member()
        self.assertEqual(client.receive(30).attempt, 1)
        self.assertEqual(client.receive(30).attempt, 2)


class CommandLine(BrokerTest):
    def consume(self, *options):
        program = self.broker.programs / "mortarmq"
        return self.spawn(program, "--addr", self.broker.address, "consume", "t", "--group", "g", "--format", "%s %v\\n", *options)

    def test_slow_reader(self):
        self.fill(70, value=b"x" * 20000)
        sequences = []
        for line in self.consume("--count", "71").stdout:
            sequences.append(int(line.split()[0]))
            time.sleep(0.04)  # the slow reader
            if len(sequences) == 70:
                self.connect().publish("t", b"")  # a duplicate would come before this one
        self.assertEqual(sequences, list(range(1, 72)))

    def test_rebalance_timeout(self):
        self.fill(2, partitions=2, key=b"b", value=b"x" * 2000000)
        self.assertEqual(self.consume("--rebalance-timeout", "1").stdout.read(1), "1")
        self.assertIsNotNone(self.member().receive(30))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
