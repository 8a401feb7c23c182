#!/usr/bin/env python3
"""The broker keeps topics/ on a volume of its own, to which the data directory has a link.

usage: topics_volume_test.py BIN_DIRECTORY
"""

import pathlib
import shutil
import sys
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker


class TopicsVolume(unittest.TestCase):
    def setUp(self):
        self.broker = LocalBroker(sys.argv[1])
        self.addCleanup(self.broker.close)
        self.volume = self.broker.root / "volume"
        self.volume.mkdir()
        (self.volume / "lost+found").mkdir()
        self.broker.data.mkdir()
        (self.broker.data / "topics").symlink_to(self.volume)
        self.broker.start()
        self.broker.cli("topics", "create", "t")
        lines = self.broker.root / "lines"
        lines.write_text("kept\n")
        self.broker.cli("produce", "t", lines)
        self.broker.process.terminate()
        self.assertEqual(self.broker.process.wait(), 0)

    def expect_refusal(self, exit_code, text):
        self.assertRaises(AssertionError, self.broker.start)
        self.assertEqual(self.broker.process.poll(), exit_code)
        self.assertIn(text, self.broker.log.read_text())

    def test_messages_are_stored_there_and_survive_a_restart(self):
        self.assertTrue(any(b"kept" in segment.read_bytes() for segment in self.volume.glob("[0-9]*/*/*.seg")))
        self.broker.start()
        self.assertEqual(self.broker.cli("consume", "t", "--group", "g", "--count", "1").stdout, "kept\n")
        self.assertNotIn("lost+found", self.broker.log.read_text())

    def test_a_missing_volume_refuses_the_start(self):
        self.volume.rename(self.broker.root / "unmounted")
        self.expect_refusal(3, "topics: No such file or directory")

    def test_an_empty_mount_point_is_not_served_as_an_empty_topic(self):
        self.volume.rename(self.broker.root / "unmounted")
        self.volume.mkdir()
        self.expect_refusal(4, "topics/ is missing or empty")
        (self.broker.data / "accept-data-loss").touch()
        self.broker.start()
        self.assertIn("partition_quarantined partition=1/", self.broker.log.read_text())

    def test_a_used_volume_is_refused_in_a_new_data_directory(self):
        shutil.rmtree(self.broker.data)
        self.broker.data.mkdir()
        (self.broker.data / "topics").symlink_to(self.volume)
        self.expect_refusal(4, "missing, but there is topics/")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
