"""What is left of a compacted topic. When a broker compacts is its own choice, so they compare the settled result."""
import time

from batches import EPOCH_MS, batch
from connection import PATIENCE_S
from log_requests import EARLIEST, LATEST, delete_records, list_offset, one, only_partition, produce
from transaction_requests import Transactional, consume

EAGER = {"cleanup.policy": "compact", "segment.ms": "1", "min.cleanable.dirty.ratio": "0"}


def keyed(*pairs):
    return [{"key": key, "value": value, "time": index, "headers": [(b"h", key)]} for index, (key, value) in enumerate(pairs)]


def await_removal(s, topic, offset):
    """Kafka compacts only closed segments, so this appends more. Returns a function that consumes without those records."""
    end = only_partition(s.call("ListOffsets", topics=one(topic, timestamp=LATEST)))["offset"]
    deadline = time.monotonic() + 3 * PATIENCE_S
    while True:
        s.call("Produce", topics=one(topic, records=batch([{"key": b"filler"}], time=int(time.time() * 1000))))
        if all(record["offset"] != offset for record in consume(s, topic, offset, isolation=0)):
            return lambda *arguments, **fields: [record for record in consume(s, topic, *arguments, **fields) if record["offset"] < end]
        assert time.monotonic() < deadline, f"offset {offset} is not removed"
        time.sleep(0.2)


def compaction_survivors(s):
    topic, long = s.topic(configs=EAGER), b"k" * 300
    for number, records in enumerate((keyed((b"a", b"1"), (b"b", b"1"), (b"", b"1")), keyed((b"c", b"1"), (long, b"1"), (b"d", b"1")),
                                      keyed((b"a", b"2"), (b"c", b"2")), keyed((long + b"x", b"1"), (b"d", None), (b"", b"")),
                                      keyed((b"c", b"3"), (b"a", b"3"), (b"a", b"4")))):
        produce(s, f"produce {number}", topic, batch(records, codec=("none", "gzip")[number % 2], time=EPOCH_MS + 10 * number))
    left = await_removal(s, topic, 12)
    for offset in range(14):
        s.note(f"from {offset}", left(offset, max_bytes=(1, 10**6)[offset % 2]))
    for timestamp in (EARLIEST, 0, *range(EPOCH_MS + 1, EPOCH_MS + 42, 5)):
        list_offset(s, f"time {timestamp}", topic, timestamp)
    for codec in ("none", "gzip"):
        response = only_partition(s.call("Produce", topics=one(topic, records=batch([{"key": b"a"}, {}], codec=codec))))
        s.note(f"no key, {codec}", response["error"])
    delete_records(s, "delete records", topic, 1)


def compaction_tombstones(s):
    topic = s.topic(configs=EAGER | {"cleanup.policy": "compact,delete", "retention.ms": "-1", "delete.retention.ms": "1"})
    produce(s, "values", topic, batch(keyed((b"a", b"1"), (b"b", b"1"), (b"c", b"1"), (b"d", b""))))
    produce(s, "tombstone", topic, batch(keyed((b"b", None))))
    left = await_removal(s, topic, 4)
    s.note("left", left())
    for start in (1, 3):
        delete_records(s, f"delete before {start}", topic, start)
        list_offset(s, f"earliest after {start}", topic, EARLIEST)
        s.note(f"from {start}", left(start))


def compaction_transactions(s):
    topic = s.topic(configs=EAGER)
    p = Transactional(s, "p", topic)
    for number, (commit, records) in enumerate(((True, keyed((b"a", b"1"), (b"b", b"1"))), (False, keyed((b"a", b"2"), (b"b", None))),
                                                (True, keyed((b"c", b"1"), (b"c", b"2"))))):
        p.write(f"write {number}", records)
        p.end(f"end {number}", commit=commit)
    left = await_removal(s, topic, 6)
    for isolation in (0, 1):
        s.note(f"level {isolation}", left(0, isolation))


SCENARIOS = [compaction_survivors, compaction_tombstones, compaction_transactions]
