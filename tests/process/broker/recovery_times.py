#!/usr/bin/env python3
"""Times recoveries on three real brokers, each beside its control, and fails if one takes more than twice as long.

--functional is for a busy machine. It uses fewer objects and much slower disks and links, and ignores the ratios. A recovery
then only has to end within 30 s, which it cannot if it takes a round trip or a sync for each object.
"""

import argparse
import contextlib
import logging
import statistics
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

SOURCE = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(SOURCE / "tests/process/lib"), str(SOURCE / "tools/python")]

from figures import median_and_range
from local_cluster import wait_until
from mortarmq import Client
from slow_cluster import SlowCluster

RATIO_MAX = 2
FUNCTIONAL_DEADLINE_S = 30
PATIENCE_S = 120
OUTAGE_S = 15


class Setting(NamedTuple):
    count: int
    sync_ms: int = 0
    round_trip_ms: int = 0


class Trial:
    """One run on a new cluster. Every scenario returns seconds."""

    def __init__(self, cluster, client, setting, is_control):
        self.cluster, self.client, self.setting, self.is_control = cluster, client, setting, is_control
        self.follower = next(node for node in reversed(cluster.nodes) if node is not cluster.leader())
        client.create_topic("probe", 1)
        client.publish("probe", "first")

    def deletion(self):
        """A failover just after a wide topic was deleted. The control keeps the topic."""
        topic = self.client.create_topic("t", self.setting.count)
        self.publish(self.setting.count, b"value")
        directories = {node: node.data / "topics" / str(topic.topic_id) for node in self.cluster.nodes}
        for directory in directories.values():
            wait_until(lambda at=directory: len(list(at.glob("*"))) == self.setting.count, "a directory for each partition")
        self.slow_down()
        if not self.is_control:
            self.client.delete_topic("t")
        self.client.publish("probe", "its APPEND tells the followers what is committed")
        leader = self.cluster.leader()
        seconds = self.fail_over(leader)
        del directories[leader]
        wait_until(lambda: all(each.exists() == self.is_control for each in directories.values()), "the removal of the files")
        return seconds

    def retention(self, does_leader_die=False):
        """A follower returns after the leader has trimmed every partition past its end. The control has no retention."""
        self.client.create_topic("t", self.setting.count)
        self.client.alter_topic("t", when_settled=not self.is_control)
        self.publish(self.setting.count, b"value")
        with self.client.consume("t", group="g") as consumer, self.steady_load(500):
            threading.Thread(target=consumer.run, args=(lambda _: None,), daemon=True).start()
            self.follower.kill()
            time.sleep(OUTAGE_S)
            data = self.cluster.leader().data
            wait_until(lambda: self.is_control or len(list(data.glob("topics/*/*/start.mqs"))) >= self.setting.count, "trims")
            seconds = self.bring_back(does_leader_die)
        assert ("log_start_adopted" in self.follower.log.read_text()) != self.is_control
        return seconds

    def retention_failover(self):
        """The same, but the leader dies as the follower returns."""
        return self.retention(does_leader_die=True)

    def groups(self):
        """From a leader's death until the last of many groups receives a new message. The control has no distance."""
        def receive(consumer, text):
            while True:
                message = consumer.receive(timeout=PATIENCE_S)
                assert message, "a group received nothing"
                consumer.ack(message, wait=False)
                if message.text == text:
                    return

        consumers = [self.client.consume("probe", group=f"g{number}") for number in range(self.setting.count)]
        with ThreadPoolExecutor(len(consumers)) as pool:
            list(pool.map(lambda each: receive(each, "first"), consumers))
            if not self.is_control:
                self.slow_down()
            resumed = pool.map(lambda each: receive(each, "after"), consumers)
            began = time.monotonic()
            self.fail_over(self.cluster.leader())
            list(resumed)
            return time.monotonic() - began

    def fetch(self):
        """The leader dies as a follower returns that lacks many MiB of one partition. In the control the leader sends them."""
        self.client.create_topic("t", 1)
        self.follower.kill()
        for _ in range(self.setting.count):
            self.publish(64, bytes(16 * 1024))
        return self.bring_back(does_leader_die=not self.is_control)

    def slow_follower(self):
        """The 95th percentile of the latency at 200 messages a second. In the control the follower is dead."""
        self.client.create_topic("t", 1)
        if self.is_control:
            self.follower.kill()
        else:
            self.cluster.delay_syncs(self.setting.sync_ms, self.follower)
        with self.steady_load(200) as latencies:
            wait_until(lambda: len(latencies) >= self.setting.count, "acknowledgements")
        return statistics.quantiles(latencies, n=20)[-1]

    def slow_down(self):
        self.cluster.delay_syncs(self.setting.sync_ms)
        self.cluster.shape_links(self.setting.round_trip_ms)

    def publish(self, count, value):
        for future in [self.client.publish_async("t", value) for _ in range(count)]:
            future.result()

    @contextlib.contextmanager
    def steady_load(self, per_second):
        latencies, futures, stop = [], [], threading.Event()

        def send():
            due = time.monotonic()
            while not stop.wait(due - time.monotonic()):
                futures.append(self.client.publish_async("t", bytes(1000)))
                futures[-1].add_done_callback(lambda _, at=due: latencies.append(time.monotonic() - at))
                due += 1 / per_second

        with ThreadPoolExecutor(1) as pool:
            sender = pool.submit(send)
            try:
                yield latencies
            finally:
                stop.set()
        for future in [sender, *futures]:
            future.result()

    def fail_over(self, leader):
        began = time.monotonic()
        leader.kill()
        self.client.publish("probe", "after")
        return time.monotonic() - began

    def bring_back(self, does_leader_die):
        self.slow_down()
        leader, began = self.cluster.leader(), time.monotonic()
        self.follower.start()
        if does_leader_die:
            return self.fail_over(leader)
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in reversed(self.cluster.nodes)), "the catch-up")
        return time.monotonic() - began


