#!/usr/bin/env python3
"""Writes tests/golden/data/0.1.0/orphan_log.tar.gz: three data directories as release 0.1.0 can leave them in a crash.

The topic "young" has one acknowledged record. Node 1 led, and has the topic but not the record. Node 2 has the record but not the
topic. Node 3 has both. All have the topic "older" with one record. Later releases cannot get into this state by a crash.

usage: freeze_orphan_log.py BIN_DIRECTORY_OF_0.1.0 HOLD_WRITES_LIBRARY OUTPUT.tar.gz
"""
import sys
import tarfile
from pathlib import Path

from held_cluster import publish_with_writes_held, temporary_cluster, wait_until


def without_secrets_or_owner(member):
    if Path(member.name).name in ("auth", "LOCK"):
        return None
    member.uid = member.gid = member.mtime = 0
    member.uname = member.gname = ""
    return member


def freeze(cluster, output):
    a, b, c = cluster.start_new()
    assert a.id == 1, "node 1 did not win the first election: run it again"
    cluster.create_topic("older")
    cluster.publish("older", b"an older record")
    wait_until(lambda: all(node.segments_with(b"an older record") and node.metadata_with(b"older") for node in cluster.nodes),
               "all nodes have the older topic")
    assert publish_with_writes_held(cluster, a, b, c, "young", b"the acknowledged record"), "this broker is not release 0.1.0"
    cluster.kill(a, b, c)
    with tarfile.open(output, "x:gz") as archive:
        for node in cluster.nodes:
            archive.add(node.data, f"node{node.id}/data", filter=without_secrets_or_owner)


if __name__ == "__main__":
    if len(sys.argv) != 4:
        sys.exit(__doc__)
    with temporary_cluster(sys.argv[1], sys.argv[2]) as made:
        freeze(made, sys.argv[3])
