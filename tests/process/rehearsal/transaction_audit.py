"""Compares the transactions that were committed in one topic with what its read_committed consumers got."""

import collections
import threading

from audit import value_of

RECORDS_PER_TRANSACTION = 100
KEY_COUNT = 331


def records_of(transaction):
    return range(transaction * RECORDS_PER_TRANSACTION, (transaction + 1) * RECORDS_PER_TRANSACTION)


def key_of(record):
    return record % KEY_COUNT


class TransactionAudit:
    def __init__(self, report, compacts):
        self.report, self.compacts, self.lock = report, compacts, threading.Lock()
        self.committed = []
        self.places = {}
        self.seen = collections.defaultdict(set)

    def commit(self, transaction):
        with self.lock:
            self.committed += records_of(transaction)

    def read(self, consumer, partition, offset, value, _stored_ms=None):
        number = value.partition(b":")[0]
        if not number.isdigit() or value != value_of(record := int(number)):
            self.report("record altered", f"{consumer} got {value[:40]} at {partition}:{offset}")
            return
        with self.lock:
            self.seen[consumer].add(record)
            if self.places.setdefault(record, (partition, offset)) != (partition, offset):
                self.report("record doubled", f"{partition}:{offset} repeats record {record}")

    def unread_by(self, consumer):
        """Compaction may remove all but each key's last record."""
        with self.lock:
            due = {key_of(record): record for record in self.committed}.values() if self.compacts else self.committed
            return len(set(due) - self.seen[consumer])

    def check(self):
        if aborted := self.places.keys() - set(self.committed):
            self.report("aborted record delivered", f"record {min(aborted)} at {self.places[min(aborted)]}")
        last = {}
        for record, (partition, offset) in sorted(self.places.items()):
            if offset <= last.get(partition, -1):
                self.report("records reordered", f"record {record} at {partition}:{offset}")
            last[partition] = offset
