"""The loads that are compared."""
import dataclasses


@dataclasses.dataclass(frozen=True)
class Shape:
    name: str
    description: str
    connections: int
    outstanding: int
    partitions: tuple[int, ...]  # by default
    action: str = "publish"  # of `mortarmq-bench versus`
    size: int = 1024
    run_length: int = 1
    rate: int = 0
    is_default: bool = True
    # For Kafka's own tools, which send a number of records: so many for each second that a run should take.
    java_per_second: int = 0

    def arguments(self) -> list[object]:
        return ["--connections", self.connections, "--outstanding", self.outstanding, "--size", self.size,
                "--run-length", self.run_length, *(["--rate", self.rate] if self.rate else [])]


ONE, ALL = (1,), (1, 16, 256)


def java(name: str, description: str, per_second: int, action: str = "publish", size: int = 1024, rate: int = 0) -> Shape:
    return Shape(name, description, 4, 1000, ALL, action, size, 250, rate, is_default=False, java_per_second=per_second)


SHAPES = {shape.name: shape for shape in (
    Shape("1x1", "one producer that waits for each acknowledgement", 1, 1, ONE),
    Shape("1x256", "one producer with 256 messages outstanding", 1, 256, ONE),
    Shape("16x16", "16 producers with 16 outstanding each", 16, 16, ALL),
    Shape("deep", "4 producers with 1,000 outstanding each, which change partition every 250 messages", 4, 1000, ALL, run_length=250),
    Shape("deep-keyed", "4 producers with 1,000 outstanding each", 4, 1000, ALL, is_default=False),
    Shape("small", "1x256 with messages of 100 bytes", 1, 256, ONE, size=100),
    Shape("small-deep", "deep with messages of 100 bytes", 4, 1000, ONE, size=100, run_length=250, is_default=False),
    Shape("consume", "one consumer reads a backlog that deep has written; only Kafka's does not acknowledge", 4, 1000, ALL, "consume",
          run_length=250),
    Shape("latency", "from publish to delivery, at 5,000 messages a second from 4 producers", 4, 1000, ALL, "latency", rate=5000),
    java("java", "ProducerPerformance at full speed", 40_000),
    java("java-small", "ProducerPerformance with messages of 100 bytes", 300_000, size=100),
    java("java-rate", "ProducerPerformance at 5,000 messages a second", 5000, rate=5000),
    java("java-read", "ConsumerPerformance reads a backlog", 40_000, "consume"),
    java("java-read-small", "ConsumerPerformance with messages of 100 bytes", 300_000, "consume", size=100),
)}


@dataclasses.dataclass(frozen=True)
class Case:
    shape: Shape
    partitions: int
