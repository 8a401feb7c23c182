#!/usr/bin/env python3
"""The parts of the Python client that the shared scenarios do not reach: its own calls, errors, exits and the released interface.

usage: python_api_test.py BIN_DIRECTORY [TEST...]
MORTAR_PYTHON selects another interpreter for the programs that the tests start.
"""

import asyncio
import concurrent.futures
import contextlib
import gc
import hashlib
import importlib
import inspect
import os
import pathlib
import pickle
import re
import signal
import socket
import ssl
import subprocess
import sys
import threading
import time
import unittest

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path[:0] = [str(HERE / "scenarios"), str(ROOT / "tools/python/src")]
from world import World, wait_until

mortarmq = importlib.import_module("mortarmq")


class BrokerTest(unittest.TestCase):
    """Every test has a new topic t with one partition, in which the first failure makes a dead letter."""

    @classmethod
    def setUpClass(cls):
        cls.world = cls.enterClassContext(World(sys.argv[1], None))
        cls.world.start(delivery_max_attempts=1)
        cls.broker = cls.world.nodes[0]

    def setUp(self):
        self.client = self.connect()
        self.client.delete_topic("t")
        self.client.create_topic("t", 1)
        self.client.close()

    def connect(self, address=None, **options):
        return self.enterContext(mortarmq.Client(address or self.broker.address, **options))

    def fill(self, *values):
        for value in values:
            self.client.publish("t", value)

    def python(self, script, **options):
        environment = {**os.environ, "PYTHONPATH": str(ROOT / "tools/python/src")}
        process = subprocess.Popen([os.environ.get("MORTAR_PYTHON", sys.executable), "-B", "-c", script, self.broker.address], env=environment, text=True,
                                   stdout=subprocess.PIPE, **options)
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    @contextlib.contextmanager
    def assert_error(self, kind, name, outcome, text):
        with self.assertRaisesRegex(kind, text) as raised:
            yield
        for error in (raised.exception, pickle.loads(pickle.dumps(raised.exception))):
            self.assertEqual((type(error), error.name, error.outcome), (kind, name, outcome))


