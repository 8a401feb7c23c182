#!/usr/bin/env python3
"""Writes producers.tar.xz and producers.mmb in tests/golden/data/NAME: a stopped node with deduplication state, and its backup.

usage: freeze_producers.py BIN_DIRECTORY NAME
"""

import contextlib
import pathlib
import sys

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "process/lib"))
import producers_fixture as fixture
from freeze_format import pack
from local_broker import LocalBroker
from local_cluster import wait_until

if len(sys.argv) != 3:
    sys.exit(__doc__)
target = HERE / "data" / sys.argv[2] / "producers.tar.xz"
if target.exists():
    sys.exit(f"{target} exists, and frozen data does not change")
target.parent.mkdir(exist_ok=True)
with contextlib.closing(LocalBroker(sys.argv[1])) as broker:
    broker.start()
    broker.cli("topics", "create", "t", "--partitions", "1")
    messages = list(fixture.messages())
    fixture.publish(broker.address, messages[:fixture.PURGED])
    broker.cli("topics", "purge", "t", "--yes")
    wait_until((broker.data / "topics/1/0/start.mqs").exists, "the trim")
    fixture.publish(broker.address, messages[fixture.PURGED:])
    broker.cli("backup", target.with_name("producers.mmb"))
    broker.process.terminate()
    assert broker.process.wait() == 0
    pack(broker.data, target)
