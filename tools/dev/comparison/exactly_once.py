"""Generates load with transactional Java producers and with Kafka Streams."""
import dataclasses
from pathlib import Path

from . import install
from .clusters import Cluster
from .commands import Failed, call
from .java_tools import JAVA, Report, report
from .shapes import Shape

# The first warm the JVM up.
RESTORE_COUNT, UNMEASURED_RESTORE_COUNT = 7, 2


@dataclasses.dataclass
class ExactlyOnce:
    cluster: Cluster
    topic: str
    shape: Shape

    def run(self, program: str, *arguments: object) -> list[int]:
        libraries = install.kafka_libraries("kafka-streams")
        classes = install.compiled(Path(__file__).with_name(f"{program}.java"), libraries)
        output = call(*JAVA, "-Xms1g", "-Xmx1g", "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", "-cp", f"{classes}:{libraries}/*", program,
                      self.cluster.bootstrap(), self.topic, *arguments)
        return list(map(int, output.split()))

    def transact(self, warm_up_seconds: float, seconds: float) -> Report:
        """The rate is that of transactions."""
        shape = self.shape
        commits, *durations = self.run("TransactionLoad", shape.connections, shape.outstanding, shape.size, warm_up_seconds, seconds)
        if not durations:
            raise Failed("no transaction was committed after the warm-up")
        durations.sort()
        times = {f"{name}_ns": durations[round(share * (len(durations) - 1))] for name, share in (("p50", 0.5), ("p99", 0.99), ("p999", 0.999), ("max", 1))}
        return report(len(durations), len(durations) / seconds, acknowledged=commits * shape.outstanding, measured=[times])

    def streams(self, action: str, *numbers: int) -> list[int]:
        return self.run("StreamsLoad", self.cluster.directory / "state", action, *numbers)

    def process(self, count: int) -> Report:
        """The rate leaves out the first third."""
        [elapsed_ns] = self.streams("process", count, count // 3)
        measured = count - count // 3
        return report(measured, 1e9 * measured / elapsed_ns, delivered=count)

    def restore(self, key_count: int) -> Report:
        results = self.streams("restore", RESTORE_COUNT)
        counts, times_ns = results[::2], results[1::2][UNMEASURED_RESTORE_COUNT:]
        if min(counts) < key_count:
            raise Failed(f"Streams restored {min(counts)} of {key_count} keys")
        return report(key_count * len(times_ns), 1e9 * key_count * len(times_ns) / sum(times_ns), delivered=sum(counts))
