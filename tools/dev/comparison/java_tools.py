"""Generates load with Kafka's own ProducerPerformance and ConsumerPerformance, which keep the Java client's default settings."""
import dataclasses
import random
import re
import string
from pathlib import Path
from typing import Any

from .clusters import NODES, Cluster
from .commands import Failed, call
from .shapes import Case

SUMMARY = re.compile(r"(\d+) steady state records sent, ([\d.]+) records/sec .* ([\d.]+) ms max latency, "
                     r"(\d+) ms 50th, \d+ ms 95th, (\d+) ms 99th, (\d+) ms 99.9th")
Report = dict[str, Any]  # as `mortarmq-bench versus --json` prints it


def report(count: int, per_second: float, **fields: object) -> Report:
    return {"acknowledged": 0, "delivered": 0, "per_second": round(per_second), "elapsed_ms": 1000 * count / per_second, "resent": 0,
            "abandoned": 0} | fields


@dataclasses.dataclass
class JavaTools:
    libraries: Path
    cluster: Cluster
    topic: str
    case: Case

    def run(self, tool: str, *arguments: object) -> str:
        return call("java", "-Xms512m", "-Xmx512m", "-XX:+UseParallelGC", "-Duser.language=en", "-cp", f"{self.libraries}/*",
                    f"org.apache.kafka.tools.{tool}", "--bootstrap-server", ",".join(self.cluster.kafka), "--topic", self.topic, *arguments)

    def create(self) -> None:
        self.run("TopicCommand", "--create", "--partitions", self.case.partitions, "--replication-factor", NODES)

    def produce(self, count: int, warm_up_count: int) -> Report:
        """The rate and the latencies leave out the first warm_up_count of the records."""
        # With --record-size, the tool draws each byte of each record, which takes more CPU time than the brokers do.
        payload = self.cluster.directory / "payload"
        payload.write_text("".join(random.choices(string.ascii_letters, k=self.case.shape.size)), encoding="utf-8")
        output = self.run("ProducerPerformance", "--num-records", count, "--warmup-records", warm_up_count, "--payload-file", payload,
                          "--throughput", self.case.shape.rate or -1)
        found = SUMMARY.search(output)
        if not found or int(found[1]) != count - warm_up_count:
            raise Failed(f"ProducerPerformance did not send all {count} records: {output}")
        times = {f"{name}_ns": 1e6 * float(text) for name, text in zip(("max", "p50", "p99", "p999"), found.groups()[2:], strict=True)}
        return report(int(found[1]), float(found[2]), acknowledged=count, measured=[times])

    def consume(self, count: int) -> Report:
        """The rate leaves out the time to join the group."""
        output = self.run("ConsumerPerformance", "--num-records", count, "--timeout", 60_000)
        lines = output.strip().splitlines()
        fields = dict(zip(lines[0].split(", "), lines[-1].split(", "), strict=False))
        if int(fields.get("data.consumed.in.nMsg", 0)) != count:
            raise Failed(f"ConsumerPerformance did not receive exactly {count} records: {output}")
        return report(count, float(fields["fetch.nMsg.sec"]), delivered=count)
