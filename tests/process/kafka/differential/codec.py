"""Encodes requests and decodes responses by the tables in schemas.py. It shares nothing with the broker's codec."""
import functools
import re
import struct
from typing import NamedTuple

from schemas import APIS, ERRORS

NUMBERS = {"i8": ">b", "i16": ">h", "i32": ">i", "i64": ">q", "bool": ">?", "uuid": "16s"}
LENGTHS = {"str": ">h", "bytes": ">i"}
EMPTY = {"str": "", "bytes": b"", "uuid": bytes(16)}
NO_TAGS = b"\0"


class Field(NamedTuple):
    name: str
    type: object  # the name of a type, [type] for an array, or a tuple of fields
    versions: range
    default: object


class Nullable(tuple):
    """The fields of a structure that may be null."""


@functools.cache
def parse(text):
    tokens = re.findall(r"\w+:|[@=][\w-]+|\w+|[][{}?]", text)
    return parse_fields([*tokens, "]"])


def parse_fields(tokens):
    fields = []
    while tokens[0] not in ("]", "}"):
        name, kind = tokens.pop(0)[:-1], parse_type(tokens)
        first, _, last = (tokens.pop(0)[1:] if tokens[0][0] == "@" else "0").partition("-")
        default = EMPTY.get(kind, 0) if isinstance(kind, str) else []
        if tokens[0][0] == "=":
            word = tokens.pop(0)[1:]
            default = None if word == "null" else word if kind == "str" else int(word)
        fields.append(Field(name, kind, range(int(first), int(last or 1000) + 1), default))
    return tuple(fields)


def parse_type(tokens):
    token = tokens.pop(0)
    if token == "?":
        return Nullable(parse_type(tokens))
    if token == "{":
        fields = parse_fields(tokens)
        tokens.pop(0)
        return fields
    if token != "[":
        return token
    element = parse_fields(tokens) if tokens[0].endswith(":") else parse_type(tokens)
    tokens.pop(0)
    return [element]


def encode(kind, value, version=0, flexible=False):
    """A structure may have its encoded tagged fields under `tags`."""
    if isinstance(kind, tuple):
        value = value if isinstance(value, dict) else {"name": value}
        assert value.keys() - {"tags"} <= {field.name for field in kind}, f"unknown field among {list(value)}"
        data = b"".join(encode(field.type, value.get(field.name, field.default), version, flexible)
                        for field in kind if version in field.versions)
        return data + value.get("tags", NO_TAGS) if flexible else data
    if isinstance(kind, list):
        return length_of(value, ">i", flexible) + b"".join(encode(kind[0], each, version, flexible) for each in value or [])
    if kind in NUMBERS:
        return struct.pack(NUMBERS[kind], value)
    data = value.encode(errors="surrogateescape") if isinstance(value, str) else value
    return length_of(data, LENGTHS[kind], flexible) + (data or b"")


def length_of(value, layout, flexible):
    length = -1 if value is None else len(value)
    return unsigned_varint(length + 1) if flexible else struct.pack(layout, length)


def unsigned_varint(number):
    data = bytearray()
    while number >= 0x80:
        data.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes([*data, number])


class Reader:
    def __init__(self, data, flexible=False):
        self.data = data
        self.flexible = flexible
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

    def tags(self):
        return {self.unsigned_varint(): self.take(self.unsigned_varint()) for _ in range(self.unsigned_varint() if self.flexible else 0)}

    def length(self, layout):
        return self.unsigned_varint() - 1 if self.flexible else self.unpack(layout)[0]

    def read(self, kind, version=0):
        if isinstance(kind, Nullable) and self.read("i8") < 0:
            return None
        if isinstance(kind, tuple):
            fields = {field.name: self.read(field.type, version) for field in kind if version in field.versions}
            if (tags := self.tags()) and "index" in fields:  # of a partition
                fields["tags"] = tags
            if "error" in fields:
                fields["error"] = ERRORS.get(fields["error"], fields["error"])
            return fields
        if isinstance(kind, list):
            count = self.length(">i")
            return None if count == -1 else [self.read(kind[0], version) for _ in range(count)]
        if kind in NUMBERS:
            return self.unpack(NUMBERS[kind])[0]
        size = self.length(LENGTHS[kind])
        if size == -1:
            return None
        return self.take(size).decode(errors="surrogateescape") if kind == "str" else self.take(size)


def request_header(key, version, correlation, client="differential"):
    return struct.pack(">hhi", key, version, correlation) + encode("str", client)


def request_body(api, version, fields):
    """Begins with the tagged fields of a flexible header, which are the same as the body's."""
    flexible = version >= APIS[api].first_flexible
    header_tags = fields.get("tags", NO_TAGS) if flexible else b""
    return header_tags + encode(parse(APIS[api].request), fields, version, flexible)


def decode_response(api, version, body):
    if api == "ApiVersions" and body[:2] == encode("i16", 35):
        version = 0  # UNSUPPORTED_VERSION comes in the version that every client can read
    reader = Reader(body, version >= APIS[api].first_flexible)
    if api != "ApiVersions":
        reader.tags()
    response = reader.read(parse(APIS[api].response), version)
    assert reader.remaining() == 0, f"{reader.remaining()} bytes follow a response to {api} {version}"
    return response
