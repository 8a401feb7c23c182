"""The base of tests that send raw frames to one real broker. The first argument of the test program is BIN."""

import os
import re
import tempfile
import unittest
from pathlib import Path

from cluster_case import BIN
from local_broker import LocalBroker
from raw_client import RawClient

ANY_PORTS = dict.fromkeys(("listen_client", "listen_peer", "listen_admin"), "127.0.0.1:0")


def check_speed(is_fast_enough):
    """Limits on elapsed time hold only on an idle machine, so only the benchmarks (tests/benchmarks.cmake) check them."""
    assert is_fast_enough or "MORTAR_CHECK_SPEED" not in os.environ, "a speed limit was missed"


def poke(path, offset, value):
    with path.open("r+b") as file:
        file.seek(offset)
        file.write(bytes([value]))


class Broker(LocalBroker):
    """It chooses its own ports, and has started once its log names them, even if it is not healthy."""

    def __init__(self, data):
        super().__init__(BIN)
        self.data = data
        self.wrapper = "env", "--ignore-signal=XFSZ"  # A write beyond RLIMIT_FSIZE then fails instead of killing it.

    def own_settings(self, *_):
        return {"data_dir": str(self.data)} | ANY_PORTS

    def is_ready(self):
        if ready := re.search(r" ready .*client=(\S+) admin=(\S+) ", self.log.read_text()):
            self.client, self.admin = ready.groups()
        return bool(ready)

    def counter(self, file, name):
        return int(re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{self.process.pid}/{file}").read_text(), re.MULTILINE)[1])

    def resident_bytes(self):
        return self.counter("status", "VmRSS") * 1024

    def health(self):
        return self.request("/healthz")[2]

    def expect_healthy(self):
        status, _, body = self.request("/healthz")
        assert status == 200 and '"status":"healthy"' in body, (status, body)

    def terminate(self):
        super().terminate(30)

    def finish(self):
        """It must be healthy, and stop cleanly."""
        self.expect_healthy()
        self.terminate()


class BrokerCase(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.data = self.root / "data"

    def start(self, data=None, **settings):
        self.broker = Broker(data or self.data)
        self.addCleanup(self.broker.close)
        self.broker.start(**settings)
        return self.broker

    def client(self, connects=True):
        return self.enterContext(RawClient(self.broker.client, connects))

    def start_with_topic(self, name="orders", partition_count=1, **settings):
        """Returns a client and the id of the topic."""
        self.start(**settings)
        client = self.client()
        return client, client.create_topic(name, partition_count)
