"""Bulk work and the live traffic beside it, for bulk_test.py and bulk_costs.py."""

import collections
import contextlib
import itertools
import multiprocessing
import resource
import selectors
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

sys.path[:0] = [str(Path(__file__).resolve().parent / "differential"), str(Path(__file__).resolve().parents[1] / "lib")]
from batches import batch
from connection import Connection
from local_cluster import wait_until

KIB, MIB = 1 << 10, 1 << 20
PATIENCE_S = 120
CROWD_SIZE = 2000
CROWD_FETCH_BYTES = 768 * KIB


def allow_many_connections():
    """For this process and the brokers that it starts afterwards."""
    _, most = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))


def lasting_leader(cluster):
    """Any other node would hand over to the first one in the middle of the work."""
    wait_until(lambda: cluster.leader() is cluster.nodes[0], "the preferred leader")
    return cluster.nodes[0]


def connect(node):
    connection = Connection(int(node.kafka.split(":")[1]), set())
    connection.socket.settimeout(PATIENCE_S)
    return contextlib.closing(connection)


def errors_of(items):
    return collections.Counter(item["error"] for item in items)


def partitions_of(response):
    return [partition for topic in response["topics"] for partition in topic["partitions"]]


def create_topics(connection, names, partition_count=3):
    topics = [{"name": name, "partitions": partition_count} for name in names]
    return errors_of(connection.call("CreateTopics", 4, topics=topics, timeout=60_000)["topics"])


def create_one_each(node, names):
    with contextlib.ExitStack() as stack:
        connections = [stack.enter_context(connect(node)) for _ in names]
        for connection, name in zip(connections, names, strict=True):
            connection.send("CreateTopics", 4, topics=[{"name": name, "partitions": 3}], timeout=60_000)
        return errors_of(connection.receive()["topics"][0] for connection in connections)


def bulk_changes(connection, names):
    """Each kind of change to all these topics, in an order that works. A function returns how often it got each error code."""
    def per_topic(api, version, key, items, **fields):
        return errors_of(connection.call(api, version, **{key: items}, **fields)[key])

    def delete_records():
        records = batch(2)
        produced = connection.call("Produce", 8, timeout=60_000, topics=[
            {"name": name, "partitions": [{"index": index, "records": records} for index in range(2)]} for name in names])
        assert set(errors_of(partitions_of(produced))) == {"NONE"}
        deleted = connection.call("DeleteRecords", topics=[
            {"name": name, "partitions": [{"index": index, "offset": index + 1} for index in range(2)]} for name in names])
        assert all(each["log_start"] == each["index"] + 1 for each in partitions_of(deleted))
        return errors_of(topic["partitions"][0] for topic in deleted["topics"])

    settings = [{"name": "retention.ms", "value": "86400000"}]
    return {
        "CreateTopics": lambda: create_topics(connection, names),
        "IncrementalAlterConfigs": lambda: per_topic("IncrementalAlterConfigs", 0, "resources", [{"name": name, "configs": settings} for name in names]),
        "CreatePartitions": lambda: per_topic("CreatePartitions", 1, "topics", [{"name": name, "count": 4} for name in names], timeout=60_000),
        "DeleteRecords": delete_records,
        "DeleteTopics": lambda: per_topic("DeleteTopics", 3, "topics", names, timeout=60_000),
    }


def produce_frame(connection, topic, records, indexes):
    return connection.frame("Produce", 8, timeout=60_000, topics=[{"name": topic, "partitions": [{"index": index, "records": records} for index in indexes]}])


