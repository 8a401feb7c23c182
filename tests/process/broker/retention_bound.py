#!/usr/bin/env python3
"""Samples the disks of three nodes while a topic with a 32 MiB limit gets 8 MiB/s.

Exits with 1 if a node exceeds the formula of docs/retention.md, if it keeps more than three seconds of removed messages,
or if the load falls short of its rate.
"""

import argparse
import contextlib
import dataclasses
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
sys.path.insert(0, str(Path(__file__).resolve().parent.parent / "lib"))
from local_cluster import ROOT_TOKEN, LocalCluster

MIB = 1 << 20
LIMIT_BYTES = 32 * MIB
BYTES_PER_SECOND = 8 * MIB
VALUE_BYTES = 4096
UNDELETED_BYTES_MAX = 3 * BYTES_PER_SECOND
JOURNAL_AND_RESERVE_BYTES = (192 + 8) * MIB
SAMPLE_SECONDS = 0.5


@dataclasses.dataclass
class Usage:
    node: int = 0
    topic: int = 0
    undeleted: int = 0


def allocated_bytes(directory):
    total = 0
    for parent, _, names in os.walk(directory):
        for name in names:
            with contextlib.suppress(FileNotFoundError):
                total += os.stat(f"{parent}/{name}").st_blocks * 512
    return total


def undeleted_bytes(node, partitions):
    """The values between the start of each partition's oldest segment and its first message."""
    count = 0
    for row in partitions:
        starts = [int(path.stem) for path in (node.data / f"topics/1/{row['partition']}").glob("*.seg")]
        count += row["first"] - min([row["first"], *starts])
    return count * VALUE_BYTES


def sample(cluster, peak):
    partitions = json.loads(cluster.cli("topics", "describe", "t", "--json"))["partition_list"]
    peak.undeleted = max(peak.undeleted, *(undeleted_bytes(node, partitions) for node in cluster.nodes))
    for node in cluster.nodes:
        topic = allocated_bytes(node.data / "topics")
        rest = sum(allocated_bytes(path) for path in node.data.iterdir() if path.name != "topics")
        peak.topic, peak.node = max(peak.topic, topic), max(peak.node, topic + rest)


def measure(options, partition_count, spinner_count):
    """Returns the peak usage, and the bytes published per second."""
    with contextlib.ExitStack() as stack:
        def start(*command):
            process = stack.enter_context(subprocess.Popen(list(map(str, command)), stdout=subprocess.PIPE))
            stack.callback(process.kill)
            return process

        root = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        (root / "token").write_text(ROOT_TOKEN)
        cluster = LocalCluster(options.programs, root / "cluster")
        stack.callback(cluster.kill)
        cluster.start()
        cluster.cli("topics", "create", "t", "--partitions", partition_count, "--max-size", f"{LIMIT_BYTES // MIB}MiB")
        for _ in range(spinner_count):
            start(sys.executable, "-c", "while True: pass")
        # Each connection publishes to one partition.
        load = start(options.programs / "mortarmq-bench", "produce", "--json", "--addr", cluster.addresses, "--token-file", root / "token",
                     "--folder", root, "--topic", "t", "--partitions", partition_count, "--connections", partition_count,
                     "--outstanding", 1000, "--size", VALUE_BYTES, "--rate", BYTES_PER_SECOND // VALUE_BYTES, "--duration", options.seconds)
        peak = Usage()
        while load.poll() is None:
            sample(cluster, peak)
            time.sleep(SAMPLE_SECONDS)
        assert load.returncode == 0, f"mortarmq-bench exited with {load.returncode}"
        topic = json.loads(cluster.cli("topics", "describe", "t", "--json"))
        assert all(row["last"] for row in topic["partition_list"]), "a partition got no messages"
        assert topic["removed"], "the limit removed nothing"
        return peak, json.load(load.stdout)["measured"][0]["per_second"] * VALUE_BYTES


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("programs", type=Path)
    parser.add_argument("--partitions", type=int, nargs="+", default=[1, 16, 256])
    parser.add_argument("--spinners", type=int, nargs="+", default=[0, len(os.sched_getaffinity(0))],
                        help="busy loops beside the brokers (default: none, then one for each core)")
    parser.add_argument("--seconds", type=int, default=60, help="of each run (default 60)")
    options = parser.parse_args()
    has_failed = False
    for spinner_count in options.spinners:
        for partition_count in options.partitions:
            peak, rate = measure(options, partition_count, spinner_count)
            topic_max = LIMIT_BYTES * 5 // 4 + partition_count * (64 << 10) + UNDELETED_BYTES_MAX
            node_max = topic_max + JOURNAL_AND_RESERVE_BYTES
            holds = peak.node <= node_max and peak.undeleted <= UNDELETED_BYTES_MAX
            verdict = "EXCEEDED" if not holds else "TOO SLOW" if rate < 0.95 * BYTES_PER_SECOND else "ok"
            print(f"{partition_count} partitions, {spinner_count} spinners, {rate / MIB:.1f} MiB/s: "
                  f"node {peak.node / MIB:.0f} of {node_max / MIB:.0f} MiB (topic {peak.topic / MIB:.0f} of {topic_max / MIB:.0f}), "
                  f"undeleted {peak.undeleted / MIB:.1f} of {UNDELETED_BYTES_MAX // MIB} MiB: {verdict}", flush=True)
            has_failed |= verdict != "ok"
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
