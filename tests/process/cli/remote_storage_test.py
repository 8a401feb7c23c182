#!/usr/bin/env python3
"""Object storage in the CLI, health and metrics, and an operator's slips. usage: remote_storage_test.py BIN [TEST...]"""

import json
import re
import shlex
import shutil
import subprocess
import sys
import time
import unittest
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path.insert(0, str(ROOT / "tests/process/lib"))
from cluster_case import BIN, ClusterCase
from local_cluster import ROOT_TOKEN, bytes_in, wait_until
from remote_topic import MIB, RemoteTopic, health_of, make_store, objects_in


class RemoteCase(RemoteTopic, ClusterCase):
    def by_client_port(self, *arguments):
        command = [BIN / "mortarmq", "--addr", self.cluster.addresses, *arguments]
        return subprocess.run(command, env={"MORTARMQ_TOKEN": ROOT_TOKEN}, capture_output=True, text=True, check=True).stdout

    def metric(self, node, sample):
        page = node.request("/metrics", Authorization=f"Bearer {ROOT_TOKEN}")[2]
        found = re.search(f"^{re.escape(sample)} (.*)$", page, re.MULTILINE)
        return found and int(found[1])

    def fault_of(self, node, state):
        return wait_until(lambda: (store := health_of(node).get("object_store", {})).get("state") == state and store, f"the state {state}")

    def wait_until_healthy(self):
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")


