#!/usr/bin/env python3
"""Backups, salvage and dumps of topics with remote storage. usage: remote_backup_test.py BIN [TEST...]"""

import datetime
import json
import lzma
import subprocess
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import BIN, ClusterCase
from local_cluster import LocalCluster, wait_until
from remote_topic import MIB, STORE_SETTINGS, RemoteTopic, make_store, numbered_lines, objects_in

# Made by `mortarmq backup` after RemoteTopic.fill.
FROZEN = Path(__file__).resolve().parents[2] / "golden/data/backup-1/objects.mmb.xz"


def flip_a_bit(path, at):
    data = bytearray(path.read_bytes())
    data[at] ^= 1
    path.write_bytes(data)


class BackupCase(RemoteTopic, ClusterCase):
    def begin(self, count=1, **settings):
        self.start_with_store(count, **settings)
        self.archive, self.config = self.scratch / "backup.mmb", self.cluster.nodes[0].config
        return self.fill()

    def new_cluster(self, name, store, count=1):
        settings = STORE_SETTINGS | {"object_store": f"file://{store}", "object_store_delete_delay_ms": 0} if store else {}
        return self.enterContext(LocalCluster(BIN, self.scratch / name, count, **settings))

    def restore(self, cluster, *options, **expected):
        for node in cluster.nodes:
            cluster.cli("restore", self.archive, "--config", node.config, *options, **expected)
        return cluster


