"""The I/O thread. It alone touches the protocol state; other threads post commands to it and wait on promises.

Callers take no lock that this thread needs, so a KeyboardInterrupt or a signal handler can neither corrupt nor block it.
"""

import _socket
import contextlib
import logging
import math
import os
import random
import selectors
import socket
import sys
import threading
import time
from collections import deque
from collections.abc import Callable
from typing import Any, Protocol

logger = logging.getLogger("mortarmq")
system_random = random.SystemRandom()  # the application may seed the module's generator, and a fork copies it
_SELECT_SECONDS_MAX = 3600.0
_parked: list[threading.Event] = []


class Promise(Protocol):
    """Receives the result of a command, once, on the I/O thread."""

    def set_result(self, result: Any, /) -> None: ...

    def set_exception(self, error: BaseException, /) -> None: ...


def retry_pause(failures: int) -> float:
    """Seconds to wait after so many failures in a row."""
    return system_random.uniform(0.5, 1) * min(0.025 * (1 << min(failures, 6)), 1.0)


def start_thread(name: str, target: Callable[..., None], *arguments: Any) -> threading.Thread | None:
    """None if there can be no new thread, as while the interpreter shuts down."""
    if sys.is_finalizing():
        return None
    thread = threading.Thread(target=target, args=arguments, name=f"mortarmq-{name}", daemon=True)
    try:
        thread.start()
    except RuntimeError:
        return None
    return thread


def park_if_forked(pid: int) -> None:
    """The threads of gevent and eventlet survive a fork. The child's copy of one must not repeat its parent's work."""
    if pid != os.getpid():
        _parked.append(never := threading.Event())
        never.wait()  # the module threading has forgotten this thread, and would fail at its end


class Loop:
    def __init__(self) -> None:
        self._pid = os.getpid()
        self.now = time.monotonic()
        self.is_stopping = self.has_stopped = False
        # Not epoll, whose state a forked child would share.
        self._selector: selectors.BaseSelector = getattr(selectors, "PollSelector", selectors.SelectSelector)()
        self._commands: deque[tuple[Callable[..., None], tuple[Any, ...]]] = deque()
        self._late_commands = threading.RLock()
        self._wake_at = math.inf
        self._is_woken = False
        self._bell, self._button = socket.socketpair()
        self._bell.setblocking(False)
        self._button.setblocking(False)
        self._sockets = {self._bell, self._button}
        self.watch(self._bell, selectors.EVENT_READ, self._on_bell)

    def post(self, command: Callable[..., None], *arguments: Any) -> None:
        """Runs a command on the I/O thread, in order. After that has stopped, runs it here, where it finds everything closed."""
        self._commands.append((command, arguments))
        if self.has_stopped:
            self._run_late_commands()
        elif not self._is_woken:
            try:
                self._is_woken = True
            finally:  # also after a KeyboardInterrupt
                with contextlib.suppress(OSError):
                    self._button.send(b"\0")

    def is_due(self, when: float) -> bool:
        """Whether that time has come. If not, the loop ticks again then."""
        if when <= self.now:
            return True
        self._wake_at = min(self._wake_at, when)
        return False

    def tick_again(self) -> None:
        self._wake_at = 0.0

    def watch(self, connection: socket.socket, events: int, on_ready: Callable[[int], object]) -> None:
        self._sockets.add(connection)
        if connection in self._selector.get_map():
            self._selector.modify(connection, events, on_ready)
        else:
            self._selector.register(connection, events, on_ready)

    def discard(self, connection: socket.socket) -> None:
        self._selector.unregister(connection)
        self._sockets.remove(connection)
        connection.close()

    def release_after_fork(self) -> None:
        """Sends nothing, so the parent is not disturbed."""
        if isinstance(self._bell, _socket.socket):
            self._close_sockets()
            return
        # The event loop of gevent still watches these descriptors, and aborts the process if one of them is closed.
        with contextlib.closing(_socket.socket()) as unconnected:
            for connection in self._sockets:
                os.dup2(unconnected.fileno(), connection.fileno(), inheritable=False)

    def run(self, tick: Callable[[], None]) -> None:
        while True:
            self._is_woken = False
            for _ in range(len(self._commands)):
                command, arguments = self._commands.popleft()
                command(*arguments)
                del command, arguments  # do not keep a message alive while idle
            self._wake_at = math.inf
            tick()
            if self.is_stopping:
                return
            ready = self._selector.select(min(max(self._wake_at - time.monotonic(), 0.0), _SELECT_SECONDS_MAX))
            park_if_forked(self._pid)
            # After a stall, what has arrived is read before any timeout is checked.
            self.now = time.monotonic()
            for key, events in ready:
                if key.fileobj in self._sockets:
                    key.data(events)

    def finish(self) -> None:
        self.has_stopped = True
        self._selector.close()
        self._close_sockets()
        self._run_late_commands()

    def _on_bell(self, _events: int) -> None:
        with contextlib.suppress(BlockingIOError):  # after a fork, eventlet also reports the descriptors of the other process
            self._bell.recv(4096)

    def _close_sockets(self) -> None:
        for connection in list(self._sockets):
            connection.close()

    def _run_late_commands(self) -> None:
        with self._late_commands:
            while self._commands:
                command, arguments = self._commands.popleft()
                command(*arguments)
