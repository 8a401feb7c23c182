"""Producers that send as fast as their client lets them, and consumers. Each is a process of a real client."""

import contextlib
import os
import re
import subprocess
import sys
import threading
import time
from pathlib import Path

import install_clients
from audit import record_id, value_of
from relay import in_thread

LINES_PER_WRITE = 64
# 40 MB with the keys. librdkafka would queue more than the links carry before its own five minutes for a record are over.
UNACKNOWLEDGED_MAX = 10_000
# The driver of each Kafka client, and the settings of its producer.
KAFKA_CLIENTS = {
    "librdkafka": ("confluent_kafka", []),
    "librdkafka-lz4": ("confluent_kafka", ["compression.type=lz4"]),
    "librdkafka-zstd": ("confluent_kafka", ["compression.type=zstd"]),
    # librdkafka sends one partition in a request, in an almost random order. At this producer's share of the links, a few of its 64
    # wait for over five minutes, also with Apache Kafka. Without that deadline, nothing excuses a failed or doubled record.
    "librdkafka-idempotent": ("confluent_kafka", ["enable.idempotence=true", "message.timeout.ms=0"]),
    "franz-go": ("franz_go", []),
}


class Application:
    def __init__(self, name, cluster, audit):
        self.name, self.cluster, self.audit = name, cluster, audit
        self.log = cluster.root / f"{name}.log"
        self.count, self.longest_pause_s, self.pause_ended_at = 0, 0, 0
        self.last_result_at = time.time()

    def start(self, client, native_arguments, kafka_arguments):
        with self.log.open("w") as log:
            pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE, "stderr": log}
            if client == "native":
                self.process = self.cluster.popen(*native_arguments, **pipes)
            else:
                self.process = subprocess.Popen([*install_clients.DRIVER_COMMANDS[KAFKA_CLIENTS[client][0]](), *kafka_arguments], **pipes)
        self.results = in_thread(self.take_results, self.take_native if client == "native" else self.take_kafka)

    def take_results(self, take):
        for line in self.process.stdout:
            if not line.endswith(b"\n"):
                break
            take(*line.split())
            self.count += 1
            now = time.time()
            if now - self.last_result_at > self.longest_pause_s:
                self.longest_pause_s, self.pause_ended_at = now - self.last_result_at, now
            self.last_result_at = now

    def is_running(self):
        return self.results.is_alive()

    def kill(self):
        self.process.kill()
        self.process.wait()
        self.results.join()


class Producer(Application):
    def __init__(self, cluster, topic, audit, client, index):
        super().__init__(f"{topic}.producer{index}.{client}", cluster, audit)
        self.index, self.sent, self.stopping = index, 0, threading.Event()
        self.is_idempotent = client in ("native", "franz-go", "librdkafka-idempotent")
        settings = KAFKA_CLIENTS[client][1] if client in KAFKA_CLIENTS else []
        self.start(client, ["produce", topic, "--ack-log", "/dev/stdout"], ["produce", cluster.bootstrap, topic, *settings])
        in_thread(self.feed)

    def feed(self):
        with contextlib.suppress(BrokenPipeError), self.process.stdin as lines:
            while not self.stopping.is_set():
                if self.sent - self.count >= UNACKNOWLEDGED_MAX:
                    self.stopping.wait(0.05)
                    continue
                numbers = range(self.sent, self.sent + LINES_PER_WRITE)
                self.sent += LINES_PER_WRITE
                lines.write(b"".join(value_of(record_id(self.index, number)) + b"\n" for number in numbers))

    def take_native(self, partition, sequence, line_number, *_):
        self.audit.place(int(partition), int(sequence) - 1, record_id(self.index, int(line_number) - 1))

    def take_kafka(self, _, partition, offset, value):
        self.audit.place(int(partition), int(offset), int(value.partition(b":")[0]))

    def abandoned_requests(self):
        """When librdkafka lost a connection that was up, or gave up requests at its own deadline."""
        moments = re.findall(r"^%\d\|([\d.]+)\|(?:REQTMOUT\||FAIL\|.*in state UP)", self.log.read_text(), re.MULTILINE)
        return list(map(float, moments))


class Transactor(Application):
    def __init__(self, cluster, topic, audit):
        super().__init__(f"{topic}.transactions.librdkafka", cluster, audit)
        self.stopping = threading.Event()
        library = install_clients.python_path("confluent-kafka", install_clients.CONFLUENT_KAFKA_VERSION)
        with self.log.open("w") as log:
            self.process = subprocess.Popen([sys.executable, "-B", Path(__file__).with_name("transactor.py"), cluster.bootstrap, topic],
                                            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                            env=os.environ | {"PYTHONPATH": str(library)})
        self.results = in_thread(self.take_results, lambda number: audit.commit(int(number)))
        in_thread(lambda: self.stopping.wait() and self.process.stdin.close())


class Consumer(Application):
    def __init__(self, cluster, topic, audit, client):
        super().__init__(f"{topic}.consumer.{client}", cluster, audit)
        group = f"{topic}-{client}"
        self.start(client, ["consume", topic, "--format", r"%p %s %U %v\n", "--group", group], ["consume", cluster.bootstrap, topic, group])

    def take_native(self, partition, sequence, stored_ms, value):
        self.audit.read(self.name, int(partition), int(sequence) - 1, value, int(stored_ms))

    def take_kafka(self, _, partition, offset, value):
        self.audit.read(self.name, int(partition), int(offset), value)
