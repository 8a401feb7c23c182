"""The envelope that is the value of a dead letter (docs/file-formats.md)."""

import struct
from typing import Literal, NamedTuple

_ENVELOPE_HEAD = struct.Struct(">4sBB")
_HOP_BY_VERSION = {1: struct.Struct(">HHQHIQQB"), 2: struct.Struct(">IHQHIQQB")}


class Death(NamedTuple):
    """One dead-lettering: where the message was stored, and how it failed in that group. The times are Unix milliseconds."""

    topic_id: int
    partition: int
    sequence: int
    group_id: int
    failures: int
    first_failure_ms: int
    last_failure_ms: int
    reason: Literal["failed", "rejected"]


class DeadLetter(NamedTuple):
    """The value that was published, and its deaths from the oldest on."""

    value: bytes
    deaths: tuple[Death, ...]

    @property
    def text(self) -> str:
        """The value decoded as UTF-8."""
        return self.value.decode()


def decode_dead_letter(envelope: bytes) -> DeadLetter:
    if len(envelope) < _ENVELOPE_HEAD.size or not envelope.startswith(b"MMDL"):
        raise ValueError("this message is not a dead letter: those are in the topic NAME.dlq")
    _, version, count = _ENVELOPE_HEAD.unpack_from(envelope)
    layout = _HOP_BY_VERSION.get(version)
    if layout is None:
        raise ValueError(f"this dead letter has version {version}, and the client knows only versions 1 and 2")
    end = _ENVELOPE_HEAD.size + count * layout.size
    hops = list(layout.iter_unpack(envelope[_ENVELOPE_HEAD.size:end])) if end <= len(envelope) else []
    if not hops or any(hop[-1] > 1 for hop in hops):
        raise ValueError("this dead letter's envelope is malformed")
    return DeadLetter(envelope[end:], tuple(Death._make((*hop[:-1], "rejected" if hop[-1] else "failed")) for hop in hops))
