#!/usr/bin/env python3
"""The commands that change a cluster's nodes. usage: member_changes_test.py BIN_DIRECTORY [TEST...]"""

import json
import os
import pathlib
import re
import select
import shlex
import shutil
import socket
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "cli")]
from changing_cluster import change_arguments, start_new_node
from cluster_case import BIN, ClusterCase
from cluster_init_test import free_port_range
from local_cluster import ROOT_TOKEN, wait_until


class MemberCase(ClusterCase):
    def publish(self, *values):
        self.cli("produce", "t", given="".join(f"{value}\n" for value in values))

    def stored(self):
        return self.cli("consume", "t", "--from", "earliest", "--format", "%v\\n").split()

    def start_with_message(self, count):
        self.start(count)
        self.cli("topics", "create", "t", "--partitions", 1)
        self.publish("a")

    def roles(self):
        return {row["node_id"]: row["role"] for row in json.loads(self.cli("--json", "cluster", "members"))}

    def run_program(self, *command, **options):
        done = subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=120, check=False, **options)
        self.assertEqual(done.returncode, 0, done.stderr)
        return done.stdout + done.stderr


class Quick(MemberCase):
    def test_a_single_node_grows_and_is_replaced(self):
        self.start_with_message(1)
        [first] = self.cluster.nodes
        self.cli("cluster", "change", "--add", "2=127.0.0.1:1", code=4, says="set join to true")
        first.kill()
        first.configure(join=True)
        first.start()
        added = [start_new_node(self.cluster) for _ in range(3)]
        self.cli(*change_arguments(added, [first]), says="the removed nodes can be destroyed")
        self.assertEqual(self.roles(), {2: "voter", 3: "voter", 4: "voter"})
        self.assertRegex(first.log.read_text(), 'action="change the members" name="add 2 at .* outcome=(done|unknown)')
        wait_until(lambda: "has been removed" in str(first.status()["trouble"]), "the removed node to say so")
        all_addresses, self.cluster.addresses = self.cluster.addresses, first.client
        self.publish("b")
        self.cluster.addresses = all_addresses
        first.kill()
        shutil.rmtree(first.data)
        self.cluster.leader().kill()
        self.assertEqual(self.stored(), ["a", "b"])


