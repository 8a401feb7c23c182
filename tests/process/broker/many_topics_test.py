#!/usr/bin/env python3
"""Three nodes with 1,000 topics come back from a clean restart of all of them.

usage: many_topics_test.py BIN_DIRECTORY
"""
import pathlib
import sys
import tempfile

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tools/python"), str(ROOT / "tests/process/lib")]
from local_cluster import ROOT_TOKEN, LocalCluster
from mortarmq import Client

TOPICS = [f"t{number}" for number in range(1000)]


def check_restart(cluster):
    with Client(cluster.addresses, token=ROOT_TOKEN) as client:
        for topic in TOPICS:
            client.create_topic(topic, 1)
        client.publish(TOPICS[-1], b"before")
    for node in cluster.nodes:
        node.process.terminate()
    assert [node.process.wait() for node in cluster.nodes] == [0, 0, 0], cluster.logs()

    cluster.start()
    with Client(cluster.addresses, token=ROOT_TOKEN) as client:
        assert client.publish(TOPICS[0], b"after").sequence == 1
        assert client.publish(TOPICS[-1], b"after").sequence == 2
    for node in cluster.nodes:
        turn = node.status()["longest_turn"]
        assert 0 < turn["cpu_us"] <= turn["elapsed_us"], turn


def main():
    with tempfile.TemporaryDirectory() as directory:
        cluster = LocalCluster(sys.argv[1], pathlib.Path(directory) / "cluster")
        try:
            check_restart(cluster.start())
        finally:
            cluster.kill()


if __name__ == "__main__":
    main()
