"""Promises for threads: a light one for blocking calls, and the future of a pipelined publish."""

import functools
import math
import os
import queue
import threading
import time
from collections.abc import Callable
from typing import Any

from ._arguments import check_seconds
from ._errors import CODES, MortarError, TimedOut
from ._loop import logger, park_if_forked, start_thread
from ._types import Receipt


class Waiter:
    """A promise for one waiting thread. Resolving it never blocks, even if a signal handler has interrupted that thread."""

    __slots__ = ("_error", "_pending", "_result")

    def __init__(self) -> None:
        self._pending = threading.Lock()
        self._pending.acquire()
        self._result: Any = None
        self._error: BaseException | None = None

    def set_result(self, result: Any) -> None:
        self._result = result
        self._pending.release()

    def set_exception(self, error: BaseException) -> None:
        self._error = error
        self._pending.release()

    def wait(self, timeout: float = math.inf) -> Any:
        """Returns None after the timeout."""
        self._pending.acquire(timeout=timeout if timeout < threading.TIMEOUT_MAX else -1)
        error, self._error = self._error, None
        if error is None:
            return self._result
        try:
            raise error
        finally:
            del error  # a cycle through the traceback would keep the client alive


class CallbackThread:
    """Runs the application's callbacks in order, so that a slow one cannot stop heartbeats. It starts with the first of them."""

    def __init__(self) -> None:
        self._queue: queue.Queue[Callable[[], object] | None] = queue.Queue()  # a SimpleQueue would block eventlet
        self._thread: threading.Thread | None = None
        self._pid = os.getpid()

    def submit(self, callback: Callable[[], object]) -> None:
        """Only the I/O thread calls this."""
        self._thread = self._thread or start_thread("callbacks", self._run)
        if self._thread:
            self._queue.put(callback)
        else:
            self._call(callback)

    def stop(self) -> None:
        self._queue.put(None)

    def join(self, deadline: float) -> None:
        if self._thread and self._thread.ident != threading.get_ident():
            self._thread.join(min(max(deadline - time.monotonic(), 0.0), threading.TIMEOUT_MAX))

    def _run(self) -> None:
        while callback := self._queue.get():
            park_if_forked(self._pid)
            self._call(callback)
            del callback  # it may refer to the client, which must be collectable

    @staticmethod
    def _call(callback: Callable[[], object]) -> None:
        try:
            callback()
        except Exception:
            logger.exception("a publish callback failed")


class Failure:
    """Logs its error if it is collected before the application has looked at it."""

    def __init__(self, error: MortarError) -> None:
        self.error, self.is_observed = error, False

    def __del__(self) -> None:
        if not self.is_observed:
            logger.error("a publish failed, and its future was never checked: %s", self.error)


class PublishFuture:
    """The result of Client.publish_async. It takes no lock, which makes it much cheaper than concurrent.futures.Future."""

    __slots__ = ("_callback_thread", "_listeners", "_outcome")

    def __init__(self, callback_thread: CallbackThread) -> None:
        self._callback_thread = callback_thread
        self._outcome: Receipt | Failure | None = None
        self._listeners: list[Callable[[], object]] = []  # whoever removes a listener calls it

    def done(self) -> bool:
        return self._outcome is not None

    def result(self, timeout: float | None = None) -> Receipt:
        """Waits for the receipt, or raises the publish's error. After `timeout` it raises TimedOut, and the publish goes on."""
        if error := self.exception(timeout):
            raise error
        assert isinstance(self._outcome, Receipt)
        return self._outcome

    def exception(self, timeout: float | None = None) -> MortarError | None:
        """Like result(), but returns the publish's error or None."""
        if self._outcome is None:
            seconds, waiter = check_seconds("timeout", timeout), Waiter()
            wake = functools.partial(waiter.set_result, None)
            if self._listen(wake):
                waiter.wait(seconds)
                self._remove(wake)
        if self._outcome is None:
            raise TimedOut(CODES["TIMED_OUT"], "the publish has no result yet")
        if isinstance(self._outcome, Receipt):
            return None
        self._outcome.is_observed = True
        return self._outcome.error

    def add_done_callback(self, callback: Callable[[PublishFuture], object]) -> None:
        """Calls callback(future) on the client's callback thread, or here if the future is done."""
        if not self._listen(functools.partial(self._callback_thread.submit, functools.partial(callback, self))):
            callback(self)

    def set_result(self, result: Receipt | Failure) -> None:
        """For the client's own use."""
        self._outcome = result
        while self._listeners:
            try:
                listener = self._listeners.pop(0)
            except IndexError:
                return
            listener()

    def set_exception(self, error: BaseException) -> None:
        """For the client's own use."""
        assert isinstance(error, MortarError)
        self.set_result(Failure(error))

    def _listen(self, listener: Callable[[], object]) -> bool:
        """False if the future is done and will not call the listener."""
        self._listeners.append(listener)
        return self._outcome is None or not self._remove(listener)

    def _remove(self, listener: Callable[[], object]) -> bool:
        try:
            self._listeners.remove(listener)
        except ValueError:
            return False
        return True
