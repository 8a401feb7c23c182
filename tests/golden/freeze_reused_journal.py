#!/usr/bin/env python3
"""Writes tests/golden/data/format-3/reused-journal.tar.xz: a single node that was killed while it wrote to a reused journal file.

usage: freeze_reused_journal.py BIN_DIRECTORY

tests/process/lib/reused_journal.py describes the contents. An existing archive is never overwritten.
"""

import contextlib
import sys

from freeze_format import Client, LocalBroker, pack, wait_until

# isort: split
import reused_journal


def freeze(broker):
    broker.start(**reused_journal.SETTINGS)
    with Client(broker.address) as client:
        client.create_topic("filler", 8)
        client.create_topic("kept", 1)
        while not reused_journal.is_reusing(broker.data):
            for key in range(16):
                client.publish("filler", "x" * 50_000, key=str(key))
        client.delete_topic("filler")
        wait_until(lambda: not (broker.data / "topics/1").exists(), "the topic is removed")
        wait_until(lambda: any(broker.data.glob("journal/*.jnl.tmp")), "there is a spare file")
        for value in reused_journal.KEPT:
            client.publish("kept", value)
    broker.stop()
    assert reused_journal.is_reusing(broker.data) and not (broker.data / "topics/3/0").exists(), "the journal was cleaned too early"
    pack(broker.data, reused_journal.ARCHIVE)


if __name__ == "__main__":
    if len(sys.argv) != 2 or sys.argv[1].startswith("-"):
        sys.exit(__doc__)
    if reused_journal.ARCHIVE.exists():
        sys.exit(f"{reused_journal.ARCHIVE} exists, and frozen data does not change")
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        freeze(local)