class Slow(MemberCase):
    def test_a_change_shows_its_progress_and_is_cancelled(self):
        self.start_with_message(3)
        token = self.cli("tokens", "create", "app", "--publish", "t").split()[-1]
        self.cli("cluster", "change", "--remove", 3, token=token, code=4, says="NOT_AUTHORIZED")
        for wrong in ("4", "4=", "x=a:1", "4=a", "70000=a:1", "4=a b:1"):
            self.cli("cluster", "change", "--add", wrong, code=2, says="is not")
        learner = start_new_node(self.cluster)
        self.cli(*change_arguments([learner], []), "--add", "5=127.0.0.1:1", "--no-wait", says="has begun")
        self.assertEqual(self.roles(), {1: "voter", 2: "voter", 3: "voter", 4: "learner", 5: "learner"})
        self.assertIn("is not connected", self.cli("cluster", "members", says="waiting: node"))
        metrics = wait_until(lambda: "learner_missing" in (text := self.metrics_of_leader()) and text, "the metrics of a change")
        self.assertIn('mortarmq_cluster_nodes{role="learner"} 2', metrics)
        self.cli("cluster", "change", "--remove", 3, code=4, says="another change is running")
        self.cli("cluster", "cancel")
        self.assertEqual(self.roles(), {1: "voter", 2: "voter", 3: "voter"})
        self.cli("cluster", "change", "--remove", 3, says="2 voters bear no more faults than 1")
        self.assertEqual(self.stored(), ["a"])

    def metrics_of_leader(self):
        return self.cluster.leader().request("/metrics", Authorization=f"Bearer {ROOT_TOKEN}")[2]

    def test_the_survivor_of_a_lost_majority_goes_on_alone_and_grows_again(self):
        self.start_with_message(3)
        first, second, third = self.cluster.nodes
        self.cli(*change_arguments([], [third]))
        self.cluster.kill()
        shutil.rmtree(second.data)
        force = ["cluster", "force-leader", "--config", first.config, "--accept-data-loss", "--members"]
        self.cli(*force, 2, code=2, says="must include this node")
        self.cli(*force, "1,3", code=2, says="node 3 is not a member")
        self.cli(*force, 1, says="must never be started again")
        first.start()
        self.publish("b")
        self.cli(*change_arguments([start_new_node(self.cluster) for _ in range(2)], []))
        first.kill()
        self.assertEqual(self.stored(), ["a", "b"])

    def test_a_backup_of_a_changed_cluster_is_restored_and_grown(self):
        self.start_with_message(3)
        self.cli(*change_arguments([start_new_node(self.cluster)], self.cluster.nodes[:1]))
        archive = self.cluster.root / "changed.mmb"
        self.cli("backup", archive)
        self.cluster.kill()
        self.prepare(3)
        for node in self.cluster.nodes:
            self.cli("restore", archive, "--config", node.config)
        self.cluster.start()
        self.cli(*change_arguments([start_new_node(self.cluster) for _ in range(2)], self.cluster.nodes[:2]))
        self.publish("b")
        for node in self.cluster.nodes[:3]:
            node.kill()
        self.assertEqual(self.stored(), ["a", "b"])

    def test_the_libraries_outlive_all_their_first_addresses(self):
        self.start_with_message(3)
        tools = HERE.parents[2] / "tools"
        python = f"""import sys; from mortarmq import Client
with Client('{self.cluster.addresses}', token=b'{ROOT_TOKEN}') as client:
    for line in sys.stdin: client.publish('t', 'python'); print('sent', flush=True)"""
        javascript = f"""import {{ connect }} from '{tools}/js/mortarmq.js'; import {{ createInterface }} from 'node:readline';
const client = await connect({{ addresses: '{self.cluster.addresses}', token: '{ROOT_TOKEN}' }});
for await (const line of createInterface(process.stdin)) {{ await client.publish('t', 'node'); console.log('sent'); }}"""
        commands = [[sys.executable, "-B", "-c", python], ["node", "--input-type=module", "-e", javascript]]
        programs = [self.enterContext(subprocess.Popen(command, cwd=tools / "python", stdin=subprocess.PIPE, stdout=subprocess.PIPE,
                                                       bufsize=0)) for command in commands]

        def publish_with_each():
            for program in programs:
                self.addCleanup(program.kill)
                program.stdin.write(b"\n")
                self.assertEqual(program.stdout.readline(), b"sent\n")

        publish_with_each()
        first = self.cluster.nodes[:3]
        self.cli(*change_arguments([start_new_node(self.cluster) for _ in range(3)], first))
        for node in (*first, self.cluster.leader()):
            node.kill()
        publish_with_each()
        self.assertEqual(self.stored(), ["a", "python", "node", "python", "node"])

        # The first nodes found an empty cluster, which is the only one that responds for a while.
        members = self.cluster.nodes[3:]
        for node in members:
            node.kill()
        for node in first:
            shutil.rmtree(node.data)
            node.start()
        wait_until(lambda: any(node.status().get("leader_id") for node in first), "the first nodes to elect a leader")
        for program in programs:
            program.stdin.write(b"\n")
        self.assertEqual(select.select([program.stdout for program in programs], [], [], 5)[0], [])
        for node in members:
            node.start()
        self.assertEqual([program.stdout.readline() for program in programs], [b"sent\n"] * 2)

    def test_tools_cluster_adds_and_removes(self):
        port = self.enterContext(free_port_range(socket.AF_INET, "127.0.0.1", 45))
        cluster = [HERE.parents[2] / "tools/cluster", "--dir", self.enterContext(tempfile.TemporaryDirectory()), "--bin", BIN]
        self.addCleanup(self.run_program, *cluster, "down")
        self.run_program(*cluster, "--base-port", port, "up")
        self.assertIn("node 4 added", self.run_program(*cluster, "add"))
        self.assertIn("node 1 removed", self.run_program(*cluster, "remove", 1))
        self.run_program(*cluster, "down")
        self.assertIn(f"--addr 127.0.0.1:{port + 10},127.0.0.1:{port + 20},127.0.0.1:{port + 30}\n", self.run_program(*cluster, "up"))

    def test_a_prepared_node_joins_a_tls_cluster_from_another_host(self):
        port = self.enterContext(free_port_range(socket.AF_INET, "127.0.0.1", 20))
        root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory())) / "made"
        hosts = ",".join(f"127.0.0.{number}:{port}" for number in (2, 3, 4))
        self.run_program(BIN / "mortarmq", "cluster", "init", hosts, "--dir", root)
        steps = self.run_program(BIN / "mortarmq", "cluster", "prepare", f"127.0.0.5:{port}", "--dir", root)
        for number in range(1, 5):
            node = self.enterContext(subprocess.Popen([BIN / "mortarmqd", "--config", "broker.json"], cwd=root / f"node{number}",
                                                      stderr=subprocess.DEVNULL))
            self.addCleanup(node.kill)
        cli = [BIN / "mortarmq", "--addr", hosts, "--ca-file", root / "client/ca.pem", "--token-file", root / "client/token",
               "--connect-timeout", 60]
        change = shlex.split(re.search(r"mortarmq (cluster change .*)", steps)[1])
        # Each step is an election, which the new node can win.
        self.assertRegex(self.run_program(*cli, *change, "--remove", 3), rf"\n4\tvoter\t127\.0\.0\.5:{port + 1}\t0\t(is in sync|leads)\n")
        self.assertIn("node4/node.pem", self.run_program(BIN / "mortarmq", "cluster", "renew", "--dir", root))

    def test_a_removed_node_accepts_no_named_token_on_its_admin_port(self):
        self.start_with_message(3)
        first = self.cluster.nodes[0]
        first.kill()
        first.configure(admin_requires_token=True)
        first.start()
        token = self.cli("tokens", "create", "old", "--monitor").strip()
        wait_until(lambda: first.request("/stats?node=self", Authorization=f"Bearer {token}")[0] == 200, "the node to know the token")
        self.cli(*change_arguments([start_new_node(self.cluster)], [first]))
        wait_until(lambda: first.request("/stats?node=self", Authorization=f"Bearer {token}")[0] == 401, "the node to refuse the token")
        self.assertEqual(first.request("/stats?node=self", Authorization=f"Bearer {ROOT_TOKEN}")[0], 200)


