"""Loads of MortarMQ's own protocol, from mortarmq-bench and the command line."""
import base64
import concurrent.futures
import fnmatch
import itertools
import json
import random
import time
from typing import Any

from .commands import Failed, call
from .target import Figures, Target, Turns, rate

UNTIL_COUNTED = ("--duration", "24h", "--warm-up", 0)


def generate(target: Target, command: str, topic: str, *arguments: object, partitions: int = 0) -> Figures:
    report = json.loads(call(target.bench, command, "--addr", target.cluster.addresses, "--topic", topic, "--json",
                             "--partitions", partitions or target.partitions, "--size", target.shape.size,
                             "--folder", target.cluster.directory, *arguments))
    row: dict[str, Any] = report["measured"][1 if command == "end-to-end" else 0]
    if report.get("abandoned"):
        raise Failed(f"the broker fell behind {target.shape.rate} messages a second")
    latencies = {f"{name}_ms": row[f"{name}_ns"] / 1e6 for name in ("p50", "p99") if row["max_ns"]}
    return {"messages": row["count"], "per_second": row["per_second"]} | latencies


def new_backlog(target: Target, partitions: int = 0) -> str:
    topic = target.new_topic(partitions)
    fill(target, topic, target.backlog_count, partitions)
    return topic


def fill(target: Target, topic: str, count: int, partitions: int = 0, run_length: int = 250) -> None:
    generate(target, "produce", topic, "--outstanding", 1000, "--run-length", run_length, "--count", count, *UNTIL_COUNTED,
             partitions=partitions)


def publish(target: Target) -> Turns:
    shape, topic = target.shape, target.new_topic()
    arguments = ["--connections", shape.connections, "--outstanding", shape.outstanding, "--warm-up", 0,
                 "--duration", f"{round(1000 * target.seconds)}ms"]
    arguments += ["--run-length", shape.run_length] if shape.run_length else []
    arguments += ["--rate", shape.rate] if shape.rate else []
    return itertools.repeat(lambda: generate(target, "end-to-end" if shape.rate else "produce", topic, *arguments))


def consume(target: Target) -> Turns:
    topic, count = new_backlog(target), target.backlog_count

    def turn() -> Figures:
        figures = generate(target, "consume", topic, "--stream", "--outstanding", target.shape.outstanding, "--count", count,
                           *UNTIL_COUNTED)
        if figures["messages"] != count:
            raise Failed(f"the group got {figures['messages']} of {count} messages")
        return figures

    return target.evicting(turn)


def publish_lines(target: Target) -> Turns:
    shape, topic, lines = target.shape, target.new_topic(), target.cluster.directory / "lines"
    count = max(target.turn_count // shape.connections, 1)
    lines.write_bytes((base64.b64encode(random.randbytes(shape.size * 3 // 4)) + b"\n") * count)

    def produce(_: int) -> str:
        return target.mortarmq.cli("produce", topic, "--outstanding", shape.outstanding, lines)

    def turn() -> Figures:
        start = time.monotonic()
        with concurrent.futures.ThreadPoolExecutor(shape.connections) as threads:
            list(threads.map(produce, range(shape.connections)))
        return rate(count * shape.connections, time.monotonic() - start)

    return itertools.repeat(turn)


def benchmark(target: Target) -> Turns:
    """A subcommand of mortarmq-bench that starts its own nodes."""
    shape, programs = target.shape, target.mortarmq.local.programs
    command = ([programs / "mortarmq-bench", shape.name] if shape.measures_bench
               else [target.bench, shape.name, "--broker", programs / "mortarmqd", "--folder", target.cluster.directory])

    def turn() -> Figures:
        report = json.loads(call(*command, "--json", *shape.arguments.split()))
        report |= {f"{row['name']}.{key}": value for row in report["measured"] for key, value in row.items()}
        for pattern in shape.judged:
            if not fnmatch.filter(report, pattern):
                raise Failed(f"mortarmq-bench {shape.name} reports no figure {pattern}")
        return {key: report[key] for pattern in shape.judged for key in fnmatch.filter(report, pattern)}

    return itertools.repeat(turn)
