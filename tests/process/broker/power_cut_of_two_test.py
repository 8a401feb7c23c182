#!/usr/bin/env python3
"""Any two of five nodes lose their power under load. The other three go on, and serve every acknowledged message.

usage: power_cut_of_two_test.py BIN_DIRECTORY ext4|xfs [CUTS]

Each node has a file system on a loop device, which needs root. The leader is one of the two in every second cut.
"""

import random

from cluster_power_cut_test import LOADS, cluster_on_volumes, cut_nodes, main, publish_through, verify, wait_until


def survive_cut(cluster, volumes, load, victims):
    def strike(acks):
        cut_nodes(victims, volumes)
        # More than can have been in flight.
        expected_count = acks.read_text().count("\n") + 500
        wait_until(lambda: acks.read_text().count("\n") >= expected_count, "acknowledgements after the cut")

    verify(cluster, publish_through(cluster, load, strike))
    for node in victims:
        volumes[node.number - 1].unmount()
        volumes[node.number - 1].mount()
        node.start()
    wait_until(lambda: all(node.status().get("status") == "healthy" for node in cluster.nodes), "healthy nodes")
    cluster.cli("topics", "delete", "t", "--yes")


def run(programs, root, file_system, cut_count):
    with cluster_on_volumes(programs, root, file_system, 5) as (cluster, volumes):
        for number in range(cut_count):
            leader = cluster.leader()
            victims = random.sample([node for node in cluster.nodes if node is not leader], 2)
            if number % 2 == 0:
                victims[0] = leader
            survive_cut(cluster, volumes, LOADS[number % len(LOADS)], victims)
            print(f"cut {number + 1} of nodes {victims[0].number} and {victims[1].number}: every acknowledged message is served", flush=True)


if __name__ == "__main__":
    main(run, __doc__, 20)
