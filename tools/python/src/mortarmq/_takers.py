"""Identifies the thread, greenlet or asyncio task that handles a message, so that closing can wait for it."""

import asyncio
import contextlib
import functools
import sys
import threading
from collections.abc import Iterator
from typing import Any

Taker = Any  # a thread, a greenlet, a task or None

_AWAIT_DEPTH_MAX = 4
_WRAPPED_CALLS = ("AsyncConsumer.receive", "_AsyncMessageIterator.__anext__", "AsyncConsumer.close", "AsyncClient.close", "wait_for")


def is_alive(taker: Taker) -> bool:
    if isinstance(taker, threading.Thread):
        return taker.is_alive()
    return taker is not None and not (taker.dead if hasattr(taker, "dead") else taker.done())


def thread_taker() -> Taker:
    """Under gevent and eventlet it is the greenlet, because the Thread that they make up for one does not end with it."""
    greenlet = sys.modules.get("greenlet")
    return greenlet.getcurrent() if greenlet and id(greenlet.getcurrent()) == threading.get_ident() else threading.current_thread()


def task_taker() -> Taker:
    """The current task, or the one that awaits it if it is a mere wrapper.

    gather, wait, shield and task groups run a call of the client in a task of its own. In Python 3.11, wait_for wraps any coroutine.
    """
    task: Any = asyncio.current_task()
    for _ in range(_AWAIT_DEPTH_MAX):
        if task is None or not _is_wrapper(task) or not (outer := _awaiting_task(task, _AWAIT_DEPTH_MAX)):
            break
        task = outer
    return task


def _callbacks(future: Any) -> list[Any]:
    """Before Python 3.14, only its callbacks tell who awaits a future. Without this attribute, a wrapper counts as the taker."""
    return [callback for callback, _ in getattr(future, "_callbacks", None) or ()]


def _is_wrapper(task: Any) -> bool:
    return getattr(task.get_coro(), "__qualname__", "") in _WRAPPED_CALLS or any(
        isinstance(each, functools.partial) and getattr(each.func, "__name__", "") == "_release_waiter" for each in _callbacks(task))


def _futures_of(callback: Any) -> Iterator[Any]:
    parts = [getattr(callback, "__self__", None), *getattr(callback, "args", ())]
    for cell in getattr(callback, "__closure__", None) or ():
        with contextlib.suppress(ValueError):  # an empty cell
            parts.append(cell.cell_contents)
    return filter(asyncio.isfuture, parts)


def _awaiting_task(future: Any, depth: int) -> Any:
    # asyncio.capture_call_graph reads this attribute too, but it follows a cycle of waiting tasks without a bound.
    if hasattr(future, "_asyncio_awaited_by"):
        return next(iter(future._asyncio_awaited_by or ()), None)
    for callback in _callbacks(future):
        for other in _futures_of(callback):
            if isinstance(other, asyncio.Task):
                if other is getattr(callback, "__self__", None):
                    return other
            elif depth and other is not future and (task := _awaiting_task(other, depth - 1)):
                return task
    return None
