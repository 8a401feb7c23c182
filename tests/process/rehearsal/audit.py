"""Compares what the producers of one topic were told with what its consumers got."""

import base64
import collections
import random
import threading
from array import array

PRODUCERS_MAX = 16
PADDING_BYTES = 2000
# Random, so that a client's compression removes little but the key, which repeats the value.
PADDING = base64.b64encode(random.Random(1).randbytes(3 << 20))
UNKNOWN = -1
# A broker may still store the requests of a connection for this long after the client has given it up.
LATE_REQUEST_S = 5


def record_id(producer, number):
    return number * PRODUCERS_MAX + producer


def value_of(record):
    start = record * 7919 % (len(PADDING) - PADDING_BYTES)
    return b"%d:%s" % (record, PADDING[start:start + PADDING_BYTES])


def put(column, index, value):
    """Returns what was there."""
    if index >= len(column):
        column.extend([UNKNOWN] * (index + 1 - len(column)))
    before, column[index] = column[index], value
    return before


class Audit:
    def __init__(self, report):
        """`report` takes the kind of a violation and its details."""
        self.report, self.lock = report, threading.Lock()
        # Both by partition and offset.
        self.records = collections.defaultdict(lambda: array("q"))
        self.stored_ms = collections.defaultdict(lambda: array("q"))
        self.positions = collections.defaultdict(dict)

    def place(self, partition, offset, record):
        """Takes an acknowledgement. All acknowledgements and reads of one offset must agree."""
        with self.lock:
            before = put(self.records[partition], offset, record)
        if before not in (UNKNOWN, record):
            self.report("record replaced", f"{partition}:{offset} held record {before}, and then {record}")

    def start_at(self, consumer, partition, offset):
        self.positions[consumer][partition] = offset

    def read(self, consumer, partition, offset, value, stored_ms=None):
        number = value.partition(b":")[0]
        if number.isdigit() and value == value_of(int(number)):
            self.place(partition, offset, int(number))
        else:
            self.report("record altered", f"{consumer} got {value[:40]} at {partition}:{offset}")
        expected = self.positions[consumer].get(partition, 0)
        if offset > expected:
            self.report("records skipped", f"{consumer} went from {partition}:{expected} to {offset}")
        self.positions[consumer][partition] = max(expected, offset + 1)
        if stored_ms is not None:
            put(self.stored_ms[partition], offset, stored_ms)

    def unread_by(self, consumer):
        with self.lock:
            return sum(max(len(records) - self.positions[consumer].get(partition, 0), 0) for partition, records in self.records.items())

    def copies(self, producer):
        for partition, records in self.records.items():
            for offset, record in enumerate(records):
                if record != UNKNOWN and record % PRODUCERS_MAX == producer:
                    yield partition, offset, record

    def check_all_accounted_for(self):
        """An offset that no acknowledgement names is a second copy, even if retention has removed it unread."""
        for partition, records in self.records.items():
            if UNKNOWN in records:
                self.report("record not accounted for", f"nobody was told of {partition}:{records.index(UNKNOWN)}")

    def check_idempotent(self, producer):
        seen, last = array("b"), {}
        for partition, offset, record in self.copies(producer):
            if put(seen, record // PRODUCERS_MAX, 1) != UNKNOWN:
                self.report("record doubled", f"{partition}:{offset} repeats record {record} of an idempotent producer")
            elif record < last.get(partition, UNKNOWN):
                self.report("records reordered", f"record {record} at {partition}:{offset} follows {last[partition]}")
            last[partition] = record

    def check_duplicates(self, producer, causes):
        """Each copy needs one of the causes, a moment in Unix time, since the copy before it. Returns how many have one."""
        earlier_ms, count = array("q"), 0
        for partition, offset, record in self.copies(producer):
            if offset >= len(self.stored_ms[partition]):
                continue  # Unread records are a violation of their own.
            now_ms = self.stored_ms[partition][offset]
            if (before_ms := put(earlier_ms, record // PRODUCERS_MAX, now_ms)) == UNKNOWN:
                continue
            if any(before_ms / 1000 - LATE_REQUEST_S <= cause <= now_ms / 1000 for cause in causes):
                count += 1
            else:
                self.report("record doubled", f"{partition}:{offset} repeats record {record} after {now_ms - before_ms} ms, "
                            "without a lost connection, a lost leader or the client's deadline")
        return count
