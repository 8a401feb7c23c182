#!/usr/bin/env python3
"""A broker creates and deletes more topics than 16 bits can number, and does not grow. usage: topic_churn_test.py BIN"""

import contextlib
import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker
from topic_churn import churn

WARM_UP, MEASURED = 4000, 36000
# For each topic, that is 58 bytes of memory and 4 of the catalog. Journal files grow until they are freed.
GROWTH_MAX = {"memory": 2 << 20, "descriptors": 200, "files": 1000, "journal_bytes": 32 << 20, "catalog_bytes": 128 << 10}


def usage(broker):
    sizes = {}
    for directory, directories, files in os.walk(broker.data):
        for name in directories + files:
            with contextlib.suppress(FileNotFoundError):
                sizes[Path(directory, name)] = Path(directory, name).stat().st_size
    process = Path(f"/proc/{broker.process.pid}")
    return {
        "memory": int(re.search(r"RssAnon:\s*(\d+)", (process / "status").read_text())[1]) << 10,
        "descriptors": len(list((process / "fd").iterdir())),
        "files": len(sizes),
        "journal_bytes": sum(size for path, size in sizes.items() if path.parent.name == "journal"),
        "catalog_bytes": sum(size for path, size in sizes.items() if path.suffix == ".bin" or path.name in ("manifest", "state", "arrivals")),
    }


def keep(broker, name):
    topic_id = int(broker.cli("topics", "create", name, "--partitions", "1").stdout.split()[1])
    broker.cli("produce", name, stdin=name)
    return topic_id


def check(broker):
    broker.start()
    ids = [keep(broker, "first"), *churn(broker.address, WARM_UP)]
    before = usage(broker)
    ids += [*churn(broker.address, MEASURED), keep(broker, "last")]
    after = usage(broker)
    print(f"after {WARM_UP} topics: {before}\nafter {WARM_UP + MEASURED} topics: {after}")
    for name, limit in GROWTH_MAX.items():
        assert after[name] - before[name] <= limit, f"{name} has grown by more than {limit}"

    broker.stop()
    broker.start()
    ids.append(keep(broker, "restarted"))
    assert ids == [each for each in range(1, 2 * len(ids) + 2, 2) if each != 65535], "an id was reused or left out"
    names = [line.split()[0] for line in broker.cli("topics", "list").stdout.splitlines()]
    assert names == ["first", "last", "restarted"], names
    for name in names:
        assert broker.cli("consume", name).stdout == f"{name}\n"


if __name__ == "__main__":
    # Each creation and deletion waits for a sync. The broker needs free space, which a container's /dev/shm may lack.
    with contextlib.suppress(OSError):
        if shutil.disk_usage("/dev/shm").free > 4 << 30:
            tempfile.tempdir = "/dev/shm"
    with contextlib.closing(LocalBroker(sys.argv[1])) as local:
        check(local)
