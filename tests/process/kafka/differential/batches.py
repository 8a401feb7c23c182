"""Builds record batches, sound or not, and reads the records of a Fetch response."""
import gzip
import struct
import zlib

from codec import Reader, encode, unsigned_varint

EPOCH_MS = 1_600_000_000_000
HEADER = ">hiqqqhii"  # from the attributes to the record count
LOG_APPEND_TIME, TRANSACTIONAL, CONTROL, DELETE_HORIZON = 8, 16, 32, 64


def crc_entry(value):
    for _ in range(8):
        value = value >> 1 ^ (0x82F63B78 if value & 1 else 0)
    return value


CRC_TABLE = [crc_entry(byte) for byte in range(256)]


def crc32c(data):
    crc = 0xFFFFFFFF
    for byte in data:
        crc = CRC_TABLE[(crc ^ byte) & 0xFF] ^ crc >> 8
    return crc ^ 0xFFFFFFFF


def snappy(data):
    return unsigned_varint(len(data)) + b"\xf4" + struct.pack("<H", len(data) - 1) + data


def xerial(data):
    return b"\x82SNAPPY\0" + struct.pack(">ii", 1, 1) + encode("bytes", snappy(data))


def lz4(data):
    return b"\x04\x22\x4d\x18\x60\x40\x82" + struct.pack("<I", len(data) | 1 << 31) + data + bytes(4)


def zstd(data):
    return b"\x28\xb5\x2f\xfd\xa0" + struct.pack("<I", len(data)) + (len(data) << 3 | 1).to_bytes(3, "little") + data


# The attribute bits and the packer. Except for gzip, these store up to 64 KiB as one literal block in the codec's framing.
CODECS = {"none": (0, bytes), "gzip": (1, lambda data: gzip.compress(data, mtime=0)), "snappy": (2, snappy), "xerial": (2, xerial),
          "lz4": (3, lz4), "zstd": (4, zstd)}
# Kafka returns compressed records as it received them, so remembering what was packed replaces the decompressors.
UNPACKED = {}


def varint(number):
    return unsigned_varint(number << 1 ^ number >> 63)


def sized(data):
    return varint(-1) if data is None else varint(len(data)) + data


def record(index, value=b"value", key=None, headers=(), time=0, attributes=0, suffix=b""):
    pairs = b"".join(sized(name) + sized(content) for name, content in headers)
    return sized(bytes([attributes]) + varint(time) + varint(index) + sized(key) + sized(value) + varint(len(headers)) + pairs + suffix)


def batch(records=1, *, codec="none", attributes=0, producer=-1, epoch=-1, sequence=-1, time=EPOCH_MS, base_offset=0, leader_epoch=-1,
          magic=2, count=None, last_delta=None, max_time=None, payload=None):
    """`records` is a count, or the arguments of `record` for each. The last four arguments override what follows from the records."""
    if isinstance(records, int):
        records = [{"value": b"value %d" % index} for index in range(records)]
    plain = b"".join(record(**{"index": index} | each) for index, each in enumerate(records))
    bits, pack = CODECS[codec]
    if payload is None:
        payload = pack(plain)
        if bits:
            UNPACKED[payload] = plain
    if max_time is None:
        max_time = time + max((each.get("time", 0) for each in records), default=0)
    covered = struct.pack(HEADER, attributes | bits, len(records) - 1 if last_delta is None else last_delta, time, max_time, producer,
                          epoch, sequence, len(records) if count is None else count) + payload
    return encode("i64", base_offset) + encode("bytes", struct.pack(">ibI", leader_epoch, magic, crc32c(covered)) + covered)


def old_message(magic, value):
    covered = bytes([magic, 0]) + (encode("i64", EPOCH_MS) if magic else b"") + encode("bytes", None) + encode("bytes", value)
    return bytes(8) + encode("bytes", struct.pack(">I", zlib.crc32(covered)) + covered)


def flipped(data, position):
    changed = bytearray(data)
    changed[position] ^= 1
    return bytes(changed)


def read_varint(reader):
    number = reader.unsigned_varint()
    return number >> 1 ^ -(number & 1)


def read_sized(reader):
    size = read_varint(reader)
    return None if size == -1 else reader.take(size)


def read_batches(data, is_compacted=False):
    """Yields the header fields and the records of each batch. As in any client, an incomplete last batch is ignored.

    A compacted batch may lack any records, and must have gzip or no compression."""
    reader = Reader(data)
    while reader.remaining() >= 12:
        base_offset, size = reader.unpack(">qi")
        if size > reader.remaining():
            return
        body = Reader(reader.take(size))
        leader_epoch, magic, crc = body.unpack(">ibI")
        assert (magic, crc) == (2, crc32c(body.data[body.position:])), "a fetched batch is corrupt"
        attributes, last_delta, time, max_time, producer, epoch, sequence, count = body.unpack(HEADER)
        if attributes & 7:
            packed = body.take(body.remaining())
            body = Reader(gzip.decompress(packed) if is_compacted else UNPACKED[packed])
        records = [read_record(Reader(read_sized(body)), base_offset, time) for _ in range(count)]
        assert body.remaining() == 0, "bytes follow the records of a fetched batch"
        assert is_compacted or records[-1]["offset"] == base_offset + last_delta, "a fetched batch has a wrong last offset"
        for each in records:
            each["is_append_time"] = bool(attributes & LOG_APPEND_TIME)
            each["timestamp"] = max_time if each["is_append_time"] else each["timestamp"]
            if attributes & TRANSACTIONAL:
                each |= {"producer": producer, "epoch": epoch, "is_marker": bool(attributes & CONTROL)}
        yield {"compression": attributes & 7, "max_time": max_time, "producer": producer, "epoch": epoch, "sequence": sequence,
               "leader_epoch": leader_epoch}, records


def read_record(reader, base_offset, time):
    reader.take(1)
    return {"timestamp": time + read_varint(reader), "offset": base_offset + read_varint(reader), "key": read_sized(reader),
            "value": read_sized(reader), "headers": [(read_sized(reader), read_sized(reader)) for _ in range(read_varint(reader))]}


def end_of(data):
    """The offset after the last complete batch, or 0."""
    reader, end = Reader(data), 0
    while reader.remaining() >= 12:
        base_offset, size = reader.unpack(">qi")
        if size > reader.remaining():
            break
        end = base_offset + struct.unpack_from(">11xi", reader.take(size))[0] + 1
    return end
