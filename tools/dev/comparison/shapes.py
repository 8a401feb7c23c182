"""The table of loads. To add one, write a function that yields its turns, and give it a row."""
import dataclasses

from . import java, kcat, native, nats, operations
from .events import EVENT_BYTES
from .target import Load

CODECS = ("none", "gzip", "snappy", "lz4", "zstd")
ALL = (1, 16, 256)
READERS: dict[str, Load] = {"librdkafka": kcat.reread, "java": java.reread}


@dataclasses.dataclass(frozen=True, eq=False)
class Shape:
    name: str
    description: str
    loads: dict[str, Load]  # by the protocol of the peers that run it
    partitions: tuple[int, ...] = (1,)  # by default
    turn_seconds: float = 0.3
    # Patterns of the figures that count, each with a difference that is too small to matter.
    judged: dict[str, float] = dataclasses.field(default_factory=lambda: {"per_second": 0})

    connections: int = 1
    outstanding: int = 1
    size: int = 1024
    run_length: int = 0  # messages to one partition, before a producer turns to the next
    rate: int = 0  # of a fixed schedule
    per_second: int = 0  # roughly, so that a client that sends a number of messages takes about a turn
    codec: str = ""
    job_ms: int = 0
    arguments: str = ""
    is_live: bool = False
    has_tls: bool = False  # for Kafka's clients

    is_read_back: bool = False  # by --readers
    only_writes: bool = False  # so that the topic's size tells the bytes of a message
    uses_cli: bool = False
    uses_cluster: bool = True

    @property
    def uses_kafka_client(self) -> bool:
        return self.loads.get("kafka") is self.loads["mortarmq"]

    @property
    def measures_bench(self) -> bool:
        """The measured code is in mortarmq-bench itself, so each build runs its own."""
        return self.name == "mqtt-codec"

    def read_by(self, reader: str) -> Shape:
        return Shape(f"{self.name}/{reader}", f"one {reader} consumer reads a backlog of {self.name}", for_kafka(READERS[reader]),
                     size=self.size, codec=self.codec, has_tls=self.has_tls)


def for_kafka(load: Load) -> dict[str, Load]:
    return {"mortarmq": load, "kafka": load}


def publishing(name: str, description: str, connections: int, outstanding: int, partitions: tuple[int, ...] = (1,), run_length: int = 0,
               size: int = 1024) -> Shape:
    return Shape(name, description, {"mortarmq": native.publish, "kafka": java.publish, "nats": nats.publish}, partitions,
                 connections=connections, outstanding=outstanding, size=size, run_length=run_length,
                 per_second=50_000 if outstanding > 1 else 2000, only_writes=True)


def latency(name: str, description: str, loads: dict[str, Load], partitions: tuple[int, ...], connections: int = 1) -> Shape:
    return Shape(name, f"{description}, at 5,000 messages a second", loads, partitions, 2, {"p99_ms": 1}, connections, 1000, rate=5000)


def events(name: str, description: str, codec: str, is_live: bool = False, has_tls: bool = False) -> Shape:
    return Shape(name, description, for_kafka(kcat.publish_and_consume if is_live else kcat.publish), (16,) if is_live or has_tls else ALL, 2,
                 size=EVENT_BYTES, per_second=500_000, codec=codec, has_tls=has_tls, is_read_back=not is_live, only_writes=not is_live)


def performance(name: str, description: str, per_second: int, size: int = 1024, rate: int = 0) -> Shape:
    return Shape(name, f"Java's ProducerPerformance {description}", for_kafka(java.producer_performance), ALL, 2,
                 {"p99_ms": 1} if rate else {"per_second": 0}, size=size, rate=rate, per_second=per_second, is_read_back=not rate, only_writes=True)