class Options(RemoteCase):
    def retention(self, *options, **expected):
        return self.cli("topics", "alter", "t", *options, **expected).removeprefix("altered\t").strip()

    def test_options_become_settings_and_come_back(self):
        self.start_with_store(1)
        create = "topics", "create", "t", "--partitions", 3, "--remote-storage", "--local-max-size", "10GiB", "--local-max-age", "1d", "--max-age", "7d"
        self.assertEqual([self.cli(*create), self.cli(*create)], ["created\t1\n", "existed\t1\n"])
        self.cli(*create[:7], "11GiB", code=4, says="local.retention.bytes")
        settings = self.topic("t")["settings"]
        self.assertEqual([settings[name] for name in ("remote.storage.enable", "local.retention.ms", "local.retention.bytes")],
                         ["true", "86400000", str((10 << 30) // 3)])
        text = "max-age=7d,remote-storage,local-max-age=1d,local-max-size=10GiB"
        for cli in self.cli, self.by_client_port:
            self.assertEqual(cli("topics", "list", "--wide").rstrip("\n").split("\t")[6:], [text, "-", "0B", "0B"])
        self.assertIn("max-age=30d,remote-storage,local-max-age=10d", self.retention("--max-age", "30d", "--local-max-age", "10d"))
        self.assertIn("max-age=2d,remote-storage,local-max-age=1h", self.retention("--max-age", "2d", "--local-max-age", "1h"))
        self.assertEqual(self.retention("--partitions", 4, "--local-max-size", "8MiB", "--local-max-age", "none"), "max-age=2d,remote-storage,local-max-size=8MiB")
        self.assertEqual(self.topic("t")["remote"]["local_retention_bytes"], 2 * MIB)
        self.assertEqual(self.retention("--stop-uploads"), "max-age=2d,stop-uploads")
        self.retention("--local-max-age", "1h", code=2, says="need --remote-storage")
        self.assertEqual(self.retention("--remote-storage"), "max-age=2d,remote-storage")

    def test_bad_options_name_their_cause_and_change_nothing(self):
        self.start_with_store(1)
        self.cli("topics", "create", "t", "--local-max-size", "1GiB", code=2, says="need --remote-storage")
        self.assertEqual(self.cli("topics", "list"), "")
        self.cli("topics", "create", "t", "--max-age", "1d")
        for options, says in ((["--stop-uploads"], "does not use remote storage"), (["--drop-remote-storage"], "does not use remote storage"),
                              (["--local-max-age", "1h"], "need --remote-storage"),
                              (["--remote-storage", "--stop-uploads"], "excludes"), (["--remote-storage", "--compact"], "compacted topic"),
                              (["--remote-storage", "--local-max-size", "5"], "is not a size"), (["--remote-storage", "--local-max-age", "2d"], "must not exceed"),
                              (["--remote-storage", "--local-max-age", "2h", "--max-age", "1h"], "must not exceed"),
                              (["--remote-storage", "--set", "remote.storage.enable=false"], "excludes --remote-storage")):
            with self.subTest(options):
                self.retention(*options, code=2, says=says)
                self.assertEqual(self.cli("topics", "list", "--wide").split("\t")[6], "max-age=1d")
        self.cli("topics", "alter", "t.dlq", "--remote-storage", code=4, says="has no settings")

    def test_dropping_remote_storage_needs_a_confirmation(self):
        self.start_with_store(1)
        self.fill()
        cold = self.hold_local_start()
        disable = "--set", "remote.storage.enable=false"
        self.retention(*disable, code=2, says="cannot be turned off")
        for options in ["--drop-remote-storage"], [*disable, "--set", "remote.log.delete.on.disable=true"]:
            self.retention(*options, code=2, says="give --yes")
        self.assertEqual(self.cli("consume", "t"), self.published)
        self.assertEqual(self.retention("--drop-remote-storage", "--yes", says=f"at {cold} sequences"), "none")
        self.assertEqual(self.cli("consume", "t"), self.published[cold * 1000:])
        self.retention("--remote-storage")
        self.retention(*disable, "--yes", code=2, says="cannot be turned off")

    def test_a_cluster_without_a_store_shows_nothing_of_it(self):
        self.start(1)
        self.cli("topics", "create", "t", "--remote-storage", code=2, says="set object_store on every node")
        self.cli("topics", "describe", "t", code=4, says="there is no topic t")
        self.cli("topics", "create", "t")
        self.assertNotIn("remote", self.cli("topics", "describe", "t", "--json"))
        self.assertNotIn("object_store", self.cli("broker", "status", "--json"))
        self.assertEqual(self.cli("cluster", "adopt-objects", "--yes", code=4, says="no object_store"), "")

    def test_the_commands_of_the_manual_work(self):
        self.start_with_store(1)
        self.cli("topics", "create", "orders")
        shutil.copy(self.cluster.nodes[0].config, self.scratch / "broker.json")
        commands = re.findall(r"^mortarmq (.*)$", (ROOT / "docs/object-storage.md").read_text(), re.MULTILINE)
        self.assertGreater(len(commands), 5)
        for command in commands:
            confirmation = ["--yes"] if command == "cluster adopt-objects" else []
            self.assertEqual(self.background(*shlex.split(command), *confirmation, cwd=self.scratch, stderr=subprocess.DEVNULL).wait(), 0, command)


class Figures(RemoteCase):
    def test_every_view_gives_the_sizes_of_the_files(self):
        self.start_with_store(3)
        remote = self.fill()
        leader, sizes = self.cluster.leader(), [path.stat().st_size for path in objects_in(self.store)]
        self.assertEqual([remote["objects"], remote["size_bytes"]], [len(sizes), sum(sizes)])
        self.assertAlmostEqual(remote["backlog_bytes"], (6000 - remote["uploaded_through"]) * 1000, delta=MIB // 4)
        figures = [sum(sizes), remote["backlog_bytes"]]
        for cli in self.cli, self.by_client_port:
            self.assertEqual(list(map(int, cli("topics", "describe", "t").split("\t")[6:])), figures)
            [row] = json.loads(cli("topics", "list", "--json"))
            self.assertEqual([row["remote"]["size_bytes"], row["remote"]["backlog_bytes"]], figures)
        self.assertEqual([self.metric(leader, f'mortarmq_{name}_bytes{{topic="t"}}') for name in ("topic_remote", "upload_backlog")], figures)
        self.assertGreaterEqual(self.metric(leader, 'mortarmq_object_store_requests_total{operation="put"}'), len(sizes))
        for node in self.cluster.nodes:
            wait_until(lambda node=node: node.status()["object_store"]["local_bytes"] < 3 * MIB, "a smaller local size")
            store = node.status()["object_store"]
            self.assertEqual([store["state"], store["remote_bytes"], "backlog_bytes" in store], ["ok", sum(sizes), node is leader])
            self.assertLessEqual(store["local_bytes"], bytes_in(node.data / "topics") + bytes_in(node.data / "journal"))
        self.assertRegex(self.cli("broker", "status", "--wide"), r"\tok\tok\t[\d.]+MiB\t[\d.]+MiB\t\S+\n$")
        self.assertEqual(self.cli("consume", "t"), self.published)
        self.assertGreater(self.metric(leader, 'mortarmq_object_store_bytes_total{direction="read"}'), 3 * MIB)
        self.assertGreater(self.metric(leader, 'mortarmq_object_cache_reads_total{result="miss"}'), 0)


class Faults(RemoteCase):
    def test_health_says_since_when_and_why_the_store_fails(self):
        self.start_with_store(1, admin_requires_token=True)
        self.fill()
        [node], before_ms = self.cluster.nodes, time.time() * 1000
        bring_back = self.take_store_away()

        def has_forecast():
            self.publish(1000)
            return health_of(node).get("object_store", {}).get("disk_full_in_s")

        wait_until(has_forecast, "a forecast")
        outage = self.fault_of(node, "failing")["outage"]
        self.assertEqual([health_of(node)["status"], node.request("/healthz")[0], node.request("/readyz")[0]], ["soft", 200, 200])
        self.assertTrue(before_ms - 1000 < outage["since_unix_ms"] < time.time() * 1000)
        self.assertIn(str(self.store), outage["reason"])
        self.assertNotIn(str(self.store), json.dumps(health_of(node, token="none")))
        self.assertGreater(self.metric(node, "mortarmq_object_store_outage_seconds"), 0)
        self.assertEqual(self.metric(node, 'mortarmq_upload_failing_partitions{topic="t"}'), 1)
        self.assertIn("\tfailing\t", self.cli("broker", "status", "--wide", says="the object store has been failing since 20"))
        self.cli("topics", "describe", "t", says="uploads fail in 1 partition")
        bring_back()
        self.wait_until_healthy()
        wait_until(lambda: self.remote()["backlog_bytes"] < MIB, "the uploads")
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_deleted_object_is_named_until_it_is_back(self):
        self.start_with_store(1)
        self.fill()
        [node], lost = self.cluster.nodes, objects_in(self.store)[1]
        saved = lost.rename(self.scratch / "saved")
        self.cli("consume", "t", code=4, says=lost.name)
        self.assertIn(lost.name, self.fault_of(node, "bad_object")["bad_object"])
        self.assertEqual(self.metric(node, "mortarmq_object_store_bad_object"), 1)
        self.cli("broker", "status", says=lost.name)
        last = int(lost.name.split("-")[1])
        self.cli("groups", "seek", "g", "--topic", "t", "--partition", 0, "--to", last + 1, "--yes")
        self.assertEqual(self.consume("t", "g", 1), [last + 1])
        saved.rename(lost)
        wait_until(lambda: self.background("consume", "t", stderr=subprocess.DEVNULL).wait() == 0, "a read")
        self.wait_until_healthy()

    def test_a_corrupt_index_stops_only_consumers(self):
        self.start_with_store(3)
        self.fill()
        name = objects_in(self.store)[0].name.encode()
        wait_until(lambda: all(each["lag_records"] == 0 for each in self.cluster.leader().status()["followers"]), "level nodes")
        for node in self.cluster.nodes:
            node.terminate()
        for node in self.cluster.nodes:
            [index] = [path for path in node.data.glob("topics/*/0/*.seg") if name in path.read_bytes()]
            index.write_bytes(index.read_bytes().replace(name, name[::-1]))
            node.start()
        self.cli("consume", "t", "--count", 1, code=4)
        self.publish(1)
        wait_until(lambda: health_of(self.cluster.leader()).get("stopped") == ["consuming"], "health to name only the consumers")
        self.assertEqual(self.metric(self.cluster.leader(), "mortarmq_publishing_stopped"), 0)

    def test_a_node_with_a_wrong_store_or_none_says_so_and_loses_nothing(self):
        self.start_with_store(3)
        self.fill()
        node, empty = self.cluster.nodes[2], make_store(self.scratch / "empty")
        for setting, state in (f"file://{empty}", "other_store"), (None, "no_store"):
            with self.subTest(state):
                node.kill()
                node.configure(object_store=setting)
                node.start()
                wait_until(lambda: node.status().get("status") == "soft", "the node")
                self.assertIn(str(self.store), self.fault_of(node, state)["mismatch"])
                self.assertEqual(self.metric(node, "mortarmq_object_store_mismatch"), 1)
                wait_until(lambda: self.background("leader", "transfer", "--to", 3, stderr=subprocess.DEVNULL).wait() == 0, "a handover")
                before = self.remote()
                self.publish(3000)
                wait_until(lambda: "error" in self.remote(), "a refused upload")
                self.assertEqual(self.remote()["uploaded_through"], before["uploaded_through"])
                self.assertEqual(objects_in(empty), [])
                self.cli("cluster", "adopt-objects", "--yes", code=4)
                self.cli("leader", "transfer", "--to", 1)
                self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_copy_of_the_store_serves_in_its_place(self):
        self.start_with_store(1)
        self.fill()
        [node] = self.cluster.nodes
        node.kill()
        moved = shutil.copytree(self.store, self.scratch / "moved")
        self.take_store_away()
        node.configure(object_store=f"file://{moved}")
        self.cluster.start()
        count = len(objects_in(moved))
        self.publish(3000)
        wait_until(lambda: len(objects_in(moved)) > count, "an upload")
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_an_outdated_copy_of_the_store_is_reported_until_it_is_complete(self):
        self.start_with_store(1)
        uploaded = self.fill()["uploaded_through"]
        [node] = self.cluster.nodes
        node.kill()
        outdated = shutil.copytree(self.store, self.scratch / "outdated")
        self.cluster.start()
        self.publish(3000)
        wait_until(lambda: self.remote()["local_after"] > uploaded, "messages that the copy lacks to leave the disk")
        node.kill()
        node.configure(object_store=f"file://{outdated}")
        missing = objects_in(self.store)[len(objects_in(outdated))]
        node.start()
        wait_until(lambda: node.status().get("status") == "soft", "the node")
        self.assertIn(missing.name, self.fault_of(node, "bad_object")["bad_object"])
        self.cli("consume", "t", code=4)
        node.kill()
        shutil.copytree(self.store, outdated, dirs_exist_ok=True)
        self.cluster.start()
        self.assertEqual(self.cli("consume", "t"), self.published)


if __name__ == "__main__":
    unittest.main()
