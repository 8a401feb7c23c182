#!/usr/bin/env python3
"""Measures failover, restart, memory and descriptors of three nodes with many written partitions, under a limit of 1,024 descriptors.

usage: partition_scale.py BIN_DIRECTORY PARTITION_COUNT...
"""
import contextlib
import itertools
import os
import re
import resource
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from figures import median_and_range
from held_cluster import PATIENCE_SECONDS, Client, temporary_cluster, wait_until
from mortarmq import MortarError, hash_key

DESCRIPTOR_LIMIT = 1024
PARTITIONS_PER_TOPIC = 1000
ROUNDS = 3


def write_each_partition(cluster, count):
    width = min(count, PARTITIONS_PER_TOPIC)
    keys = {}
    for number in itertools.takewhile(lambda _: len(keys) < width, itertools.count()):
        keys.setdefault(hash_key(b"%d" % number) % width, b"%d" % number)
    with cluster.client() as client:
        for topic in (f"t{index}" for index in range(count // width)):
            client.create_topic(topic, width)
            for future in [client.publish_async(topic, bytes(1024), key) for key in keys.values()]:
                future.result()


def wait_for_write_back(cluster):
    wait_until(lambda: cluster.leader(quorum_state=0), "all nodes are in sync")
    for node in cluster.nodes:
        wait_until(lambda node=node: node.status().get("storage", {}).get("journal_bytes", 0) < 1 << 16, "the journal is written back")


def seconds_until_acknowledged(cluster, since):
    """Asks each node in turn, so that no backoff of the client is measured."""
    for node in itertools.cycle(cluster.running()):
        assert time.monotonic() < since + PATIENCE_SECONDS, "nobody acknowledges"
        with contextlib.suppress(MortarError, OSError), contextlib.closing(Client(node.config["listen_client"], patience=0)) as client:
            client.publish("t0", b"probe")
            break
        time.sleep(0.01)
    return time.monotonic() - since


def peak_mib(node):
    return int(re.search(r"VmHWM:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[1]) >> 10


def measure(programs, count):
    with temporary_cluster(programs, None) as cluster:
        cluster.start_new()
        write_each_partition(cluster, count)
        wait_for_write_back(cluster)
        memory = list(map(peak_mib, cluster.nodes))
        descriptors = [len(os.listdir(f"/proc/{node.process.pid}/fd")) for node in cluster.nodes]
        failovers, restarts = [], []
        for _ in range(ROUNDS):
            cluster.kill(wait_until(lambda: cluster.leader(quorum_state=0), "all nodes are in sync"))
            failovers.append(seconds_until_acknowledged(cluster, time.monotonic()))
            cluster.kill(*cluster.running())
            started = time.monotonic()
            cluster.start(*cluster.nodes)
            restarts.append(seconds_until_acknowledged(cluster, started))
        memory = list(map(max, memory, map(peak_mib, cluster.nodes)))
    print(f"{count} partitions: failover {median_and_range(failovers)} s, restart {median_and_range(restarts)} s; "
          f"a node has {median_and_range(memory, 0)} MiB and {median_and_range(descriptors, 0)} descriptors", flush=True)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    resource.setrlimit(resource.RLIMIT_NOFILE, (DESCRIPTOR_LIMIT, DESCRIPTOR_LIMIT))
    for each in sys.argv[2:]:
        measure(sys.argv[1], int(each))
