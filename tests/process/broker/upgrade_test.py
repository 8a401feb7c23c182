#!/usr/bin/env python3
"""The broker finds every message, cursor and dead letter in the data of a release, and writes nothing that release 0.5.0 could not read.
Then the storage format is raised.

usage: upgrade_test.py BIN RELEASE [TEST...]
"""

import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_cluster import wait_until
from released_data import FROZEN, ReleaseCase

RELEASE = sys.argv.pop(1)
LAST_RELEASE, LAST_FORMAT = "0.5.0", 5
# Where a file's version is, unless it is the byte after the magic. Logs also have the version of a record's head.
VERSION_AT = dict.fromkeys((b"MMQS", b"MMML"), slice(4, 6)) | dict.fromkeys(b"MMQJ MMQM MMQB MMST MMTH MMAR MMPG MMIE".split(), slice(8, 9))
# The last release also reads these versions, of a reused journal file and of a truncated log. Its fixtures may lack them.
RARE_VERSIONS = {b"MMQJ": (3,), b"MMQC": (3,)}


def file_versions(*directories):
    """The highest version of each kind of file."""
    versions = {}
    for path in (path for directory in directories for path in directory.rglob("*") if path.is_file()):
        with path.open("rb") as file:
            head = file.read(9)
        if len(head) == 9 and head.startswith(b"MM"):
            magic = head[:4]
            versions[magic] = max(versions.get(magic, ()), tuple(head[VERSION_AT.get(magic, slice(4, 5))]))
    return versions


def versions_of_last_release(archive):
    with tempfile.TemporaryDirectory() as directory:
        subprocess.run(["tar", "--no-same-owner", "-xf", FROZEN / LAST_RELEASE / archive, "-C", directory], check=True)
        versions = file_versions(Path(directory))
    return versions | {magic: max(version, versions.get(magic, ())) for magic, version in RARE_VERSIONS.items()}


class Upgrade(ReleaseCase):
    def formats(self):
        return {int((node.data / "identity").read_text().split()[2]) for node in self.cluster.nodes}

    def expect_readable_by_last_release(self, archive):
        self.assertEqual(self.formats(), {LAST_FORMAT})
        readable, written = versions_of_last_release(archive), file_versions(*(node.data for node in self.cluster.nodes))
        self.assertGreaterEqual(len(readable.keys() & written.keys()), 5)
        self.assertEqual({magic: version for magic, version in written.items() if version > readable.get(magic, version)}, {})

    def check(self, count, archive):
        self.prepare_release(RELEASE, count)
        self.cluster.start()
        self.expect_messages()
        for topic in "events", "orders":
            self.expect_delivered(topic, f"{topic}-new", self.told[topic])
        self.add_order()
        self.expect_rest_of_group()
        self.cluster.kill()
        self.expect_readable_by_last_release(archive)

        self.cluster.start()
        # A node that has just started may not be connected yet.
        wait_until(lambda: self.background("cluster", "upgrade", stderr=subprocess.DEVNULL).wait() == 0, "the upgrade")
        self.upgrade()
        self.add_order()
        self.cluster.kill()
        self.cluster.start()
        self.expect_messages()
        self.expect_rest_of_group()

    def test_one_node(self):
        self.check(1, "one.tar.gz")

    def test_an_unmounted_volume_is_refused_and_loses_nothing(self):
        self.prepare_release(RELEASE, 1)
        [node] = self.cluster.nodes
        topics, volume = node.data / "topics", self.cluster.root / "volume"
        topics.rename(volume)
        (topics / "lost+found").mkdir(parents=True)
        node.start()
        self.assertEqual(node.process.wait(timeout=60), 4)
        self.assertIn("Mount its volume", node.log.read_text())
        (topics / "lost+found").rmdir()
        volume.rename(topics)
        self.cluster.start()
        self.expect_messages()

    def test_a_start_with_wrong_peers_migrates_nothing(self) -> None:
        self.prepare_release(RELEASE, 3)
        node = self.cluster.nodes[0]
        before = (node.data / "identity").read_text(), sorted(node.data.glob("journal/*"))
        node.configure(peers=node.read_config()["peers"][:1])
        node.start()
        self.assertEqual(node.process.wait(timeout=60), 2)
        self.assertIn("is of one of 3 nodes, but peers names 1", node.log.read_text())
        self.assertEqual(((node.data / "identity").read_text(), sorted(node.data.glob("journal/*"))), before)

    def test_three_nodes(self):
        self.check(3, "three.tar.gz")


if __name__ == "__main__":
    unittest.main()
