"""Fetch, ListOffsets and DeleteRecords."""
import time

from batches import EPOCH_MS, batch, read_batches
from log_requests import (
    EARLIEST,
    LATEST,
    delete_records,
    fetch,
    fetch_many,
    list_offset,
    new_producer,
    one,
    only_partition,
    produce,
    with_records,
)
from schemas import APIS


def filled(s, suffix="topic", partitions=1):
    """Each partition has offsets 0 to 8 in three batches."""
    topic = s.topic(suffix, partitions)
    for index in range(partitions):
        for times in ((10, 20, 30), (50, 40, 50), (25, 70, 60)):
            s.call("Produce", topics=one(topic, index, records=batch([{"time": time, "value": bytes(100)} for time in times])))
    return topic


def fetch_ranges(s):
    topic, empty = filled(s), s.topic("empty")
    for version in APIS["Fetch"].versions:
        fetch(s, f"version {version}", topic, 4, version)
        fetch(s, f"version {version}, out of range", topic, 10, version)
    for offset in (0, 3, 8, 9, -1, -2, 2**63 - 1):
        fetch(s, f"offset {offset}", topic, offset)
    for offset in (0, 1):
        fetch(s, f"empty partition, offset {offset}", empty, offset)
    fetch(s, "read committed", topic, isolation=1)
    fetch(s, "isolation 2", topic, isolation=2)
    fetch(s, "unknown topic", s.name("missing"))
    fetch(s, "invalid topic", "no spaces")
    fetch(s, "partition 1", topic, index=1)
    fetch(s, "partition -1", topic, index=-1)
    fetch(s, "rack", topic, rack="elsewhere")
    fetch(s, "replica 7", topic, replica=7)
    for epoch in (0, 5, -2):
        fetch(s, f"leader epoch {epoch}", topic, partition={"leader_epoch": epoch})
    fetch_many(s, "no topics", [])
    fetch_many(s, "no partitions", [{"name": topic, "partitions": []}])
    twice = [{"name": topic, "partitions": [{"index": 0, "offset": 7}] * 2}]
    s.note("a partition twice", with_records(s.call("Fetch", topics=twice), twice))
    fetch_many(s, "several topics", one(topic, offset=7) + one(s.name("missing"), offset=0) + one(empty, offset=3))
    fetch(s, "unknown session", topic, session=12345, session_epoch=1)
    fetch(s, "unknown session is closed", topic, session=12345, session_epoch=-1)
    fetch(s, "session 0, epoch 1", topic, session_epoch=1)
    response = fetch(s, "new session", topic, session_epoch=0)
    response["session"] = "an id" if response["session"] else 0


def fetch_limits(s):
    topic = filled(s, partitions=2)
    both = [{"name": topic, "partitions": [{"index": 0, "offset": 0}, {"index": 1, "offset": 0}]}]
    for limit in (0, 1, 200, -1):
        fetch(s, f"partition limit {limit}", topic, 4, partition={"max_bytes": limit}, keep=1)
        fetch_many(s, f"response limit {limit}", both, max_bytes=limit, keep=1)
    fetch_many(s, "both partitions limited", [{"name": topic, "partitions": [{"index": index, "offset": 0, "max_bytes": 1}
                                                                             for index in (1, 0)]}], keep=1)
    first_at_end = [{"name": topic, "partitions": [{"index": 0, "offset": 9}, {"index": 1, "offset": 0}]}]
    fetch_many(s, "first partition at its end", first_at_end, max_bytes=1, keep=1)
    for limit in (500, 900):
        for step, fields in (("partition", {"topics": one(topic, offset=0, max_bytes=limit)}),
                             ("response", {"topics": both, "max_bytes": limit})):
            response = s.call("Fetch", **fields)
            size = sum(len(each["records"]) for each in response["topics"][0]["partitions"])
            s.note(f"{step} limit {limit} is kept", 0 < size <= limit)


