"""Measures how long each client pauses under one lasting fault, on a new cluster, and checks the records."""

import argparse
import collections
import os
import shutil
import subprocess
import tempfile
import threading
import time
from collections.abc import Callable
from pathlib import Path

from apache_cluster import ApacheCluster
from audit import Audit
from generated_cluster import GeneratedCluster
from lasting_faults import FAULTS, Fault
from paced_clients import TOPIC, Application, Client, Consumer, Copier, Producer, Traffic

WARM_UP_S = 2
PAUSE_S_MAX = 5
SILENT_PAUSE_S_MAX = 15
# Longer than Java keeps a record, and than librdkafka waits twice for a response.
PATIENCE_S = 150


class Trial:
    def __init__(self, cluster: GeneratedCluster | ApacheCluster, fault: Fault, options: argparse.Namespace) -> None:
        self.cluster, self.fault, self.options = cluster, fault, options
        self.violations: collections.Counter[str] = collections.Counter()
        self.traffic = Traffic(cluster, Audit(self.report))
        self.producers: list[Producer] = []
        self.consumers: list[Consumer] = []
        self.copiers: list[Copier] = []
        self.pauses: dict[str, float] = {}
        self.was_interrupted = False

    def say(self, text: str) -> None:
        print(f"{time.strftime('%T', time.gmtime())} {self.fault.name}: {text}", flush=True)

    def report(self, kind: str, details: str) -> None:
        self.violations[kind] += 1
        if self.violations[kind] == 1:
            self.say(f"VIOLATION {kind}: {details}")

    def applications(self) -> list[Application]:
        return [*self.producers, *self.consumers, *self.copiers]

    def await_all(self, applications: list[Application], condition: Callable[[Application], bool]) -> list[Application]:
        """Returns those for which it does not come true."""
        deadline = time.monotonic() + PATIENCE_S
        while any(each.is_running() and not condition(each) for each in applications) and time.monotonic() < deadline:
            time.sleep(0.2)
        return [each for each in applications if not condition(each)]

    def await_new_results(self) -> list[Application]:
        now = time.monotonic()
        return self.await_all(self.applications(), lambda each: each.reached > now)

    def run(self) -> None:
        self.cluster.start()
        self.cluster.create_topic(TOPIC, self.options.partitions)
        try:
            self.fault.prepare()
            self.start_clients()
            self.measure()
            self.check_records()
            self.fault.check()
        finally:
            self.fault.ended.set()
            for application in self.applications():
                application.kill()

    def start_clients(self) -> None:
        for library in self.options.clients:
            for properties in ["default"] if library == "native" else self.options.properties:
                client = Client(library, properties)
                self.producers.append(Producer(self.traffic, client, len(self.producers)))
                self.consumers.append(Consumer(self.traffic, client))
                if self.options.transactions and library != "native":
                    self.copiers.append(Copier(self.traffic, client))
        # Each producer sends one record at first, so that no backlog gathers while the others start.
        stuck = self.await_all(self.applications(), lambda each: each.count > 0)
        self.traffic.has_begun.set()
        stuck = stuck or self.await_new_results()
        assert not stuck, f"{stuck[0].name} does not start: {stuck[0].log.read_text()[-300:]}"
        time.sleep(WARM_UP_S)

    def measure(self) -> None:
        leader = self.cluster.leader()
        for application in self.applications():
            application.begin_measuring()
        self.say(f"it begins; node {leader.number} leads")
        self.fault.inject(leader)
        time.sleep(self.options.seconds)
        for stuck in self.await_new_results():
            stuck.note_pause(stuck.reached)
            self.say(f"{stuck.name} has not resumed, so its pause is longer than the table says")
            if self.has_target(stuck) and not stuck.is_running():
                self.report(f"{stuck.name} ended", stuck.log.read_text()[-300:].strip())
        if self.fault.needs_new_leader and isinstance(self.cluster, GeneratedCluster):
            others = [node for node in self.cluster.nodes if node is not leader]
            if not any(node.status().get("leader_id") == node.number for node in others):
                self.report("no other node leads", f"node {leader.number} was the leader")
        limit_s = self.options.pause_max or (SILENT_PAUSE_S_MAX if self.fault.is_silent else PAUSE_S_MAX)
        self.pauses = {each.name: each.longest_pause_s for each in self.applications()}
        for each in filter(self.has_target, self.applications()):
            if each.longest_pause_s > limit_s:
                self.report(f"{each.name} paused", f"for {each.longest_pause_s:.1f} s, and the limit is {limit_s:g} s")
        if self.options.apache_kafka:
            # Consumers can stay with a broker that is cut off, and the audit needs them to read everything.
            leader.kill()

    def has_target(self, application: Application) -> bool:
        """The default timeouts of Kafka clients decide how long they wait for a silent node, and whether their records expire."""
        if self.options.apache_kafka:
            return False
        return not self.fault.is_silent or application.client.library == "native" or application.client.properties == "generated"

    def check_records(self) -> None:
        audit = self.traffic.audit
        for producer in self.producers:
            producer.stopping.set()
        self.await_all([*self.producers], lambda each: not each.is_running())
        for each in self.await_all([*self.consumers], lambda each: not audit.unread_by(each.name)):
            self.report("records not delivered", f"{each.name} lacks {audit.unread_by(each.name):,}")
        for producer in self.producers:
            audit.check_idempotent(producer.index)
            failures = f"{producer.name} sent {producer.sent:,}, and {producer.count:,} succeeded"
            if producer.count != producer.sent and self.has_target(producer):
                self.report("records not acknowledged", failures)
            elif producer.count != producer.sent:
                self.say(failures)
        audit.check_all_accounted_for()
        for copier in self.copiers:
            self.check_copy(copier)

    def check_copy(self, copier: Copier) -> None:
        """A copier may be behind, but must have the beginning of each partition once."""
        copies = collections.Counter(copier.copied_records())
        for partition, records in self.traffic.audit.records.items():
            counts = [copies[record] for record in records]
            if counts != sorted(counts, reverse=True) or max(counts) > 1:
                self.report("records skipped or doubled", f"by {copier.name} in partition {partition}")


