#!/usr/bin/env python3
"""Writes tests/golden/data/format-3/truncated-cluster.tar.xz: three stopped nodes, one with a checkpoint of version 3.

usage: freeze_truncated_cluster.py BIN_DIRECTORY

tests/process/lib/truncated_cluster.py describes the contents. An existing archive is never overwritten.
"""

import pathlib
import signal
import subprocess
import sys
import tempfile

from freeze_format import pack

# isort: split
import truncated_cluster as fixture
from local_cluster import LocalCluster, wait_until


def stop(node):
    node.process.terminate()
    assert node.process.wait() == 0


def holds_removed(node, pattern):
    return any(fixture.REMOVED[-1].encode() in path.read_bytes() for path in node.data.glob(pattern))


def publish_to_leader_alone(cluster):
    """Returns the leader. All nodes are down afterwards."""
    leader = cluster.leader()
    followers = [node for node in cluster.nodes if node is not leader]
    with cluster.popen("produce", fixture.TOPIC, stdin=subprocess.PIPE, text=True) as producer:
        print(*fixture.BEFORE, sep="\n", file=producer.stdin, flush=True)
        cluster.cli("consume", fixture.TOPIC, "--group", "billing", "--count", len(fixture.BEFORE))
        for node in followers:
            node.process.send_signal(signal.SIGSTOP)
        print(*fixture.REMOVED, sep="\n", file=producer.stdin, flush=True)
        wait_until(lambda: holds_removed(leader, "journal/*.jnl"), "the leader's records")
        producer.kill()
    for node in followers:
        node.kill()
    stop(leader)
    return leader


def freeze(cluster):
    cluster.start()
    cluster.cli("topics", "create", fixture.TOPIC, "--partitions", 1)
    deposed = publish_to_leader_alone(cluster)
    for node in cluster.nodes:
        if node is not deposed:
            node.start()
    cluster.cli("produce", fixture.TOPIC, given="".join(value + "\n" for value in fixture.AFTER))
    deposed.start()
    wait_until(lambda: all(node.status().get("status") == "healthy" for node in cluster.nodes), "healthy nodes")
    for node in cluster.nodes:
        stop(node)
    assert holds_removed(deposed, fixture.LOG_DIRECTORY + "/*.seg"), "the removed records are not in a segment"
    for path in cluster.root.iterdir():
        if path.is_file():
            path.unlink()
    pack(cluster.root, fixture.ARCHIVE)


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if fixture.ARCHIVE.exists():
        sys.exit(f"{fixture.ARCHIVE} exists, and frozen data does not change")
    with tempfile.TemporaryDirectory() as root:
        nodes = LocalCluster(sys.argv[1], pathlib.Path(root) / "cluster")
        try:
            freeze(nodes)
        finally:
            nodes.kill()
