#!/usr/bin/env python3
"""/metrics counts each failed sync, however soon the broker recovers. usage: disk_errors_test.py BIN FAIL_ONCE_LIBRARY"""

import contextlib
import os
import sys
import urllib.request
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker


def error_count(broker):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{broker.admin}/metrics", timeout=60) as response:
        (line,) = (line for line in response if line.startswith(b"mortarmq_disk_errors_total "))
    return int(line.split()[1])


def main():
    with contextlib.closing(LocalBroker(sys.argv[1])) as broker:
        trigger = broker.root / "fail"
        with mock.patch.dict(os.environ, LD_PRELOAD=os.path.abspath(sys.argv[2]), MORTAR_FAIL_ONCE=str(trigger)):
            broker.start()
        broker.cli("topics", "create", "t", "--partitions", "1")
        assert error_count(broker) == 0
        for count in (1, 2, 3):
            trigger.touch()
            broker.cli("produce", "t", stdin=f"{count}\n")
            assert not trigger.exists()
            assert error_count(broker) == count, broker.log.read_text()
        assert broker.cli("consume", "t").stdout == "1\n2\n3\n"


if __name__ == "__main__":
    main()
