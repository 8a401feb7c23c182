"""The messages that a producer holds, and the limit on them.

A message over the limit is queued like any other, so order is kept, but its caller waits until it fits or has its result. The memory
of such a message is the caller's own, so it is withdrawn if the caller stops waiting.
"""

import threading
from collections import OrderedDict

from ._errors import MortarError
from ._loop import Promise
from ._types import Receipt
from ._wire import Extras


class Ignored:
    """A promise that nobody waits for."""

    def set_result(self, _result: object) -> None:
        pass

    def set_exception(self, _error: BaseException) -> None:
        pass


class Entry:
    """One published message. A deadline of None allows one attempt, however long it takes."""

    __slots__ = (
        "cause", "deadline", "extras", "is_in_doubt", "is_in_flight", "key", "number", "partition", "promise", "room", "seq", "size",
        "topic", "value",
    )

    def __init__(self, topic: str, key: bytes, value: bytes, extras: Extras | None, deadline: float | None, promise: Promise) -> None:
        self.topic, self.key, self.value, self.extras, self.deadline = topic, key, value, extras, deadline
        self.size = len(key) + len(value) + (len(extras.headers) if extras else 0)
        self.promise: Promise | None = promise  # None once the application has its result
        self.room: Promise | None = None  # set while the caller waits for room
        self.number = 0  # orders the calls
        self.partition = 0  # once its topic is looked up
        self.seq = 0  # its producer_seq, from the first attempt on
        self.is_in_flight = False
        self.is_in_doubt = False  # an attempt may have stored it
        self.cause: MortarError | None = None  # why its latest attempt failed


class Buffer:
    def __init__(self, count_max: int, bytes_max: int) -> None:
        self.count_max, self.bytes_max = count_max, bytes_max
        self.unreported: dict[Entry, None] = {}
        # Callers write only the first pair of counters and the I/O thread only the others, so the two share no lock.
        self._callers = threading.RLock()
        self._posted_count = self._posted_bytes = 0
        self._released_count = self._released_bytes = 0
        self._added_count = self._added_bytes = 0
        self._waiting: OrderedDict[Entry, None] = OrderedDict()
        self._waiting_bytes = 0

    def reserve(self, size: int) -> bool:
        """Called by the application's threads before they post an entry. False if it may not fit."""
        with self._callers:
            self._posted_count += 1
            self._posted_bytes += size
            return (self._posted_count - self._released_count <= self.count_max
                    and self._posted_bytes - self._released_bytes <= self.bytes_max)

    def add(self, entry: Entry) -> None:
        self._added_count = entry.number = self._added_count + 1
        self._added_bytes += entry.size
        self.unreported[entry] = None
        if entry.room:
            self._waiting[entry] = None
            self._waiting_bytes += entry.size

    def report(self, entry: Entry, result: Receipt | MortarError) -> None:
        """Gives the application the entry's result, unless it has one."""
        promise, entry.promise = entry.promise, None
        if promise is None:
            return
        del self.unreported[entry]
        if isinstance(result, MortarError):
            promise.set_exception(result)
        else:
            promise.set_result(result)
        if entry.room:
            self.admit(entry)

    def release(self, entry: Entry, result: Receipt | MortarError) -> None:
        """The entry will not be sent again."""
        entry.key, entry.value, entry.extras = b"", b"", None
        self._released_count += 1
        self._released_bytes += entry.size
        self.report(entry, result)

    def admit_waiting(self) -> None:
        while self._waiting:
            entry = next(iter(self._waiting))
            count = self._added_count - self._released_count - len(self._waiting)
            size = self._added_bytes - self._released_bytes - self._waiting_bytes
            if count and (count >= self.count_max or size + entry.size > self.bytes_max):
                return
            self.admit(entry)

    def admit(self, entry: Entry) -> None:
        room, entry.room = entry.room, None
        assert room
        del self._waiting[entry]
        self._waiting_bytes -= entry.size
        room.set_result(None)