class Publishing(BrokerTest):
    def test_administration(self):
        created = self.client.create_topic("a", 3)
        self.assertEqual(created[1:], (3, False))
        self.assertEqual([self.client.create_topic("a"), self.client.lookup_topic("a")], [created._replace(existed=True)] * 2)
        with self.assert_error(mortarmq.Refused, "TOPIC_EXISTS_MISMATCH", "refused", "create topic 'a'"):
            self.client.create_topic("a", 2)
        with self.client.consume("a", "g") as consumer:
            consumer.wait_joined()
            with self.assert_error(mortarmq.Refused, "GROUP_EXISTS_MISMATCH", "refused", "delete group 'g'"):
                self.client.delete_group("g")
        self.client.delete_group("g")
        self.client.delete_topic("a")
        for call in (self.client.lookup_topic, self.client.delete_topic, self.client.delete_group):
            with self.assert_error(mortarmq.Refused, "UNKNOWN_TOPIC", "refused", "'a'"):
                call("a")

    def test_a_topic_that_is_created_again_is_found(self):
        self.fill("old", "old")
        self.client.delete_topic("t")
        self.client.create_topic("t", 2)
        futures = [self.client.publish_async("t", str(number), "k") for number in range(50)]
        self.assertEqual([future.result().sequence for future in futures], list(range(1, 51)))
        self.client.delete_topic("t")
        with self.assert_error(mortarmq.Refused, "UNKNOWN_TOPIC", "refused", "publish to topic 't'"):
            self.fill("a")
        self.client.create_topic("t")

    def test_bad_arguments_name_their_cause_and_harm_nothing(self):
        for kind, text, call in [
            (TypeError, "value must be bytes or str, not int", lambda: self.client.publish("t", 5)),
            (TypeError, "topic name must be a str", lambda: self.client.publish(b"t", "a")),
            (mortarmq.Refused, "key has 256 bytes, and the limit is 255", lambda: self.client.publish("t", "a", "k" * 256)),
            (mortarmq.Refused, "limit is 16776192", lambda: self.client.publish_async("t", bytes(16 << 20))),
            (mortarmq.Refused, "INVALID_TOPIC", lambda: self.client.publish("t.dlq", "a")),
            (mortarmq.Refused, "INVALID_TOPIC", lambda: self.client.create_topic("a b")),
            (mortarmq.Refused, "group 'a b'", lambda: self.client.consume("t", "a b").receive()),
            (ValueError, "from 0 to 1024", lambda: self.client.create_topic("a", 1025)),
            (ValueError, "'earliest', 'latest'", lambda: self.client.consume("t", "g", start="end")),
            (ValueError, "NaN", lambda: self.client.flush(float("nan"))),
            (TypeError, "expected a Message", lambda: self.client.ack(None)),
            (RuntimeError, "subscribe", self.client.receive),
            (ValueError, "host:port", lambda: mortarmq.Client("ws://localhost:7191")),
            (ValueError, "host:port", lambda: mortarmq.Client("localhost:70000")),
            (ValueError, "no address", lambda: mortarmq.Client([])),
        ]:
            with self.subTest(text), self.assertRaisesRegex(kind, text):
                call()
        self.assertEqual(self.client.publish("t", "a"), (0, 1))

    def test_a_reused_buffer_is_copied(self):
        buffer = bytearray(1)
        for buffer[0] in b"abc":
            self.client.publish_async("t", buffer, memoryview(buffer))
        with self.client.consume("t", "g") as consumer:
            self.assertEqual([consumer.receive()[-2:] for _ in range(3)], [(b"a", b"a"), (b"b", b"b"), (b"c", b"c")])

    def test_connection_errors_name_their_cause(self):
        address = self.world.closed_port()
        with self.assert_error(mortarmq.Unreachable, "TIMED_OUT", "not_executed", f"{address}: Connection refused"):
            self.connect(address, patience=0).create_topic("a")
        with socket.create_server(("127.0.0.1", 0)) as server:
            future = self.connect(f"127.0.0.1:{server.getsockname()[1]}", patience=0).publish_async("t", "a")
            with server.accept()[0] as connection:
                connection.sendall(b"HTTP/1.1 400 Bad Request\r\n\r\n")
                self.assertIn("listen_client", str(future.exception()))
        self.assertEqual(self.connect([self.broker.address.replace("127.0.0.1", "localhost")]).publish("t", "a"), (0, 1))

    def test_tokens(self):
        self.broker.stop()
        for cleanup in (self.broker.start, (self.broker.data / "auth/client.sha256").unlink, self.broker.stop):
            self.addCleanup(cleanup)
        (self.broker.data / "auth").mkdir(mode=0o700, exist_ok=True)
        (self.broker.data / "auth/client.sha256").write_text(hashlib.sha256(b"secret").hexdigest() + "\n")
        self.broker.start()
        for call in (lambda: self.fill("a"), self.client.consume("t", "g").receive):
            with self.assert_error(mortarmq.Refused, "AUTH_FAILED", "refused", "AUTH_FAILED"):
                call()
        self.assertEqual(self.connect(token="secret").publish("t", "a"), (0, 1))

    def test_a_full_buffer_blocks_until_there_is_room(self):
        proxy = self.world.proxy()
        proxy.outage()
        client = self.connect(proxy.address, buffer_count=2)
        futures = [client.publish_async("t", value) for value in "ab"]
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            third = pool.submit(client.publish_async, "t", "c")
            for wait in (client.flush, futures[0].result):
                with self.assert_error(mortarmq.TimedOut, "TIMED_OUT", "unknown", "no result yet"):
                    wait(0.1)
            was_blocked = not third.done()
            proxy.heal()
        self.assertTrue(was_blocked)
        self.assertEqual([future.result().sequence for future in [*futures, third.result()]], [1, 2, 3])

    def test_a_callback_may_block_and_publish(self):
        proxy = self.world.proxy()
        proxy.outage()
        client, entered, proceed = self.connect(proxy.address), threading.Event(), threading.Event()
        client.publish_async("t", "a").add_done_callback(lambda _: (entered.set(), proceed.wait(), client.publish("t", "c")))
        proxy.heal()
        entered.wait()
        client.publish("t", "b")
        proceed.set()
        wait_until(lambda: list(self.world.stored().values()) == ["a", "b", "c"], "the callback has published")

    def test_a_failure_that_nobody_checks_is_logged(self):
        with self.assertLogs("mortarmq", "ERROR") as logs:
            self.client.publish_async("missing", "a")
            self.client.close()
        self.assertIn("never checked", logs.output[0])

    def test_a_dropped_client_flushes_and_ends_its_thread(self):
        threads = set(threading.enumerate())
        future = mortarmq.Client(self.broker.address).publish_async("t", "a")
        gc.collect()
        self.assertEqual(future.result(), (0, 1))
        wait_until(lambda: set(threading.enumerate()) <= threads, "the I/O thread has ended")

    def test_exiting_flushes(self):
        script = "import sys, mortarmq\nclient = mortarmq.Client(sys.argv[1])\nfor i in range(100): client.publish_async('t', 'a')"
        self.assertEqual(self.python(script).wait(), 0)
        self.assertEqual(self.world.committed(), 100)

    def test_exit_handlers_and_destructors_can_publish(self):
        self.assertEqual(self.python("""if True:
            import atexit, sys
            atexit.register(lambda: client.publish("t", "exit handler"))  # runs after the client's own
            import mortarmq
            class Reporter:
                def __del__(self):
                    self.client.publish("t", "destructor")
                    self.client.close()
            reporter = Reporter()
            client = reporter.client = mortarmq.Client(sys.argv[1].replace("127.0.0.1", "localhost"))
        """).wait(), 0)
        self.assertEqual(list(self.world.stored().values()), ["exit handler", "destructor"])


