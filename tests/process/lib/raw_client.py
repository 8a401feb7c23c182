"""The frames of wire version 1 as docs/protocol.md describes them, and a client that may send any bytes. It hides no error."""

import collections
import contextlib
import enum
import io
import pathlib
import re
import socket
import struct
import time

from local_broker import wait_until
from wire_version2 import sized, take, take_sized

Op = enum.IntEnum("Op", "CONNECT DECLARE PUB SUB ACK NACK PING ERR OK MSG PULL HEARTBEAT NOTICE CONTROL_ACK CREDIT")
MIB = 1 << 20
FRAME_MAX = 16 * MIB
VALUE_MAX = FRAME_MAX - 1024
RETRY, REJECT = 0, 1
ANSWER_SECONDS = 20

REGISTRY_FILE = pathlib.Path(__file__).resolve().parents[3] / "core/base/errors.def"
REGISTRY = re.findall(r"^MORTAR_ERROR\((\w+), (\w+), (\w+),", REGISTRY_FILE.read_text(), re.MULTILINE)
CODES = {int(number, 16): name for number, name, _ in REGISTRY}
CLOSING_CODES = {name for _, name, effect in REGISTRY if effect == "CLOSES"}

# `code` is OK, the name of an error, or CONNECTION_CLOSED or TIMED_OUT if no answer came.
Answer = collections.namedtuple("Answer", "code op text result", defaults=(None, "", b""))
Message = collections.namedtuple("Message",
                                 "subscription topic partition sequence delivery attempt owner producer producer_seq flags key value")
Member = collections.namedtuple("Member", "subscription member membership_epoch assignment_epoch owners")
Receipt = collections.namedtuple("Receipt", "sequence durability leader_epoch commit_seq flags")


def announced(length, data=b""):
    return struct.pack(">I", length) + data


def frame(op, payload=b""):
    return announced(1 + len(payload), bytes([op]) + payload)


PING = frame(Op.PING)


def connect(version=1, token=b""):
    return frame(Op.CONNECT, struct.pack(">BH", version, 0) + sized(">H", token) + bytes(4))


def declare(topic, partition_count=1, flags=0):
    return frame(Op.DECLARE, sized(">H", topic.encode()) + struct.pack(">HH", partition_count, flags))


def pub(topic, value=b"x", producer=0, seq=0, *, partition=0, flags=0, key=b""):
    return frame(Op.PUB, struct.pack(">HHQQH", topic, partition, producer, seq, flags) + sized(">H", key) + sized(">I", value))


def sub(group, topic, credit_count=0, credit_bytes=0):
    return frame(Op.SUB, sized(">H", group.encode()) + struct.pack(">HHBHIH", topic, 0xFFFF, 0, credit_count, credit_bytes, 0))


def pull(member, max_msgs=1, wait_ms=0, owners=()):
    return frame(Op.PULL, struct.pack(f">HQIIH{len(owners)}QHIHI", *member[:4], len(owners), *owners, max_msgs, 0, wait_ms, 0))


def ack(message):
    return frame(Op.ACK, struct.pack(">HHHQQQH", *message[:5], message.owner, 0))


def nack(message, reason=RETRY):
    return frame(Op.NACK, struct.pack(">HHHQQQBH", *message[:5], message.owner, reason, 0))


def receipt_of(answer):
    return Receipt(*struct.unpack(">QBQQB", answer.result))


def rest(payload, at, length_format):
    """The sized field at this place, which must end the payload."""
    data = payload[at + struct.calcsize(length_format):]
    assert struct.unpack_from(length_format, payload, at) == (len(data),), payload[:100]
    return data


def message_of(payload):
    stream = io.BytesIO(payload)
    return Message(*take(stream, ">HHHQQHQQQH"), take_sized(stream, ">H"), rest(payload, stream.tell(), ">I"))


