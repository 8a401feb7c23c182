"""Restarts and stalls. Each function returns when its fault has ended."""

import signal
import time

from slow_cluster import HANG_MS

OUTAGE_S = 5
STOP_S_MAX = 60


def restart(node, how):
    node.process.was_stopped = True
    node.process.send_signal(how)
    code = node.process.wait(STOP_S_MAX)
    assert how == signal.SIGKILL or code == 0, f"node {node.number} exited with {code} after SIGTERM"
    time.sleep(OUTAGE_S)
    node.start()


class Faults:
    def __init__(self, cluster, options, rng):
        self.cluster, self.options, self.rng = cluster, options, rng

    def __iter__(self):
        """Each comes once before any comes again."""
        faults = [self.kill_leader, self.stop_leader, self.pause_leader, self.kill_follower, self.hang_all_disks, self.slow_follower_disk,
                  self.slow_follower_links]
        while True:
            yield from self.rng.sample(faults, len(faults))

    def follower(self):
        leader = self.cluster.leader()
        return self.rng.choice([node for node in self.cluster.nodes if node is not leader])

    def delay_syncs(self, delay_ms, *nodes):
        self.cluster.delay_syncs(delay_ms, *nodes)
        time.sleep(OUTAGE_S)
        self.cluster.delay_syncs(self.options.sync_ms)

    def kill_leader(self):
        restart(self.cluster.leader(), signal.SIGKILL)

    def stop_leader(self):
        restart(self.cluster.leader(), signal.SIGTERM)

    def pause_leader(self):
        process = self.cluster.leader().process
        process.send_signal(signal.SIGSTOP)
        time.sleep(OUTAGE_S)
        process.send_signal(signal.SIGCONT)

    def kill_follower(self):
        restart(self.follower(), signal.SIGKILL)

    def hang_all_disks(self):
        self.delay_syncs(HANG_MS)

    def slow_follower_disk(self):
        self.delay_syncs(1000, self.follower())

    def slow_follower_links(self):
        self.cluster.shape_links(10 * self.options.round_trip_ms, self.options.mbit / 10, self.follower())
        time.sleep(OUTAGE_S)
        self.cluster.shape_links(self.options.round_trip_ms, self.options.mbit)