class Importing(BrokerTest):
    def test_the_public_annotations_can_be_evaluated(self):
        """help() and mock.create_autospec evaluate them."""
        for name in mortarmq.__all__:
            if isinstance(exported := getattr(mortarmq, name), type):
                for _, method in inspect.getmembers(exported, inspect.isfunction):
                    inspect.signature(method)
        self.assertEqual(inspect.signature(mortarmq.Client).parameters["tls"].annotation, bool | ssl.SSLContext | None)

    def test_a_python_without_openssl_uses_plain_text(self):
        process = self.python("""if True:
            import sys
            sys.modules["_ssl"] = None
            import mortarmq
            with mortarmq.Client(sys.argv[1]) as client:
                client.publish("t", "a")
            try:
                mortarmq.Client(sys.argv[1], tls=True)
            except ValueError as error:
                print(error)
        """)
        self.assertEqual(process.communicate(timeout=90)[0], "TLS needs the module ssl, which this Python lacks\n")
        self.assertEqual(self.world.committed(), 1)


class Reconnecting(unittest.TestCase):
    def test_the_pause_grows_only_after_attempts_that_fail_at_once(self):
        routing = importlib.import_module("mortarmq._route")
        for was_silent, least, most in ((False, 0.5, 2), (True, 0, 0.2)):
            route = routing.Route(routing.Cluster(["node:1"], routing.Token(b"")))
            pauses = [route.on_failed(0, None, was_silent) for _ in range(100)][10:]
            self.assertTrue(least <= min(pauses) < max(pauses) <= most, pauses)

    def test_behind_a_load_balancer_the_members_are_tried_only_when_it_fails(self):
        routing = importlib.import_module("mortarmq._route")
        cluster = routing.Cluster(["L:1"], routing.Token(b""))
        route = routing.Route(cluster)
        named = b"\0\x0ba:1,b:1,c:1"
        cluster.learn_members(named, route.address)

        def attempts(count, response):
            order = ""
            for _ in range(count):
                route.on_failed(0, response, False)
                order += route.address[0]
            return order

        self.assertEqual(attempts(8, "leader unknown epoch=1"), "LLLLLLLL")
        self.assertEqual(attempts(6, None), "LaLbLc")
        cluster.learn_members(named, route.address)
        self.assertEqual(cluster.addresses, ["L:1", "a:1", "b:1", "c:1"])


class LostAcks(unittest.TestCase):
    def test_a_message_is_recognized_without_its_producer_only_by_its_timestamp(self):
        def message(producer_id, timestamp_ms):
            result = mortarmq.Message(1, 1, 0, 1, 1, 1, 1, producer_id, 0, 0, b"key", b"value")
            result.timestamp_ms = timestamp_ms
            return result

        for timestamp_ms, is_same in ((1000, True), (1001, False), (None, False)):
            acks = importlib.import_module("mortarmq._lost_acks").LostAcks()
            acks.add(message(7, 1000))
            self.assertIs(acks.take(message(0, timestamp_ms)), is_same)


