"""Real clients under a light, steady load. Each notes its longest pause: the time without a result, or that one record waited."""

import contextlib
import dataclasses
import os
import subprocess
import threading
import time
from collections.abc import Callable

import install_clients
from apache_cluster import ApacheCluster
from audit import Audit, record_id, value_of
from generated_cluster import GeneratedCluster
from relay import in_thread

TOPIC = "steady"
RECORD_INTERVAL_S = 0.1
DRIVERS = {"java": "java4", "librdkafka": "confluent_kafka", "franz-go": "franz_go"}


@dataclasses.dataclass(frozen=True)
class Client:
    library: str
    properties: str  # "default" or "generated"

    def __str__(self) -> str:
        return f"{self.library}-{self.properties}"


@dataclasses.dataclass
class Traffic:
    """What the applications of one run share. The times are by record."""

    cluster: GeneratedCluster | ApacheCluster
    audit: Audit
    has_begun: threading.Event = dataclasses.field(default_factory=threading.Event)
    sent_at: dict[int, float] = dataclasses.field(default_factory=dict)
    acknowledged_at: dict[int, float] = dataclasses.field(default_factory=dict)

    @property
    def mortarmq(self) -> GeneratedCluster:
        assert isinstance(self.cluster, GeneratedCluster)
        return self.cluster


class Application:
    role = ""

    def __init__(self, traffic: Traffic, client: Client) -> None:
        self.traffic, self.client, self.name = traffic, client, f"{client}.{self.role}"
        self.log = traffic.cluster.root / f"{self.name}.log"
        self.count, self.longest_pause_s = 0, 0.0
        self.measured_since = self.last_result_at = time.monotonic()
        self.latest_sent_at: dict[int, float] = {}  # of its results, by partition

    @property
    def reached(self) -> float:
        """On each partition, it has a result for a record that was sent at this time or later."""
        return min(self.latest_sent_at.copy().values(), default=0.0)

    def start(self, take: Callable[..., None], command: str, *arguments: str) -> None:
        cluster, library = self.traffic.cluster, self.client.library
        with self.log.open("w") as log:
            if library == "native":
                self.process = self.traffic.mortarmq.popen(command, TOPIC, *arguments, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)
            else:
                self.process = subprocess.Popen(
                    [*install_clients.DRIVER_COMMANDS[DRIVERS[library]](), command, cluster.bootstrap, TOPIC, *arguments,
                     *cluster.generated.client_settings(library, self.client.properties)],
                    stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, env=os.environ | cluster.generated.franz_go_login)
        self.results = in_thread(self.take_results, take)

    def take_results(self, take: Callable[..., None]) -> None:
        for line in self.process.stdout or ():
            if line.endswith(b"\n"):
                take(*line.split())

    def begin_measuring(self) -> None:
        self.measured_since, self.longest_pause_s = time.monotonic(), 0.0

    def note_pause(self, waiting_since: float) -> None:
        began_at = max(min(waiting_since, self.last_result_at), self.measured_since)
        self.longest_pause_s = max(self.longest_pause_s, time.monotonic() - began_at)

    def note_result(self, partition: int, waiting_since: float, sent_at: float) -> None:
        self.note_pause(waiting_since)
        self.count += 1
        self.last_result_at = time.monotonic()
        self.latest_sent_at[partition] = max(self.latest_sent_at.get(partition, 0.0), sent_at)

    def is_running(self) -> bool:
        return bool(self.results.is_alive())

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()
        self.results.join()


class Producer(Application):
    role = "producer"

    def __init__(self, traffic: Traffic, client: Client, index: int) -> None:
        super().__init__(traffic, client)
        self.index, self.sent, self.stopping = index, 0, threading.Event()
        if client.library == "native":
            self.start(self.take_native, "produce", "--ack-log", "/dev/stdout")
        else:
            # The others are idempotent by default.
            self.start(self.take_kafka, "produce", *["enable.idempotence=true"] * (client.library == "librdkafka"))
        in_thread(self.feed)

    def feed(self) -> None:
        assert self.process.stdin
        with contextlib.suppress(BrokenPipeError), self.process.stdin as lines:
            while not self.stopping.wait(RECORD_INTERVAL_S):
                record = record_id(self.index, self.sent)
                self.traffic.sent_at[record] = time.monotonic()
                self.sent += 1
                lines.write(value_of(record) + b"\n")
                lines.flush()
                self.traffic.has_begun.wait()

    def take(self, partition: int, offset: int, record: int) -> None:
        self.traffic.acknowledged_at[record] = time.monotonic()
        self.traffic.audit.place(partition, offset, record)
        self.note_result(partition, self.traffic.sent_at[record], self.traffic.sent_at[record])

    def take_native(self, partition: bytes, sequence: bytes, line_number: bytes, *_: bytes) -> None:
        self.take(int(partition), int(sequence) - 1, record_id(self.index, int(line_number) - 1))

    def take_kafka(self, _: bytes, partition: bytes, offset: bytes, value: bytes) -> None:
        self.take(int(partition), int(offset), int(value.partition(b":")[0]))


class Consumer(Application):
    """It reads the records of all producers, in a group of its own."""

    role = "consumer"

    def __init__(self, traffic: Traffic, client: Client) -> None:
        super().__init__(traffic, client)
        if client.library == "native":
            self.start(self.take, "consume", "--format", r"record %p %o %v\n", "--group", str(client))
        else:
            self.start(self.take, "consume", str(client))

    def take(self, _: bytes, partition: bytes, offset: bytes, value: bytes) -> None:
        audit = self.traffic.audit
        is_new = int(offset) >= audit.positions[self.name].get(int(partition), 0)
        audit.read(self.name, int(partition), int(offset), value)
        if is_new:
            record = int(value.partition(b":")[0])
            self.note_result(int(partition), self.traffic.acknowledged_at.get(record, time.monotonic()), self.traffic.sent_at[record])


class Copier(Application):
    """It copies the records to a topic of its own, in transactions with their offsets."""

    role = "transactions"

    def __init__(self, traffic: Traffic, client: Client) -> None:
        super().__init__(traffic, client)
        self.output = f"{client}-copy"
        traffic.cluster.create_topic(self.output, 1)
        self.start(lambda _: self.note_result(0, time.monotonic(), time.monotonic()), "transform", self.output)

    def copied_records(self) -> list[int]:
        return [int(line.partition(":")[0]) for line in self.traffic.mortarmq.cli("consume", self.output).splitlines()]
