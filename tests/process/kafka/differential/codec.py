"""Encodes requests and decodes responses by the tables in schemas.py. It shares nothing with the broker's codec."""
import functools
import re
import struct
from typing import NamedTuple

from schemas import APIS, ERRORS

NUMBERS = {"i8": ">b", "i16": ">h", "i32": ">i", "i64": ">q", "bool": ">?"}
LENGTHS = {"str": ">h", "bytes": ">i"}
EMPTY = {"str": "", "bytes": b""}


class Field(NamedTuple):
    name: str
    type: object  # the name of a type, [type] for an array, or a tuple of fields
    versions: range
    default: object


@functools.cache
def parse(text):
    tokens = re.findall(r"\w+:|[@=][\w-]+|\w+|[][]", text)
    return parse_fields([*tokens, "]"])


def parse_fields(tokens):
    fields = []
    while tokens[0] != "]":
        name, kind = tokens.pop(0)[:-1], parse_type(tokens)
        first, _, last = (tokens.pop(0)[1:] if tokens[0][0] == "@" else "0").partition("-")
        default = [] if isinstance(kind, list) else EMPTY.get(kind, 0)
        if tokens[0][0] == "=":
            word = tokens.pop(0)[1:]
            default = None if word == "null" else word if kind == "str" else int(word)
        fields.append(Field(name, kind, range(int(first), int(last or 1000) + 1), default))
    return tuple(fields)


def parse_type(tokens):
    token = tokens.pop(0)
    if token != "[":
        return token
    element = parse_fields(tokens) if tokens[0].endswith(":") else parse_type(tokens)
    tokens.pop(0)
    return [element]


def encode(kind, value, version=0):
    if isinstance(kind, tuple):
        assert value.keys() <= {field.name for field in kind}, f"unknown field among {list(value)}"
        return b"".join(encode(field.type, value.get(field.name, field.default), version) for field in kind if version in field.versions)
    if isinstance(kind, list):
        return encode("i32", -1 if value is None else len(value)) + b"".join(encode(kind[0], each, version) for each in value or [])
    if kind in NUMBERS:
        return struct.pack(NUMBERS[kind], value)
    data = value.encode(errors="surrogateescape") if isinstance(value, str) else value
    return struct.pack(LENGTHS[kind], -1 if data is None else len(data)) + (data or b"")


def unsigned_varint(number):
    data = bytearray()
    while number >= 0x80:
        data.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*data, number])


class Reader:
    def __init__(self, data):
        self.data = data
        self.position = 0

    def remaining(self):
        return len(self.data) - self.position

    def take(self, count):
        assert 0 <= count <= self.remaining(), f"{count} bytes are wanted, {self.remaining()} are left"
        self.position += count
        return self.data[self.position - count:self.position]

    def unpack(self, layout):
        return struct.unpack(layout, self.take(struct.calcsize(layout)))

    def unsigned_varint(self):
        number = shift = 0
        while (byte := self.take(1)[0]) >= 0x80:
            number |= (byte & 0x7F) << shift
            shift += 7
        return number | byte << shift

    def skip_tags(self):
        for _ in range(self.unsigned_varint()):
            self.unsigned_varint()
            self.take(self.unsigned_varint())

    def read(self, kind, version=0):
        if isinstance(kind, tuple):
            fields = {field.name: self.read(field.type, version) for field in kind if version in field.versions}
            if "error" in fields:
                fields["error"] = ERRORS.get(fields["error"], fields["error"])
            return fields
        if isinstance(kind, list):
            count = self.read("i32")
            return None if count == -1 else [self.read(kind[0], version) for _ in range(count)]
        if kind in NUMBERS:
            return self.unpack(NUMBERS[kind])[0]
        [size] = self.unpack(LENGTHS[kind])
        if size == -1:
            return None
        return self.take(size).decode(errors="surrogateescape") if kind == "str" else self.take(size)


def request_header(key, version, correlation, client="differential"):
    return struct.pack(">hhi", key, version, correlation) + encode("str", client)


def request_body(api, version, fields):
    if api == "ApiVersions" and version >= 3:
        names = (fields.get("software", "differential").encode(), fields.get("software_version", "1.0").encode())
        # The first byte is the empty set of tagged fields that ends a flexible header.
        return b"\0" + b"".join(unsigned_varint(len(name) + 1) + name for name in names) + fields.get("tags", b"\0")
    return encode(parse(APIS[api].request), fields, version)


def decode_response(api, version, body):
    reader = Reader(body)
    if api == "ApiVersions" and body[:2] == encode("i16", 35):
        version = 0  # UNSUPPORTED_VERSION comes in the version that every client can read
    if api == "ApiVersions" and version >= 3:
        response = read_flexible_versions(reader)
    else:
        response = reader.read(parse(APIS[api].response), version)
    assert reader.remaining() == 0, f"{reader.remaining()} bytes follow a response to {api} {version}"
    return response


def read_flexible_versions(reader):
    response = reader.read(parse("error:i16")) | {"apis": []}
    for _ in range(reader.unsigned_varint() - 1):
        response["apis"].append(reader.read(parse("index:i16 first:i16 last:i16")))
        reader.skip_tags()
    response["throttle"] = reader.read("i32")
    reader.skip_tags()
    return response
