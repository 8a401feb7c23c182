"""Medians, ranges and ratios of the runs, as Markdown."""
import dataclasses
import statistics
from collections.abc import Iterable

from .shapes import READERS, Case

COLUMNS = {"per_second": "Messages/s", "p50_ms": "p50 ms", "p99_ms": "p99 ms", "first_p99_ms": "p99 ms in the warm-up",
           "stored_bytes": "Stored bytes", "fetched_bytes": "Fetched bytes", "disk_ratio": "Disk bytes per byte",
           "memory_mib": "Memory MiB", "leader_cpu_us": "Leader CPU us", "cluster_cpu_us": "All nodes' CPU us",
           "busy_percent": "Busy %", "compiler_percent": "JIT %"}
WARM_COMPILER_PERCENT_MAX = 5
LEGEND = """\
A cell is the median of the rounds, their range, and after `x` the first row's median divided by this one's. Disk bytes are those that the
device wrote for each byte of a message on each node. Memory is the sum of the nodes' resident peaks. CPU time is for each message, and
the leader is the busiest node; Kafka spreads the leaders of several partitions over all three. Stored bytes, on one node, and fetched
bytes, which are all loopback traffic, are also for each message. Busy is the share of the processors' time that anything used, and JIT
the share that the compilers of Kafka's JVMs used."""


@dataclasses.dataclass
class Run:
    peer: str
    case: Case
    figures: dict[str, float]  # empty if it failed

    def part(self, name: str) -> Run:
        """With the figures whose keys begin with the name and a dot."""
        return Run(self.peer, self.case, {key.partition(".")[2]: value for key, value in self.figures.items() if key.startswith(f"{name}.")})


def number(value: float) -> str:
    return f"{value:,.0f}" if value >= 100 else f"{value:.1f}" if value >= 10 else f"{value:.2f}"


def summary(values: list[float]) -> str:
    if not values:
        return "-"
    return number(statistics.median(values)) + (f" ({number(min(values))} to {number(max(values))})" if len(values) > 1 else "")


def cell(values: list[float], reference: list[float]) -> str:
    if not values or not reference or not statistics.median(values):
        return summary(values)
    return f"{summary(values)} x{statistics.median(reference) / statistics.median(values):.2f}"


def row(cells: Iterable[str]) -> str:
    return "| " + " | ".join(cells) + " |"


def values_of(runs: list[Run], key: str) -> list[float]:
    return [run.figures[key] for run in runs if key in run.figures]


def remarks(runs: list[Run]) -> list[str]:
    counts = {"failed": sum(not run.figures for run in runs),
              "ended early at the disk limit": sum(map(bool, values_of(runs, "reached_disk_limit"))),
              "fell behind the rate": sum(map(bool, values_of(runs, "abandoned"))),
              "had JVMs that were still warming up": sum(share > WARM_COMPILER_PERCENT_MAX for share in values_of(runs, "compiler_percent")),
              "had to resend messages": sum(map(bool, values_of(runs, "resent")))}
    return [f"{count} of {len(runs)} runs {what}" for what, count in counts.items() if count]


def table(case: Case, runs_by_peer: dict[str, list[Run]]) -> str:
    parts = [f"## {case.shape.name}, {case.partitions} partition{'s' * (case.partitions > 1)}",
             case.shape.description[0].upper() + case.shape.description[1:] + ".", grid(runs_by_peer)]
    for reader in READERS:
        reads = {peer: [read for run in runs if (read := run.part(reader)).figures] for peer, runs in runs_by_peer.items()}
        if any(reads.values()):
            parts += [f"Read back by one {reader} consumer:", grid(reads)]
    return "\n\n".join(parts)


def grid(runs_by_peer: dict[str, list[Run]]) -> str:
    first = next(iter(runs_by_peer.values()))
    columns = [key for key in COLUMNS if any(values_of(runs, key) for runs in runs_by_peer.values())]
    lines = [row(["Broker", *(COLUMNS[key] for key in columns)]), "|---" * (len(columns) + 1) + "|"]
    lines += [row([peer, *(cell(values_of(runs, key), [] if runs is first else values_of(first, key)) for key in columns)])
              for peer, runs in runs_by_peer.items()]
    notes = [f"- {peer}: {remark}." for peer, runs in runs_by_peer.items() for remark in remarks(runs)]
    return "\n".join(lines + ["", *notes] * bool(notes))