class Consuming(BrokerTest):
    def test_the_lost_ack_of_a_copy_with_another_value_counts(self):
        with World(sys.argv[1], None) as world:
            world.start()
            world.fill("rejected")
            world.leader().cli("consume", "t", "--group", "other", "--count", "1", "--reject")
            proxy = world.proxy()
            with mortarmq.Client(proxy.address) as client, client.consume("t.dlq", "g") as consumer:
                letter = consumer.receive(60)
                proxy.black_hole()
                consumer.ack(letter._replace(value={"parsed": True}), wait=False)
                self.assertIsNone(consumer.receive(0))  # returns after the ACK is sent
                proxy.outage()
                proxy.heal()
                world.expect_group(acknowledged=1)
                self.assertIsNone(consumer.receive(0))

    def test_batches_nacks_and_latest(self):
        self.fill("old")
        with self.client.consume("t", "g", start="latest") as consumer:
            consumer.wait_joined()
            self.assertIsNone(consumer.receive(0))
            self.fill("a", "b", "c")
            batch = [consumer.receive() for _ in range(3)]
            self.assertEqual([(message.text, message.is_last_attempt) for message in batch], [(value, True) for value in "abc"])
            self.assertTrue(consumer.ack(batch[0]) and consumer.ack(batch[0]) and consumer.nack(batch[1], "reject"))
            consumer.ack(batch[2], wait=False)
            self.client.flush()
            self.assertEqual(self.world.group()["acknowledged"], 2)
        self.world.expect_group(dead_letters=1)
        self.assertFalse(consumer.ack(batch[0]))
        with self.assert_error(mortarmq.Closed, "CONNECTION_CLOSED", "not_executed", "closed"):
            consumer.receive()

    def test_break_counts_only_an_unsettled_message(self):
        self.fill("a", "b", "c")
        with self.client.consume("t", "g") as consumer:
            for message in consumer:
                consumer.ack(message)
                break
            for _ in consumer:
                break
        self.world.expect_group(acknowledged=1, dead_letters=1, not_yet_settled=1)

    def test_a_handler_may_settle_and_close(self):
        self.fill("reject", "close", "untouched")
        consumer = self.client.consume("t", "g")
        consumer.run(lambda message: consumer.nack(message, "reject") if message.text == "reject" else self.client.close())
        self.world.expect_group(acknowledged=1, dead_letters=1, not_yet_settled=1)

    def test_an_uncaught_exception_counts_at_exit(self):
        self.fill("a", "b")
        script = "import sys, mortarmq\nconsumer = mortarmq.Client(sys.argv[1]).consume('t', 'g')\nint(consumer.receive().text)"
        self.assertEqual(self.python(script, stderr=subprocess.DEVNULL).wait(), 1)
        self.world.expect_group(dead_letters=1, not_yet_settled=1)

    def test_sigterm_lets_the_handler_finish(self):
        self.fill("a", "b")
        worker = self.python("""if True:
            import select, signal, sys, mortarmq
            consumer = mortarmq.Client(sys.argv[1]).consume("t", "g")
            signal.signal(signal.SIGTERM, lambda *_: (consumer.close(), print("closing", flush=True)))
            def handle(message):
                print(message.text, flush=True)
                # Python handles a signal that arrives just before a blocking call only once that has returned.
                while not select.select([sys.stdin], [], [], 0.1)[0]:
                    pass
            consumer.run(handle)
        """, stdin=subprocess.PIPE)
        self.assertEqual(worker.stdout.readline(), "a\n")
        worker.send_signal(signal.SIGTERM)
        self.assertEqual(worker.stdout.readline(), "closing\n")
        self.assertEqual((worker.communicate()[0], worker.returncode), ("", 0))
        self.world.expect_group(acknowledged=1, dropped=0)

    def test_cancelling_a_receive_loses_nothing(self):
        async def consume():
            async with mortarmq.AsyncClient(self.broker.address) as client, client.consume("t", "g") as consumer:
                await consumer.wait_joined()
                task = asyncio.create_task(consumer.receive())
                await asyncio.sleep(0)
                self.fill("a", "b")  # blocks the event loop, so the task cannot take its message
                self.world.expect_group(in_flight=2)
                task.cancel()
                return [(await consumer.receive(60)).text for _ in range(2)]

        self.assertEqual(asyncio.run(consume()), ["a", "b"])
        self.assertEqual(self.world.group()["dropped"], 0)

    def test_on_error_may_be_a_coroutine_function(self):
        async def consume():
            async with mortarmq.AsyncClient(self.broker.address) as client, client.consume("t", "g") as consumer:
                async def on_error(error, message):
                    reported.append((type(error), message.text))
                    await consumer.close()

                await asyncio.wait_for(consumer.run(lambda _: 1 / 0, on_error), 60)

        reported = []
        self.fill("a")
        asyncio.run(consume())
        self.assertEqual(reported, [(ZeroDivisionError, "a")])

    def test_an_ack_from_before_a_restart_and_a_seek_does_not_count(self):
        with World(sys.argv[1], None) as world:
            world.start()
            world.fill("a")
            proxy = world.proxy()
            with mortarmq.Client(proxy.address) as client, client.consume("t", "g") as consumer:
                earlier = consumer.receive(60)
                proxy.outage()
                world.nodes[0].stop()
                world.nodes[0].start()
                world.expect_members(0)
                self.connect(world.nodes[0].address).seek_group("t", "g", start="earliest")
                proxy.heal()
                world.expect_group(in_flight=1)
                self.assertFalse(consumer.ack(earlier))
                self.assertTrue(consumer.ack(consumer.receive(60)))

    def test_the_manual(self):
        blocks = re.findall(r"^```python\n(.*?)^```", (ROOT / "docs/python.md").read_text(), re.MULTILINE | re.DOTALL)
        blocks = [block for block in blocks if "ca_file" not in block]  # this broker has no TLS
        script = "\n".join(blocks).replace("127.0.0.1:7188", self.broker.address).replace("range(1000)", "range(20)")
        script = script.replace("timeout=5", "timeout=0.2")
        script = script.replace("handle_order", "(lambda _: consumer.close())")
        self.assertEqual(len(blocks), 7)
        self.assertEqual(self.python(script.replace("seconds=5", "seconds=0.2")).wait(), 0)
        self.assertEqual(self.world.committed("orders"), 24)


