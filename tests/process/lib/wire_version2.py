"""A connection that sends requests of wire version 2, byte for byte as docs/protocol.md describes them."""

import collections
import io
import socket
import struct

from declare_manage import CONNECT, request

PUB, DESCRIBE, READ, SEEK = 0x03, 0x11, 0x13, 0x14
REPLAY, PROPERTIES = 1, 2

Stored = collections.namedtuple("Stored", "sequence flags value timestamp headers")


def sized(length_format, data):
    return struct.pack(length_format, len(data)) + data


def take(stream, fields):
    return struct.unpack(fields, stream.read(struct.calcsize(fields)))


def take_sized(stream, length_format):
    return stream.read(take(stream, length_format)[0])


class Connection:
    """All requests are for partition 0."""

    def __init__(self, address):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=60)
        self.stream = self.socket.makefile("rwb")
        request(self.stream, CONNECT, struct.pack(">BHHI", 2, 0, 0, 0))

    def close(self):
        self.stream.close()
        self.socket.close()

    def publish(self, topic_id, value, headers, replayed_from=0):
        """replayed_from: the timestamp of the dead letter that the value is."""
        flags = PROPERTIES | (REPLAY if replayed_from else 0)
        encoded = b"".join(sized(">B", name) + sized(">H", data) for name, data in headers)
        head = struct.pack(">HHQQHH", topic_id, 0, 0, 0, flags, 0)
        request(self.stream, PUB, head + sized(">I", value) + struct.pack(">Q", replayed_from) + sized(">I", encoded))

    def read(self, topic_id):
        result = io.BytesIO(request(self.stream, READ, struct.pack(">HHIHHHQH", topic_id, 0, 0, 0, 1, 0, 1, 0)))
        messages = []
        for _ in range(take(result, ">H")[0]):
            _, sequence, _, _, flags = take(result, ">HQQQH")
            take_sized(result, ">H")
            value, timestamp, encoded = take_sized(result, ">I"), take(result, ">Q")[0], take_sized(result, ">I")
            stream, headers = io.BytesIO(encoded), []
            while stream.tell() < len(encoded):
                headers.append((take_sized(stream, ">B"), take_sized(stream, ">H")))
            messages.append(Stored(sequence, flags, value, timestamp, headers))
        return messages

    def seek(self, group, topic_id, sequence):
        request(self.stream, SEEK, sized(">H", group) + struct.pack(">HHHQH", topic_id, 1, 0, sequence, 0))

    def describe_group(self, group):
        """Its id, and its first unsettled sequence."""
        result = io.BytesIO(request(self.stream, DESCRIBE, b"\1" + sized(">H", group) + b"\0\0"))
        (group_id,) = take(result, ">H")
        take_sized(result, ">H")
        return group_id, take(result, ">HHQ")[2]
