#!/usr/bin/env python3
"""A single node under load keeps every acknowledged message when its file system loses all that is not synced.

usage: power_cut_test.py BIN_DIRECTORY ext4|xfs [ROUNDS]

The file system is on a loop device, and is shut down without writing its log or any cached page. That needs root, and does not
cover a drive's own cache. Every other cut comes while a journal file is being reused.
"""

import contextlib
import fcntl
import os
import pathlib
import random
import struct
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import reused_journal
from local_broker import LocalBroker

FS_IOC_SHUTDOWN, WITHOUT_LOG_FLUSH = 0x8004587D, 2
SKIPPED = 77


@contextlib.contextmanager
def mounted(broker):
    subprocess.run(["mount", "-o", "loop", broker.root / "image", broker.data.parent], check=True)
    try:
        yield
    finally:
        broker.stop()
        subprocess.run(["umount", broker.data.parent], check=True)


def cut_power(volume):
    assert volume.is_mount()
    descriptor = os.open(volume, os.O_RDONLY)
    try:
        fcntl.ioctl(descriptor, FS_IOC_SHUTDOWN, struct.pack("I", WITHOUT_LOG_FLUSH))
    finally:
        os.close(descriptor)


def value_of(line):
    return f"{line} " + "x" * (line * 37 % 4000)


def publish_until_cut(broker, partition_count, awaits_reuse):
    """Returns the acknowledged values by partition and sequence."""
    broker.cli("topics", "create", "t", "--partitions", str(partition_count))
    acks = broker.root / "acks"
    acks.write_text("")
    least_ack_bytes = random.randrange(1, 100_000)
    command = [broker.programs / "mortarmq", "--addr", broker.address, "produce", "t", "--key-sep", ":", "--ack-log", acks]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0) as producer:
        try:
            line = 1
            while acks.stat().st_size < least_ack_bytes or (awaits_reuse and not reused_journal.is_reusing(broker.data)):
                count = random.randrange(1, 1000)
                producer.stdin.write("".join(f"{each}:{value_of(each)}\n" for each in range(line, line + count)).encode())
                line += count
            (broker.data.parent / "unsynced").write_text("unsynced")
            cut_power(broker.data.parent)
            broker.stop()
        finally:
            producer.kill()
    rows = (row.split("\t") for row in acks.read_text().split("\n")[:-1])
    return {(row[0], row[1]): value_of(int(row[2])) for row in rows}


def verify(broker, acknowledged):
    rows = [row.split(" ", 2) for row in broker.cli("consume", "t", "--from", "earliest", "--format", "%p %s %v\n").stdout.splitlines()]
    stored = {(partition, sequence): value for partition, sequence, value in rows}
    lost = [place for place, value in acknowledged.items() if stored.get(place) != value]
    assert acknowledged and not lost, f"of {len(acknowledged)} acknowledged messages, these are lost or changed: {lost[:10]}"
    assert len(set(stored.values())) == len(rows), "a message is stored twice"


def run(broker, file_system, rounds):
    broker.data = broker.root / "volume/data"
    broker.data.parent.mkdir()
    subprocess.run(["truncate", "--size=2G", broker.root / "image"], check=True)
    subprocess.run([f"mkfs.{file_system}", "-q", broker.root / "image"], check=True)
    try:
        with mounted(broker):
            broker.data.mkdir()
    except subprocess.CalledProcessError:
        sys.exit(SKIPPED)
    lossy_count = 0
    for number in range(rounds):
        with mounted(broker):
            broker.start(**reused_journal.SETTINGS)
            awaits_reuse = number % 2 == 0
            acknowledged = publish_until_cut(broker, 32 if awaits_reuse else random.choice([1, 4, 256]), awaits_reuse)
        with mounted(broker):
            unsynced = broker.data.parent / "unsynced"
            lossy_count += not unsynced.exists() or unsynced.read_text() != "unsynced"
            unsynced.unlink(missing_ok=True)
            broker.start(**reused_journal.SETTINGS)
            verify(broker, acknowledged)
            broker.cli("topics", "delete", "t", "--yes")
        print(f"cut {number + 1}: all {len(acknowledged)} acknowledged messages are there", flush=True)
    assert lossy_count > 0, "no cut lost an unsynced file, so they prove nothing"


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or sys.argv[2] not in ("ext4", "xfs"):
        sys.exit(__doc__)
    if os.geteuid() != 0:
        sys.exit(SKIPPED)
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        run(local, sys.argv[2], int(sys.argv[3]) if len(sys.argv) == 4 else 4)
