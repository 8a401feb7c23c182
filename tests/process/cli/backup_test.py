#!/usr/bin/env python3
"""`backup`, `verify` and `restore` on real brokers. usage: backup_test.py BIN [TEST...]"""

import json
import os
import shutil
import signal
import stat
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parents[2] / "tools/python/src")]
import mortarmq
from local_cluster import ROOT_TOKEN, LocalCluster, wait_until

BIN = Path(sys.argv.pop(1)).resolve()
# Made by `mortarmq backup` from what Backups.fill stores.
FROZEN = HERE.parents[1] / "golden/data/backup-1/small.mmb"


class Backups(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.archive = self.root / "backup.mmb"

    def cluster(self, name, count):
        cluster = LocalCluster(BIN, self.root / name, count, segment_max_bytes=1 << 20)
        self.addCleanup(cluster.kill)
        return cluster

    def restored(self, name, count, archive):
        cluster = self.cluster(name, count)
        for node in cluster.nodes:
            cluster.cli("restore", archive, "--config", node.config)
            self.assertFalse((node.data / "metadata/quarantine").exists())
        return cluster.start()

    def fill(self, cluster):
        cluster.cli("topics", "create", "t", "--partitions", "1")
        cluster.cli("produce", "t", given="purged\n")
        cluster.cli("topics", "purge", "t", "--yes")
        cluster.cli("produce", "t", "--header", "trace=1", given="settled\nrejected\nunsettled\n")
        cluster.cli("consume", "t", "--group", "g", "--count", "1")
        cluster.cli("consume", "t", "--group", "g", "--count", "1", "--reject")
        cluster.cli("tokens", "create", "shop", "--publish", "t*")

    def check_filled(self, cluster):
        self.assertEqual(cluster.cli("consume", "t", "--from", "earliest"), "settled\nrejected\nunsettled\n")
        self.assertEqual(cluster.cli("consume", "t", "--group", "g", "--count", "1"), "unsettled\n")
        self.assertEqual(cluster.cli("dlq", "list", "t").count("\n"), 1)
        self.assertRegex(cluster.cli("tokens", "list"), r"^shop\tt\*\t")

    def test_one_node_grows_to_three_and_shrinks_again(self):
        single = self.cluster("single", 1).start()
        self.fill(single)
        saved = json.loads(single.cli("backup", self.archive, "--json"))
        self.assertEqual([saved[key] for key in ("topics", "groups", "tokens", "messages", "bytes")], [1, 1, 1, 4, self.archive.stat().st_size])
        self.assertEqual(stat.S_IMODE(self.archive.stat().st_mode), 0o600)
        self.assertEqual(json.loads(single.cli("verify", self.archive, "--json")), {**saved, "result": "valid"})
        single.cli("backup", self.archive, code=2, says="--overwrite")
        single.cli("backup", self.root / "missing/backup", code=2, says="No such file")
        single.cli("backup", "/dev/full", code=2, says="No space")
        single.cli("restore", self.archive, "--config", single.nodes[0].config, code=2, says="stop its broker")
        single.kill()
        single.cli("restore", self.archive, "--config", single.nodes[0].config, code=2,
                   says="holds a broker's data; move everything in it except auth/ aside")
        three = self.restored("three", 3, self.archive)
        three.cli("backup", self.archive, "--overwrite")
        three.leader().kill()
        self.check_filled(three)
        self.check_filled(self.restored("one", 1, self.archive))

    def test_the_frozen_archive_is_restored(self):
        self.check_filled(self.restored("one", 1, FROZEN))

    def test_a_backup_under_load_outlives_the_leader(self):
        old = self.cluster("old", 3).start()
        old.cli("topics", "create", "t", "--partitions", "4")
        before = [f"{number} {'x' * 4000}" for number in range(2000)]
        old.cli("produce", "t", given="\n".join(before))
        client, acknowledged, stop = self.enterContext(mortarmq.Client(old.addresses, ROOT_TOKEN)), [], threading.Event()

        def publish():
            while not stop.is_set():
                client.publish("t", value := f"live {len(acknowledged)}")
                acknowledged.append(value)

        publisher = threading.Thread(target=publish)
        publisher.start()
        self.addCleanup(stop.set)
        wait_until(lambda: len(acknowledged) > 50, "publishes")
        before += acknowledged
        # The pipe holds the backup back until the leader is dead and a purge has been tried.
        with old.popen("backup", "-", stdout=subprocess.PIPE) as backup:
            start = backup.stdout.read(100_000)
            old.leader().kill()
            old.cli("topics", "purge", "t", "--yes")
            self.archive.write_bytes(start + backup.stdout.read())
        self.assertEqual(backup.returncode, 0)
        stop.set()
        publisher.join()
        old.kill()
        restored = self.restored("new", 3, self.archive).cli("consume", "t", "--from", "earliest").splitlines()
        self.assertEqual(len(restored), len(set(restored)))
        self.assertLessEqual(set(before), set(restored))

    def test_a_bad_or_interrupted_restore_leaves_nothing_half_done(self):
        cluster = self.cluster("one", 1)
        node, = cluster.nodes
        good = FROZEN.read_bytes()
        for contents, cause in ((b"", "it is empty"), (b"\x1f\x8b" + bytes(50), "not a MortarMQ backup"), (good[:-1], "truncated"),
                                (good[:-20] + b"?" + good[-19:], "checksum does not match"), (good + b"\n", "more bytes follow")):
            self.archive.write_bytes(contents)
            cluster.cli("verify", self.archive, code=2, says=cause)
            cluster.cli("restore", self.archive, "--config", node.config, code=2, says=cause)
            self.assertEqual([path.name for path in node.data.rglob("*") if path.is_file()], ["LOCK"])
        for number, code in ((signal.SIGINT, 130), (signal.SIGKILL, -signal.SIGKILL)):
            self.assertFalse(list(node.data.glob("topics/*")))
            with cluster.popen("restore", "-", "--config", node.config, stdin=subprocess.PIPE) as restore:
                restore.stdin.write(good[:-9])
                restore.stdin.flush()
                wait_until(lambda: list(node.data.glob("topics/1/0/*.seg")), "a segment")
                restore.send_signal(number)
                self.assertEqual(restore.wait(60), code)
        node.start()
        self.assertEqual(node.process.wait(60), 2)
        self.assertIn("a restore into it has not finished", node.log.read_text())
        cluster.cli("restore", FROZEN, "--config", node.config)
        self.check_filled(cluster.start())

    @unittest.skipUnless(os.geteuid() == 0 and Path("/proc/self/uid_map").read_text().split()[2] != "1", "needs root")
    def test_root_restores_as_the_owner_of_the_directory(self):
        data = Path(self.enterContext(tempfile.TemporaryDirectory()))
        os.chown(data, 12345, 12345)
        self.cluster("one", 1).cli("restore", FROZEN, "--data-dir", data)
        self.assertEqual({path.stat().st_uid for path in data.rglob("*")}, {12345})

    def test_a_node_on_an_old_copy_stops_and_then_rejoins(self):
        cluster = self.cluster("three", 3).start()
        node = cluster.nodes[2]
        self.fill(cluster)
        node.kill()
        shutil.copytree(node.data, self.root / "copy")
        # A new leader installs it in a later epoch.
        cluster.kill()
        cluster.start()
        for _ in range(2):
            stamps = (node.data / "replica/stamps").read_bytes
            seen = stamps()
            wait_until(lambda seen=seen, stamps=stamps: stamps() != seen, "a new stamp")
        node.kill()
        shutil.rmtree(node.data)
        (self.root / "copy").rename(node.data)
        node.start()
        self.assertEqual(node.process.wait(60), 3)
        self.assertIn("the data directory is an old copy", node.log.read_text())
        node.start()
        wait_until(lambda: cluster.leader().status().get("status") == "healthy", "the node to catch up")
        cluster.leader().kill()
        self.check_filled(cluster)


if __name__ == "__main__":
    unittest.main()
