"""Runs real clients against three real nodes on slow disks and links: under overload, or with --fault through a lasting fault."""

import argparse
import collections
import random
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

sys.path[1:1] = [str(Path(__file__).resolve().parents[1] / name) for name in ("lib", "kafka")]
import apache_cluster
import install_clients
from applications import KAFKA_CLIENTS
from availability import PAUSE_S_MAX, SILENT_PAUSE_S_MAX, rehearse_faults
from faults import OUTAGE_S, STORE_OUTAGE_S, Faults
from lasting_faults import APACHE_FAULTS, FAULTS
from local_cluster import bytes_in
from monitor import MEMORY_BYTES_MAX, Monitor, leader_changes
from paced_clients import DRIVERS
from remote_topic import make_store, objects_in
from slow_cluster import SlowCluster, sync_library
from topics import MIB, Capped, History, Queue, Table, Transactional
from work_queue import WorkQueue

FAULT_INTERVAL_S = 30
# Longer than librdkafka keeps a record in its queue.
DRAIN_S_MAX = 330
PATIENCE_S = 90
OVERLOAD_PAUSE_S_MAX = 30
LACKING = 77
CLIENTS = [*DRIVERS, "native"]
FAULT_LIST = "\n".join(f"  {name:15}{fault.__doc__}" for name, fault in FAULTS.items())
HELP = f"""
Under overload, librdkafka, franz-go and native producers send as fast as they can, with retention on. They have default
settings, except for two librdkafka producers that compress, and one that is idempotent and has no message timeout. After each
{FAULT_INTERVAL_S} s without a fault, a node is killed, stopped or paused, or disks or links stall, for {OUTAGE_S} s, or the object store
is away for {STORE_OUTAGE_S} s. One topic keeps its old records only in that store, and Kafka consumers also fetch from followers. The run fails if:

  - a record is refused, lost, altered or not delivered, or an idempotent producer's is doubled or reordered;
  - another is doubled without a lost connection, a lost leader or the client's own deadline;
  - a transaction is refused or torn, an aborted record is delivered, or a compacted topic loses a last value or does not shrink;
  - a job of the work queue, which native and librdkafka workers of three speeds share, is lost, comes before it is due, or returns
    after its acknowledgement, or a group's dead letters are not exactly the poison jobs;
  - no record was read from the object store or from a follower, or health hides the store's outage;
  - a node exits, or uses more disk or memory than the manual says;
  - a client gets no result for longer than --pause-max.

With --fault, each client has an idempotent producer of ten records a second, and a consumer of all records. Kafka clients use TLS,
and either their default properties or those that `mortarmq cluster init --kafka` generates; franz-go takes its options from
docs/kafka.md. Each fault gets a new cluster, and lasts for --seconds and then until all clients work again on every partition:

{FAULT_LIST}

A pause is the time without a result, or the time that a record waits for its acknowledgement, or from then for its delivery.
The run fails if a record is refused, lost, altered, doubled or reordered, or if a client pauses for more than {PAUSE_S_MAX} s. For a frozen
leader the limit is {SILENT_PAUSE_S_MAX} s, and Kafka clients with default properties may pause for longer and let records expire.

With --apache-kafka, the Kafka clients run against three brokers of Apache Kafka in KRaft mode, with three replicas and
min.insync.replicas=2. The faults are {', '.join(APACHE_FAULTS)}. The brokers lead
the partitions in turn, and the fault hits the leader of the first, which is not the active controller. --sync-ms has no effect.
Records are audited in the same way, but pauses and expired records are only reported.

Exit 0 when all holds, 1 for a violation, 2 for wrong arguments, {LACKING} when a program is missing. A failed run keeps its logs.

examples:
  tools/rehearsal
  tools/rehearsal --minutes 2 --mbit 500 --bin /opt/mortarmq/bin
  tools/rehearsal --fault all
  tools/rehearsal --fault frozen-leader --properties generated --clients java,native
  tools/rehearsal --fault all --apache-kafka --properties default
"""


