#!/usr/bin/env python3
"""A single node under load keeps every acknowledged message when its file system loses all that is not synced.

usage: power_cut_test.py BIN_DIRECTORY ext4|xfs [ROUNDS]

The file system is on a loop device, and is shut down without writing its log or any cached page. That needs root, and does not
cover a drive's own cache. Every other cut comes while a journal file is being reused. A native producer and a Kafka producer of
compressed batches write to the same partitions.
"""

import contextlib
import os
import pathlib
import random
import signal
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "kafka"))
import install_clients
import reused_journal
from local_broker import LocalBroker, free_ports
from loop_volume import cut_power, use_own_mounts

SKIPPED = 77
CODECS = ("zstd", "lz4", "gzip", "snappy")
KAFKA_ADDRESS = f"127.0.0.1:{free_ports(1)[0]}"


@contextlib.contextmanager
def mounted(broker):
    subprocess.run(["mount", "-o", "loop", broker.root / "image", broker.data.parent], check=True)
    try:
        yield
    finally:
        broker.stop()
        subprocess.run(["umount", broker.data.parent], check=True)


def value_of(line):
    return f"{line} " + "x" * (line * 37 % 4000)


@contextlib.contextmanager
def running(command, **options):
    with subprocess.Popen(command, stdin=subprocess.PIPE, stderr=subprocess.DEVNULL, bufsize=0, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def rows_of(path):
    return [row.split() for row in path.read_text().split("\n")[:-1]]


def publish_until_cut(broker, partition_count, awaits_reuse, codec):
    """Returns the acknowledged values by partition and sequence."""
    broker.cli("topics", "create", "t", "--partitions", str(partition_count), "--set", "partitioner=librdkafka")
    acks, kafka_acks = broker.root / "acks", broker.root / "kafka_acks"
    acks.write_text("")
    least_ack_bytes = random.randrange(1, 100_000)
    command = [broker.programs / "mortarmq", "--addr", broker.address, "produce", "t", "--key-sep", ":", "--ack-log", acks]
    kafka_command = [*install_clients.DRIVER_COMMANDS["confluent_kafka"](), "produce", KAFKA_ADDRESS, "t", "enable.idempotence=true",
                     f"compression.type={codec}", "queue.buffering.max.messages=0"]
    with kafka_acks.open("w") as output, running(command) as producer, running(kafka_command, stdout=output) as kafka_producer:
        line = 1
        while (min(acks.stat().st_size, kafka_acks.stat().st_size) < least_ack_bytes
               or (awaits_reuse and not reused_journal.is_reusing(broker.data))):
            lines = range(line, line + random.randrange(1, 1000))
            producer.stdin.write("".join(f"{each}:{value_of(each)}\n" for each in lines).encode())
            kafka_producer.stdin.write("".join(f"kafka{each}{'x' * 100}\n" for each in lines).encode())
            line = lines.stop
        (broker.data.parent / "unsynced").write_text("unsynced")
        # XFS lets a sync succeed that its shutdown has cut short. A machine without power could not acknowledge that either.
        broker.process.send_signal(signal.SIGSTOP)
        cut_power(broker.data.parent)
        broker.stop()
    native = {(row[0], row[1]): value_of(int(row[2])) for row in rows_of(acks)}
    kafka = {(partition, str(int(offset) + 1)): value for _, partition, offset, value in rows_of(kafka_acks)}
    assert native.keys().isdisjoint(kafka), "two messages got the same sequence"
    return native | kafka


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
            broker.start(**reused_journal.SETTINGS, listen_kafka=KAFKA_ADDRESS)
            awaits_reuse = number % 2 == 0
            partition_count = 32 if awaits_reuse else random.choice([1, 4, 256])
            acknowledged = publish_until_cut(broker, partition_count, awaits_reuse, CODECS[number % len(CODECS)])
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
    use_own_mounts()
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        run(local, sys.argv[2], int(sys.argv[3]) if len(sys.argv) == 4 else 4)
