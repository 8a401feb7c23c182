#!/usr/bin/env python3
"""Three real brokers keep serving while a fault lasts: a leader that is cut off or slow, and a follower that is far behind.

usage: availability_test.py BIN [TEST...]
"""
import contextlib
import json
import signal
import subprocess
import sys
import tempfile
import threading
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import BIN
from local_cluster import LocalCluster, wait_until
from slow_cluster import HANG_MS, SlowCluster

LINE_BYTES = 16 * 1024


def numbered_lines(first, count):
    return "".join(f"{number:0{LINE_BYTES}}\n" for number in range(first, first + count))


def readiness(node):
    """Returns the status code and the reason."""
    try:
        code, _, body = node.request("/readyz")
    except OSError:
        return None, ""
    return code, json.loads(body).get("reason", "")


class AvailabilityCase(unittest.TestCase):
    def setUp(self):
        self.root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "cluster")).start()
        self.cli = self.cluster.cli
        self.cli("topics", "create", "small", "--partitions", 1)
        self.wait_until_ready()
        self.leader = self.cluster.leader()
        self.followers = [node for node in self.cluster.nodes if node is not self.leader]

    def wait_until_ready(self):
        wait_until(lambda: all(readiness(node)[0] == 200 for node in self.cluster.nodes), "ready nodes")

    def wait_for_successor(self):
        return wait_until(lambda: next((node for node in self.followers if node.status().get("leader_id") == node.number), None),
                          "another leader")

    def read_all(self, topic):
        return self.cli("consume", topic, "--from", "earliest")

    def background(self, *command, **options):
        process = self.enterContext(subprocess.Popen(command, **options))
        self.addCleanup(process.kill)
        return process

    def write_backlog(self, mebibytes):
        self.cli("topics", "create", "big", "--partitions", 48)
        lines = numbered_lines(0, mebibytes * 64)
        self.cli("produce", "big", given=lines)
        return lines


class CutOffLeader(AvailabilityCase):
    def test_kafka_clients_move_to_the_new_leader(self):
        received = self.root / "received"
        # Both know only the leader at first, and can reach it throughout.
        self.background("kcat", "-b", self.leader.kafka, "-q", "-u", "-G", "g", "-X", "auto.offset.reset=earliest", "small",
                        stdout=self.enterContext(received.open("w")))
        producer = self.background("kcat", "-b", self.leader.kafka, "-q", "-P", "-t", "small", "-X", "enable.idempotence=true",
                                   stdin=subprocess.PIPE, bufsize=0)

        def send_and_receive(number):
            # kcat holds back the end of its input, so a second line pushes the first one out.
            producer.stdin.write(numbered_lines(number, 2).encode())
            wait_until(lambda: numbered_lines(number, 1) in received.read_text(), f"line {number}")

        send_and_receive(0)
        self.cluster.shape_links(HANG_MS, node=self.leader)
        send_and_receive(2)
        producer.stdin.close()
        self.assertEqual(producer.wait(90), 0)
        status = wait_until(lambda: (status := self.leader.status())["role"] != "leader" and status, "the leader to step down")
        self.assertEqual((status["leader_id"], status["status"]), (None, "read_only"))
        self.assertEqual(self.leader.request("/healthz")[0], 503)
        self.cluster.shape_links()
        self.wait_until_ready()
        self.assertEqual(self.read_all("small"), numbered_lines(0, 4))

    def test_it_leads_again_with_a_follower_that_has_lost_its_last_record(self):
        self.cli("produce", "small", given="the last record\n")
        torn = self.followers[0]

        def files_with_record():
            return [path for path in torn.data.rglob("*") if path.suffix in (".seg", ".jnl") and b"the last record" in path.read_bytes()]

        wait_until(files_with_record, "the follower to store the record")
        for node in self.followers:
            node.kill()
        wait_until(lambda: self.leader.status()["role"] != "leader", "the leader to step down")
        for path in files_with_record():
            path.write_bytes(path.read_bytes().replace(b"the last record", b"half of a write"))
        torn.start()
        self.cli("produce", "small", given="the next\n")
        self.assertEqual(self.read_all("small"), "the last record\nthe next\n")


class SlowLeader(AvailabilityCase):
    @contextlib.contextmanager
    def load(self):
        """Offers 2 MiB a second until the block ends, and then checks that everything is stored once."""
        producer = self.enterContext(self.cluster.popen("--connect-timeout", "60", "produce", "small", stdin=subprocess.PIPE, text=True))
        self.addCleanup(producer.kill)
        stopped, sent = threading.Event(), []

        def feed():
            while not stopped.wait(1 / 16):
                sent.append(numbered_lines(8 * len(sent), 8))
                producer.stdin.write(sent[-1])
                producer.stdin.flush()

        feeder = threading.Thread(target=feed, daemon=True)
        feeder.start()
        try:
            yield
        finally:
            stopped.set()
            self.cluster.shape_links()
        feeder.join()
        producer.stdin.close()
        self.assertEqual(producer.wait(90), 0)
        self.assertTrue(self.read_all("small") == "".join(sent))

    def test_it_gives_way_when_only_its_own_links_are_slow(self):
        self.cluster.shape_links(mbit_per_s=4, node=self.leader)
        with self.load():
            wait_until(lambda: "leader_link_slow" in self.leader.log.read_text(), "the leader to resign")
            self.wait_for_successor()

    def test_it_stays_when_all_links_are_equally_slow(self):
        between_followers = self.cluster.relays[tuple(self.followers)].forward
        self.cluster.shape_links(mbit_per_s=4)
        with self.load():
            # A probe is about as large as what the leader sends in a second.
            wait_until(lambda: between_followers.carried_bytes > 2_000_000, "several probes between the followers")
        self.assertNotIn("leader_link_slow", self.cluster.logs())


