#!/usr/bin/env python3
"""A crash leaves a last log line, and the next start reports every unclean end.

usage: crash_test.py BIN_DIRECTORY CRASHING_PROGRAM
"""

import os
import pathlib
import resource
import signal
import subprocess
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker

TIME = r"\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z"


class LastLine(unittest.TestCase):
    def expect(self, how: str, ended_by: int, fields: str) -> None:
        ran = subprocess.run([sys.argv[2], how], capture_output=True, text=True, timeout=60, check=False)
        self.assertEqual(ran.returncode, -ended_by)
        self.assertRegex(ran.stderr.splitlines()[-1], rf"^{TIME} error crashed {fields} version=\d")

    def test_an_assertion_is_named_with_its_file_and_line(self) -> None:
        self.expect("assertion", signal.SIGABRT, r'cause="assertion failed: how != \\"assertion\\"" place=\S*crashing_program.cc:\d+')

    def test_a_fault_on_another_thread(self) -> None:
        self.expect("thread", signal.SIGSEGV, r'cause="SIGSEGV at address 0x0" place=crashing_program\+0x\w+')

    def test_a_stack_overflow(self) -> None:
        self.expect("overflow", signal.SIGSEGV, r'cause="SIGSEGV at address 0x\w+" place=crashing_program\+0x\w+')


class NextStart(unittest.TestCase):
    def setUp(self) -> None:
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)
        self.broker.start()

    def restart_after(self, number: int) -> dict[str, str] | None:
        self.broker.process.send_signal(number)
        self.assertEqual(self.broker.process.wait(), 0 if number == signal.SIGTERM else -number)
        self.log_before = self.broker.log.read_text()
        self.broker.start()
        return self.broker.get("/stats?node=self")["node"].get("unclean_end")

    def test_a_crash_is_reported_until_the_next_clean_stop(self) -> None:
        node = self.broker.get("/stats?node=self")["node"]
        self.assertNotIn("unclean_end", node)
        end = self.restart_after(signal.SIGSEGV)
        self.assertEqual(end["cause"], f"SIGSEGV sent by process {os.getpid()}")
        self.assertEqual(end["version"], node["version"])
        self.assertRegex(end["ended_at"], TIME)
        self.assertIn(f'error crashed cause="{end["cause"]}" place={end["place"]} ', self.log_before)
        self.assertIsNone(self.restart_after(signal.SIGTERM))
        self.assertIn(f'warn unclean_end cause="{end["cause"]}"', self.log_before)

    def test_a_kill_is_reported_without_a_place(self) -> None:
        end = self.restart_after(signal.SIGKILL)
        self.assertIn("killed", end["cause"])
        self.assertNotIn("unknown_entry", self.broker.log.read_text())
        self.assertEqual((end["place"], end["ended_at"]), ("", ""))
        self.assertRegex(end["started_at"], TIME)

    def test_a_corrupt_record_does_not_prevent_the_start(self) -> None:
        (self.broker.data / "replica/running").write_bytes(b"\xff\xfe" + bytes(10000))
        self.assertIn("killed", self.restart_after(signal.SIGKILL)["cause"])

    def test_a_refused_second_broker_leaves_the_record_alone(self) -> None:
        command = [self.broker.programs / "mortarmqd", "--dev", "--port", "0", "--data-dir", self.broker.data]
        self.assertIn("LOCKED", subprocess.run(command, capture_output=True, text=True, timeout=60, check=False).stderr)
        self.assertIn("SIGBUS", self.restart_after(signal.SIGBUS)["cause"])


if __name__ == "__main__":
    resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
    unittest.main(argv=sys.argv[:1])