class Backups(MemberCase):
    def back_up(self):
        """The group `readers` has acknowledged the first of two messages."""
        self.publish("b")
        self.cli("consume", "t", "--group", "readers", "--count", 1)
        archive = self.cluster.root / "cluster.mmb"
        self.cli("backup", archive)
        self.cluster.kill()
        return archive

    def restore(self, archive, count):
        self.prepare(count)
        for node in self.cluster.nodes:
            self.cli("restore", archive, "--config", node.config)
        self.cluster.start()
        self.assertEqual(self.roles(), dict.fromkeys(range(1, count + 1), "voter"))
        for _ in range(count // 2):
            self.cluster.leader().kill()
        self.publish("c")
        self.assertEqual(self.stored(), ["a", "b", "c"])
        self.assertEqual(self.cli("consume", "t", "--group", "readers", "--count", 2).split(), ["b", "c"])
        self.cluster.kill()

    def test_five_changed_nodes_are_restored_to_one_and_to_three(self):
        self.start_with_message(3)
        self.cli(*change_arguments([start_new_node(self.cluster) for _ in range(3)], self.cluster.nodes[:1]))
        self.assertEqual(self.roles(), dict.fromkeys(range(2, 7), "voter"))
        archive = self.back_up()
        self.restore(archive, 1)
        self.restore(archive, 3)

    def test_one_node_is_restored_to_five(self):
        self.start_with_message(1)
        self.restore(self.back_up(), 5)

    def test_a_node_that_was_restored_with_outdated_peers_is_refused(self) -> None:
        self.start_with_message(1)
        archive = self.back_up()
        self.prepare(4)
        removed, outdated, *corrected = self.cluster.nodes
        peers = removed.read_config()["peers"]
        for node, listed in zip((outdated, *corrected), (peers[:3], peers[1:], peers[:0:-1]), strict=True):
            node.configure(peers=listed)
            self.cli("restore", archive, "--config", node.config, says="".join(f"  node {each['node_id']} at {each['addr']}\n" for each in listed))
            node.start()
        wait_until(lambda: "restored with other nodes in peers" in outdated.log.read_text(), "the refusal")
        self.cluster.addresses = ",".join(node.client for node in corrected)
        self.assertEqual(self.stored(), ["a", "b"])
        self.assertNotIn("peer_channel_up", outdated.log.read_text())
        outdated.kill()
        shutil.rmtree(outdated.data)
        outdated.configure(peers=peers[1:])
        self.cli("restore", archive, "--config", outdated.config)
        outdated.start()
        wait_until(lambda: outdated.status().get("status") == "healthy", "the corrected node")

    def test_a_configuration_with_join_is_refused(self):
        self.start_with_message(1)
        archive = self.back_up()
        self.prepare(3)
        node = self.cluster.nodes[0]
        node.configure(join=True)
        self.cli("restore", archive, "--config", node.config, code=2, says="remove join from the configuration")
        self.assertFalse(node.data.exists())


class Addresses(MemberCase):
    """The test moves to a network namespace of its own, in which HOST is an address of this machine."""

    HOST = "10.77.0.1"

    def setUp(self):
        original = self.enterContext(pathlib.Path("/proc/self/ns/net").open("rb"))
        try:
            os.unshare(os.CLONE_NEWNET)
        except OSError:
            self.skipTest("this needs network namespaces")
        self.addCleanup(os.setns, original, os.CLONE_NEWNET)
        self.run_program("ip", "-batch", "-", input=f"link set lo up\naddr add {self.HOST}/32 dev lo\n")

    def expect_refusal(self, own_host, new_host, reason):
        self.start(1)
        [node] = self.cluster.nodes
        node.kill()
        node.configure(join=True, listen_peer=f"{own_host}:7189", peers=[{"node_id": 1, "addr": f"{own_host}:7189"}])
        node.start()
        self.cli("cluster", "change", "--add", f"2={new_host}:7289", "--no-wait", code=4, says=reason)
        self.assertEqual(self.roles(), {1: "voter"})
        self.cli("cluster", "change", "--add", f"2={own_host}:7289", "--no-wait", says="has begun")

    def test_a_loopback_address_is_refused_among_others(self):
        self.expect_refusal(self.HOST, "127.0.0.1", f"node 1 at {self.HOST}:7189 cannot reach 127.0.0.1:7289")

    def test_another_address_is_refused_among_loopback_addresses(self):
        self.expect_refusal("127.0.0.1", self.HOST, f"{self.HOST}:7289 cannot reach node 1 at 127.0.0.1:7189")


if __name__ == "__main__":
    unittest.main()
