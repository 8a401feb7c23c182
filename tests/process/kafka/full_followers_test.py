#!/usr/bin/env python3
"""Only producers stop when another program fills the disks of both followers. usage: full_followers_test.py BIN [TEST...]"""

import os
import shutil
import subprocess

from kafka_case import main
from transactions_test import TransactionCase

# isort: split
from local_cluster import bytes_in

MIB = 1 << 20


class FullFollowers(TransactionCase):
    def start(self, count, **settings):
        self.leader, *self.followers = self.prepare(count, **settings).nodes
        for node in self.followers:
            node.data.mkdir()
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=330m", "tmpfs", node.data], check=False).returncode != 0:
                self.skipTest("it needs to mount small file systems")
            self.addCleanup(subprocess.run, ["umount", "--lazy", node.data], check=True)
        self.cluster.start()
        self.wait_until(lambda: self.cluster.leader() is self.leader, "the preferred leader")
        self.wait_until(lambda: all(bytes_in(node.data) > 17 * MIB for node in self.followers), "the reserve and the spare files")

    def setUp(self):
        super().setUp()
        self.start_with_topics(3)

    def fill_followers(self):
        """A follower stores no messages with less than 64 MiB free."""
        for node in self.followers:
            with (node.data / "other").open("wb") as file:
                os.posix_fallocate(file.fileno(), 0, shutil.disk_usage(node.data).free - 30 * MIB)
        self.wait_until(lambda: "follower_disks_full" in self.leader.log.read_text(), "the leader to notice")

    def test_groups_commit_and_transactions_end(self):
        producer = self.begin()
        self.fill_followers()
        self.assertEqual(self.end(producer), "NONE")
        self.assertEqual((self.visible(), self.offsets("g")), (["open", "later"] * 2, {"orders": 3}))
        self.assertEqual(self.join(self.connect(), "new", "orders")["error"], "NONE")
        self.commit("other", 5)
        self.cli("backup", self.root / "archive.mmb")
        self.cli("verify", self.root / "archive.mmb")
        self.cli("topics", "purge", "x", "--yes")
        self.assertEqual(self.visible(), ["open", "later"])


if __name__ == "__main__":
    main()
