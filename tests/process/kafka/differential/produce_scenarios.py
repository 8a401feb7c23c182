"""Produce and InitProducerId."""
import gzip

from batches import CODECS, CONTROL, DELETE_HORIZON, EPOCH_MS, LOG_APPEND_TIME, TRANSACTIONAL, batch, flipped, old_message, record, varint
from codec import encode
from connection import CLOSED, SILENT
from log_requests import LATEST, fetch, list_offset, new_producer, one, produce
from schemas import APIS

SEQUENCE_MAX = 2**31 - 1


def produce_each(s, cases, version=None):
    """Each case has its own partition, so that one difference does not shift the offsets of the others."""
    topic = s.topic(f"v{version}", len(cases))
    for index, (step, records) in enumerate(cases.items()):
        produce(s, step, topic, records, version, index)
    return topic


def produce_versions(s):
    topic = s.topic()
    for version in APIS["Produce"].versions:
        produce(s, f"version {version}", topic, batch(2), version)
        produce(s, f"version {version}, bad CRC", topic, flipped(batch(2), -1), version)
        produce(s, f"version {version}, wrong count", topic, batch(2, count=3), version)
    fetch(s, "read", topic)


def produce_contents(s):
    cases = {
        "null and empty": batch([{"key": key, "value": value} for key in (None, b"", b"k") for value in (None, b"", b"v")]),
        "headers": batch([{"headers": [(b"b", b"1"), (b"a", None), (b"b", b""), (b"", b"x"), ("é".encode(), bytes(range(256)))]}]),
        "many headers": batch([{"headers": [(b"h%d" % index, b"v") for index in range(1000)]}]),
        "header of 70000 bytes": batch([{"headers": [(b"h", bytes(70_000))]}]),
        "header name of 300 bytes": batch([{"headers": [(b"h" * 300, b"v")]}]),
        "header name is not UTF-8": batch([{"headers": [(b"\xff\xfe", b"v")]}]),
        "key of 256 bytes": batch([{"key": bytes(256)}]),
        "key of 65535 bytes": batch([{"key": bytes(65_535)}]),
        "key of 65536 bytes": batch([{"key": bytes(65_536)}]),
        "value of 1000000 bytes": batch([{"value": bytes(1_000_000)}]),
        "5000 records": batch(5000),
        "times out of order": batch([{"time": 5}, {"time": -7}, {"time": 2**33 - 2**34}]),
        "no timestamp": batch(2, time=-1),
        "timestamp 0": batch(2, time=0),
        "negative timestamp": batch(2, time=-5),
        "timestamp in the year 3000": batch(1, time=32_503_680_000_000),
        "maximum timestamp too low": batch([{"time": 5}], max_time=EPOCH_MS),
        "append time flag": batch([{"time": 5}, {"time": 6}], attributes=LOG_APPEND_TIME),
        "leader epoch set": batch(2, leader_epoch=7),
        "record attributes set": batch([{"attributes": 1}]),
        "unknown attribute": batch(1, attributes=1 << 9),
        "delete horizon flag": batch(1, attributes=DELETE_HORIZON),
        "sequence without producer": batch(1, epoch=0, sequence=5),
    } | {f"codec {codec}": batch(3, codec=codec) for codec in CODECS}
    topic = produce_each(s, cases)
    for index, step in enumerate(cases):
        if s.steps[step]["error"] == "NONE":
            fetch(s, f"{step}, read", topic, index=index)