class RawClient(contextlib.AbstractContextManager):
    def __init__(self, address, connects=True):
        host, port = address.rsplit(":", 1)
        self.socket = socket.create_connection((host, int(port)), timeout=ANSWER_SECONDS)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.is_open, self.received = True, bytearray()
        self.messages, self.notices = [], []  # They were pushed, and the test has not taken them yet.
        if connects:
            assert self.expect(connect()).op == Op.CONNECT

    def __exit__(self, *_):
        self.socket.close()

    def send(self, data, seconds=ANSWER_SECONDS):
        """False if the broker has closed the connection, or has not taken all of it in time."""
        self.socket.settimeout(seconds)
        try:
            self.socket.sendall(data)
        except ConnectionError, TimeoutError:
            return False
        return True

    def receive(self, deadline):
        self.socket.settimeout(max(deadline - time.monotonic(), 0))
        try:
            data = self.socket.recv(64 * 1024)
        except BlockingIOError, TimeoutError:
            return False
        except ConnectionError:
            data = b""
        self.received += data
        self.is_open = bool(data)
        return self.is_open

    def read_frame(self, deadline):
        while len(self.received) < (end := 4 + int.from_bytes(self.received[:4])):
            if not self.receive(deadline):
                return None
        op, payload = Op(self.received[4]), bytes(self.received[5:end])
        del self.received[:end]
        match op:
            case Op.OK:
                return Answer("OK", payload[0], result=rest(payload, 1, ">I"))
            case Op.ERR:
                return Answer(CODES[int.from_bytes(payload[:2])], payload[2], rest(payload, 3, ">H").decode())
            case Op.MSG:
                self.messages.append(message_of(payload))
            case _:
                assert (op, len(payload)) == (Op.NOTICE, 39), (op, payload)
                self.notices.append(payload)
        return op

    def answer(self, seconds=ANSWER_SECONDS):
        deadline = time.monotonic() + seconds
        while read := self.read_frame(deadline):
            if isinstance(read, Answer):
                return read
        return Answer("TIMED_OUT" if self.is_open else "CONNECTION_CLOSED")

    def ask(self, request):
        self.send(request)
        return self.answer()

    def expect_answer(self, code="OK"):
        return checked(self.answer(), code)

    def expect(self, request, code="OK"):
        return checked(self.ask(request), code)

    def repeat_until(self, request, code="OK", seconds=10):
        return checked(wait_until(lambda: (answer := self.ask(request)).code == code and answer, code, seconds), code)

    def expect_closed(self, seconds):
        deadline = time.monotonic() + seconds
        while self.receive(deadline):
            assert time.monotonic() < deadline, "the broker keeps sending"
        assert not self.is_open, f"the connection is still open after {seconds} s"

    def create_topic(self, name, partition_count=1):
        """Returns its id. On a busy disk the broker reports that the outcome is unknown, and asks for the request again."""
        request = declare(name, partition_count)
        answer = wait_until(lambda: (said := self.ask(request)).code != "READ_ONLY_DEGRADED" and said, name, ANSWER_SECONDS)
        return struct.unpack(">HHB", checked(answer, "OK").result)[0]

    def subscribe(self, group, topic, partition_count=1, credit_count=0, credit_bytes=0):
        """Returns once it has confirmed the assignment of each partition."""
        result = self.expect(sub(group, topic, credit_count, credit_bytes)).result
        while len(self.notices) < partition_count:
            assert self.read_frame(time.monotonic() + ANSWER_SECONDS) == Op.NOTICE
        notices, self.notices = self.notices[:partition_count], self.notices[partition_count:]
        for notice in notices:
            self.expect(frame(Op.CONTROL_ACK, notice[:27] + b"\0"))
        return Member(*struct.unpack(">HQII", result), [int.from_bytes(notice[19:27]) for notice in notices])

    def fetch(self, member, max_msgs, wait_ms=1000):
        """The messages of one PULL."""
        self.expect(pull(member, max_msgs, wait_ms))
        assert not self.notices, self.notices
        messages, self.messages = self.messages, []
        return messages

    def settle(self, messages):
        assert self.send(b"".join(map(ack, messages)))
        for _ in messages:
            self.expect_answer()


def checked(answer, code):
    """An error must also have a text that names the fix (contract S6)."""
    assert answer.code == code, f"expected {code}, got {answer}"
    assert code == "OK" or 0 < len(answer.text.encode()) <= 512, answer
    return answer
