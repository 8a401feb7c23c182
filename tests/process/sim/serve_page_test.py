#!/usr/bin/env python3
"""What the timeline of `sim serve` points at, in Chromium. usage: serve_page_test.py SIM"""

import contextlib
import json
import socket
import struct
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/process/lib"), str(ROOT / "tools/python")]
from chromium import Chromium
from declare_manage import CONNECT, request
from local_cluster import wait_until
from mortarmq import Client

SIM = Path(sys.argv.pop(1)).resolve()
PUB, ANY_PARTITION, FIRST_TOPIC_ID = 3, 0xFFFF, 1
MARKUP = "<img/src=x"


def sized(data):
    return struct.pack(">H", len(data)) + data


class Timeline(unittest.TestCase):
    def setUp(self):
        self.directory = self.enterContext(tempfile.TemporaryDirectory())
        command = [SIM, "serve", "--seed", "1", "--nodes", "1", "--nemesis", "none", "--port", "0", "--kafka-port", "0"]
        self.server = self.enterContext(subprocess.Popen(command, cwd=self.directory, stdout=subprocess.PIPE, text=True))
        self.addCleanup(self.server.kill)
        self.address, self.kafka, self.token = (self.server.stdout.readline().strip().split("=")[1] for _ in range(3))

    def publish_without_id(self, partition, value, *, waits):
        host, port = self.address.split(":")
        with socket.create_connection((host, int(port)), timeout=60) as connection, connection.makefile("rwb") as stream:
            request(stream, CONNECT, struct.pack(">BH", 1, 0) + sized(self.token.encode()) + bytes(4))
            payload = struct.pack(">HH20xI", FIRST_TOPIC_ID, partition, len(value)) + value
            if waits:
                request(stream, PUB, payload)
            else:
                # The request leaves together with the end of the connection.
                connection.send(struct.pack(">IB", 1 + len(payload), PUB) + payload, socket.MSG_MORE)

    def produce_compressed(self, letters, acks):
        settings = "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "sasl.username=test", f"sasl.password={self.token}", f"acks={acks}"
        subprocess.run(["kcat", "-P", "-b", self.kafka, "-t", "events", "-z", "gzip", *(f"-X{each}" for each in settings)],
                       input="".join(letter * 500 + "\n" for letter in letters), text=True, check=True, timeout=120)

    def test_unacknowledged_records_and_redeliveries(self):
        with Client(self.address, self.token) as client:
            client.create_topic(MARKUP, 2)
            client.create_topic("events", 1)
            self.publish_without_id(1, b"twice", waits=False)
            with client.consume(MARKUP, group=MARKUP) as consumer:
                consumer.nack(consumer.receive(timeout=60))
                consumer.ack(consumer.receive(timeout=60))
            self.publish_without_id(1, b"twice", waits=True)
            for _ in range(4):
                self.publish_without_id(ANY_PARTITION, b"acknowledged", waits=True)
            self.produce_compressed("ab", acks=-1)
            self.produce_compressed("cde", acks=0)
            wait_until(lambda: client.describe_topic("events").partitions[0].last_sequence == 5, "the records")
        self.server.terminate()
        report = self.server.communicate(timeout=300)[0]
        self.assertEqual(self.server.returncode, 0, report)

        # A commit whose broker was killed, as a run with faults records it.
        planted = [{"event": "message", "id": 10**6, "message": "Kafka OffsetCommit", "from": "clients", "to": "broker", "sent_us": 1000},
                   {"event": "fault", "at_us": 2000, "until_us": 3000, "node": "broker", "what": "kill"}]
        file = Path(self.directory) / "serve.html"
        first_event = '{"event":"node"'
        file.write_text(file.read_text().replace(first_event, "\n".join([*map(json.dumps, planted), first_event]), 1))

        page = self.enterContext(contextlib.closing(Chromium()))
        page.open(file.as_uri())
        page.wait("document.readyState === 'complete' && document.documentElement.dataset.ready")
        self.assertIn("4 records stored without an acknowledgement, 1 message delivered more than once", page.texts("h1")[0])
        self.assertEqual([text.split(" s", 1)[1] for text in page.texts("#unacknowledged li")], [
            f"{MARKUP}, partition 1, sequence 1; 1 stored again with the same key and value, from partition 1, sequence 2",
            "events, partition 0, offsets 2 to 4"])
        self.assertRegex(page.texts("#followed")[0], "sends PUB.*after the client has left.*commits the duplicate")
        for item, step in (("#unacknowledged li:last-child", "sends Kafka Produce to broker, which never responds"),
                           ("#redelivered li", "attempt 2"), ("#lost-commits li", "Fault: kill")):
            page.evaluate(f"document.querySelector('{item}').click()")
            self.assertIn(step, page.texts("#followed")[0])
            self.assertTrue(page.evaluate("view.from < path.finding.at && path.finding.at < view.from + view.span"), item)
        self.assertEqual(page.evaluate("[document.documentElement.dataset.error ?? '', document.images.length]"), ["", 0])


if __name__ == "__main__":
    unittest.main()
