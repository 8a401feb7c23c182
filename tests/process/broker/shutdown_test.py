"""SIGTERM under load: what was answered OK is there afterwards, and the next start has next to nothing to read.

usage: shutdown_test.py BIN [TEST...]
"""
# covers contract 8 (SIGTERM), R1, DUR

import concurrent.futures
import fcntl
import signal
import sys
import termios
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import BrokerCase, check_speed
from local_broker import wait_until
from raw_client import MIB, pub, pull

OUTSTANDING_MAX = 64


def value_of(producer, seq):
    return f"{producer}:{seq}:".encode().ljust(2048, b"x")


class Producer:
    def __init__(self, number):
        self.number, self.sent_count, self.ok_count, self.refused_count = number, 0, 0, 0

    def run(self, client, topic):
        """Publishes with a full pipeline until the connection ends."""
        while True:
            while self.sent_count - self.ok_count - self.refused_count < OUTSTANDING_MAX:
                if not client.send(pub(topic, value_of(self.number, self.sent_count + 1), self.number, self.sent_count + 1)):
                    break
                self.sent_count += 1
            match client.answer().code:
                case "CONNECTION_CLOSED":
                    return
                case "OK":
                    assert not self.refused_count, "an OK follows a refusal, so the order is broken"
                    self.ok_count += 1
                case code:
                    assert code != "TIMED_OUT", "a PUB was never answered"
                    self.refused_count += 1


class Shutdown(BrokerCase):
    def terminate_within(self, seconds):
        asked = time.monotonic()
        self.broker.terminate()
        check_speed(time.monotonic() - asked < seconds)

    def test_answers_pubs_in_flight_and_keeps_what_it_acknowledged(self):
        pool = self.enterContext(concurrent.futures.ThreadPoolExecutor(3))
        _, topic = self.start_with_topic()
        producers = [Producer(number) for number in (1, 2, 3)]
        runs = [pool.submit(producer.run, self.client(), topic) for producer in producers]
        wait_until(lambda: all(producer.ok_count > 4 * OUTSTANDING_MAX for producer in producers), "the producers", 20)
        self.terminate_within(15)
        for run in runs:
            run.result()

        # A start without any data reads only the program's own files.
        bare_bytes = self.start(self.root / "empty").counter("io", "rchar")
        self.broker.terminate()
        self.assertIn(self.start().counter("io", "rchar") - bare_bytes, range(256 << 10))

        client, seen = self.client(), {producer.number: [] for producer in producers}
        member = client.subscribe("check", topic, 1, 1024, 16 * MIB)
        while messages := client.fetch(member, 512, 0):
            for message in messages:
                self.assertEqual(message.value, value_of(message.producer, message.producer_seq))
                seen[message.producer].append(message.producer_seq)
            client.settle(messages)
        for producer in producers:
            seqs = seen[producer.number]
            self.assertEqual(seqs, list(range(1, len(seqs) + 1)))
            self.assertIn(len(seqs), range(producer.ok_count, producer.sent_count + 1))
        self.broker.finish()

    def test_waits_for_no_client_that_reads_nothing(self):
        def unread_bytes():
            return int.from_bytes(fcntl.ioctl(deaf.socket, termios.FIONREAD, bytes(4)), sys.byteorder)

        client, topic = self.start_with_topic()
        for _ in range(24):
            client.expect(pub(topic, b"x" * MIB))
        deaf = self.client()
        deaf.send(pull(deaf.subscribe("deaf", topic, 1, 65535, 512 * MIB), 0, 5000))
        wait_until(lambda: unread_bytes() > 64 * 1024, "messages that nobody takes", 20)
        self.terminate_within(12)

    def test_a_second_signal_changes_nothing(self):
        self.start()
        self.broker.process.send_signal(signal.SIGINT)
        self.broker.process.send_signal(signal.SIGTERM)
        self.broker.terminate()


if __name__ == "__main__":
    unittest.main()