class Backups(BackupCase):
    def test_an_archive_names_its_objects_and_verify_checks_them(self):
        self.begin(object_store_delete_delay_ms=3_600_000)
        saved = json.loads(self.cli("backup", self.archive, "--without-objects", "--json", says="old messages are not in the archive"))
        files, objects = objects_in(self.store), saved["objects"]
        self.assertEqual([objects[key] for key in ("count", "bytes", "location", "included")],
                         [len(files), sum(path.stat().st_size for path in files), f"file://{self.store}", False])
        self.assertEqual(datetime.datetime.fromisoformat(objects["kept_until"]) - datetime.datetime.fromisoformat(saved["as_of"]), datetime.timedelta(hours=1))
        self.assertLess(saved["bytes"], 3 * MIB)

        def verify(option, **expected):
            return self.cli("verify", self.archive, option, "--config", self.config, **expected).split("\t")[0]

        self.assertEqual([verify("--check-objects"), verify("--read-objects")], ["valid"] * 2)
        self.cli("verify", self.archive, "--check-objects", code=2, says="no object store is configured")
        self.assertIn("valid", self.cli("verify", self.archive, "--config", self.config))
        flip_a_bit(files[0], 5000)
        self.assertEqual([verify("--check-objects"), verify("--read-objects", code=2, says=f"{files[0].name} is corrupt")], ["valid", "incomplete"])
        files[1].unlink()
        files[2].write_bytes(files[2].read_bytes()[:-1])
        for says in f"{files[1].name} is missing", f"{files[2].name} is corrupt", "of topic t, partition 0", f"2 of {len(files)} objects":
            verify("--check-objects", code=2, says=says)
        self.take_store_away()
        verify("--check-objects", code=2, says="the object store cannot be used")
        self.assertIn("valid", self.cli("verify", self.archive, "--without-objects"))

    def test_a_restore_beside_the_original_reads_its_objects_and_adopts_them(self):
        self.begin()
        self.cli("backup", self.archive, "--without-objects")
        inherited = objects_in(self.store)
        restored = self.restore(self.new_cluster("restored", self.store, 3), says="adopt-objects").start()
        self.assertEqual(restored.cli("consume", "t"), self.published)
        restored.cli("produce", "t", given=numbered_lines(1, 4000))
        wait_until(lambda: len({path.parents[3] for path in objects_in(self.store)}) == 2, "objects of the restored cluster")
        self.assertEqual(restored.cli("consume", "t"), self.published + numbered_lines(1, 4000))
        self.assertEqual(restored.leader().status()["object_store"]["unadopted"], [inherited[0].parents[3].name])
        self.assertEqual(self.cli("consume", "t"), self.published)
        self.cluster.kill()
        self.assertRegex(restored.cli("cluster", "adopt-objects", "--yes"), r"^adopted\t1\t")
        self.assertRegex(restored.cli("cluster", "adopt-objects", "--yes"), r"^adopted\t0\t0\t0\t0\n$")
        self.assertNotIn("unadopted", restored.leader().status()["object_store"])

    def test_a_restore_without_the_objects_says_so_and_leaves_nothing(self):
        self.begin()
        self.cli("backup", self.archive, "--without-objects")
        self.cluster.kill()
        lost = objects_in(self.store)[1]
        lost.unlink()
        for name, store, says in (("none", None, f"but in file://{self.store}, and no object store is configured"),
                                  ("other", make_store(self.scratch / "empty"), "is another store"),
                                  ("unmounted", self.scratch / "nowhere", "cannot be used"), ("same", self.store, f"{lost.name} is missing")):
            with self.subTest(name):
                cluster = self.restore(self.new_cluster(name, store), code=2, says=says)
                self.assertEqual([path.name for path in cluster.nodes[0].data.rglob("*") if path.is_file()], ["LOCK"])
        self.restore(cluster, "--without-objects", says="were not checked").start()
        cluster.cli("consume", "t", code=4, says=lost.name)

    def test_a_cluster_whose_store_is_lost_goes_on_with_its_local_messages_and_a_new_store(self):
        self.begin()
        local_after = self.hold_local_start()
        self.cli("backup", self.archive, "--without-objects")
        store = make_store(self.scratch / "new")
        cluster = self.restore(self.new_cluster("restored", store), "--without-objects")
        [node] = cluster.nodes
        node.start()
        wait_until(lambda: node.status().get("object_store", {}).get("state") == "other_store", "the node")
        cluster.cli("topics", "alter", "t", "--drop-remote-storage", "--yes")
        wait_until(lambda: node.status()["status"] == "healthy", "a healthy node")
        cluster.cli("topics", "alter", "t", "--remote-storage")
        wait_until(lambda: objects_in(store), "an upload")
        self.assertEqual(cluster.cli("consume", "t"), numbered_lines(local_after + 1, 6000 - local_after))

    def test_included_objects_restore_whole_into_an_empty_store(self):
        self.begin(3)
        self.cli("consume", "t", "--group", "g", "--count", 10)
        saved = json.loads(self.cli("backup", self.archive, "--json", says="the archive includes"))
        self.assertGreater(saved["bytes"], saved["objects"]["bytes"])
        self.cluster.kill()
        names = [path.relative_to(self.store) for path in objects_in(self.store)]
        self.take_store_away()
        self.assertEqual(json.loads(self.cli("verify", self.archive, "--json")), saved | {"result": "valid"})
        self.restore(self.new_cluster("none", None), code=2, says="includes objects with old messages, and no object store")
        store = make_store(self.scratch / "new")
        restored = self.restore(self.new_cluster("restored", store, 3)).start()
        self.assertEqual([path.relative_to(store) for path in objects_in(store)], names)
        self.assertEqual(restored.cli("consume", "t"), self.published)
        self.assertEqual(restored.cli("consume", "t", "--group", "g", "--count", 1), numbered_lines(11, 1))

    def test_the_frozen_archive_with_objects_restores(self):
        self.start_with_store(1)
        self.archive = self.scratch / "frozen.mmb"
        self.archive.write_bytes(lzma.decompress(FROZEN.read_bytes()))
        restored = self.restore(self.new_cluster("restored", self.store), says="the archive includes 5 objects").start()
        self.assertEqual(restored.cli("consume", "t"), numbered_lines(1, 6000))

    def test_included_objects_repair_the_store(self):
        self.begin()
        self.cli("backup", self.archive)
        files = objects_in(self.store)
        files[0].unlink()
        flip_a_bit(files[1], 5000)
        self.restore(self.new_cluster("scratch", self.store))
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_bad_object_or_an_outage_fails_only_a_backup_that_includes_objects(self):
        self.begin()
        self.cli("topics", "create", "plain")
        self.cli("produce", "plain", given="kept\n")
        bring_back = self.take_store_away()
        self.cli("backup", self.archive, "--timeout", "3s", code=3, says="the object store fails")
        self.assertFalse(self.archive.exists())
        self.cli("backup", self.archive, "--without-objects")
        self.archive.unlink()
        bring_back()
        bad = objects_in(self.store)[1]
        for name, damage in ("corrupt", lambda: flip_a_bit(bad, 5000)), ("missing", bad.unlink):
            damage()
            self.cli("backup", self.archive, code=4, says=bad.name)
            self.assertFalse(self.archive.exists())
            self.cli("backup", self.archive, "--skip-offline", says="topic t was deleted or offline")
            restored = self.restore(self.new_cluster(name, make_store(self.scratch / f"{name}.store"))).start()
            self.assertEqual([restored.cli("topics", "list").count("\n"), restored.cli("consume", "plain")], [1, "kept\n"])
            self.archive.unlink()

    def test_removed_messages_and_deleted_topics_need_no_objects(self):
        self.begin()
        for remove in ("purge", "delete"):
            self.cli("topics", remove, "t", "--yes")
            saved = json.loads(self.cli("backup", self.archive, "--overwrite", "--json"))
            self.assertEqual(saved.get("objects", {"count": 0})["count"], 0)
            self.restore(self.new_cluster(remove, None))
        self.assertNotEqual(objects_in(self.store), [])


