"""Makes topics with gaps, by restoring a backup into which crafted records were put.

A layout is a list of Gap, Plain, Native and Kafka. The message with sequence N has the value "mN", and Kafka's offset N - 1."""

import shutil
import struct
import sys
import time
from pathlib import Path
from typing import NamedTuple

sys.path.append(str(Path(__file__).resolve().parents[1] / "kafka/differential"))
from batches import batch, crc32c
from codec import unsigned_varint

CLIENT, KAFKA_BATCH, NATIVE_BATCH, GAP = 0, 4, 5, 6
MANIFEST, RECORDS, END = 1, 3, 5
ARCHIVE_HEADER_BYTES = SECTION_HEAD_BYTES = 9
BATCH_PREFIX_BYTES = 17
# Only an import stores gaps. Clients cannot mark a topic as imported, so the backup gets that setting in place of another.
PLACEHOLDER, IMPORTED = b"\0\x0bpreallocate", b"\0\x0fmirror.promoted"


def value_of(sequence):
    return b"m%d" % sequence


class Gap(NamedTuple):
    span: int
    deltas = ()

    def stored(self, _first):
        return GAP, b""


class Plain:
    span, deltas = 1, (0,)

    def stored(self, first):
        return CLIENT, value_of(first)


class Native(NamedTuple):
    span: int

    @property
    def deltas(self):
        return range(self.span)

    def stored(self, first):
        values = [value_of(first + delta) for delta in self.deltas]
        return NATIVE_BATCH, b"".join(b"\0" + unsigned_varint(len(value)) + b"\0" + value for value in values)


class Kafka(NamedTuple):
    span: int
    deltas: tuple  # those that have a message
    codec: str = "none"
    value_bytes: int = 0  # values are padded to it

    def stored(self, first):
        records = [{"index": delta, "value": value_of(first + delta).ljust(self.value_bytes)} for delta in self.deltas]
        return KAFKA_BATCH, batch(records, codec=self.codec, last_delta=self.span - 1)[BATCH_PREFIX_BYTES:]


LAYOUTS = {
    "leading": [Gap(5), Plain(), Native(2)],
    "inner": [Native(3), Gap(1), Plain(), Gap(2), Gap(70_000), Kafka(2, (0, 1))],
    "trailing": [Plain(), Kafka(2, (0, 1), "zstd"), Gap(4)],
    "huge": [Plain(), Gap(2**32 + 1), Native(2), Gap(2**50), Plain(), Gap(2**40)],
    "sparse": [Kafka(6, (0, 1, 4)), Kafka(3, ()), Kafka(2**31, (2, 2**31 - 1), "lz4"), Kafka(9, (3, 5), "gzip")],
    "void": [Gap(3)] * 300,
}


def placed(layout):
    first = 1
    for part in layout:
        yield first, part
        first += part.span


def sequences_of(layout):
    return [first + delta for first, part in placed(layout) for delta in part.deltas]


def last_of(layout):
    return sum(part.span for part in layout)


def encode_record(first, part):
    kind, value = part.stored(first)
    span = b"" if kind == CLIENT else struct.pack(">Q", part.span)
    checked = struct.pack(">HHIQQQQII", 0, len(span), len(value), first, 0, 0, int(time.time() * 1000), 1, kind << 24) + span + value
    return struct.pack(">II", 4 + len(checked), crc32c(checked)) + checked


def with_logs(archive, logs):
    """`archive` has no records. `logs` maps topic id and partition, ascending, to a layout."""
    size, = struct.unpack_from(">I", archive, ARCHIVE_HEADER_BYTES + 1)
    manifest = archive[ARCHIVE_HEADER_BYTES + SECTION_HEAD_BYTES:][:size]
    head = struct.Struct(">4s4x25sI")
    magic, fields, log_count = head.unpack_from(manifest)
    assert log_count == 0, "the cluster has records already"
    entries = b"".join(struct.pack(">HHQ", *key, last_of(layout)) for key, layout in logs.items())
    checked = fields + struct.pack(">I", len(logs)) + entries + manifest[head.size:].replace(PLACEHOLDER, IMPORTED)
    sections = [(MANIFEST, magic + struct.pack(">I", crc32c(checked)) + checked)]
    sections += [(RECORDS, b"".join(encode_record(*each) for each in placed(layout))) for layout in logs.values()]
    result, covered = archive[:ARCHIVE_HEADER_BYTES], b""
    for section, payload in [*sections, (END, b"")]:
        section_head = struct.pack(">BI", section, len(payload))
        covered += section_head + payload
        result += section_head + struct.pack(">I", crc32c(covered)) + payload
    return result


def restore_with_gaps(cluster, topics=None):
    """Restarts a new, running LocalCluster with `topics`, which maps a name to the layouts of its partitions. By default each of
    LAYOUTS is a topic with one partition, and "all" has them as its partitions."""
    topics = topics or {name: [layout] for name, layout in LAYOUTS.items()} | {"all": list(LAYOUTS.values())}
    cluster.cli("cluster", "upgrade")
    logs = {}
    for name, layouts in topics.items():
        topic_id = int(cluster.cli("topics", "create", name, "--partitions", len(layouts)).split()[1])
        cluster.cli("topics", "alter", name, "--set", "preallocate=false")
        logs |= {(topic_id, partition): layout for partition, layout in enumerate(layouts)}
    archive = cluster.root / "gaps.mmb"
    cluster.cli("backup", archive)
    archive.write_bytes(with_logs(archive.read_bytes(), logs))
    cluster.kill()
    for node in cluster.nodes:
        shutil.rmtree(node.data)
        cluster.cli("restore", archive, "--config", node.config, "--no-gap")
    return cluster.start()
