#!/usr/bin/env python3
"""Python and JavaScript producers never share an identity, and replace an expired one only when that is safe.

usage: producer_identity_test.py BIN_DIRECTORY
"""

import concurrent.futures
import contextlib
import copy
import importlib
import os
import pathlib
import pickle
import random
import signal
import subprocess
import sys
import traceback
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent / "scenarios"))
from local_broker import LocalBroker
from proxy import Proxy
from world import wait_until

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "tools/python"))
mortarmq = importlib.import_module("mortarmq")

SEQ_EXPIRED = 0x0011


def fork(work):
    pid = os.fork()
    if pid == 0:
        signal.alarm(20)
        try:
            work()
        except BaseException:  # noqa: BLE001 (the child must never return into the test runner)
            traceback.print_exc()
            os._exit(1)
        os._exit(0)
    return pid


class BrokerTest(unittest.TestCase):
    def setUp(self):
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)
        self.broker.start()
        self.broker.cli("topics", "create", "t", "--partitions", "1")

    def stored(self):
        """The topic's values in order, without the empty ones that evicted a producer."""
        count = self.broker.get("/stats?topic=t")["topics"][0]["committed"]
        return self.broker.cli("consume", "t", "--group", "check", "--count", str(count)).stdout.split()


class Python(BrokerTest):
    def connect(self):
        client = mortarmq.Client(self.broker.address, patience=10)
        self.addCleanup(client.close)
        return client

    def group(self):
        try:
            return self.broker.get("/stats?group=g")["groups"][0]
        except (OSError, IndexError):
            return {}

    def join(self, pid):
        self.assertEqual(os.waitpid(pid, 0)[1], 0)

    def evict_producers(self):
        def publish_once(_):
            client = mortarmq.Client(self.broker.address)
            client.publish("t", b"")
            client.close()

        with concurrent.futures.ThreadPoolExecutor(16) as pool:
            list(pool.map(publish_once, range(1100)))

    def test_seeding_random_does_not_repeat_an_identity(self):
        for value in (b"a", b"b"):
            random.seed(42)
            self.connect().publish("t", value)
        self.assertEqual(self.stored(), ["a", "b"])

    def check_forked_workers(self, client):
        def work(worker):
            for i in range(10):
                client.publish("t", b"%d-%d" % (worker, i))

        for pid in [fork(lambda worker=worker: work(worker)) for worker in range(4)]:
            self.join(pid)
        work(4)
        stored = self.stored()
        for worker in range(5):
            own = [value for value in stored if value.startswith(f"{worker}-")]
            self.assertEqual(own, [f"{worker}-{i}" for i in range(10)])

    def test_workers_forked_before_the_first_call_store_everything(self):
        self.check_forked_workers(self.connect())

    def test_workers_forked_from_a_connected_client_store_everything(self):
        client = self.connect()
        client.publish("t", b"first")
        self.check_forked_workers(client)

    def test_a_fork_that_bypasses_python_hooks_is_noticed(self):
        # As in servers that fork from C, such as uWSGI.
        script = """if True:
            import ctypes, os, sys, mortarmq
            client = mortarmq.Client(sys.argv[1])
            client.publish("t", b"a")
            if ctypes.PyDLL(None).fork() == 0:
                client.publish("t", b"b")
                sys.exit()
            os.wait()
            client.publish("t", b"c")
        """
        subprocess.run([sys.executable, "-B", "-c", script, self.broker.address], cwd=sys.path[0], check=True)
        self.assertEqual(self.stored(), ["a", "b", "c"])

    def test_copies_have_their_own_identity(self):
        client = self.connect()
        copies = [copy.copy(client), copy.deepcopy(client), pickle.loads(pickle.dumps(client))]
        for i, each in enumerate([client, *copies]):
            each.publish("t", b"%d" % i)
            each.close()
        self.assertEqual(self.stored(), ["0", "1", "2", "3"])

    def test_a_child_leaves_the_parents_subscription_and_messages_alone(self):
        client = self.connect()
        for value in (b"a", b"b"):
            client.publish("t", value)
        client.subscribe("t", "g")
        first = client.receive(10)
        epoch = self.group()["membership_epoch"]

        def work():
            self.assertFalse(client.ack(first))
            self.assertIsNone(client.receive(0.2))
            client.close()

        self.join(fork(work))
        wait_until(lambda: len(self.group()["members"]) == 1, "the child has left")
        self.assertTrue(client.ack(first))
        second = client.receive(10)
        self.assertEqual((second.value, second.attempt), (b"b", 1))
        self.assertEqual(self.group()["membership_epoch"], epoch + 2)  # the child joined and left

    def test_a_fork_while_another_thread_receives_does_not_hang(self):
        client = self.connect()
        client.subscribe("t", "g")
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            received = pool.submit(client.receive, 30)
            wait_until(lambda: self.group().get("members"), "the first receive has joined")
            self.join(fork(lambda: client.publish("t", b"a")))
            self.assertEqual(received.result().value, b"a")

    def test_an_idle_producer_continues_after_it_was_evicted(self):
        client = self.connect()
        client.publish("t", b"a")
        self.evict_producers()
        client.publish("t", b"b")
        client.publish("t", b"c")
        self.assertEqual(self.stored(), ["a", "b", "c"])

    def test_a_message_of_unknown_outcome_is_not_sent_under_a_new_identity(self):
        proxy = self.enterContext(contextlib.closing(Proxy(self.broker.address)))
        client = self.enterContext(contextlib.closing(mortarmq.Client(proxy.address, patience=240)))
        client.publish("t", b"a")

        def evict_during_an_outage():
            proxy.outage()
            self.evict_producers()
            proxy.heal()

        proxy.cut_at_response(mortarmq.PUB, evict_during_an_outage)
        with self.assertRaisesRegex(mortarmq.Refused, "may have been stored") as refused:
            client.publish("t", b"b")
        self.assertEqual(refused.exception.code, SEQ_EXPIRED)
        client.publish("t", b"c")
        self.assertEqual(self.stored(), ["a", "b", "c"])


class JavaScript(BrokerTest):
    def run_scenario(self, *arguments):
        # The seed makes Math.random return the same numbers in every process.
        command = ["node", "--random-seed=42", HERE / "producer_identity.mjs", self.broker.websocket, *arguments]
        subprocess.run(command, env={**os.environ, "NODE_PATH": "/usr/share/nodejs"}, check=True, timeout=100)

    def test_seeding_math_random_does_not_repeat_an_identity(self):
        for value in "ab":
            self.run_scenario("publish", value)
        self.assertEqual(self.stored(), ["a", "b"])

    def test_an_idle_producer_continues_in_order_after_it_was_evicted(self):
        self.run_scenario("idle")
        self.assertEqual(self.stored(), ["a", *map(str, range(1500))])

    def test_a_message_of_unknown_outcome_is_not_sent_under_a_new_identity(self):
        self.run_scenario("lostResponse")
        self.assertEqual(self.stored(), ["a", "b", "c"])


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