class Backlog(AvailabilityCase):
    def test_other_topics_are_served_after_a_failover_while_a_follower_catches_up(self):
        behind, level = self.followers
        behind.kill()
        lines = self.write_backlog(48)
        # More messages than any partition of the backlog, but far fewer bytes.
        before = "before\n" * 150
        self.cli("produce", "small", given=before)
        self.assertEqual(self.cli("consume", "small", "--group", "g", "--count", 150), before)
        # The backlog would take over three minutes, which is longer than a command waits.
        self.cluster.shape_links(mbit_per_s=2, node=behind)
        behind.start()
        wait_until(lambda: behind.status().get("leader_id"), "the returning node to hear the leader")
        self.leader.kill()
        self.cli("produce", "small", given="after\n")
        self.assertEqual(self.cli("consume", "small", "--group", "g", "--count", 1), "after\n")
        self.assertIn("logs_behind", behind.log.read_text())
        self.assertLess(behind.log.read_text().count("log_caught_up"), 48)

        # A second fault: it restarts in the middle, and so does the leader.
        for node in (behind, level):
            node.kill()
            node.start()
        self.cli("produce", "small", given="again\n")
        self.cluster.shape_links()
        wait_until(lambda: behind.status().get("needs_repair") is False, "the follower to catch up")
        level.kill()
        self.leader.start()
        self.assertTrue(sorted(self.read_all("big").splitlines()) == lines.splitlines())
        self.assertEqual(self.read_all("small"), before + "after\nagain\n")

    def test_no_node_is_ready_until_a_returning_one_has_caught_up(self):
        behind, level = self.followers
        behind.kill()
        wait_until(lambda: readiness(self.leader) == (503, f"node {behind.number} is not connected to the leader"), "the leader's reason")
        self.write_backlog(48)
        self.cluster.shape_links(mbit_per_s=2, node=behind)
        behind.start()
        reasons = {behind: "this node is catching up", self.leader: f"node {behind.number} is catching up",
                   level: "the leader reports that a node is catching up, has a bad disk, needs repair or does not answer"}

        def all_give_their_reasons():
            answers = {node: readiness(node) for node in reasons}
            self.assertNotIn(200, [code for code, _ in answers.values()])
            return answers == {node: (503, reason) for node, reason in reasons.items()}

        wait_until(all_give_their_reasons, "the reasons of all nodes")

        def is_soft():
            code, _, body = behind.request("/healthz")
            self.assertEqual(code, 200)
            return json.loads(body)["status"] == "soft"

        wait_until(is_soft, "the node to be more than a second behind")
        self.cluster.shape_links()
        self.wait_until_ready()

    def test_no_node_is_ready_while_a_follower_is_frozen(self):
        frozen, running = self.followers
        frozen.process.send_signal(signal.SIGSTOP)
        wait_until(lambda: readiness(self.leader)[0] == readiness(running)[0] == 503, "the other nodes to notice")
        frozen.process.send_signal(signal.SIGCONT)
        self.wait_until_ready()


class Transfer(AvailabilityCase):
    def transfer(self, *arguments):
        return json.loads(self.cli("leader", "transfer", "--json", *arguments))

    def test_the_leadership_moves_to_the_named_node_or_to_any(self):
        self.cli("produce", "small", given="before\n")
        # A majority has the message, but a follower that has only just joined cannot take over until it has it too.
        self.wait_until_ready()
        last = self.followers[1]
        self.assertEqual(self.transfer("--to", last.number), {"result": "transferred", "leader_id": last.number})
        self.assertEqual(last.status()["leader_id"], last.number)
        self.assertEqual(self.transfer("--to", last.number), {"result": "unchanged", "leader_id": last.number})
        self.wait_until_ready()
        moved = self.transfer()
        self.assertEqual(moved, {"result": "transferred", "leader_id": self.cluster.leader().number})
        self.assertNotEqual(moved["leader_id"], last.number)
        self.assertEqual(self.read_all("small"), "before\n")
        self.assertIn("transfer the leadership", self.leader.log.read_text())

    def test_a_node_that_cannot_take_over_is_refused_with_the_reason(self):
        self.cli("leader", "transfer", "--to", 9, code=4, says="the cluster has no node 9")
        down = self.followers[0]
        down.kill()
        wait_until(lambda: "not connected" in readiness(self.leader)[1], "the leader to notice")
        self.cli("leader", "transfer", "--to", down.number, code=4, says=f"node {down.number} cannot take over, because it is not connected")


class SingleNode(unittest.TestCase):
    def test_it_is_ready_without_a_token_and_only_an_administrator_may_ask_for_a_transfer(self):
        root = Path(self.enterContext(tempfile.TemporaryDirectory()))
        cluster = self.enterContext(LocalCluster(BIN, root / "cluster", 1, admin_requires_token=True)).start()
        self.assertEqual(readiness(cluster.nodes[0]), (200, ""))
        cluster.cli("leader", "transfer", code=4, says="the cluster has only one node")
        token = json.loads(cluster.cli("tokens", "create", "app", "--publish", "*", "--json"))["token"]
        cluster.cli("leader", "transfer", token=token, code=4, says="transfer the leadership")


if __name__ == "__main__":
    unittest.main()
