#!/usr/bin/env python3
"""Measures bulk work, and what it costs live traffic.

  topics  seconds for changes to 1,000 topics, on three nodes with syncs and round trips of 10 ms
  backup  the share of its rate that a backup keeps beside 0.5 MiB/s to 200 partitions, on three nodes with syncs of 5 ms and
          round trips of 20 ms
  crowd   the longest delay of a consumer of 8 MiB/s, while 2,000 connections fetch a backlog from a node with 512 MiB
"""

import argparse
import functools
import tempfile
import time
from pathlib import Path

from bulk_work import (
    CROWD_SIZE,
    KIB,
    MIB,
    Crowd,
    SteadyProducer,
    TailConsumer,
    allow_many_connections,
    backup_seconds,
    batch,
    bulk_changes,
    connect,
    create_one_each,
    fill,
    lasting_leader,
    light_load,
    repeating,
)
from figures import median_and_range
from local_cluster import wait_until
from slow_cluster import SlowCluster

TOPIC_COUNT = 1000
BACKUP_MIB = 256
CROWD_SECONDS = 6


def report_time(what, change):
    began = time.monotonic()
    errors = change()
    print(f"{what}: {time.monotonic() - began:.1f} s, {dict(errors)}", flush=True)


def measure_topics(programs, root, _rounds):
    with SlowCluster(programs, root, sync_ms=10, round_trip_ms=10) as cluster:
        leader = lasting_leader(cluster.start())
        follower = next(node for node in cluster.nodes if node is not leader)
        for role, node in (("leader", leader), ("follower", follower)):
            with connect(node) as connection:
                for api, change in bulk_changes(connection, [f"{role}{number}" for number in range(TOPIC_COUNT)]).items():
                    if node is leader or api != "DeleteRecords":
                        report_time(f"one {api} request to the {role}", change)
        names = [f"single{number}" for number in range(TOPIC_COUNT)]
        report_time("one topic for each of as many clients of the follower", functools.partial(create_one_each, follower, names))


def measure_backup(programs, root, rounds):
    with SlowCluster(programs, root) as cluster:
        leader = lasting_leader(cluster.start())
        fill(leader, "old", 4, BACKUP_MIB * MIB, 256 * KIB)
        cluster.delay_syncs(5)
        cluster.shape_links(round_trip_ms=20)
        pairs = []
        with connect(leader) as connection:
            producer = light_load(connection)
            for _ in range(rounds):
                alone = backup_seconds(cluster)
                with repeating(producer.step):
                    pairs.append((alone, backup_seconds(cluster)))
        print(f"alone: {median_and_range((BACKUP_MIB / alone for alone, _ in pairs), 0)} MiB/s; "
              f"beside the load: {median_and_range(alone / beside for alone, beside in pairs)} of that")


def delay_beside(crowd, consumer):
    first = len(consumer.progress)
    with crowd:
        wait_until(lambda: crowd.is_ready.value, "the crowd")
        time.sleep(CROWD_SECONDS)
    last = len(consumer.progress)
    wait_until(lambda: len(consumer.progress) > last + 20, "the consumer")
    return consumer.longest_gap(first), crowd.received_bytes.value / MIB / CROWD_SECONDS


def measure_crowd(programs, root, rounds):
    with SlowCluster(programs, root, 1, memory_max_bytes=512 * MIB) as cluster:
        node = cluster.start().leader()
        fill(node, "old", 16, 32 * MIB)
        with connect(node) as writing, connect(node) as reading:
            producer = SteadyProducer(writing, "live", 8, batch([{"value": bytes(KIB)}] * 16), 8 * MIB)
            consumer = TailConsumer(reading, "live", 8)
            with repeating(producer.step, consumer.step):
                wait_until(lambda: len(consumer.progress) > 200, "the consumer")
                for name, size, reads in (("reads its responses", CROWD_SIZE, True), ("does not read", 100, False)):
                    delays, rates = zip(*(delay_beside(Crowd(node, "old", 16, size, reads), consumer) for _ in range(rounds)), strict=True)
                    print(f"a crowd of {size} that {name}: delay {median_and_range(delays)} s; it gets {median_and_range(rates, 0)} MiB/s", flush=True)


def main():
    measurements = {"topics": measure_topics, "backup": measure_backup, "crowd": measure_crowd}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("bin", type=Path, help="the directory with mortarmqd and mortarmq")
    parser.add_argument("measurement", choices=measurements)
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 101), metavar="1..100", help="of backup and crowd")
    arguments = parser.parse_args()
    allow_many_connections()
    with tempfile.TemporaryDirectory(dir=".") as directory:
        measurements[arguments.measurement](arguments.bin.resolve(), Path(directory).resolve() / "cluster", arguments.rounds)


if __name__ == "__main__":
    main()
