"""Three real brokers that a test starts and kills one by one, and whose writes it can hold back (hold_writes.cc)."""
import contextlib
import json
import os
import random
import subprocess
import sys
import tempfile
import time
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tools/python"), str(ROOT / "tests/process/lib")]
from file_order import in_numeric_order
from mortarmq import Client, Refused

PATIENCE_SECONDS = 60
NODES = (1, 2, 3)


def wait_until(condition, what):
    """Returns the condition's first true value."""
    deadline = time.monotonic() + PATIENCE_SECONDS
    while not (value := condition()):
        assert time.monotonic() < deadline, f"timed out waiting until {what}"
        time.sleep(0.02)
    return value


class Node:
    def __init__(self, directory, broker, library):
        self.directory, self.broker, self.library = directory, broker, library
        self.config = json.loads((directory / "broker.json").read_text())
        self.id, self.data, self.process = self.config["node_id"], directory / "data", None
        self.arguments = []

    def start(self):
        holding = {"LD_PRELOAD": str(self.library), "MORTAR_HOLD_WRITES": str(self.directory / "hold")}
        environment = os.environ | (holding if self.library else {})
        with open(self.directory / "log", "ab") as log:
            self.process = subprocess.Popen([self.broker, "--config", self.directory / "broker.json", *self.arguments],
                                            env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def hold(self, part_of_path):
        (self.directory / "hold").write_text(part_of_path)

    def release(self):
        (self.directory / "hold").unlink(missing_ok=True)

    def has_waited(self):
        return (self.directory / "hold.waiting").exists()

    def log(self):
        return (self.directory / "log").read_text() if (self.directory / "log").exists() else ""

    def stats(self, query):
        """Empty while the node does not listen yet, or does not know what is asked for."""
        assert self.process.poll() is None, f"node {self.id} exited with {self.process.returncode}: {self.log().splitlines()[-1:]}"
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with direct.open(f"http://{self.config['listen_admin']}/stats?{query}", timeout=PATIENCE_SECONDS) as response:
                return json.load(response)
        except OSError:
            return {}

    def status(self):
        return self.stats("node=self").get("node", {})

    def last_sequence(self, topic):
        topics = self.stats(f"topic={topic}").get("topics")
        return topics[0]["partition_list"][0]["last_seq"] if topics else None

    def segments_with(self, value):
        return files_with([*self.data.glob("topics/*/*/*.seg"), *self.data.glob("journal/*.jnl")], value)

    def metadata_with(self, value):
        return files_with(self.data.glob("metadata/*.mml"), value)


def files_with(paths, value):
    found = []
    for path in in_numeric_order(paths):
        # A running broker may replace a file.
        with contextlib.suppress(FileNotFoundError):
            if value in path.read_bytes():
                found.append(path)
    return found


class Cluster:
    def __init__(self, directory, programs, library):
        self.programs = programs
        for _ in range(20):
            # Below the ports that the kernel gives to clients. tools/cluster refuses ports that are in use.
            made = subprocess.run([ROOT / "tools/cluster", "--dir", directory, "--base-port", str(random.randrange(20000, 32000)),
                                   "files"], capture_output=True, text=True, check=False)
            if made.returncode == 0:
                break
        assert made.returncode == 0, made.stderr
        self.nodes = [Node(directory / f"node{n}", programs / "mortarmqd", library) for n in NODES]

    def running(self):
        return [node for node in self.nodes if node.process]

    def start(self, *nodes):
        for node in nodes:
            node.start()

    def start_new(self):
        """Returns the leader and the two followers, once all three are in sync."""
        self.start(*self.nodes)
        leader = wait_until(lambda: self.leader(quorum_state=0), "all three nodes are in sync")
        return leader, *(node for node in self.nodes if node is not leader)

    def start_with_candidate(self, candidate, *voters):
        """Starts nodes so that only the candidate can stand until it has won or lost an election in which all of them voted."""
        def is_decided():
            status = candidate.status()
            trouble = status.get("trouble", "")
            unheard = trouble.partition("not heard:")[2]
            is_rejected = trouble.startswith("UNCLEAN_ELECTION_REJECTED") and not any(f"node {each.id}" in unheard for each in voters)
            return is_rejected or status.get("role") == "leader"

        for voter in voters:
            voter.hold("connect")
        self.start(*voters, candidate)
        wait_until(is_decided, f"an election of node {candidate.id} is decided")
        for voter in voters:
            voter.release()

    def leader(self, **wanted):
        for node in self.running():
            if (wanted | {"leader_id": node.id}).items() <= node.status().items():
                return node
        return None

    def kill(self, *nodes):
        for node in nodes:
            node.process.kill()
        for node in nodes:
            node.process.wait()
            node.process = None
            node.release()

    def addresses(self):
        return ",".join(node.config["listen_client"] for node in self.running())

    def client(self):
        return contextlib.closing(Client(self.addresses(), patience=PATIENCE_SECONDS))

    def create_topic(self, topic):
        subprocess.run([self.programs / "mortarmq", "--addr", self.addresses(), "--connect-timeout", str(PATIENCE_SECONDS),
                        "topics", "create", topic, "--partitions", "1"], stdout=subprocess.DEVNULL, check=True)

    def publish(self, topic, value):
        with self.client() as client:
            client.publish(topic, value)


def publish_once(leader, topic, value):
    """True if the leader acknowledges the message, false if it answers that no majority has confirmed it.

    A leader whose writes are held hands over after a few seconds, and on a busy machine that can be its answer.
    """
    with contextlib.closing(Client(leader.config["listen_client"], patience=0)) as client:
        try:
            client.publish(topic, value)
        except Refused as refusal:
            if refusal.name not in ("READ_ONLY_DEGRADED", "PRODUCER_EPOCH_STALE"):
                raise
            return False
    return True


def publish_with_writes_held(cluster, a, b, c, topic, value):
    """Publishes to a new topic while the leader A cannot write records and the follower B cannot write metadata.

    Returns whether the message was acknowledged.
    """
    a.hold("/journal/" if (a.data / "journal").exists() else "/topics/")
    b.hold("/metadata/")
    cluster.create_topic(topic)
    wait_until(b.has_waited, "B tries to write the topic's creation")
    is_acknowledged = publish_once(a, topic, value)
    wait_until(a.has_waited, "A tries to write the record")
    wait_until(lambda: c.segments_with(value), "C has the record")
    assert not a.segments_with(value) and not b.metadata_with(topic.encode()), "a write was not held"
    return is_acknowledged


@contextlib.contextmanager
def temporary_cluster(programs, library):
    """Leaves no process or file behind. After a failure it prints the end of each node's log."""
    with tempfile.TemporaryDirectory() as directory:
        cluster = Cluster(Path(directory), Path(programs).resolve(), library and Path(library).resolve())
        try:
            yield cluster
        except Exception:
            for node in cluster.nodes:
                print(f"--- node {node.id}", *node.log().splitlines()[-15:], sep="\n", file=sys.stderr)
            raise
        finally:
            cluster.kill(*cluster.running())
