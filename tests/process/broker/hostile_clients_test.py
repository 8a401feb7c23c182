"""Clients that send anything, or nothing, or read nothing. Each gets its code, costs bounded memory, and holds up nobody else.

usage: hostile_clients_test.py BIN FIXED_MIB [TEST...]
FIXED_MIB is how much the broker's memory may grow beyond its budget for unfinished frames.
"""
# covers contract S1, S3, S4, S5, R1. The 30 s of SLOW_CONSUMER and the 45 s of keepalive run on simulated time in Session's unit tests.

import concurrent.futures
import contextlib
import itertools
import math
import multiprocessing
import random
import resource
import select
import statistics
import sys
import threading
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import BrokerCase, check_speed
from local_broker import wait_until
from raw_client import FRAME_MAX, MIB, PING, VALUE_MAX, Member, Op, RawClient, announced, checked, connect, declare, frame, pub, pull, sub

FIXED_BYTES = int(sys.argv.pop(1)) * MIB
GROWTH_MAX = 256 * MIB + FIXED_BYTES

# These are valid, and with PING they cover each op that a client may send.
VALID = [
    connect(token=b"token"), declare("topic"), pub(1, b"value", key=b"key"), sub("group", 0), frame(Op.ACK, bytes(32)),
    frame(Op.NACK, bytes(33)), frame(Op.ERR, b"\0\3\0\0\4text"), pull(Member(0, 0, 0, 0, ()), 0, owners=(1, 2)),
    frame(Op.HEARTBEAT, bytes(19)), frame(Op.CONTROL_ACK, bytes(28)), frame(Op.CREDIT, bytes(25)),
]
# Each case has the bytes, whether CONNECT precedes them, and the code.
WRONG = [
    *((announced(length), True, "BAD_LENGTH") for length in (0, FRAME_MAX + 1, 0xFFFFFFFF)),
    *((data, False, "BAD_LENGTH") for data in (announced(0), announced(8 * 1024 + 1), b"GET / HTTP/1.1\r\n\r\n")),
    *((frame(op), connects, "UNKNOWN_OP") for op in (0x00, 0x10, 0x7F, 0x80, 0xFE, 0xFF) for connects in (True, False)),
    *((data, True, "MALFORMED_PAYLOAD") for data in (connect(), frame(Op.OK), frame(Op.MSG), frame(Op.NOTICE), frame(Op.PING, b"x"))),
    (connect(version=3), False, "UNSUPPORTED_VERSION"),
    (connect(token=b"guess"), False, "AUTH_FAILED"),
    *((data, False, "NOT_AUTHENTICATED") for data in VALID if data[4] not in (Op.CONNECT, Op.ERR)),
]
# Every payload is cut at every place, under a length that says so.
TRUNCATED = [(frame(data[4], data[5:end]), data[4] != Op.CONNECT, "MALFORMED_PAYLOAD") for data in VALID for end in range(5, len(data))]


def noise(topic, count):
    return (pub(topic, b"noise") + PING) * count


def idle_count():
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
    return min(2500, most - 200)


