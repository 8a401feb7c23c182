"""Sends DECLARE with the flag MANAGE, byte for byte as docs/protocol.md describes it."""

import collections
import socket
import struct

DESCRIBE, ALTER, PURGE, RAISE_FORMAT = range(4)
UPGRADE_REQUIRED = 0x2008
CONNECT, DECLARE, ERR = 0x01, 0x02, 0x08
LOOKUP_AND_MANAGE = 2 | 8
ALL_FIELDS = 15

Managed = collections.namedtuple("Managed", "format max_age_ms max_bytes when_settled drops_unsettled removed_count kept_count")


class ManageError(Exception):
    def __init__(self, code, text):
        super().__init__(f"{code:#06x}: {text}")
        self.code, self.text = code, text


def request(stream, op, payload):
    stream.write(struct.pack(">IB", 1 + len(payload), op) + payload)
    stream.flush()
    length, response_op = struct.unpack(">IB", stream.read(5))
    body = stream.read(length - 1)
    if response_op == ERR:
        raise ManageError(struct.unpack_from(">H", body)[0], body[5:].decode())
    return body[5:]


def manage(address, action, topic="", *, max_age_ms=0, max_bytes=0, drops_unsettled=False):
    """ALTER sets the whole policy. Returns None if the broker has ignored the flag."""
    host, port = address.rsplit(":", 1)
    with socket.create_connection((host, int(port)), timeout=60) as connection, connection.makefile("rwb") as stream:
        request(stream, CONNECT, struct.pack(">BHHI", 1, 0, 0, 0))
        tail = struct.pack(">BBQQ??", action, ALL_FIELDS if action == ALTER else 0, max_age_ms, max_bytes, False, drops_unsettled)
        name = topic.encode()
        result = request(stream, DECLARE, struct.pack(">H", len(name)) + name + struct.pack(">HH", 0, LOOKUP_AND_MANAGE) + tail)
    return Managed(*struct.unpack_from(">HQQ??QQ", result, 5)) if len(result) > 5 else None