class Rehearsal:
    def __init__(self, cluster, options, store):
        self.cluster, self.options, self.store, self.began_at = cluster, options, store, time.time()
        self.violations = collections.Counter()
        self.queues = [
            Queue("bulk", 4, producers=["librdkafka", "librdkafka-lz4", "librdkafka-zstd"], consumers=["native", "librdkafka"]),
            Queue("wide", 64, producers=["franz-go", "librdkafka-idempotent"], consumers=["native", "franz-go"]),
            Queue("jobs", 16, producers=["native"] * 2, consumers=["native"])]
        self.capped = [Capped("capped", 1, producers=["native", "franz-go"])]
        self.table = Table("table", 2, consumers=["native", "librdkafka"])
        self.work = WorkQueue("work")
        self.history = History("history", 3, producers=["native"], consumers=["librdkafka"], late_consumers=["native", "franz-go"])
        self.topics = [*self.queues, *self.capped, self.table, Transactional("orders", 4, consumers=["native", "librdkafka"]), self.work, self.history]
        self.monitor = Monitor(cluster, self.capped, self.history, options.mbit * 125_000, self.report)

    def say(self, text):
        print(f"{time.strftime('%T', time.gmtime())} {time.time() - self.began_at:5.0f} s  {text}", flush=True)

    def report(self, kind, details):
        self.violations[kind] += 1
        if self.violations[kind] == 1:
            self.say(f"VIOLATION {kind}: {details}")

    def expect(self, condition, what, patience_s=PATIENCE_S):
        deadline = time.monotonic() + patience_s
        while not condition():
            if time.monotonic() > deadline:
                self.report(f"not true that {what}", f"after {patience_s} s")
                return
            time.sleep(0.5)

    def producers(self):
        return [producer for topic in self.topics for producer in topic.producers]

    def consumers(self):
        return [consumer for topic in self.topics for consumer in topic.consumers]

    def unread_text(self):
        return "; ".join(f"{each.name} {count:,}" for each in self.consumers() if (count := each.audit.unread_by(each.name))) or "none"

    def run(self):
        self.cluster.start()
        for topic in self.topics:
            topic.create(self.cluster, self.report)
        try:
            with self.monitor:
                end = time.monotonic() + 60 * self.options.minutes
                self.start_load()
                self.inject_faults(end)
                self.drain()
        finally:
            for application in self.producers() + self.consumers():
                application.kill()
        self.check()

    def start_load(self):
        for topic in self.topics:
            topic.start()
        # A group holds nothing before it exists.
        self.expect(lambda: all(queue.are_all_groups_reading() for queue in self.queues), "all groups read")
        for queue in self.queues:
            queue.start_retention()

    def inject_faults(self, end):
        for fault in Faults(self.cluster, self.options, random.Random(self.options.seed), self.store, self.expect):
            time.sleep(max(min(FAULT_INTERVAL_S, end - time.monotonic()), 0))
            if time.monotonic() >= end:
                return
            self.say(f"{fault.__name__.replace('_', ' ')}; {sum(each.count for each in self.producers()):,} records acknowledged")
            self.monitor.note_reads()
            fault()
            if self.history.late_clients and self.history.has_left_the_disks():
                self.history.start_late_consumers()

    def drain(self):
        self.say("the producers send what they have queued")
        for application in self.producers() + self.consumers():
            if not application.is_running():
                self.report(f"{application.name} ended", application.log.read_text()[-300:].strip())
        for producer in self.producers():
            producer.stopping.set()
        self.expect(lambda: not any(each.is_running() for each in self.producers()), "all producers finish", DRAIN_S_MAX)
        self.expect(self.history.has_left_the_disks, "old records are only in the object store")
        self.history.start_late_consumers()
        self.say(f"unread records: {self.unread_text()}")
        self.expect(lambda: not any(each.is_running() and each.audit.unread_by(each.name) for each in self.consumers()),
                    "all consumers catch up")
        self.say(f"unread records: {self.unread_text()}")
        self.expect(lambda: all(queue.is_freed() for queue in self.queues), "settled records are freed")
        self.expect(self.history.is_freed, "uploaded records are freed")
        self.expect(self.work.is_worked_off, "the work queue is empty")
        self.expect(self.table.is_compacted, "the table is compacted")
        self.expect(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "all nodes are healthy")

    def check(self):
        for topic in self.topics:
            topic.check_records(leader_changes(self.cluster))
        self.monitor.note_reads()
        for source, seen in self.monitor.reads.items():
            if not seen:
                self.report("a feature was not used", f"nothing was read from {source}")
        for each in self.producers() + self.consumers():
            if each.longest_pause_s > (self.options.pause_max or OVERLOAD_PAUSE_S_MAX):
                self.report(f"{each.name} paused", f"for {each.longest_pause_s:.1f} s")

    def print_summary(self):
        print(f"\n{'client':40}{'records':>12}  longest pause")
        for each in self.producers() + self.consumers():
            print(f"{each.name:40}{each.count:12,}  {each.longest_pause_s:.1f} s, until {max(each.pause_ended_at - self.began_at, 0):.0f} s")
        for name, (_, bound) in self.monitor.gauges.items():
            print(f"{name}: at most {self.monitor.peaks[name] / MIB:.0f} of {bound / MIB:.0f} MiB")
        print(f"objects: {len(objects_in(self.store))}, with {bytes_in(self.store) / MIB:.0f} MiB")
        for source, seen in self.monitor.reads.items():
            print(f"read from {source}: at least {seen / MIB:.0f} MiB")
        print(f"leader changes: {len(leader_changes(self.cluster))}")
        print(f"duplicates with a cause: {sum(topic.duplicate_count for topic in self.topics):,}")
        for kind, count in self.violations.items():
            print(f"VIOLATION {kind} ({count:,})")


def positive(text):
    if not 0 < (number := float(text)) < 1e6:
        raise argparse.ArgumentTypeError(f"{text} is not between 0 and 1,000,000")
    return number


