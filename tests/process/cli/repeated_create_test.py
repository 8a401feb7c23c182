#!/usr/bin/env python3
"""`topics create` with options, when the response to its request is lost. usage: repeated_create_test.py BIN [TEST...]"""

import json
import subprocess
import sys
import unittest
from pathlib import Path

PROCESS = Path(__file__).resolve().parent.parent
sys.path[:0] = [str(PROCESS / "lib"), str(PROCESS / "clients" / "scenarios")]
from local_broker import LocalBroker
from proxy import Proxy

DECLARE = 2
HOUR_MS = 3_600_000


class RepeatedCreate(unittest.TestCase):
    programs = None

    def setUp(self):
        self.broker = LocalBroker(self.programs)
        self.addCleanup(self.broker.close)
        self.broker.start()
        self.proxy = Proxy(self.broker.address)
        self.addCleanup(self.proxy.close)

    def create(self, *options):
        """Returns the exit code and the result."""
        command = [self.broker.programs / "mortarmq", "--addr", self.proxy.address, "topics", "create", "t", *options]
        done = subprocess.run(command, capture_output=True, text=True, timeout=60, check=False)
        self.assertFalse(self.proxy.traps, f"the connection was not cut: {done.stderr}")
        return done.returncode, done.stdout.split("\t")[0]

    def max_age_ms(self):
        return json.loads(self.broker.cli("topics", "list", "--json").stdout)[0]["retention"]["max_age_ms"]

    def test_sets_the_retention_of_its_own_topic(self):
        self.proxy.cut_at_response(DECLARE)
        self.assertEqual(self.create("--max-age", "1h"), (0, "created"))
        self.assertEqual(self.max_age_ms(), HOUR_MS)

    def test_sets_the_settings_of_its_own_topic(self):
        self.proxy.cut_at_response(DECLARE)
        self.assertEqual(self.create("--compact"), (0, "created"))
        self.assertEqual(self.broker.cli("topics", "create", "t", "--compact").stdout, "existed\t1\n")

    def test_keeps_the_retention_that_another_client_has_set_meanwhile(self):
        self.proxy.cut_at_response(DECLARE, lambda: self.broker.cli("topics", "alter", "t", "--max-age", "2h"))
        self.assertEqual(self.create("--max-age", "1h"), (4, "mismatch"))
        self.assertEqual(self.max_age_ms(), 2 * HOUR_MS)

    def test_leaves_a_topic_that_another_client_has_configured_meanwhile(self):
        self.proxy.cut_at_response(DECLARE, lambda: self.broker.cli("topics", "alter", "t", "--max-delay", "1h"))
        self.assertEqual(self.create("--max-age", "1h"), (4, "mismatch"))
        self.assertIsNone(self.max_age_ms())

    def test_leaves_a_topic_that_existed_before(self):
        self.broker.cli("topics", "create", "t")
        # The first response is that to the look-up, and the second that to the creation.
        self.proxy.cut_at_response(DECLARE, lambda: self.proxy.cut_at_response(DECLARE))
        self.assertEqual(self.create("--max-age", "1h"), (4, "mismatch"))
        self.assertIsNone(self.max_age_ms())


if __name__ == "__main__":
    RepeatedCreate.programs = sys.argv.pop(1)
    unittest.main()
