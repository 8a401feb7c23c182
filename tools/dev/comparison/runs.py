"""Measures one case on a running cluster, or the bare disk."""
import dataclasses
import json
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from . import counters, install
from .clusters import NODES, Cluster, Peer
from .commands import call
from .java_tools import JavaTools, Report
from .shapes import SHAPES, Case

Figures = dict[str, float]
# The most that any of the brokers stores with a message.
RECORD_OVERHEAD_BYTES = 100
BACKLOG_PER_SECOND = 50_000
FILL_SECONDS_MAX = 3600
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
    topic_count: int = 0

    def probe_disk(self) -> Figures:
        # The probe cannot remove its own files if it is killed.
        with tempfile.TemporaryDirectory(prefix="compare-", dir=self.folder) as scratch:
            text = call(self.bench, "probe", "--probe", NODES, "--folder", scratch, "--duration", duration(min(self.seconds, 5)), "--json")
        return latencies(json.loads(text)["measured"][0])

    def warm_up_jvm(self, peer: Peer, cluster: Cluster) -> None:
        """The JVM compiles what it has run often, so small requests and fetches get most of the time."""
        for name, share in ("deep", 0.1), ("latency", 0.4), ("16x16", 0.3), ("1x1", 0.2):
            topic = Topic(self, peer, cluster, Case(SHAPES[name], 16))
            topic.generate(topic.case.shape.action, share * self.jvm_warm_up_seconds, topic.count_max)
            topic.release()

    def prepare(self, topic: "Topic") -> Callable[[], Report]:
        """Warms the cluster up, or writes the backlog. Returns the run to measure."""
        action = topic.case.shape.action
        if action == "consume":
            backlog = min(topic.count_max, max(round(BACKLOG_PER_SECOND * self.seconds), 1))
            count = topic.generate("publish", FILL_SECONDS_MAX, backlog)["acknowledged"]
        else:
            seconds = self.warm_up_seconds * (JVM_WARM_UP_FACTOR if topic.peer.protocol == "kafka" else 1)
            count = topic.count_max - topic.generate(action, seconds, topic.count_max // 4)["acknowledged"]
        return lambda: topic.generate(action, self.seconds, count) | {"count_max": count}

    def prepare_java(self, topic: "Topic") -> Callable[[], Report]:
        shape = topic.case.shape
        tools = JavaTools(install.kafka_libraries("kafka-tools"), topic.cluster, topic.name, topic.case)
        tools.create()
        seconds = self.warm_up_seconds + self.seconds
        count = max(min(topic.count_max, round(shape.java_per_second * seconds)), 2)
        warm_up_count = max(int(count * self.warm_up_seconds / seconds), 1)
        if shape.action != "consume":
            return lambda: tools.produce(count, warm_up_count) | {"count_max": topic.count_max}
        tools.produce(count, warm_up_count)
        return lambda: tools.consume(count)

    def measure(self, peer: Peer, cluster: Cluster, case: Case) -> Figures:
        topic = Topic(self, peer, cluster, case)
        run = self.prepare_java(topic) if case.shape.java_per_second else self.prepare(topic)
        pids = [process.pid for process in cluster.processes]
        written_before = counters.written_bytes(self.folder)
        cluster.check_alive()
        for pid in pids:
            counters.reset_peak_memory(pid)
        cpu_before = [counters.cpu_seconds(pid) for pid in pids]
        client_before = counters.ended_children_cpu_seconds()
        report = run()
        client_cpu = counters.ended_children_cpu_seconds() - client_before
        cluster.check_alive()
        cpu = [counters.cpu_seconds(pid) - before for pid, before in zip(pids, cpu_before, strict=True)]
        memory = [counters.peak_memory_mib(pid) for pid in pids]
        written_after = counters.written_bytes(self.folder)
        topic.release()

        messages = max(report["acknowledged"], report["delivered"], 1)
        figures: Figures = {
            "per_second": report["per_second"], "messages": messages, "seconds": report["elapsed_ms"] / 1000,
            "resent": report["resent"], "abandoned": report["abandoned"], "memory_mib": sum(memory), "node_memory_mib": max(memory),
            "leader_cpu_us": 1e6 * max(cpu) / messages, "cluster_cpu_us": 1e6 * sum(cpu) / messages,
            "client_cpu_us": 1e6 * client_cpu / messages}
        if report["acknowledged"]:
            figures |= latencies(report["measured"][-1]) | {"reached_disk_limit": report["acknowledged"] >= report["count_max"]}
            if written_before is not None and written_after is not None:
                figures["disk_ratio"] = (written_after - written_before) / (NODES * report["acknowledged"] * case.shape.size)
        return figures


class Topic:
    def __init__(self, runner: Runner, peer: Peer, cluster: Cluster, case: Case) -> None:
        runner.topic_count += 1
        self.name = f"topic{runner.topic_count}"
        self.bench, self.peer, self.cluster, self.case = runner.bench, peer, cluster, case
        self.count_max = runner.disk_bytes_max // (NODES * (case.shape.size + RECORD_OVERHEAD_BYTES))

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
        self.generate("drop", 1, 1)
        self.cluster.wait_for_each("delete its files", lambda node: not any(self.cluster.data(node).glob(f"{self.name}-*")))
        # The other nodes and the controller finish their part in the background.
        time.sleep(0.5)


def duration(seconds: float) -> str:
    return f"{max(round(1000 * seconds), 1)}ms"


def latencies(measured: dict[str, int]) -> Figures:
    return {f"{name}_ms": measured[f"{name}_ns"] / 1e6 for name in ("p50", "p99", "p999", "max")}