# The settings for a measurement, and for --functional.
SCENARIOS = {
    "deletion": (Setting(1024, sync_ms=5), Setting(256, sync_ms=80)),
    "retention": (Setting(256, 5, 20), Setting(128, 40, 20)),
    "retention_failover": (Setting(256, 5, 20), Setting(128, 40, 20)),
    "groups": (Setting(300, round_trip_ms=40), Setting(120, round_trip_ms=150)),
    "fetch": (Setting(400, round_trip_ms=50), Setting(160, round_trip_ms=200)),
    # Syncs of exactly 1 s can stay in phase with the leader's sampling, which then always finds the follower in sync.
    "slow_follower": (Setting(4000, sync_ms=1300), Setting(2000, sync_ms=1300)),
}


def run(options, name, is_control):
    with (tempfile.TemporaryDirectory(dir=options.folder) as root, SlowCluster(options.programs, Path(root) / "cluster") as cluster,
          Client(cluster.start().addresses, patience=PATIENCE_S) as client):
        try:
            seconds = getattr(Trial(cluster, client, SCENARIOS[name][options.functional], is_control), name)()
        except Exception:
            for node in cluster.nodes:
                print(f"node {node.number}:", *node.log.read_text().splitlines()[-20:], sep="\n", file=sys.stderr)
            raise
        if options.functional and name == "slow_follower":
            assert "producers_held" not in cluster.logs(), "producers were throttled"
        cluster.delay_syncs(0)
        cluster.shape_links()
        return seconds


def main():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("programs", type=Path, help="the directory that holds mortarmqd")
    parser.add_argument("--only", action="append", choices=SCENARIOS, help="only this scenario; may be repeated")
    parser.add_argument("--rounds", type=int, default=1, help="how often to run each; the median counts")
    parser.add_argument("--folder", help="where the brokers keep their data")
    parser.add_argument("--functional", action="store_true", help="see above")
    options = parser.parse_args()
    if options.rounds < 1:
        parser.error("--rounds must be at least 1")
    logging.getLogger("mortarmq").setLevel(logging.ERROR)
    missed = []
    for name in options.only or SCENARIOS:
        pairs = [(run(options, name, is_control=True), run(options, name, is_control=False)) for _ in range(options.rounds)]
        controls, times = zip(*pairs, strict=True)
        ratios = [seconds / control for control, seconds in pairs]
        print(f"{name}: {median_and_range(times, 3)} s, control {median_and_range(controls, 3)} s, ratio {median_and_range(ratios)}",
              flush=True)
        if max(times) > FUNCTIONAL_DEADLINE_S if options.functional else statistics.median(ratios) > RATIO_MAX:
            missed.append(name)
    if missed:
        sys.exit(f"too slow: {', '.join(missed)}")


if __name__ == "__main__":
    main()
