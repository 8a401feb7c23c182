#!/usr/bin/env python3
"""Measures the time without writes when the leader is killed and restarted at once: in a level cluster, and while the preferred
node is catching up. Give several directories of programs to compare them in one run.

usage: lagging_failover.py BACKLOG_MIB BIN_DIRECTORY...
"""
import statistics
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from figures import median_and_range
from held_cluster import temporary_cluster, wait_until
from partition_scale import seconds_until_acknowledged
from second_faults_test import publish_bulk

ROUNDS = 3
CHUNK_MIB = 100


def measure(programs, backlog_mib):
    with temporary_cluster(programs, None) as cluster:
        cluster.start_new()
        preferred = cluster.nodes[0]
        cluster.create_topic("t0")
        cluster.kill(preferred)
        cluster.publish("t0", b"under another leader")
        for done in range(0, backlog_mib, CHUNK_MIB):
            publish_bulk(cluster, "t0", min(CHUNK_MIB, backlog_mib - done))
        cluster.start(preferred)
        wait_until(lambda: preferred.status().get("leader_id"), "the preferred node hears the leader")
        if backlog_mib == 0:
            wait_until(lambda: cluster.leader(quorum_state=0), "all nodes are in sync")
        leader = wait_until(cluster.leader, "a node leads")
        cluster.kill(leader)
        killed_at = time.monotonic()
        cluster.start(leader)
        return seconds_until_acknowledged(cluster, killed_at)


if __name__ == "__main__":
    if len(sys.argv) < 3:
        sys.exit(__doc__)
    for directory in sys.argv[2:]:
        level, lagging = zip(*((measure(directory, 0), measure(directory, int(sys.argv[1]))) for _ in range(ROUNDS)))
        print(f"{directory}: level {median_and_range(level)} s, lagging {median_and_range(lagging)} s, "
              f"ratio {statistics.median(lagging) / statistics.median(level):.2f}", flush=True)
