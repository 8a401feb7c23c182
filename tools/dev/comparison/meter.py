"""What a cluster uses during one run."""
import os
import time

from . import counters
from .clusters import Cluster

Figures = dict[str, float]


class Meter:
    def __init__(self, cluster: Cluster) -> None:
        cluster.check_alive()
        self.cluster = cluster
        self.pids = [process.pid for process in cluster.processes]
        for pid in self.pids:
            counters.reset_peak_memory(pid)
        self.compiler = sum(map(counters.compiler_seconds, self.pids))
        self.cpu = [counters.cpu_seconds(pid) for pid in self.pids]
        self.idle, self.start = counters.idle_seconds(), time.monotonic()

    def figures(self, messages: int) -> Figures:
        capacity = (time.monotonic() - self.start) * (os.cpu_count() or 1)
        idle = counters.idle_seconds() - self.idle
        self.cluster.check_alive()
        cpu = [counters.cpu_seconds(pid) - before for pid, before in zip(self.pids, self.cpu, strict=True)]
        memory = [counters.peak_memory_mib(pid) for pid in self.pids]
        figures = {"messages": messages, "memory_mib": sum(memory), "node_memory_mib": max(memory), "busy_percent": 100 - 100 * idle / capacity,
                   "leader_cpu_us": 1e6 * max(cpu) / messages, "cluster_cpu_us": 1e6 * sum(cpu) / messages}
        if self.compiler:
            figures["compiler_percent"] = 100 * (sum(map(counters.compiler_seconds, self.pids)) - self.compiler) / capacity
        return figures