class Subscribe(BrokerTest):
    """Client.subscribe and receive, as release 0.1.0 had them."""

    def test_receive_waits_through_an_outage(self):
        client = self.connect(patience=30)
        client.subscribe("t", "g")
        self.assertIsNone(client.receive(0.05))
        client.patience = 0.1
        self.broker.stop()
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            received = pool.submit(client.receive, 0.5)
            time.sleep(1)  # the outage outlasts both limits
            was_waiting = not received.done()
            self.broker.start()
            self.fill("a")
        self.assertTrue(was_waiting)
        self.assertEqual((received.result() or client.receive(60)).value, b"a")

    def test_errors_keep_their_released_types_and_are_not_final(self):
        lost = self.connect(self.world.closed_port(), patience=0)
        lost.subscribe("t", "g")
        for call in (lost.receive, lambda: lost.publish("t", b"")):
            self.assertRaises(ConnectionRefusedError, call)
        self.client.subscribe("later", "h")
        with self.assertRaisesRegex(mortarmq.Refused, "^0x0008 ") as refused:
            self.client.receive()
        self.assertEqual(refused.exception.code, 0x0008)
        self.client.create_topic("later", 1)
        partition, sequence = self.client.publish("later", b"a", key=b"k")
        message = self.client.receive(60)
        self.assertEqual((len(message), message[2:4], message[-2:]), (12, (partition, sequence), (b"k", b"a")))

    def test_close_counts_a_failure_only_during_an_exception_and_is_not_final(self):
        self.fill("a", "b")
        self.client.subscribe("t", "g")
        self.assertEqual(self.client.receive(60).value, b"a")
        self.client.close()
        with self.assertRaisesRegex(ValueError, "'a'"), contextlib.closing(self.client):
            int(self.client.receive(60).value)
        self.world.expect_group(dead_letters=1)
        self.assertEqual(self.client.receive(60).value, b"b")


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