def names_from(choices):
    def parse(text):
        names = list(choices) if text == "all" else list(dict.fromkeys(text.split(",")))
        if unknown := [name for name in names if name not in choices]:
            raise argparse.ArgumentTypeError(f"{unknown[0]!r} is not one of {', '.join(choices)}, or all")
        return names

    return parse


def restrict_to_apache_kafka(options, refuse):
    """A list of all faults or all clients stands for those that Apache Kafka can have."""
    if options.fault == list(FAULTS):
        options.fault = APACHE_FAULTS
    if options.clients == CLIENTS:
        options.clients = list(DRIVERS)
    if not options.fault or not set(options.fault) <= set(APACHE_FAULTS):
        refuse(f"--apache-kafka needs --fault, and runs only {', '.join(APACHE_FAULTS)}")
    if "native" in options.clients:
        refuse("the native client cannot connect to Apache Kafka: leave it out of --clients")
    if options.transactions:
        refuse("--transactions does not work with --apache-kafka, because the native client checks the copies")
    if options.pause_max:
        refuse("--pause-max does not work with --apache-kafka, whose pauses are only reported")


def parse_options():
    parser = argparse.ArgumentParser(prog="tools/rehearsal", description=__doc__, epilog=HELP,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--bin", type=Path, default=Path(__file__).resolve().parents[3] / "build/bin", metavar="DIR",
                        help="the directory of mortarmqd and mortarmq (default: build/bin)")
    parser.add_argument("--seed", type=int, default=1, metavar="N", help="selects the order of the faults (default: 1)")
    for name, default, meaning in (("--minutes", 15, "duration of the load"), ("--mbit", 100, "Mbit/s between two nodes under overload, or to a node that catches up"),
                                   ("--round-trip-ms", 20, "round trip between two nodes"), ("--sync-ms", 5, "added to each sync")):
        parser.add_argument(name, type=positive, default=default, metavar="N", help=f"{meaning} (default: {default})")
    parser.add_argument("--pause-max", type=positive, metavar="N",
                        help=f"seconds that a client may pause (default: {OVERLOAD_PAUSE_S_MAX}, or the fault's limit)")
    lasting = parser.add_argument_group("lasting faults")
    lasting.add_argument("--fault", type=names_from(FAULTS), metavar="NAMES", help="faults to run in turn, with commas, or all")
    for name, choices in (("--clients", CLIENTS), ("--properties", ["default", "generated"])):
        lasting.add_argument(name, type=names_from(choices), default="all", metavar="NAMES", help=f"of {','.join(choices)} (default: all)")
    lasting.add_argument("--transactions", action="store_true", help="each Kafka client also copies the records in transactions")
    lasting.add_argument("--apache-kafka", action="store_true", help="run the Kafka clients against Apache Kafka instead")
    lasting.add_argument("--partitions", type=int, choices=(1, 2, 3), default=3, metavar="N", help="of the topic, at most 3 (default: 3)")
    lasting.add_argument("--seconds", type=positive, default=20, metavar="N", help="least duration of a fault (default: 20)")
    lasting.add_argument("--backlog-mib", type=positive, default=2048, metavar="N", help="size of the backlog (default: 2048)")
    options = parser.parse_args()
    if options.apache_kafka:
        restrict_to_apache_kafka(options, parser.error)
    return options


def prepare(programs, drivers):
    for name in ("mortarmqd", "mortarmq"):
        if not (programs / name).is_file():
            raise FileNotFoundError(f"there is no {name} in {programs}: build it, or give --bin")
    sync_library(programs)
    for driver in drivers:
        install_clients.DRIVER_COMMANDS[driver]()


def main():
    options = parse_options()
    try:
        prepare(options.bin, [DRIVERS[name] for name in options.clients if name != "native"] if options.fault
                else [driver for driver, _ in KAFKA_CLIENTS.values()])
        if options.apache_kafka:
            apache_cluster.install()
    except (FileNotFoundError, install_clients.Unavailable, install_clients.Missing) as reason:
        print(reason, file=sys.stderr)
        return LACKING
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if options.fault:
        return rehearse_faults(options)
    root = Path(tempfile.mkdtemp(prefix="mortarmq-rehearsal-"))
    store = make_store(root / "store")
    with SlowCluster(options.bin.resolve(), root / "cluster", 3, options.sync_ms, options.round_trip_ms, options.mbit,
                     memory_max_bytes=MEMORY_BYTES_MAX, kafka_fetch_from="spread", object_store=f"file://{store}",
                     object_store_object_bytes=History.OBJECT_BYTES) as cluster:
        rehearsal = Rehearsal(cluster, options, store)
        threading.excepthook = lambda failure: rehearsal.report("a check broke down", repr(failure.exc_value))
        try:
            rehearsal.run()
        except (AssertionError, subprocess.TimeoutExpired, KeyboardInterrupt) as failure:
            rehearsal.report("the run did not finish", repr(failure))
    rehearsal.print_summary()
    if rehearsal.violations:
        print(f"FAILED; the logs and data are in {cluster.root}")
        return 1
    shutil.rmtree(root)
    print("passed")
    return 0


if __name__ == "__main__":
    sys.exit(main())
