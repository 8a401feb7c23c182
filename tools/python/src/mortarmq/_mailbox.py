"""Promises for asyncio, which carry results from the I/O thread to an event loop."""

import asyncio
import contextlib
from collections import deque
from typing import Any

from ._errors import MortarError
from ._futures import Failure


class Mailbox:
    """Wakes the event loop once for all results that arrive together."""

    def __init__(self, event_loop: asyncio.AbstractEventLoop) -> None:
        self.event_loop = event_loop
        self._results: deque[tuple[asyncio.Future[Any], Any, BaseException | Failure | None]] = deque()
        self._is_scheduled = False

    def put(self, future: asyncio.Future[Any], result: Any, failure: BaseException | Failure | None) -> None:
        if self.event_loop.is_closed():
            return
        self._results.append((future, result, failure))
        if not self._is_scheduled:
            self._is_scheduled = True
            with contextlib.suppress(RuntimeError):  # the event loop has just been closed
                self.event_loop.call_soon_threadsafe(self._deliver)

    def _deliver(self) -> None:
        self._is_scheduled = False
        for _ in range(len(self._results)):
            future, result, failure = self._results.popleft()
            if future.done():
                continue
            if failure is None:
                future.set_result(result)
            elif isinstance(failure, Failure):
                failure.is_observed = True  # asyncio logs an exception that is never retrieved
                future.set_exception(failure.error)
            else:
                future.set_exception(failure)


class AsyncPromise:
    """With `is_publish`, an error is logged if the future is cancelled or its event loop has ended."""

    __slots__ = ("_is_publish", "_mailbox", "future")

    def __init__(self, mailbox: Mailbox, is_publish: bool) -> None:
        self._mailbox, self._is_publish, self.future = mailbox, is_publish, mailbox.event_loop.create_future()

    def set_result(self, result: Any) -> None:
        self._mailbox.put(self.future, result, None)

    def set_exception(self, error: BaseException) -> None:
        self._mailbox.put(self.future, None, Failure(error) if self._is_publish and isinstance(error, MortarError) else error)