def share(name: str, description: str, workers: int, job_ms: int = 0, is_live: bool = False) -> Shape:
    return Shape(name, description, for_kafka(java.share), (1,), 8, connections=workers, size=100, job_ms=job_ms, is_live=is_live,
                 per_second=1000 * workers // job_ms if job_ms else 100_000)


def operation(name: str, description: str, load: Load, partitions: tuple[int, ...] = (1,)) -> Shape:
    return Shape(name, description, {"mortarmq": load}, partitions, judged={"time_ms": 100})


def benchmark(name: str, arguments: str, judged: dict[str, float]) -> Shape:
    return Shape(name, f"mortarmq-bench {name} {arguments}".strip(), {"mortarmq": native.benchmark}, judged=judged, arguments=arguments,
                 uses_cluster=False)


SHAPES = {shape.name: shape for shape in (
    publishing("1x1", "one producer that waits for each acknowledgement", 1, 1),
    publishing("1x256", "one producer with 256 messages outstanding", 1, 256),
    publishing("small", "1x256 with messages of 100 bytes", 1, 256, size=100),
    publishing("16x16", "16 producers with 16 outstanding each", 16, 16, ALL),
    publishing("deep", "4 producers with 1,000 outstanding each, which change partition every 250 messages", 4, 1000, ALL, 250),
    publishing("deep-keyed", "deep with a change of partition after each message", 4, 1000, ALL, 1),
    Shape("consume", "one consumer reads a backlog; only Kafka's does not acknowledge",
          {"mortarmq": native.consume, "kafka": java.reread, "nats": nats.consume}, ALL, outstanding=1000),
    latency("latency", "from publish to delivery", {"mortarmq": native.publish, "kafka": java.follow_tail}, ALL, 4),
    *(Shape(f"cli-{count}x{outstanding}", f"{count} of `mortarmq produce` with {outstanding} outstanding", {"mortarmq": native.publish_lines},
            (1,), 1, connections=count, outstanding=outstanding, per_second=100_000, only_writes=True, uses_cli=True)
      for count, outstanding in ((1, 256), (16, 16))),

    *(events(f"events-{codec}", f"keyed JSON events from librdkafka, with compression.codec={codec}", codec) for codec in CODECS),
    events("events-live", "events-lz4 while a librdkafka consumer reads them", "lz4", is_live=True),
    events("events-tls", "events-lz4 with TLS between the clients and the brokers", "lz4", has_tls=True),
    performance("java", "at full speed", 40_000),
    performance("java-small", "with messages of 100 bytes", 300_000, size=100),
    performance("java-rate", "at 5,000 messages a second", 5000, rate=5000),
    latency("java-tail", "from Java's producer to its consumer", for_kafka(java.follow_tail), (16,)),
    *(Shape(f"transactions-{count}", f"transactions of 8 records from {count} of Java's producers; each counts as one message",
            for_kafka(java.transact), (4,), 2, connections=count, outstanding=8) for count in (1, 16)),
    Shape("streams", "Kafka Streams with exactly_once_v2 updates a table of 10,000 keys with values of 100 bytes", for_kafka(java.process),
          (4,), 8, size=100, per_second=100_000),
    Shape("streams-restore", "Kafka Streams restores a table whose keys were each written once", for_kafka(java.restore),
          (4,), 8, size=100, per_second=100_000),
    *(share(f"share-{count}", f"a share group of {count} of Java's consumers drains a backlog of records of 100 bytes", count)
      for count in (1, 16, 100)),
    share("share-jobs", "100 share consumers that take 100 ms for each record start on a backlog", 100, 100),
    share("share-jobs-live", "share-jobs with records that arrive once all consumers have joined", 100, 100, is_live=True),

    operation("failover", "from a kill of the leader to the next acknowledgement", operations.failover, (4, 3000, 10_000)),
    operation("failover-lagging", "failover while the preferred node catches up on a backlog", operations.lagging_failover),
    operation("restart", "from a kill of all nodes to the next acknowledgement", operations.restart, (4, 3000, 10_000)),
    operation("seek", "`mortarmq consume` reads one message of a backlog from a given time", operations.seek),
    operation("backup", "the time and memory of a backup of a backlog, and the memory of its restore", operations.backup),

    benchmark("recovery", "--restarts 1", {"*_took_ms": 100, "*_read_bytes": 2 << 20}),
    benchmark("catch-up", "", {"in_sync_ms": 1000, "catching up.per_second": 0}),
    benchmark("stopped-consumer", "--turns 4", {"with it.per_second": 0, "grown_bytes": 16 << 20}),
    benchmark("unsettled", "", {"*_p50_ns": 100_000, "restart_ms": 200, "*_memory_bytes": 4 << 20}),
    benchmark("scrape", "--rounds 4", {"slowest_scrape_ms": 20, "pub_delay_ns": 2_000_000}),
    benchmark("compare", "--rounds 4", {"pub 1x1.p50_ns": 0, "pub 1x256.per_second": 0, "idle_cpu_per_mille": 5}),
    benchmark("mqtt-codec", "", {"*_ps": 0}),
)}


@dataclasses.dataclass(frozen=True)
class Case:
    shape: Shape
    partitions: int
    seconds: float  # for which each peer is measured in a round

    def __str__(self) -> str:
        return f"{self.shape.name}:{self.partitions}" if self.shape.uses_cluster else self.shape.name