class HostileClients(BrokerCase):
    def expect_refusals(self, cases):
        self.start()
        for data, connects, code in cases:
            with self.subTest(data=data, connects=connects), RawClient(self.broker.client, connects) as client:
                # The op is known as soon as it was read (contract S1).
                self.assertEqual(client.expect(data, code).op, 0 if code == "BAD_LENGTH" else data[4])
                client.expect_closed(20)
        self.broker.finish()

    def test_get_the_code_of_what_they_did(self):
        self.expect_refusals(WRONG)

    def test_get_0003_for_each_payload_cut_anywhere(self):
        self.assertGreater(len(TRUNCATED), 250)
        self.expect_refusals(TRUNCATED)

    def test_may_publish_up_to_the_limits_and_not_beyond(self):
        client, topic = self.start_with_topic("heavy")
        key, value = b"k" * 255, b"v" * VALUE_MAX
        client.expect(pub(topic, value, key=key))
        client.expect(pub(topic, value + b"v"), "MALFORMED_PAYLOAD")
        client.expect_closed(10)
        consumer = self.client()
        (message,) = consumer.fetch(consumer.subscribe("all", topic, 1, 2, 64 * MIB), 1)
        self.assertTrue(message.key == key and message.value == value)
        self.broker.terminate()

    def test_cannot_fill_the_memory_with_unfinished_frames(self):
        """They send 320 MiB of frames that never end. The node takes 256 MiB, and refuses the rest."""
        self.start()
        self.client()
        limit = self.broker.resident_bytes() + GROWTH_MAX
        unfinished, clients = announced(FRAME_MAX, b"\x55" * (1 + 8 * MIB)), []
        for _ in range(40):
            clients.append(self.client())
            clients[-1].send(unfinished)
            self.assertLessEqual(self.broker.resident_bytes(), limit)
        good = self.client()
        good.expect(pub(good.create_topic("orders")))
        refusals = [checked(answer, "QUOTA_EXCEEDED") for client in clients if (answer := client.answer(0)).op is not None]
        self.assertIn(len(refusals), range(1, 20))
        for client in clients:
            client.socket.close()
        # All of the budget is free again.
        later = self.client()
        later.expect(pub(later.create_topic("orders"), b"v" * VALUE_MAX))
        self.broker.finish()

    def test_cannot_fill_the_memory_with_answers_that_they_do_not_read(self):
        good, topic = self.start_with_topic("noise")
        frames, limit = noise(topic, 512), self.broker.resident_bytes() + GROWTH_MAX
        offsets = {self.client().socket: 0 for _ in range(6)}
        deadline = time.monotonic() + 5
        while time.monotonic() < deadline:
            # A connection that the broker has closed counts as writable, and then fails the send.
            for deaf in select.select([], list(offsets), [], 0.01)[1]:
                offsets[deaf] = (offsets[deaf] + deaf.send(frames[offsets[deaf]:])) % len(frames)
            self.assertLessEqual(self.broker.resident_bytes(), limit)
        good.expect(pub(topic))
        self.broker.expect_healthy()

    def test_that_idle_by_the_thousand_are_ended_by_their_deadlines(self):
        """Those that never finish what they began are gone after 10 s. Until then they cost next to nothing."""
        self.start()
        count = idle_count()
        self.assertGreaterEqual(count, 500, "the limit of open files is too low for this test")
        limit, began = self.broker.resident_bytes() + FIXED_BYTES, time.monotonic()
        silent, half = [], []
        while len(silent) + len(half) < count:
            silent.append(self.client(connects=False))
            if len(silent) % 5 == 0:
                half.append(self.client())
                half[-1].send(declare("topic")[:9])
        good = self.client()
        topic = good.create_topic("orders")
        for _ in range(50):
            good.expect(pub(topic))
        self.assertLessEqual(self.broker.resident_bytes(), limit)

        all_there = time.monotonic()
        silent[0].expect_answer("AUTH_TIMEOUT")
        self.assertGreaterEqual(time.monotonic() - began, 9.5)
        silent[-1].expect_answer("AUTH_TIMEOUT")
        half[0].expect_closed(20)
        half[-1].expect_closed(20)
        check_speed(time.monotonic() - all_there <= 20)
        good.expect(pub(topic))
        self.broker.expect_healthy()


def publish(client, topic, answered, stopping):
    sent = 0
    while not stopping.value or answered.value < sent:
        while not stopping.value and sent - answered.value < 16:
            sent += 1
            client.send(pub(topic, b"g" * 256, 1, sent))
        if answered.value < sent:
            client.expect_answer()
            answered.value += 1


def consume(client, member, settled, stopping):
    while not stopping.value:
        messages = client.fetch(member, 64, 500)
        for expected, message in enumerate(messages, settled.value + 1):
            assert message.sequence == expected, "a message is missing, or came twice"
        client.settle(messages)
        settled.value += len(messages)


