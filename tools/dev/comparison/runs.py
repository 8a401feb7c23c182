"""Measures one case on a running cluster, or the bare disk."""
import dataclasses
import json
import re
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from . import counters, install
from .clusters import NODES, Cluster, Peer, http_get
from .commands import call
from .exactly_once import ExactlyOnce
from .java_tools import JavaTools, Report
from .kcat import Kcat
from .meter import Figures, Meter
from .shapes import SHAPES, STREAMS_ACTIONS, Case
from .share_groups import ShareGroups

# The most that any of the brokers stores with a message.
RECORD_OVERHEAD_BYTES = 100
BACKLOG_PER_SECOND = 50_000
FILL_SECONDS_MAX = 3600
UPDATED_KEY_COUNT, RESTORED_KEY_COUNT_MAX = 10_000, 1_000_000
# A load of another shape makes the JVM compile again.
JVM_WARM_UP_FACTOR = 3


@dataclasses.dataclass
class Runner:
    bench: Path
    folder: Path
    seconds: float
    warm_up_seconds: float
    jvm_warm_up_seconds: float
    disk_bytes_max: int
    readers: list[str]
    read_seconds: float
    read_shapes: list[str]
    topic_count: int = 0

    def probe_disk(self) -> Figures:
        # The probe cannot remove its own files if it is killed.
        with tempfile.TemporaryDirectory(prefix="compare-", dir=self.folder) as scratch:
            text = call(self.bench, "probe", "--probe", NODES, "--folder", scratch, "--duration", duration(min(self.seconds, 5)), "--json")
        return latencies(json.loads(text)["measured"][0])

    def warm_up_jvm(self, peer: Peer, cluster: Cluster, cases: list[Case]) -> None:
        """The JVM compiles what it has run often, so small requests and fetches get most of the time."""
        for name, share in ("deep", 0.1), ("latency", 0.4), ("16x16", 0.3), ("1x1", 0.2):
            topic = Topic(self, peer, cluster, Case(SHAPES[name], 16))
            topic.generate(topic.case.shape.action, share * self.jvm_warm_up_seconds, topic.count_max)
            topic.release()
        # Idempotence, each codec and TLS have code of their own.
        for shape in dict.fromkeys(case.shape for case in cases if case.shape.codec):
            topic = Topic(self, peer, cluster, Case(shape, 16))
            self.prepare_events(topic)()
            topic.release()
        if any(case.shape.is_transactional for case in cases):
            topic = Topic(self, peer, cluster, Case(SHAPES["transactions-16"], 4))
            topic.create()
            topic.exactly_once().transact(0, self.jvm_warm_up_seconds)
            topic.release()
        if any(case.shape.action == "share" for case in cases):
            topic = Topic(self, peer, cluster, Case(SHAPES["share-16"], 1))
            dataclasses.replace(self, warm_up_seconds=self.jvm_warm_up_seconds / JVM_WARM_UP_FACTOR).prepare_share(topic)()
            topic.release()

    def prepare(self, topic: Topic) -> Callable[[], Report]:
        """Warms the cluster up, or writes the backlog. Returns the run to measure."""
        action = topic.case.shape.action
        first: Figures = {}
        if action == "consume":
            backlog = min(topic.count_max, max(round(BACKLOG_PER_SECOND * self.seconds), 1))
            count = topic.generate("publish", FILL_SECONDS_MAX, backlog)["acknowledged"]
        else:
            seconds = self.warm_up_seconds * (JVM_WARM_UP_FACTOR if topic.peer.protocol == "kafka" else 1)
            warm_up = topic.add(topic.generate(action, seconds, topic.count_max // 4))
            count = topic.count_max - topic.count
            if action == "latency":
                first = {"first_p99_ms": latencies(warm_up["measured"][-1])["p99_ms"]}
        return lambda: topic.generate(action, self.seconds, count) | {"count_max": count, "figures": first}

    def prepare_events(self, topic: Topic) -> Callable[[], Report]:
        shape = topic.case.shape
        kcat = Kcat(topic.cluster, topic.name, shape)
        topic.create()
        # A live consumer starts at the beginning, and should find next to nothing there.
        warm_up_count = 100 * topic.case.partitions if shape.is_live else round(shape.client_per_second * self.warm_up_seconds)
        topic.add(kcat.produce(min(warm_up_count, topic.count_max // 4), topic.count))
        count_max = topic.count_max - topic.count
        count = min(round(shape.client_per_second * self.seconds), count_max)
        kcat.input_file(count)
        return lambda: kcat.produce(count, topic.count) | {"count_max": count_max}

    def prepare_java(self, topic: Topic) -> Callable[[], Report]:
        shape = topic.case.shape
        tools = topic.java_tools()
        topic.create()
        if shape.action == "tail":
            return lambda: tools.follow_tail(self.warm_up_seconds * JVM_WARM_UP_FACTOR, self.seconds) | {"count_max": topic.count_max}
        seconds = self.warm_up_seconds + self.seconds
        count = max(min(topic.count_max, round(shape.client_per_second * seconds)), 2)
        warm_up_count = max(int(count * self.warm_up_seconds / seconds), 1)
        if shape.action != "consume":
            return lambda: tools.produce(count, warm_up_count) | {"count_max": topic.count_max}
        topic.add(tools.produce(count, warm_up_count))
        return lambda: tools.consume(topic.count)

    def prepare_exactly_once(self, topic: Topic) -> Callable[[], Report]:
        shape, client = topic.case.shape, topic.exactly_once()
        topic.create()
        if shape.action == "transact":
            return lambda: client.transact(self.warm_up_seconds * JVM_WARM_UP_FACTOR, self.seconds) | {"count_max": topic.count_max}
        is_restore = shape.action == "restore"
        # The changelog and the output are as large as the input.
        count = min(round(shape.client_per_second * self.seconds), topic.count_max // 3, RESTORED_KEY_COUNT_MAX if is_restore else topic.count_max)
        client.streams("fill", count, count if is_restore else UPDATED_KEY_COUNT, shape.size)
        topic.count += count
        if not is_restore:
            return lambda: client.process(topic.count)
        client.process(topic.count)
        return lambda: client.restore(count)

    def prepare_share(self, topic: Topic) -> Callable[[], Report]:
        shape = topic.case.shape
        client = ShareGroups(topic.cluster, topic.name, shape)
        topic.create()
        count = min(max(round(shape.client_per_second * self.seconds), 1), topic.count_max)
        if not shape.is_live:
            client.fill(count)
        topic.count += count
        if shape.job_ms:
            # One pass, which takes at least as long as a run.
            return lambda: client.drain(count, 0, self.seconds)
        return lambda: client.drain(count, self.warm_up_seconds * JVM_WARM_UP_FACTOR, self.seconds)

    def measure(self, peer: Peer, cluster: Cluster, case: Case) -> Figures:
        topic = Topic(self, peer, cluster, case)
        run = (self.prepare_share if case.shape.action == "share"
               else self.prepare_exactly_once if case.shape.is_transactional else self.prepare_events if case.shape.codec
               else self.prepare_java if case.shape.uses_kafka_client else self.prepare)(topic)
        written_before = counters.written_bytes(self.folder)
        client_before = counters.ended_children_cpu_seconds()
        meter = Meter(cluster)
        report = topic.add(run())
        messages = max(report["acknowledged"], report["delivered"], 1)
        figures = meter.figures(messages)
        figures |= report.get("figures", {}) | {
            "per_second": report["per_second"], "seconds": report["elapsed_ms"] / 1000, "resent": report["resent"],
            "abandoned": report["abandoned"], "client_cpu_us": 1e6 * (counters.ended_children_cpu_seconds() - client_before) / messages}
        written_after = counters.written_bytes(self.folder)
        if report["acknowledged"]:
            figures |= {"reached_disk_limit": report["acknowledged"] >= report["count_max"]}
            if "measured" in report:
                figures |= latencies(report["measured"][-1])
            if peer.protocol != "nats":
                figures["stored_bytes"] = topic.stored_bytes() / topic.count
            if written_before is not None and written_after is not None:
                figures["disk_ratio"] = (written_after - written_before) / (NODES * report["acknowledged"] * case.shape.size)
        if case.shape.is_read_back:
            is_long = case.shape.name in self.read_shapes
            for reader in self.readers if is_long else self.readers[:1]:
                figures |= {f"{reader}.{key}": value for key, value in self.read_back(topic, reader, is_long).items()}
        topic.release()
        return figures

    def read_back(self, topic: Topic, reader: str, is_long: bool) -> Figures:
        """Reads the topic once, or again and again. MortarMQ writes past the page cache, so its files are evicted each time."""
        def read_for(read_all: Callable[[], None], seconds: float, uncached: list[Path]) -> list[float]:
            times: list[float] = []
            while not times or sum(times) < seconds:
                counters.evict(uncached)
                start = time.monotonic()
                read_all()
                times.append(time.monotonic() - start)
            return times

        client: JavaTools | Kcat = topic.java_tools() if reader == "java" else Kcat(topic.cluster, topic.name, topic.case.shape)
        files = [file for node in range(NODES) for file in topic.files(node)] if topic.peer.protocol == "mortarmq" else []
        with client.reader(topic.count) as read_all:
            if is_long:
                read_for(read_all, self.warm_up_seconds * (JVM_WARM_UP_FACTOR if reader == "java" else 1), [])
            meter, loopback_before = Meter(topic.cluster), counters.loopback_bytes()
            times = read_for(read_all, self.read_seconds if is_long else 0, files)
            messages = topic.count * len(times)
            return meter.figures(messages) | {"per_second": round(messages / sum(times)), "seconds": sum(times),
                                              "fetched_bytes": (counters.loopback_bytes() - loopback_before) / messages}


class Topic:
    def __init__(self, runner: Runner, peer: Peer, cluster: Cluster, case: Case) -> None:
        runner.topic_count += 1
        self.name = f"topic{runner.topic_count}"
        self.bench, self.peer, self.cluster, self.case = runner.bench, peer, cluster, case
        self.count_max = runner.disk_bytes_max // (NODES * (case.shape.size + RECORD_OVERHEAD_BYTES))
        self.count = 0

    def create(self) -> None:
        """With one message, which takes less time than starting a JVM for Kafka's tool."""
        self.add(self.generate("publish", FILL_SECONDS_MAX, 1))

    def add(self, report: Report) -> Report:
        self.count += report["acknowledged"]
        return report

    def java_tools(self) -> JavaTools:
        return JavaTools(install.kafka_libraries("kafka-tools"), self.cluster, self.name, self.case)

    def exactly_once(self) -> ExactlyOnce:
        return ExactlyOnce(self.cluster, self.name, self.case.shape)

    def files(self, node: int = 0) -> list[Path]:
        """The first node is MortarMQ's leader."""
        return list(self.cluster.data(node).glob(f"{self.name}-*/*" if self.peer.protocol == "kafka" else "topics/*/*/*"))

    def stored_bytes(self) -> int:
        allocated = counters.allocated_bytes(self.files())
        if self.peer.protocol == "kafka":
            return allocated
        # The metric includes the records that are only in the journal so far.
        size = re.search(rf'^mortarmq_topic_size_bytes{{topic="{self.name}"}} (\d+)', http_get(self.cluster.admins[0], "/metrics"), re.MULTILINE)
        return max(allocated, int(size[1]) if size else 0)

    def generate(self, action: str, seconds: float, count: int) -> Report:
        report: Report = json.loads(call(
            self.bench, "versus", "--protocol", self.peer.protocol, "--addr", ",".join(self.cluster.clients), "--topic", self.name,
            "--partitions", self.case.partitions, *self.case.shape.arguments(), "--action", action, "--duration", duration(seconds),
            "--count", count, "--json"))
        return report

    def release(self) -> None:
        """Only Kafka's clusters outlive a run."""
        if self.peer.protocol != "kafka":
            return
        if self.case.shape.action in STREAMS_ACTIONS:
            self.exactly_once().streams("drop")
        self.generate("drop", 1, 1)
        self.cluster.wait_for_each("delete its files", lambda node: not any(self.cluster.data(node).glob(f"{self.name}-*")))
        # The other nodes and the controller finish their part in the background.
        time.sleep(0.5)


def duration(seconds: float) -> str:
    return f"{max(round(1000 * seconds), 1)}ms"


def latencies(measured: dict[str, int]) -> Figures:
    return {f"{name}_ms": measured[f"{name}_ns"] / 1e6 for name in ("p50", "p99", "p999", "max")}
