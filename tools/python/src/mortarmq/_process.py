"""What happens to the clients of a process when it exits, forks or is interrupted."""

import asyncio
import atexit
import contextlib
import math
import os
import sys
import time
from collections.abc import Iterator

from ._engine import Engine, running_engines
from ._errors import TimedOut
from ._futures import Waiter
from ._loop import logger
from ._member import CloseRequest

_HURRIED_CLOSE_SECONDS = 1.0
_HURRY_SECONDS_MAX = 60.0
_INTERRUPTS = (KeyboardInterrupt, SystemExit, asyncio.CancelledError)

_watched_workers: set[int] = set()
_exiting: set[int] = set()  # process ids whose exit handler has run
_cleanups: set[CloseRequest] = set()  # the closes after an interrupt that are being waited for
_given_up: dict[int, float] = {}  # by process id, the deadline of the latest close that was itself interrupted


def _is_hurried() -> bool:
    return time.monotonic() < _given_up.get(os.getpid(), 0.0)


@contextlib.contextmanager
def waiting_for_close(request: CloseRequest) -> Iterator[float]:
    """Yields the longest wait. After a second Ctrl-C, neither the enclosing `with` blocks nor the exit wait for long."""
    is_cleanup = isinstance(sys.exc_info()[1], _INTERRUPTS)
    if is_cleanup:
        _cleanups.add(request)
    try:
        yield _HURRIED_CLOSE_SECONDS if is_cleanup and _is_hurried() else math.inf
    except BaseException as error:
        if is_cleanup or isinstance(error, KeyboardInterrupt):
            _given_up[os.getpid()] = min(request.deadline, time.monotonic() + _HURRY_SECONDS_MAX)
        raise
    finally:
        _cleanups.discard(request)


def watch_worker_exit() -> None:
    """A multiprocessing worker ends with os._exit, which runs no exit handler."""
    process, util = sys.modules.get("multiprocessing.process"), sys.modules.get("multiprocessing.util")
    if process and util and process.parent_process() and os.getpid() not in _watched_workers:
        _watched_workers.add(os.getpid())
        util.Finalize(None, lambda: _flush(_own_engines()), exitpriority=0)


def _own_engines() -> list[Engine]:
    return [engine for engine in list(running_engines) if engine.pid == os.getpid() and engine.has_thread]


def flush_if_exiting(engine: Engine) -> None:
    """An exit handler that was registered before this module's runs after it, and nothing else would wait for its messages."""
    if engine.pid in _exiting and engine.has_thread:
        _flush([engine])


def _flush(engines: list[Engine]) -> None:
    """Closes nothing, because other threads may go on."""
    start = time.monotonic()
    for engine in engines:
        engine.loop.post(engine.flush, start + engine.close_timeout, waiter := Waiter())
        try:
            waiter.wait()
        except TimedOut as error:
            logger.error("the process is exiting, and may lose messages: %s", error)


def _close_at_exit() -> None:
    try:
        # A second Ctrl-C can end an event loop without resuming the task that is closing.
        _close_all(_HURRIED_CLOSE_SECONDS if _is_hurried() or _cleanups else math.inf)
    except KeyboardInterrupt:
        _close_all(0.0)  # the remaining publishes get their errors
    _exiting.add(os.getpid())


def _close_all(seconds_max: float) -> None:
    closing = [(engine, Waiter()) for engine in _own_engines()]
    for engine, waiter in closing:
        engine.abandon(waiter, seconds_max)
    for engine, waiter in closing:
        deadline = time.monotonic() + min(engine.close_timeout, max(seconds_max, _HURRIED_CLOSE_SECONDS))
        waiter.wait()
        engine.callbacks.join(deadline)


def _forget_after_fork() -> None:
    """The child must not keep its parent's connections open."""
    _cleanups.clear()
    while running_engines:
        running_engines.pop().loop.release_after_fork()


atexit.register(_close_at_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_after_fork)
