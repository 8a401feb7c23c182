"""Compares the jobs that were published to a work queue with what the workers of each group have done."""

import collections
import threading
from collections.abc import Callable

POISON_EVERY = 97


def is_poison(job: int) -> bool:
    return job % POISON_EVERY == POISON_EVERY - 1


class JobAudit:
    def __init__(self, report: Callable[[str, str], None]) -> None:
        self.report, self.lock = report, threading.Lock()
        self.published: set[int] = set()
        self.groups: dict[str, str] = {}  # by worker
        # Both by group.
        self.started: dict[str, set[int]] = collections.defaultdict(set)
        self.acknowledged: dict[str, set[int]] = collections.defaultdict(set)

    def add_worker(self, worker: str, group: str) -> None:
        self.groups[worker] = group

    def publish(self, job: int) -> None:
        with self.lock:
            self.published.add(job)

    def start(self, worker: str, job: int, early_ms: int) -> None:
        with self.lock:
            self.started[self.groups[worker]].add(job)
        if early_ms > 0:
            self.report("job delivered early", f"{worker} got job {job} {early_ms} ms before it was due")

    def acknowledge(self, worker: str, job: int) -> None:
        """The broker has confirmed it, so the job cannot come again."""
        with self.lock:
            acknowledged = self.acknowledged[self.groups[worker]]
            is_repeated = job in acknowledged
            acknowledged.add(job)
        if is_repeated:
            self.report("settled job returned", f"{worker} acknowledged job {job} for the second time in its group")

    def unread_by(self, worker: str) -> int:
        with self.lock:
            return len(self.published - self.started[self.groups[worker]])

    def check_dead_letters(self, letters: list[tuple[str, int]]) -> None:
        """Each letter is a group's id and a job. In every group, only poison jobs use up their attempts."""
        by_group: dict[str, list[int]] = collections.defaultdict(list)
        for group_id, job in letters:
            by_group[group_id].append(job)
        expected = sorted(filter(is_poison, self.published))
        if expected and len(by_group) != (group_count := len(set(self.groups.values()))):
            self.report("wrong dead letters", f"{len(by_group)} groups have some, and {group_count} got poison jobs")
        for group_id, jobs in by_group.items():
            if sorted(jobs) != expected:
                self.report("wrong dead letters", f"group {group_id} has {len(jobs)} for {len(expected)} poison jobs; these differ: "
                            f"{sorted(set(jobs) ^ set(expected))[:5]}")
