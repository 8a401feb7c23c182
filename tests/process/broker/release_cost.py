#!/usr/bin/env python3
"""Measures the rate of native producers beside that of another build, precisely enough to show a difference of a few percent.

A cluster of each build stays up, and the two take turns in short bursts, so that changes in the machine's speed reach both.
Each pair of clusters is replaced after some bursts. The standard error is that of the mean of the pairs' ratios.
"""
import argparse
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_cluster import ROOT_TOKEN, LocalCluster

SHAPES = ("1x256", "16x16")
BURSTS = 20


def burst_rate(bench, cluster, shape, token_file):
    command = [bench, "produce", "--shape", shape, "--duration", "300ms", "--warm-up", "30ms", "--json", "--keep",
               "--addr", cluster.addresses, "--token-file", token_file]
    return json.loads(subprocess.run(command, check=True, stdout=subprocess.PIPE).stdout)["measured"][0]["per_second"]


def pair_ratio(options, shape):
    with tempfile.TemporaryDirectory(dir=options.folder) as directory, contextlib.ExitStack() as running:
        root = Path(directory)
        (root / "token").write_text(ROOT_TOKEN)
        clusters = [running.enter_context(LocalCluster(programs, root / name)).start()
                    for name, programs in (("this", options.programs), ("other", options.other))]
        totals = dict.fromkeys(clusters, 0)
        # The first burst creates the topic, and does not count.
        for burst in range(BURSTS + 1):
            for cluster in clusters if burst % 2 else reversed(clusters):
                rate = burst_rate(options.programs / "mortarmq-bench", cluster, shape, root / "token")
                totals[cluster] += rate if burst > 0 else 0
    os.sync()
    return totals[clusters[0]] / totals[clusters[1]]


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="the directory with this build's mortarmqd and mortarmq-bench")
    parser.add_argument("other", type=Path, help="the directory with the other build's mortarmqd")
    parser.add_argument("--pairs", type=int, default=10, help="of clusters, for each shape (default: 10)")
    parser.add_argument("--folder", type=Path, help="where the clusters store up to 10 GiB (default: the temporary directory)")
    options = parser.parse_args()
    if options.pairs < 2:
        parser.error("--pairs must be at least 2")
    for shape in SHAPES:
        ratios = [pair_ratio(options, shape) for _ in range(options.pairs)]
        error = statistics.stdev(ratios) / len(ratios) ** 0.5
        print(f"{shape}: {statistics.mean(ratios):.3f}, standard error {error:.3f}, range {min(ratios):.2f} to {max(ratios):.2f}", flush=True)


if __name__ == "__main__":
    main()
