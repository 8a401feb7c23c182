#!/usr/bin/env python3
"""Writes tests/golden/data/format-4/changed-cluster.tar.xz: four stopped nodes, whose replica/state has version 3.

usage: freeze_changed_cluster.py BIN_DIRECTORY

tests/process/lib/changed_cluster_fixture.py describes the contents. An existing archive is never overwritten.
"""

import pathlib
import shutil
import sys
import tempfile

from freeze_format import pack

# isort: split
import changed_cluster_fixture as fixture
from changing_cluster import change_arguments, prepare_new_node, start_new_node
from local_cluster import LocalCluster, wait_until


def publish(cluster, values):
    cluster.cli("produce", fixture.TOPIC, given="".join(value + "\n" for value in values))


def freeze(cluster):
    first, second, _ = cluster.start().nodes
    cluster.cli("topics", "create", fixture.TOPIC, "--partitions", 1)
    publish(cluster, fixture.BEFORE)
    cluster.cli("consume", fixture.TOPIC, "--group", fixture.GROUP, "--count", len(fixture.BEFORE))
    cluster.cli(*change_arguments([start_new_node(cluster)], [first]))
    first.process.terminate()
    assert first.process.wait() == 0
    cluster.cli(*change_arguments([prepare_new_node(cluster)], [second]), "--no-wait")
    publish(cluster, fixture.AFTER)
    running = cluster.nodes[1:4]
    wait_until(lambda: all("learners=5" in node.log.read_text() for node in running), "all nodes to know of the second change")
    for node in running:
        node.process.terminate()
        assert node.process.wait() == 0
    for path in cluster.root.iterdir():
        if path.is_file():
            path.unlink()
    for spare in list(cluster.root.glob("*/spare")):
        shutil.rmtree(spare)
    pack(cluster.root, fixture.ARCHIVE)


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if fixture.ARCHIVE.exists():
        sys.exit(f"{fixture.ARCHIVE} exists, and frozen data does not change")
    with tempfile.TemporaryDirectory() as root, LocalCluster(sys.argv[1], pathlib.Path(root) / "cluster") as nodes:
        freeze(nodes)