def produce_invalid(s):
    sound = batch(2)
    cases = {
        "null": None,
        "empty": b"",
        "bad CRC": flipped(sound, 17),
        "corrupt payload": flipped(sound, -3),
        "cut in the length": sound[:10],
        "cut before the magic": sound[:14],
        "cut in the header": sound[:40],
        "cut in a record": sound[:-1],
        "a few bytes follow": sound + bytes(3),
        "half a batch follows": sound + sound[:40],
        "two batches": sound + sound,
        "length 0": sound[:8] + encode("i32", 0) + sound[12:],
        "negative length": sound[:8] + encode("i32", -1) + sound[12:],
        "length within the header": sound[:8] + encode("bytes", sound[12:40]),
        "magic 0": old_message(0, b"value"),
        "magic 1": old_message(1, b"value"),
        "magic 1, long": old_message(1, bytes(100)),
        "magic 3": batch(2, magic=3),
        "base offset 5": batch(2, base_offset=5),
        "no records": batch(0),
        "no records, last delta 0": batch(0, last_delta=0),
        "negative count": batch(2, count=-1),
        "count too high": batch(2, count=3),
        "count too low": batch(2, count=1),
        "count and last delta too high": batch(2, count=3, last_delta=2),
        "count and last delta too low": batch(2, count=1, last_delta=0),
        "count of 2 billion": batch(2, count=2_000_000_000, last_delta=1_999_999_999),
        "last delta too high": batch(2, last_delta=5),
        "offset deltas repeat": batch([{"index": 0}, {"index": 0}]),
        "offset deltas repeat, gzip": batch([{"index": 0}, {"index": 0}], codec="gzip"),
        "count and last delta too high, gzip": batch(2, count=3, last_delta=2, codec="gzip"),
        "bytes after the headers": batch([{"suffix": b"x"}]),
        "record longer than the batch": batch(1, payload=varint(50) + record(0)[1:]),
        "record of negative length": batch(1, payload=varint(-2) + record(0)[1:]),
        "negative header count": batch(1, payload=record(0)[:-1] + varint(-1)),
        "null header name": batch([{"headers": [(None, b"v")]}]),
        "endless varint": batch(1, payload=b"\xff" * 20),
        "control batch": batch(1, attributes=CONTROL),
        "transactional without id": batch(1, attributes=TRANSACTIONAL, producer=1 << 40, epoch=0, sequence=0),
        "codec 5": batch(1, attributes=5),
        "gzip cut short": batch(2, codec="gzip", payload=gzip.compress(record(0) + record(1), mtime=0)[:-12]),
        "value of 1100000 bytes": batch([{"value": bytes(1_100_000)}]),
        "batch of 1100000 bytes": batch([{"value": bytes(110_000)}] * 10),
        "value of 20000000 bytes, gzip": batch([{"value": bytes(20_000_000)}], codec="gzip"),
        "200000 records, gzip": batch([{}] * 200_000, codec="gzip"),
        "value of 2000000 bytes, gzip": batch([{"value": bytes(2_000_000)}], codec="gzip"),
    } | {f"garbage as {codec}": batch(1, codec=codec, payload=b"\x7f" * 40) for codec in ("gzip", "snappy", "lz4", "zstd")}
    topic = produce_each(s, cases)
    for index, step in enumerate(cases):
        if s.steps[step] in (CLOSED, SILENT) or s.steps[step]["error"] != "NONE":
            end = s.call("ListOffsets", topics=one(topic, index, timestamp=LATEST))["topics"][0]["partitions"][0]["offset"]
            assert end == 0, f"{step}: refused, but the partition ends at {end}"
    produce_each(s, {"zstd in version 6": batch(1, codec="zstd")}, 6)


def produce_requests(s):
    topic = s.topic(partitions=3)
    for acks in (1, -1, 2, -2):
        produce(s, f"acks {acks}", topic, batch(), acks=acks)
    produce(s, "acks 2, unknown topic", s.name("missing"), batch(), acks=2)
    produce(s, "unknown topic", s.name("missing"), batch())
    produce(s, "invalid topic", "no spaces", batch())
    produce(s, "empty topic name", "", batch())
    for index in (3, -1, 65_536):
        produce(s, f"partition {index}", topic, batch(), index=index)
    s.ask("no topics", "Produce")
    s.ask("no partitions", "Produce", topics=[{"name": topic}])
    s.ask("sound and unsound partitions", "Produce", topics=[
        {"name": topic, "partitions": [{"index": 0, "records": batch(2)}, {"index": 1, "records": flipped(batch(), -1)},
                                       {"index": 9, "records": batch()}]}, *one(s.name("missing"), records=batch())])
    for step, name, records in (("sound", topic, batch(3)), ("bad CRC", topic, flipped(batch(), -1)),
                                ("unknown topic", s.name("missing"), batch())):
        connection = s.connect().send("Produce", acks=0, topics=one(name, 1, records=records))
        s.note(f"after acks 0, {step}", connection.call("Produce", topics=one(topic, 1, records=batch())))
    connection = s.connect()
    connection.write(b"".join(connection.frame("Produce", topics=one(topic, 1, records=batch(count))) for count in range(1, 9)))
    for count in range(1, 9):
        s.note(f"pipelined {count}", connection.receive())
    for index in range(2):
        fetch(s, f"read {index}", topic, index=index)
    s.ask("a partition twice", "Produce", topics=[{"name": topic, "partitions": [{"index": 2, "records": batch()}] * 2}])
    produce(s, "transactional id", s.topic("other"), batch(), transactional_id="transaction")


