#!/usr/bin/env python3
"""Named tokens and the admin port's protection, on real brokers. usage: tokens_test.py BIN [TEST...]"""

import json
import signal
import socket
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


class Case(unittest.TestCase):
    def start(self, count, **settings):
        self.cluster = LocalCluster(BIN, Path(self.enterContext(tempfile.TemporaryDirectory())) / "cluster", count, **settings)
        self.addCleanup(self.cluster.kill)
        self.cli = self.cluster.start().cli

    def create(self, name, *permissions):
        return self.cli("tokens", "create", name, *permissions).strip()

    def client(self, token):
        return self.enterContext(mortarmq.Client(self.cluster.addresses, token))

    def assert_fails(self, name, call, *arguments):
        with self.assertRaises(mortarmq.MortarError) as caught:
            call(*arguments)
        self.assertEqual(caught.exception.name, name)


class Tokens(Case):
    def test_all_clients_report_denials_and_a_revocation(self):
        self.start(3)
        # The JavaScript client looks up the topic `leader` to find the leader.
        for topic in ("own", "other", "leader"):
            self.cli("topics", "create", topic, "--partitions", "1")
        token = self.create("app", "--publish", "own", "--consume", "ow*", "--group", "mine.*")
        listed, = json.loads(self.cli("tokens", "list", "--json"))
        self.assertEqual((listed["name"], listed["publish"], listed["groups"]), ("app", ["own"], ["mine.*"]))

        self.cli("produce", "own", token=token, given="x\n")
        self.cli("produce", "other", token=token, given="x\n", code=4, says="token app may not use topic other")
        self.cli("consume", "own", "--group", "foreign", token=token, code=4, says="may not use group foreign")
        self.cli("topics", "delete", "own", "--yes", token=token, code=4, says="may not delete topic own")
        self.cli("tokens", "list", token=token, code=4, says="may not manage tokens")
        self.cli("backup", "-", token=token, code=4, says="may not take a backup")

        client = self.client(token + "\r\n")
        self.assertEqual([topic.name for topic in client.list_topics()], ["own", "own.dlq"])
        self.assert_fails("NOT_AUTHORIZED", client.publish, "other", "x")
        self.assert_fails("NOT_AUTHORIZED", lambda: client.consume("own", "foreign").receive(60))
        consumer = client.consume("own", "mine.python")
        consumer.ack(consumer.receive(60))

        follower = next(node for node in self.cluster.nodes if node is not self.cluster.leader())
        node = self.enterContext(subprocess.Popen(["node", HERE / "tokens_client.mjs", follower.client, token], stdout=subprocess.PIPE, text=True))
        self.addCleanup(node.kill)
        self.assertEqual(node.stdout.readline(), "OK NOT_AUTHORIZED NOT_AUTHORIZED NOT_AUTHORIZED\n")
        command = self.enterContext(self.cluster.popen("consume", "own", "--group", "mine.cli", token=token, stdout=subprocess.PIPE,
                                                       stderr=subprocess.PIPE, text=True))
        self.addCleanup(command.kill)
        for reader in (node, command):
            self.assertEqual([reader.stdout.readline() for _ in range(2)], ["x\n"] * 2)
        consumer.ack(consumer.receive(60))

        producer = self.enterContext(self.cluster.popen("produce", "own", token=token, stdin=subprocess.PIPE, stderr=subprocess.PIPE, text=True))
        self.addCleanup(producer.kill)
        print("y", file=producer.stdin, flush=True)
        for reader in (node, command):
            self.assertEqual(reader.stdout.readline(), "y\n")
        consumer.ack(consumer.receive(60))

        self.cli("tokens", "revoke", "app", "--yes")
        self.assertIn("AUTH_FAILED", producer.communicate("z\n", timeout=60)[1])
        self.assertEqual(producer.returncode, 4)
        self.assert_fails("AUTH_FAILED", consumer.receive, 60)
        self.assert_fails("AUTH_FAILED", client.publish, "own", "x")
        self.assertEqual(node.communicate(timeout=60)[0], "AUTH_FAILED\n")
        self.assertIn("AUTH_FAILED", command.communicate(timeout=60)[1])
        logs = self.cluster.logs()
        self.assertRegex(logs, r"request_denied.*token=app.*name=other")
        self.assertRegex(logs, r"audit.*revoke token.*name=app outcome=done")
        self.assertNotIn(token, logs)

    def test_tokens_rotate_under_load_without_a_failed_publish(self):
        self.start(3)
        self.cli("topics", "create", "t", "--partitions", "1")
        clients, receipts, stop = [self.client(ROOT_TOKEN)], [], threading.Event()

        def publish():
            while not stop.is_set():
                receipts.append(clients[-1].publish("t", "x"))

        def switch_to(token):
            clients.append(self.client(token))
            count = len(receipts)
            wait_until(lambda: len(receipts) > count + 20 or not publisher.is_alive(), "publishes")

        def reload(*tokens):
            self.cluster.set_file_tokens(*tokens)
            count = self.cluster.logs().count("reloaded")
            for node in self.cluster.nodes:
                node.process.send_signal(signal.SIGHUP)
            wait_until(lambda: self.cluster.logs().count("reloaded") == count + 3, "the reload")
            quiet = dict.fromkeys(("stdout", "stderr"), subprocess.DEVNULL)
            wait_until(lambda: self.cluster.popen("topics", "list", token=tokens[-1], **quiet).wait() == 0, "the nodes to agree")

        publisher = threading.Thread(target=publish)
        publisher.start()
        self.addCleanup(stop.set)
        reload(ROOT_TOKEN, "second")
        switch_to("second")
        for generation in range(3):
            switch_to(self.create(f"v{generation}", "--publish", "t"))
            if generation:
                self.cli("tokens", "revoke", f"v{generation - 1}", "--yes")
        reload(ROOT_TOKEN)
        self.assert_fails("AUTH_FAILED", clients[1].publish, "t", "x")
        self.assertTrue(publisher.is_alive())
        stop.set()
        publisher.join()
        self.assertEqual([receipt.sequence for receipt in receipts], list(range(1, len(receipts) + 1)))

    def test_bad_arguments_name_the_cause(self):
        self.start(1)
        self.create("a", "--monitor")
        self.cli("tokens", "create", "a", "--monitor", code=4, says="a token named a exists")
        self.cli("tokens", "create", "b", code=2, says="needs a permission")
        self.cli("tokens", "create", "b c", "--monitor", code=2, says="letters, digits")
        self.cli("tokens", "create", "b", "--publish", "orders.", code=2, says="add * to match a prefix")
        self.cli("tokens", "create", "b", "--publish", "a", "file-of-a-glob", code=2, says="file-of-a-glob")
        self.cli("tokens", "create", "c", "--publish", "x,y", says="x,y is one pattern")
        with open("/dev/full", "w") as full:
            self.assertEqual(self.cluster.popen("tokens", "create", "b", "--monitor", stdout=full, stderr=subprocess.DEVNULL).wait(60), 2)
        self.cli("tokens", "revoke", "b", "--yes", code=4, says="there is no token b")
        self.cli("tokens", "revoke", "a", code=2, says="--yes")