def fetch_waits(s):
    """A fetch that must not wait asks for longer than a connection's patience."""
    topic = filled(s)
    for step, offset, min_bytes in (("at the end", 9, 1), ("too few bytes", 6, 100_000)):
        start = time.monotonic()
        fetch(s, step, topic, offset, min_bytes=min_bytes, max_wait=300)
        s.note(f"{step}, has waited", time.monotonic() - start >= 0.29)
    fetch(s, "enough bytes", topic, min_bytes=500, max_wait=60_000)
    fetch(s, "minimum 0", topic, 9, min_bytes=0, max_wait=60_000)
    fetch(s, "negative wait", topic, 9, min_bytes=1, max_wait=-1)
    fetch(s, "out of range", topic, 99, min_bytes=1, max_wait=60_000)
    fetch(s, "unknown topic", s.name("missing"), min_bytes=1, max_wait=60_000)
    fetch_many(s, "no topics", [], min_bytes=1, max_wait=60_000)
    topics = one(topic, offset=9)
    waiting = s.connect().send("Fetch", topics=topics, min_bytes=1, max_wait=60_000).send("ListOffsets", topics=one(topic, timestamp=LATEST))
    produce(s, "produce", topic, batch(1))
    s.note("woken", only_partition(with_records(waiting.receive(), topics)))
    s.note("request behind the fetch", only_partition(waiting.receive()))


def fetch_batches(s):
    topic = s.topic()
    produce(s, "produce", topic, batch(3, codec="zstd", producer=new_producer(s), epoch=2, sequence=0))
    for step, offset in (("whole", 0), ("from the middle", 1)):
        [(header, records)] = read_batches(only_partition(s.call("Fetch", topics=one(topic, offset=offset)))["records"])
        s.note(step, header | {"first": records[0]["offset"]})
    fetch(s, "zstd in version 9", topic, version=9)
    [(header, _)] = read_batches(only_partition(s.call("Fetch", topics=one(topic, offset=1, max_bytes=1)))["records"])
    s.note("above the limit", {"compression": header["compression"]})


def list_offsets(s):
    topic, empty = filled(s), s.topic("empty")
    for version in APIS["ListOffsets"].versions:
        for timestamp in (LATEST, EARLIEST, EPOCH_MS + 20):
            list_offset(s, f"version {version}, timestamp {timestamp}", topic, timestamp, version)
    for delta in (0, 10, 11, 25, 31, 40, 50, 51, 60, 70, 71):
        list_offset(s, f"time {delta}", topic, EPOCH_MS + delta)
    for timestamp in (0, 2**63 - 1, -3, -4, -5, -100):
        list_offset(s, f"timestamp {timestamp}", topic, timestamp)
    for timestamp in (LATEST, EARLIEST, 0):
        list_offset(s, f"empty partition, timestamp {timestamp}", empty, timestamp)
    list_offset(s, "read committed", topic, LATEST, isolation=1)
    list_offset(s, "isolation 2", topic, LATEST, isolation=2)
    list_offset(s, "unknown topic", s.name("missing"), LATEST)
    list_offset(s, "partition 1", topic, LATEST, index=1)
    list_offset(s, "leader epoch 5", topic, LATEST, partition={"leader_epoch": 5})
    s.ask("no topics", "ListOffsets")
    s.ask("a partition twice", "ListOffsets", topics=[{"name": topic, "partitions": [{"timestamp": LATEST}, {"timestamp": EARLIEST}]}])
    produce(s, "records without a timestamp", empty, batch(2, time=-1))
    list_offset(s, "search among records without a timestamp", empty, 0)


def trimming(s):
    topic = filled(s)
    producer = new_producer(s)
    produce(s, "idempotent batch", topic, batch(2, producer=producer, epoch=0, sequence=0))
    for step, offset in (("nothing", 0), ("beyond the end", 12), ("offset -2", -2), ("inside a batch", 4), ("backwards", 2)):
        delete_records(s, step, topic, offset, 0)
    for offset in (3, 4):
        fetch(s, f"fetch {offset}", topic, offset)
    for timestamp in (EARLIEST, 0, EPOCH_MS + 45):
        list_offset(s, f"timestamp {timestamp}", topic, timestamp)
    delete_records(s, "unknown topic", s.name("missing"), 0)
    delete_records(s, "partition 1", topic, 0, index=1)
    delete_records(s, "everything", topic, -1)
    for offset in (10, 11):
        fetch(s, f"emptied, fetch {offset}", topic, offset)
    for timestamp in (EARLIEST, LATEST, 0):
        list_offset(s, f"emptied, timestamp {timestamp}", topic, timestamp)
    produce(s, "emptied, duplicate", topic, batch(2, producer=producer, epoch=0, sequence=0))
    produce(s, "emptied, next batch", topic, batch(2, producer=producer, epoch=0, sequence=2))
    s.ask("no topics", "DeleteRecords")


SCENARIOS = [fetch_ranges, fetch_limits, fetch_waits, fetch_batches, list_offsets, trimming]