def produce_idempotent(s):
    topic = s.topic(partitions=9)
    producer, other = new_producer(s), new_producer(s)
    s.note("ids differ", producer != other)

    def send(step, sequence, count=1, epoch=0, index=0, who=producer):
        produce(s, step, topic, batch(count, producer=who, epoch=epoch, sequence=sequence), index=index)

    send("first", 0, 3)
    send("duplicate", 0, 3)
    send("same start, shorter", 0, 2)
    send("same start, longer", 0, 4)
    send("same end", 1, 2)
    send("gap", 4)
    send("another producer", 0, 2, who=other)
    for sequence in range(3, 7):
        send(f"sequence {sequence}", sequence)
    send("duplicate of the fifth last", 0, 3)
    send("sequence 7", 7)
    send("duplicate of the sixth last", 0, 3)
    send("duplicate of sequence 3", 3)
    send("two old batches as one", 3, 2)
    send("new epoch, continued sequence", 8, epoch=1)
    send("new epoch", 0, 2, epoch=1)
    send("new epoch, duplicate", 0, 2, epoch=1)
    send("old epoch, next", 8)
    send("old epoch, duplicate", 7)
    send("old epoch, sequence 0", 0)
    send("epochs skipped", 0, epoch=9)
    send("highest epoch", 0, epoch=32_767)
    send("highest epoch, next", 1, epoch=32_767)
    send("old epoch in another partition", 0, index=1)
    fetch(s, "read", topic)
    send("unknown producer, sequence 5, empty partition", 5, index=2)
    produce(s, "plain record", topic, batch(), index=3)
    send("unknown producer, sequence 5", 5, index=3)
    send("id that was never assigned", 0, index=4, who=1 << 50)
    send("id 2^63-1", 0, index=4, who=2**63 - 1)
    send("negative sequence", -1, index=5)
    send("negative epoch", 0, epoch=-1, index=6)
    send("id -2", 0, index=7, who=-2)
    produce(s, "plain record before the wrap", topic, batch(), index=8)
    send("wrap, before", SEQUENCE_MAX - 2, 2, index=8)
    send("wrap, across", SEQUENCE_MAX, 3, index=8)
    send("wrap, duplicate", SEQUENCE_MAX, 3, index=8)
    send("wrap, after", 2, index=8)
    list_offset(s, "wrap, end", topic, LATEST, index=8)


def producer_ids(s):
    new_producer(s)
    for version in APIS["InitProducerId"].versions:
        s.ask(f"version {version}", "InitProducerId", version)
    s.ask("negative timeout", "InitProducerId", timeout=-1)
    s.ask("empty transactional id", "InitProducerId", transactional_id="")
    loading = ("COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR")
    for step, api, fields in (("transaction coordinator", "FindCoordinator", {"key": "transaction", "key_type": 1}),
                              ("transactional id", "InitProducerId", {"transactional_id": "transaction"})):
        s.note(step, s.until(lambda response: response["error"] not in loading, api, **fields))


SCENARIOS = [produce_versions, produce_contents, produce_invalid, produce_requests, produce_idempotent, producer_ids]