class AdminPort(Case):
    def test_a_token_is_required_except_for_probes(self):
        self.start(1, admin_requires_token=True)
        node, = self.cluster.nodes
        monitor, publisher = self.create("monitor", "--monitor"), self.create("publisher", "--publish", "*")
        for path in ("/metrics", "/stats?topic=*", "/stats?node=self", "/%73tats?node=self"):
            self.assertEqual(node.request(path)[0], 401)
            for token, status in ((ROOT_TOKEN, 200), (monitor, 200), (publisher, 403), ("wrong", 401), ("", 401)):
                self.assertEqual(node.request(path, Authorization=f"Bearer {token}")[0], status, (path, token))
        self.assertEqual([node.request(path)[0] for path in ("/healthz", "/")], [200, 200])
        self.assertEqual(node.request("/stats", "OPTIONS", Origin=f"http://{node.admin}")[1]["Access-Control-Allow-Headers"], "Authorization")
        self.assertIsNone(node.request("/stats", "OPTIONS", Origin="http://other.example")[1]["Access-Control-Allow-Headers"])
        self.cli("broker", "status", token=monitor)
        self.cli("broker", "status", token=publisher, code=4, says="lacks the monitor permission")
        self.cli("topics", "create", "t")
        self.assertRegex(self.cli("topics", "list", token=publisher), r"^t\t")
        self.cli("tokens", "revoke", "monitor", "--yes")
        self.assertEqual(node.request("/metrics", Authorization=f"Bearer {monitor}")[0], 401)

    def test_only_listed_host_names_are_served(self):
        self.start(1, admin_hosts=["mq.example"])
        node, = self.cluster.nodes
        for host in ("mq.example", "MQ.example.:7190", "localhost:1", "10.0.0.1:7190", "[::1]:7190"):
            self.assertEqual(node.request("/metrics", Host=host)[0], 200, host)
        for host in ("rebound.example", "mq.example.rebound.example:7190", "127.0.0.1.rebound.example"):
            self.assertEqual([node.request(path, Host=host)[0] for path in ("/metrics", "/", "/healthz")], [403] * 3, host)

    def test_idle_connections_lock_nobody_out(self):
        self.start(1)
        node, = self.cluster.nodes
        for _ in range(200):
            self.enterContext(socket.create_connection(node.admin.split(":")))
        self.assertEqual(node.request("/healthz")[0], 200)


if __name__ == "__main__":
    unittest.main()
