#!/usr/bin/env python3
"""Load alone causes no election: four producers of 16 MiB messages, and 256 partitions at 5,000 messages a second.

usage: load_test.py BIN_DIRECTORY large_messages|many_partitions
"""
import concurrent.futures
import os
import pathlib
import subprocess
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tools/python"), str(ROOT / "tests/process/lib")]
from local_cluster import ROOT_TOKEN, LocalCluster
from mortarmq import Client


def large_messages(cluster):
    def produce(_):
        with Client(cluster.addresses, token=ROOT_TOKEN, patience=300) as client:
            client.create_topic("large", 4)
            value = os.urandom((16 << 20) - 1024)
            for _ in range(6):
                client.publish("large", value)

    with concurrent.futures.ThreadPoolExecutor(4) as producers:
        list(producers.map(produce, range(4)))


def many_partitions(cluster):
    token = cluster.root / "token"
    token.write_text(ROOT_TOKEN)
    load = ["end-to-end", "--rate", "5000", "--connections", "256", "--outstanding", "256", "--partitions", "256", "--count", "25000"]
    subprocess.run([cluster.programs / "mortarmq-bench", *load, "--addr", cluster.addresses, "--token-file", token, "--folder", cluster.root],
                   check=True)


def main():
    with tempfile.TemporaryDirectory() as directory:
        cluster = LocalCluster(sys.argv[1], pathlib.Path(directory) / "cluster")
        try:
            before = cluster.start().leader().status()["leader_epoch"]
            already_logged = cluster.logs().count('reason="handed over"')
            {"large_messages": large_messages, "many_partitions": many_partitions}[sys.argv[2]](cluster)
            # If another node won the first election, it hands over to the preferred one after 30 s.
            handovers = cluster.logs().count('reason="handed over"') - already_logged
            after = max(node.status()["leader_epoch"] for node in cluster.nodes)
            assert after - before == handovers <= 1 and "leader_disk_unwell" not in cluster.logs(), cluster.logs()
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
