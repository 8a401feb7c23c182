#!/usr/bin/env python3
"""Measures what a backlog costs.

  drain  the share of its rate that a publisher keeps on three nodes while four groups read a backlog
  seek   the time to read one message from a point in time, in a small and in a large partition of a restarted node; needs 11 GiB

usage: backlog_cost.py BIN_DIRECTORY drain|seek
"""
import contextlib
import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from figures import median_and_range
from local_cluster import LocalCluster, wait_until

DRAIN_ROUNDS = 3
GROUPS = 4
BACKLOG = 600_000
SEEK_ROUNDS = 9
PARTITION_MIB = (100, 10 << 10)


def fill(cluster, topic, count):
    cluster.bench("produce", "--shape", "1x256", "--topic", topic, "--count", count, "--duration", "60m", "--warm-up", 0)


def publish_rate(cluster):
    return cluster.bench("produce", "--shape", "1x256", "--duration", "3s")


def publish_rate_during_drain(cluster, round_number):
    with contextlib.ExitStack() as stack:
        consumers = []
        for number in range(GROUPS):
            consumer = cluster.popen("consume", "old", "--group", f"g{round_number}-{number}", "--count", BACKLOG, stdout=subprocess.DEVNULL)
            stack.enter_context(consumer)
            stack.callback(consumer.kill)
            consumers.append(consumer)
        wait_until(lambda: len(json.loads(cluster.cli("groups", "list", "--json"))) == GROUPS * (round_number + 1), "the groups")
        rate = publish_rate(cluster)
        assert all(consumer.poll() is None for consumer in consumers), "a consumer ended before the round"
    return rate


def measure_drain(cluster):
    cluster.cli("topics", "create", "old", "--partitions", 1)
    fill(cluster, "old", BACKLOG)
    pairs = [(publish_rate(cluster), publish_rate_during_drain(cluster, number)) for number in range(DRAIN_ROUNDS)]
    print(f"during a drain: {median_and_range(during / alone for alone, during in pairs)} "
          f"of {median_and_range((alone for alone, _ in pairs), 0)} messages a second")


def seek_ms(cluster, topic, second):
    began = time.monotonic()
    found = cluster.cli("consume", topic, "--from", f"@{second}", "--count", 1, "--format", r"%s\n")
    milliseconds = 1000 * (time.monotonic() - began)
    assert int(found) >= 1
    return milliseconds


def measure_seek(cluster):
    periods = {}
    for mib in PARTITION_MIB:
        cluster.cli("topics", "create", f"t{mib}", "--partitions", 1)
        began = time.time()
        fill(cluster, f"t{mib}", mib << 10)
        periods[mib] = began, time.time()
    cluster.kill()
    cluster.start()
    for mib, (began, ended) in periods.items():
        # Each round seeks to another time, so that none profits from the one before.
        seconds = [int(began + (ended - began) * number / SEEK_ROUNDS) for number in range(SEEK_ROUNDS)]
        print(f"{mib} MiB: {median_and_range((seek_ms(cluster, f't{mib}', second) for second in seconds), 0)} ms")


if __name__ == "__main__":
    measurements = {"drain": (measure_drain, 3), "seek": (measure_seek, 1)}
    if len(sys.argv) != 3 or sys.argv[2] not in measurements:
        sys.exit(__doc__)
    measure, node_count = measurements[sys.argv[2]]
    with (tempfile.TemporaryDirectory(dir=".") as directory,
          LocalCluster(Path(sys.argv[1]).resolve(), Path(directory).resolve() / "cluster", node_count) as running):
        measure(running.start())
