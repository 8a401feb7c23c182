#!/usr/bin/env python3
"""Measures what TLS and backups cost publishers on three nodes. Rounds with and without alternate, and the median ratio counts.

usage: operations_cost.py BIN_DIRECTORY tls|backup
"""
import base64
import contextlib
import os
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from certificates import Authority
from figures import median_and_range
from local_cluster import LocalCluster

ROUNDS = 3
MESSAGES = 256_000
SHAPES = ((1, 256), (16, 16))


@contextlib.contextmanager
def running(programs, root, **settings):
    with LocalCluster(programs, root, **settings) as cluster:
        for node in cluster.nodes:
            node.start()
        yield cluster


def write_lines(path, count):
    with path.open("wb") as file:
        file.writelines(base64.b64encode(os.urandom(768)) + b"\n" for _ in range(count))
    return path


def publish_rate(cluster, options, lines, connections, outstanding):
    cluster.cli(*options, "topics", "create", "t", "--partitions", "1")
    began = time.monotonic()
    producers = [cluster.popen(*options, "produce", "t", "--outstanding", outstanding, lines, stderr=subprocess.DEVNULL)
                 for _ in range(connections)]
    assert not any(producer.wait() for producer in producers)
    rate = MESSAGES / (time.monotonic() - began)
    cluster.cli(*options, "topics", "delete", "t", "--yes")
    return rate


def report(what, pairs):
    print(f"{what}: {median_and_range(with_it / without for without, with_it in pairs)} "
          f"of {median_and_range((without for without, _ in pairs), 0)} messages a second", flush=True)


def measure_tls(programs, root):
    authority = Authority(root)
    certificate, key = authority.issue("node")
    settings = {"tls_cert_file": str(certificate), "tls_key_file": str(key), "tls_ca_file": str(authority.file)}
    with running(programs, root / "plain") as plain, running(programs, root / "tls", **settings) as tls:
        for connections, outstanding in SHAPES:
            load = write_lines(root / "lines", MESSAGES // connections), connections, outstanding
            report(f"TLS, {connections} x {outstanding}",
                   [(publish_rate(plain, (), *load), publish_rate(tls, ("--ca-file", authority.file), *load)) for _ in range(ROUNDS)])


def peak_memory_mib(process):
    _, status, usage = os.wait4(process.pid, 0)
    assert status == 0
    return usage.ru_maxrss >> 10


def measure_backup(programs, root):
    archive = root / "archive"

    def bench(cluster, *arguments):
        return cluster.bench("produce", "--shape", "1x256", *arguments)

    def save_and_restore(cluster):
        began = time.monotonic()
        saving = peak_memory_mib(cluster.popen("backup", "--overwrite", archive, stdout=subprocess.DEVNULL))
        seconds = time.monotonic() - began
        with tempfile.TemporaryDirectory(dir=root) as parent:
            restore = cluster.popen("restore", archive, "--data-dir", f"{parent}/data", stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            return seconds, saving, peak_memory_mib(restore)

    def bench_during_backup(cluster):
        with cluster.popen("backup", "-", stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as backup, open(os.devnull, "wb") as nowhere:
            drain = threading.Thread(target=subprocess.run, args=(["cat"],), kwargs={"stdin": backup.stdout, "stdout": nowhere})
            drain.start()
            rate = bench(cluster, "--duration", "4s")
            assert backup.poll() is None, "the backup ended before the round"
            backup.terminate()
            drain.join()
        return rate

    with running(programs, root / "cluster") as cluster:
        cluster.cli("topics", "create", "old", "--partitions", "1")
        for count in (100_000, 1_400_000):
            bench(cluster, "--topic", "old", "--count", count, "--duration", "10m", "--warm-up", "0")
            seconds, saving, restoring = zip(*(save_and_restore(cluster) for _ in range(ROUNDS)))
            print(f"{archive.stat().st_size >> 20} MiB: backup {median_and_range(seconds, 1)} s in {median_and_range(saving, 0)} MiB, "
                  f"restore in {median_and_range(restoring, 0)} MiB", flush=True)
        report("during a backup", [(bench(cluster, "--duration", "4s"), bench_during_backup(cluster)) for _ in range(ROUNDS)])


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[2] not in ("tls", "backup"):
        sys.exit(__doc__)
    with tempfile.TemporaryDirectory(dir=".") as directory:
        (measure_tls if sys.argv[2] == "tls" else measure_backup)(Path(sys.argv[1]).resolve(), Path(directory).resolve())