def new_cluster(root: Path, options: argparse.Namespace) -> GeneratedCluster | ApacheCluster:
    if options.apache_kafka:
        return ApacheCluster(options.bin.resolve(), root, options.round_trip_ms)
    return GeneratedCluster(options.bin.resolve(), root, options.sync_ms, options.round_trip_ms)


def run_trial(name: str, options: argparse.Namespace) -> Trial:
    root = Path(tempfile.mkdtemp(prefix="mortarmq-rehearsal-"))
    with new_cluster(root / name, options) as cluster:
        trial = Trial(cluster, FAULTS[name](cluster, options), options)
        threading.excepthook = lambda failure: trial.report("a check broke down", repr(failure.exc_value))
        try:
            trial.run()
        except (AssertionError, subprocess.TimeoutExpired, KeyboardInterrupt) as failure:
            trial.was_interrupted = isinstance(failure, KeyboardInterrupt)
            trial.report("the run did not finish", repr(failure))
    trial.say(f"{len(trial.traffic.acknowledged_at):,} records acknowledged; the load average is {os.getloadavg()[0]:.1f}")
    if trial.violations:
        trial.say(f"the logs and data are in {cluster.root}")
    else:
        shutil.rmtree(root)
    return trial


def print_pauses(trials: list[Trial]) -> None:
    print(f"\n{'longest pause, s':36}" + "".join(f"{trial.fault.name:>15}" for trial in trials))
    for name in dict.fromkeys(name for trial in trials for name in trial.pauses):
        print(f"{name:36}" + "".join(f"{trial.pauses[name]:15.1f}" if name in trial.pauses else f"{'-':>15}" for trial in trials))


def rehearse_faults(options: argparse.Namespace) -> int:
    trials: list[Trial] = []
    for name in options.fault:
        trials.append(run_trial(name, options))
        if trials[-1].was_interrupted:
            break
    print_pauses(trials)
    failed = [trial.fault.name for trial in trials if trial.violations]
    print(f"FAILED: {', '.join(failed)}" if failed else "passed")
    return 1 if failed else 0
