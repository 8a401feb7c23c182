#!/usr/bin/env python3
"""Compares the start-up of the fixture's broker with that of one Apache Kafka node, including the formatting of its storage.

Exit 1 unless the fixture is ready in a twentieth of Kafka's time.
"""

import argparse
import os
import statistics
import subprocess
import sys
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools/python/src"))
import install_clients
from differential import servers
from mortarmq.testing import Broker

RATIO_MIN = 20


def measure(start, address_of):
    """Returns the seconds until the server is ready, and until it has acknowledged a record."""
    began = time.monotonic()
    with start() as server:
        ready = time.monotonic()
        subprocess.run(["kcat", "-b", address_of(server), "-P", "-t", "orders"], input=b"apples\n", check=True, timeout=120)
        return ready - began, time.monotonic() - began


def report(name, samples):
    ready, acknowledged = map(statistics.median, zip(*samples, strict=True))
    print(f"{name}: ready after {ready:.3f} s, first record after {acknowledged:.3f} s (median of {len(samples)})")
    return ready


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("bin", type=Path, help="the directory with mortarmqd")
    parser.add_argument("--rounds", type=int, default=3, choices=range(1, 101), metavar="1..100")
    arguments = parser.parse_args()
    os.environ["PATH"] = f"{arguments.bin.resolve()}:{os.environ['PATH']}"
    install_clients.broker_class_path()  # a download must not count
    ours, theirs = [], []
    for _ in range(arguments.rounds):
        ours.append(measure(Broker, lambda broker: broker.bootstrap_servers))
        theirs.append(measure(servers.kafka, lambda kafka: f"127.0.0.1:{kafka.port}"))
    ratio = report("Apache Kafka", theirs) / report("MortarMQ", ours)
    print(f"Kafka takes {ratio:.0f} times as long to be ready; the target is {RATIO_MIN}")
    return 0 if ratio >= RATIO_MIN else 1


if __name__ == "__main__":
    sys.exit(main())
