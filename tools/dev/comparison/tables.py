"""Medians, ranges and ratios of the runs, as Markdown."""
import dataclasses
import statistics
from collections.abc import Iterable

from .shapes import Case

COLUMNS = {"per_second": "Messages/s", "p50_ms": "p50 ms", "p99_ms": "p99 ms", "disk_ratio": "Disk bytes per byte",
           "memory_mib": "Memory MiB", "leader_cpu_us": "Leader CPU us", "cluster_cpu_us": "All nodes' CPU us"}
LEGEND = """\
A cell is the median of the rounds, their range, and after `x` the first row's median divided by this one's. Disk bytes are those that the
device wrote for each byte of a message on each node. Memory is the sum of the nodes' resident peaks. CPU time is for each message, and
the leader is the busiest node; Kafka spreads the leaders of several partitions over all three."""


@dataclasses.dataclass
class Run:
    peer: str
    case: Case
    figures: dict[str, float]  # empty if it failed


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
              "had to resend messages": sum(map(bool, values_of(runs, "resent")))}
    return [f"{count} of {len(runs)} runs {what}" for what, count in counts.items() if count]


def table(case: Case, runs_by_peer: dict[str, list[Run]]) -> str:
    first = next(iter(runs_by_peer.values()))
    columns = [key for key in COLUMNS if any(values_of(runs, key) for runs in runs_by_peer.values())]
    lines = [f"## {case.shape.name}, {case.partitions} partition{'s' * (case.partitions > 1)}", "",
             case.shape.description[0].upper() + case.shape.description[1:] + ".", "",
             row(["Broker", *(COLUMNS[key] for key in columns)]), "|---" * (len(columns) + 1) + "|"]
    lines += [row([peer, *(cell(values_of(runs, key), [] if runs is first else values_of(first, key)) for key in columns)])
              for peer, runs in runs_by_peer.items()]
    notes = [f"- {peer}: {remark}." for peer, runs in runs_by_peer.items() for remark in remarks(runs)]
    return "\n".join(lines + ["", *notes] * bool(notes))
