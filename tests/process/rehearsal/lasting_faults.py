"""Faults that last until the end of a run. --help shows their descriptions."""

import argparse
import contextlib
import json
import signal
import subprocess
import threading
import time

from apache_cluster import ApacheCluster, Broker
from changing_cluster import destroy
from generated_cluster import GeneratedCluster
from local_cluster import Node, wait_until
from relay import in_thread

BULK_TOPIC = "bulk"
BULK_LINE = b"x" * (64 * 1024 - 1) + b"\n"
BULK_LINES_PER_MIB = 16


class Fault:
    name = ""
    needs_new_leader = True
    is_silent = False  # so clients notice it only by their own timeouts

    def __init__(self, cluster: GeneratedCluster | ApacheCluster, options: argparse.Namespace) -> None:
        self.cluster, self.options = cluster, options
        self.ended = threading.Event()

    def prepare(self) -> None:
        """Before the clients start."""

    def inject(self, leader: Node | Broker) -> None:
        raise NotImplementedError

    def check(self) -> None:
        """After the clients have finished."""

    def follower(self) -> Node:
        assert isinstance(self.cluster, GeneratedCluster)
        leader = self.cluster.leader()
        return next(node for node in self.cluster.nodes if node is not leader)

    def start_bulk_producer(self) -> subprocess.Popen[bytes]:
        self.cluster.create_topic(BULK_TOPIC, 1)
        with (self.cluster.root / "bulk.log").open("w") as log:
            return self.cluster.start_producer(BULK_TOPIC, log)


class KilledLeader(Fault):
    """The leader is killed, and starts again after 5 s."""

    name, needs_new_leader = "killed-leader", False

    def inject(self, leader: Node | Broker) -> None:
        leader.kill()
        time.sleep(5)
        leader.start()


class LostLeader(Fault):
    """The leader is killed, and never returns."""

    name = "lost-leader"

    def inject(self, leader: Node | Broker) -> None:
        leader.kill()


class LostFollower(Fault):
    """A follower is killed, and never returns."""

    name, needs_new_leader = "lost-follower", False

    def inject(self, _leader: Node | Broker) -> None:
        self.follower().kill()


class CutLeader(Fault):
    """Nothing passes between the leader and its peers, but clients still reach it."""

    name = "cut-leader"

    def inject(self, leader: Node | Broker) -> None:
        for ends, relay in self.cluster.relays.items():
            if leader in ends:
                relay.cut()


class SlowLeader(Fault):
    """The leader has 5 Mbit/s to each peer, while another topic is offered 2 MiB/s."""

    name = "slow-leader"

    def prepare(self) -> None:
        in_thread(self.offer_load, self.start_bulk_producer())

    def offer_load(self, producer: subprocess.Popen[bytes]) -> None:
        assert producer.stdin
        with contextlib.suppress(BrokenPipeError), producer:
            while not self.ended.wait(1 / (2 * BULK_LINES_PER_MIB)):
                producer.stdin.write(BULK_LINE)
            producer.kill()

    def inject(self, leader: Node | Broker) -> None:
        self.cluster.shape_links(self.options.round_trip_ms, 5, leader)


class FrozenLeader(Fault):
    """The leader gets SIGSTOP, so its connections stay open and silent."""

    name, is_silent = "frozen-leader", True

    def inject(self, leader: Node | Broker) -> None:
        assert leader.process
        leader.process.send_signal(signal.SIGSTOP)


class Backlog(Fault):
    """The leader is killed while a follower catches up on --backlog-mib of another topic, at --mbit."""

    name = "backlog"
    cluster: GeneratedCluster

    def prepare(self) -> None:
        self.line_count = round(self.options.backlog_mib * BULK_LINES_PER_MIB)
        with self.start_bulk_producer() as producer:
            assert producer.stdin
            self.absent = self.follower()
            self.absent.kill()
            for _ in range(self.line_count):
                producer.stdin.write(BULK_LINE)
        assert producer.returncode == 0, "the backlog was not written"

    def inject(self, leader: Node | Broker) -> None:
        self.cluster.shape_links(self.options.round_trip_ms, self.options.mbit, self.absent)
        self.absent.start()
        wait_until(lambda: self.absent.status().get("leader_id") == leader.number, "the follower")
        time.sleep(4)
        leader.kill()

    def check(self) -> None:
        self.cluster.shape_links(self.options.round_trip_ms)
        wait_until(lambda: self.cluster.cli("consume", BULK_TOPIC, "--last", 1, "--format", "%s") == str(self.line_count),
                   "the last record of the backlog")


class ReplacedNode(Fault):
    """A new node, with links of --mbit, replaces the leader, which is then killed and wiped."""

    name = "replaced-node"
    cluster: GeneratedCluster

    def inject(self, leader: Node | Broker) -> None:
        assert isinstance(leader, Node)
        added = self.cluster.start_new_node(self.options.sync_ms, self.options.round_trip_ms, self.options.mbit)
        self.cluster.cli("cluster", "change", "--add", added, "--remove", leader.number, says="the removed nodes can be destroyed")
        destroy([leader])
        self.staying = [node for node in self.cluster.nodes if node is not leader]

    def check(self) -> None:
        roles = {row["node_id"]: row["role"] for row in json.loads(self.cluster.cli("--json", "cluster", "members"))}
        assert roles == {node.number: "voter" for node in self.staying}, f"the members are {roles}"
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.staying), "healthy nodes")


FAULTS = {fault.name: fault
          for fault in (KilledLeader, LostLeader, LostFollower, CutLeader, SlowLeader, FrozenLeader, Backlog, ReplacedNode)}
APACHE_FAULTS = [fault.name for fault in (KilledLeader, LostLeader, CutLeader, SlowLeader, FrozenLeader)]