class HostileLoad(BrokerCase):
    """The machine is shared, so each attack is measured five times, between two measurements without it, and the median counts."""

    WINDOW_SECONDS = 1.1  # Each attack acts at least once in it.

    def setUp(self):
        """The good clients have processes of their own, so that they do not share the interpreter's lock with the attack."""
        super().setUp()
        publisher, topic = self.start_with_topic("good")
        consumer, forking = self.client(), multiprocessing.get_context("fork")
        self.counts, self.stopping = [forking.RawValue("Q"), forking.RawValue("Q")], forking.RawValue("B")
        self.good = [forking.Process(target=publish, args=(publisher, topic, self.counts[0], self.stopping)),
                     forking.Process(target=consume, args=(consumer, consumer.subscribe("good", topic), self.counts[1], self.stopping))]
        for process in self.good:
            process.start()
            self.addCleanup(process.join)
            self.addCleanup(process.kill)
        wait_until(lambda: all(count.value > 100 for count in self.counts), "the good clients", 20)
        self.acted_count = 0

    def measure(self):
        """Returns how many messages are published and consumed in a second."""
        began, before = time.monotonic(), [count.value for count in self.counts]
        time.sleep(self.WINDOW_SECONDS)
        return [(count.value - earlier) / (time.monotonic() - began) for count, earlier in zip(self.counts, before, strict=True)]

    def run_attack(self, attack, stopping):
        with contextlib.ExitStack() as stack:
            for pause in attack(lambda connects=True: stack.enter_context(RawClient(self.broker.client, connects))):
                self.acted_count += 1
                if stopping.wait(pause):
                    return

    def measure_under(self, attack, limit):
        """Returns None if the attack did nothing in the window."""
        stopping, self.acted_count = threading.Event(), 0
        with concurrent.futures.ThreadPoolExecutor(1) as pool:
            attacker = pool.submit(self.run_attack, attack, stopping)
            try:
                acted_before = wait_until(lambda: self.acted_count, "the attack", 20)
                rates = self.measure()
                self.assertLessEqual(self.broker.resident_bytes(), limit)
                return rates if self.acted_count > acted_before else None
            finally:
                stopping.set()
                attacker.result()

    def expect_unimpressed(self, attack):
        """`attack` gets a function that opens connections. After each thing that it does, it yields the seconds until the next."""
        limit, shares, before = self.broker.resident_bytes() + GROWTH_MAX, [], self.measure()
        for _ in range(10):
            during, after = self.measure_under(attack, limit), self.measure()
            rounded = ([round(rate) for rate in rates or ()] for rates in (before, during, after))
            print("published and consumed in a second, before, during and after:", *rounded)
            self.assertEqual([process.exitcode for process in self.good], [None, None])
            if during:
                shares.append(min(2 * rate / (first + last or math.nan) for first, rate, last in zip(before, during, after, strict=True)))
            if len(shares) == 5:
                break
            before = after
        self.assertEqual(len(shares), 5, "the attack did not act")
        check_speed(statistics.median(shares) >= 0.5)
        self.stopping.value = True
        for process in self.good:
            process.join()
            self.assertEqual(process.exitcode, 0)
        self.broker.finish()

    def test_of_random_bytes(self):
        def attack(_):
            while True:
                with RawClient(self.broker.client, connects=dice.random() < 0.5) as client:
                    data = dice.randbytes(dice.randrange(4096))
                    client.send(frame(Op.PING, data) if dice.random() < 0.5 else data)  # Half of them follow a length that fits.
                    client.answer(0.005)
                yield 0.001

        dice = random.Random(7)
        self.expect_unimpressed(attack)

    def test_of_frames_that_are_wrong(self):
        def attack(_):
            # A refused token is answered late, on purpose.
            for data, connects, code in itertools.cycle(case for case in WRONG + TRUNCATED if case[2] != "AUTH_FAILED"):
                with RawClient(self.broker.client, connects) as client:
                    client.expect(data, code)
                yield 0.001

        self.expect_unimpressed(attack)

    def test_of_the_largest_frames(self):
        def attack(_):
            while True:
                heavy.expect(largest)
                yield self.WINDOW_SECONDS / 3  # Writing as much as possible would measure the disk.

        heavy = self.client()
        largest = pub(heavy.create_topic("heavy"), b"v" * VALUE_MAX)
        for _ in range(100):
            self.client().send(announced(FRAME_MAX, b"\3"))
        self.expect_unimpressed(attack)

    def test_of_thousands_of_idle_connections(self):
        def attack(open_client):
            for number in range(1, idle_count() + 1):
                client = open_client(connects=False)
                if number % 2 == 0:
                    client.send(announced(9, b"\1"))
                if number % 16 == 0:
                    yield 0.001
            yield from itertools.repeat(0.001)

        self.expect_unimpressed(attack)

    def test_of_consumers_that_stop_reading(self):
        def attack(open_client):
            for number in range(8):
                deaf = open_client()
                deaf.send(pull(deaf.subscribe(f"deaf{number}", topic, 1, 65535, 512 * MIB), 0, 5000))
            yield from itertools.repeat(0.001)

        publisher = self.client()
        topic = publisher.create_topic("backlog")
        for _ in range(48):
            publisher.expect(pub(topic, b"v" * MIB))
        self.expect_unimpressed(attack)

    def test_of_publishers_that_read_no_answer(self):
        def attack(open_client):
            clients = [open_client() for _ in range(4)]
            while True:
                for deaf in clients:
                    deaf.send(frames, 0.1)
                yield 0.05  # The broker serves this rate with ease, so the load is not the attack.

        frames = noise(self.client().create_topic("noise"), 16)
        self.expect_unimpressed(attack)


if __name__ == "__main__":
    unittest.main()
