#!/usr/bin/env python3
"""Writes tests/golden/data/format-FORMAT/one.tar.xz: the data directory of a single node in that storage format, after kill -9.

usage: freeze_format.py BIN_DIRECTORY FORMAT

tests/process/lib/format2_fixture.py describes the contents. An existing archive is never overwritten.
"""

import contextlib
import pathlib
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tests/process/lib"), str(ROOT / "tests/process/broker")]
import format2_fixture as fixture
from declare_manage import ALTER, PURGE, manage
from held_cluster import Client, wait_until
from local_broker import LocalBroker


def publish(broker, topic, first, last):
    """One at a time, so that each message is a round of the journal."""
    with Client(broker.address) as client:
        client.create_topic(topic, 1)
        for value in fixture.values(topic, first, last):
            client.publish(topic, value)


def fill_and_trim(broker):
    publish(broker, "trimmed", 1, fixture.TRIMMED_THROUGH)
    broker.cli("consume", "trimmed", "--group", "slow", "--count", str(fixture.SLOW_ACKNOWLEDGED))
    manage(broker.address, PURGE, "trimmed", drops_unsettled=True)
    wait_until((broker.data / "topics/1/0/start.mqs").exists, "the log is trimmed")
    manage(broker.address, ALTER, "trimmed", **fixture.POLICY)
    publish(broker, "trimmed", fixture.TRIMMED_THROUGH + 1, fixture.TRIMMED_COUNT)


def freeze(broker, storage_format, archive):
    broker.start("--initial-format", storage_format)
    fill_and_trim(broker)
    publish(broker, "orders", 1, fixture.ORDERS_IN_SEGMENTS)
    publish(broker, "gone", 1, 3)
    broker.process.terminate()
    assert broker.process.wait() == 0

    # The kill must come before the journal is cleaned, 3 s after this start.
    broker.start()
    broker.cli("topics", "delete", "gone", "--yes")
    wait_until(lambda: not (broker.data / "topics/5").exists(), "the topic is removed")
    publish(broker, "fresh", 1, fixture.FRESH_COUNT)
    broker.cli("consume", "orders", "--group", "billing", "--count", str(fixture.BILLING_ACKNOWLEDGED))
    publish(broker, "orders", fixture.ORDERS_IN_SEGMENTS + 1, fixture.ORDERS_COUNT)
    removed = broker.get("/stats?topic=trimmed")["topics"][0]["removed"]
    broker.stop()
    assert removed == fixture.TRIMMED_THROUGH, f"{removed} messages were removed"
    assert not (broker.data / "topics/7/0").exists(), "the journal was cleaned too early"
    pack(broker.data, archive)


def pack(data, archive):
    archive.parent.mkdir(exist_ok=True)
    subprocess.run(["tar", "-C", data, "--sort=name", "--owner=0", "--group=0", "--numeric-owner", "--mtime=@0",
                    "--exclude=auth", "--exclude=LOCK", "--exclude=reserve", "-cJf", archive, "."], check=True)


if __name__ == "__main__":
    if len(sys.argv) != 3 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    target = fixture.archive(sys.argv[2])
    if target.exists():
        sys.exit(f"{target} exists, and frozen data does not change")
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        freeze(local, sys.argv[2], target)
