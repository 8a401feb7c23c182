"""Identifies the thread, greenlet or asyncio task that handles a message, so that closing can wait for it."""

import asyncio
import sys
import threading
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

    gather, wait, shield and task groups run a call of the client in a task of its own.
    """
    task: Any = asyncio.current_task()
    for _ in range(_AWAIT_DEPTH_MAX):
        # asyncio.capture_call_graph reads this attribute too, but it follows a cycle of waiting tasks without a bound.
        awaiting = getattr(task, "_asyncio_awaited_by", None)
        if not awaiting or getattr(task.get_coro(), "__qualname__", "") not in _WRAPPED_CALLS:
            break
        task = next(iter(awaiting))
    return task