def fill(node, topic, partition_count, total_bytes, batch_bytes=16 * KIB):
    records = batch([{"value": bytes(KIB)}] * (batch_bytes // KIB))
    with connect(node) as connection:
        assert create_topics(connection, [topic], partition_count) == {"NONE": 1}
        indexes = itertools.cycle(range(partition_count))
        for _ in range(total_bytes // MIB):
            for _ in range(MIB // batch_bytes):
                connection.write(produce_frame(connection, topic, records, [next(indexes)]))
            while connection.awaited:
                assert partitions_of(connection.receive())[0]["error"] == "NONE"


@contextlib.contextmanager
def repeating(*steps):
    """Repeats each step in a thread of its own, and raises what any of them has raised."""
    stop, failures = threading.Event(), []

    def repeat(step):
        try:
            while not stop.is_set():
                step()
        except Exception as failure:  # noqa: BLE001
            failures.append(failure)

    threads = [threading.Thread(target=repeat, args=(step,)) for step in steps]
    for thread in threads:
        thread.start()
    try:
        yield
    finally:
        stop.set()
        for thread in threads:
            thread.join()
    if failures:
        raise failures[0]


class SteadyProducer:
    """Sends one batch to every partition of a new topic in each request, with two requests in flight."""

    def __init__(self, connection, topic, partition_count, records, bytes_per_second):
        assert create_topics(connection, [topic], partition_count) == {"NONE": 1}
        self.connection = connection
        self.frame = produce_frame(connection, topic, records, range(partition_count))
        self.interval_s = partition_count * len(records) / bytes_per_second
        self.due = time.monotonic()
        self.acknowledged_count = 0
        connection.write(self.frame)

    def step(self):
        self.due = max(self.due + self.interval_s, time.monotonic())
        time.sleep(max(self.due - time.monotonic(), 0))
        self.connection.write(self.frame)
        assert isinstance(self.connection.read_frame(), bytes)
        self.acknowledged_count += 1


def light_load(connection, topic="light"):
    """Half a MiB a second, to 200 partitions."""
    return SteadyProducer(connection, topic, 200, batch([{"value": bytes(30)}]), MIB // 2)


def backup_seconds(cluster):
    began = time.monotonic()
    with cluster.popen("backup", "-", stdout=subprocess.DEVNULL, stderr=subprocess.PIPE) as backup:
        assert backup.wait(600) == 0, backup.stderr.read()
    return time.monotonic() - began


def next_offset(records, offset):
    while len(records) >= 27:
        offset = int.from_bytes(records[:8]) + int.from_bytes(records[23:27]) + 1
        records = records[12 + int.from_bytes(records[8:12]):]
    return offset


class TailConsumer:
    """Follows a topic. `progress` gets the value of `clock` each time that it has read all that a previous response showed."""

    def __init__(self, connection, topic, partition_count, clock=time.monotonic):
        self.connection, self.topic, self.clock = connection, topic, clock
        self.offsets = [0] * partition_count
        self.goal, self.progress = self.offsets, []

    def step(self, wait_ms=500):
        wanted = [{"index": index, "offset": offset, "max_bytes": MIB} for index, offset in enumerate(self.offsets)]
        response = self.connection.call("Fetch", 11, max_wait=wait_ms, min_bytes=1, topics=[{"name": self.topic, "partitions": wanted}])
        partitions = partitions_of(response)
        assert set(errors_of(partitions)) == {"NONE"}, partitions
        self.offsets = [next_offset(memoryview(each["records"]), offset) for each, offset in zip(partitions, self.offsets, strict=True)]
        if all(offset >= goal for offset, goal in zip(self.offsets, self.goal, strict=True)):
            self.goal = [each["high_watermark"] for each in partitions]
            self.progress.append(self.clock())

    def longest_gap(self, first):
        return max(later - earlier for earlier, later in itertools.pairwise(self.progress[first - 1:]))


class Crowd:
    """Connections in another process, each of which fetches the beginning of a partition again and again."""

    def __init__(self, node, topic, partition_count, size=CROWD_SIZE, reads=True):
        self.response_count, self.received_bytes, self.is_ready = (multiprocessing.RawValue("q") for _ in range(3))
        self.process = multiprocessing.get_context("fork").Process(target=self.run, args=(node, topic, partition_count, size, reads))

    def __enter__(self):
        self.process.start()
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.join()

    def run(self, node, topic, partition_count, size, reads):
        selector, scratch = selectors.DefaultSelector(), bytearray(MIB)
        with contextlib.ExitStack() as stack:
            for number in range(size):
                connection = stack.enter_context(connect(node))
                if not reads:
                    connection.socket.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4 * KIB)
                wanted = {"index": number % partition_count, "max_bytes": CROWD_FETCH_BYTES}
                request = connection.frame("Fetch", 11, max_wait=500, min_bytes=1, topics=[{"name": topic, "partitions": [wanted]}])
                selector.register(connection.socket, selectors.EVENT_READ, {"request": request, "left": 0})
            for key in selector.get_map().values():
                # More than the socket's buffers hold, if nobody reads.
                key.fileobj.sendall(key.data["request"] * (1 if reads else 16))
            self.is_ready.value = 1
            while reads:
                for key, _ in selector.select():
                    self.receive(key.fileobj, key.data, scratch)
            threading.Event().wait()

    def receive(self, peer, state, scratch):
        count = peer.recv_into(scratch)
        assert count >= (1 if state["left"] else 4), "the broker has closed a connection of the crowd"
        state["left"] = (state["left"] or 4 + int.from_bytes(scratch[:4])) - count
        self.received_bytes.value += count
        if state["left"] == 0:
            self.response_count.value += 1
            peer.sendall(state["request"])
