"""What happens to the clients of a process when it exits or forks."""

from __future__ import annotations

import atexit
import os
import sys
import time

from ._engine import Engine, running_engines
from ._errors import TimedOut
from ._futures import Waiter
from ._loop import logger

_watched_workers: set[int] = set()


def watch_worker_exit() -> None:
    """A multiprocessing worker ends with os._exit, which runs no exit handler."""
    process, util = sys.modules.get("multiprocessing.process"), sys.modules.get("multiprocessing.util")
    if process and util and process.parent_process() and os.getpid() not in _watched_workers:
        _watched_workers.add(os.getpid())
        util.Finalize(None, _flush_at_worker_exit, exitpriority=0)


def _own_engines() -> list[Engine]:
    return [engine for engine in list(running_engines) if engine.pid == os.getpid() and engine.has_thread]


def _flush_at_worker_exit() -> None:
    """Closes nothing, because the worker's other threads may go on."""
    start = time.monotonic()
    for engine in _own_engines():
        engine.loop.post(engine.flush, start + engine.close_timeout, waiter := Waiter())
        try:
            waiter.wait()
        except TimedOut as error:
            logger.error("the worker process is exiting, and may lose messages: %s", error)


def _close_at_exit() -> None:
    closing = [(engine, Waiter()) for engine in _own_engines()]
    for engine, waiter in closing:
        engine.abandon(waiter)
    for engine, waiter in closing:
        deadline = time.monotonic() + engine.close_timeout
        waiter.wait()
        engine.callbacks.join(deadline)


def _forget_after_fork() -> None:
    """The child must not keep its parent's connections open."""
    while running_engines:
        running_engines.pop().loop.close_sockets()


atexit.register(_close_at_exit)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_forget_after_fork)
