"""Runs each test of client_identity_test.cc with a new broker, and plays the other producers for the one that asks for them.

usage: client_identity_test.py BIN PROGRAM
"""

import os
import re
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import BrokerCase
from raw_client import pub

PROGRAM = sys.argv.pop(1)


class ClientIdentity(BrokerCase):
    def publish_as_others(self, topic, count):
        others = self.client()
        self.assertTrue(others.send(b"".join(pub(topic, b"other", producer, 1) for producer in range(1, count + 1))))
        for _ in range(count):
            others.expect_answer()

    def test_each_with_a_new_broker(self):
        names = re.findall(r"^  (\w+)", subprocess.check_output([PROGRAM, "--gtest_list_tests"], text=True), re.MULTILINE)
        self.assertTrue(names)
        for name in names:
            environment = os.environ | {"MORTAR_TEST_BROKER": self.start(self.root / name).client}
            with self.subTest(name), subprocess.Popen([PROGRAM, f"--gtest_filter=*.{name}"], env=environment, text=True,
                                                      stdin=subprocess.PIPE, stdout=subprocess.PIPE) as program:
                for line in program.stdout:
                    print(line, end="", flush=True)
                    if asked := re.fullmatch(r"other producers: (\d+) (\d+)\n", line):
                        self.publish_as_others(*map(int, asked.groups()))
                        print("published", file=program.stdin, flush=True)
                self.assertEqual(program.wait(), 0)


if __name__ == "__main__":
    unittest.main()