class Deletion(BackupCase):
    """It takes minutes, because an adoption leaves a running cluster the time to answer."""

    def wait_long(self, condition, what):
        deadline = time.monotonic() + 600
        while not condition():
            self.assertLess(time.monotonic(), deadline, f"timed out waiting for {what}")
            time.sleep(0.5)

    def test_a_restored_cluster_deletes_the_originals_objects_only_after_it_has_adopted_them(self):
        self.begin()
        self.cli("backup", self.archive, "--without-objects")
        restored = self.restore(self.new_cluster("restored", self.store)).start()
        [original] = {path.parents[3] for path in objects_in(self.store)}
        inherited = set(objects_in(self.store))

        def own_objects():
            return [path for path in objects_in(self.store) if path.parents[3] != original]

        restored.cli("produce", "t", given=numbered_lines(1, 4000))
        wait_until(own_objects, "objects of the restored cluster")
        restored.cli("topics", "delete", "t", "--yes")
        self.wait_long(lambda: not own_objects(), "their deletion")
        self.assertLessEqual(inherited, set(objects_in(self.store)))
        self.assertEqual(self.cli("consume", "t"), self.published)
        self.cluster.kill()
        restored.cli("cluster", "adopt-objects", "--yes")
        self.wait_long(lambda: not objects_in(self.store), "the deletion of the adopted objects")


class Offline(BackupCase):
    def dump(self, *arguments, code=0):
        done = subprocess.run([BIN / "mortarmq-dump", *arguments], capture_output=True, text=True, check=False)
        self.assertEqual(done.returncode, code, done.stderr)
        return done

    def stop(self):
        [node] = self.cluster.nodes
        wait_until(lambda: node.status()["object_store"]["local_bytes"] < 3 * MIB, "a trim")
        node.process.terminate()
        self.assertEqual(node.process.wait(), 0)
        return node.data

    def test_dump_names_the_objects_and_an_export_says_what_it_lacks(self):
        self.begin()
        data, files = self.stop(), objects_in(self.store)
        self.assertEqual([line.split()[1] for line in self.dump(data).stdout.splitlines() if line.startswith("object ")],
                         [f"name={path.relative_to(self.store)}" for path in files])
        exported = self.dump("--export", "t", data, code=1)
        first = json.loads(exported.stdout.partition("\n")[0])["sequence"]
        self.assertIn(f"sequences 1 to {first - 1} are only in file://{self.store}", exported.stderr)
        self.assertEqual(exported.stdout.count("\n"), 6001 - first)
        printed = self.dump("--values", files[0]).stdout
        self.assertIn("source topic=t ", printed)
        self.assertEqual("".join(line.partition(" value=")[2] + "\n" for line in printed.splitlines() if line.startswith("record ")),
                         numbered_lines(1, int(files[0].name.split("-")[1])))
        flip_a_bit(files[0], 5000)
        self.assertIn("DAMAGE", self.dump(files[0], code=1).stdout)

    def test_salvage_keeps_the_index_and_takes_lost_messages_from_the_store(self):
        remote = self.begin()
        data = self.stop()
        self.cli("salvage", data, self.archive, says="it needs")
        self.assertEqual(self.restore(self.new_cluster("intact", self.store)).start().cli("consume", "t"), self.published)
        wanted = numbered_lines(remote["uploaded_through"], 1).encode()[:100]
        for path in (path for path in data.rglob("*") if path.suffix in (".seg", ".jnl") and wanted in path.read_bytes()):
            flip_a_bit(path, path.read_bytes().index(wanted))
        self.cli("salvage", data, self.archive, "--overwrite", says="the object store has all up to")
        self.assertEqual(self.restore(self.new_cluster("damaged", self.store)).start().cli("consume", "t"), self.published)

    def test_salvage_reports_a_lost_index_record(self):
        self.begin()
        data, lost = self.stop(), objects_in(self.store)[1]
        for path in (path for path in data.rglob("*") if path.suffix in (".seg", ".jnl") and lost.name.encode() in path.read_bytes()):
            flip_a_bit(path, path.read_bytes().index(lost.name.encode()))
        self.cli("salvage", data, self.archive, code=1, says="the index lacks 1 of its objects")
        restored = self.restore(self.new_cluster("restored", self.store)).start()
        restored.cli("consume", "t", code=4)
        after = int(lost.name.split("-")[1])
        self.assertEqual(restored.cli("consume", "t", "--partition", 0, "--from", after + 1), numbered_lines(after + 1, 6000 - after))


if __name__ == "__main__":
    unittest.main()
