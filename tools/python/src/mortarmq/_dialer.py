"""Opens a TCP connection without blocking the I/O thread, trying each address of a host name in turn."""

from __future__ import annotations

import errno
import os
import selectors
import socket
from typing import Any, Callable

from ._loop import Loop, start_thread
from ._route import split_address

CONNECT_SECONDS = 3.0
_RESOLVE_SECONDS = 15.0


class Dialer:
    """Calls on_connected(socket) or on_failed(reason, was_silent) once, unless it is cancelled first."""

    def __init__(self, loop: Loop, on_connected: Callable[[socket.socket], None], on_failed: Callable[[str, bool], None]) -> None:
        self._loop, self._on_connected, self._on_failed = loop, on_connected, on_failed
        self._candidates: list[Any] = []
        self._socket: socket.socket | None = None
        self._deadline = loop.now + _RESOLVE_SECONDS
        self._is_cancelled = False

    def start(self, address: str) -> None:
        host, port = split_address(address)
        try:
            self._candidates = socket.getaddrinfo(host, port, type=socket.SOCK_STREAM, flags=socket.AI_NUMERICHOST)
        except (OSError, UnicodeError):
            if not start_thread("resolver", self._resolve, host, port):
                self._resolve(host, port)
        else:
            self._try_next("no address")

    def tick(self) -> None:
        if self._loop.is_due(self._deadline):
            self._try_next("connecting timed out" if self._socket else "resolving the name timed out", was_silent=True)
            self._loop.tick_again()

    def cancel(self) -> None:
        self._is_cancelled = True
        self._close()

    def _resolve(self, host: str, port: int) -> None:
        try:
            self._loop.post(self._on_resolved, socket.getaddrinfo(host, port, type=socket.SOCK_STREAM), "no address")
        except (OSError, UnicodeError) as error:
            self._loop.post(self._on_resolved, [], f"cannot resolve the name ({error})")

    def _on_resolved(self, candidates: list[Any], reason: str) -> None:
        if not self._is_cancelled:
            self._candidates = candidates
            self._try_next(reason)

    def _try_next(self, reason: str, was_silent: bool = False) -> None:
        self._close()
        while self._candidates:
            family, kind, protocol, _, address = self._candidates.pop(0)
            try:
                self._socket = socket.socket(family, kind, protocol)
                self._loop.watch(self._socket, selectors.EVENT_WRITE, self._on_writable)
                self._socket.setblocking(False)
                self._socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                code = self._socket.connect_ex(address)
            except OSError as error:
                code = error.errno or errno.EIO
            if code in (0, errno.EINPROGRESS, errno.EWOULDBLOCK):
                self._deadline = self._loop.now + CONNECT_SECONDS
                return
            self._close()
            reason = os.strerror(code)
        self._is_cancelled = True
        self._on_failed(reason, was_silent)

    def _on_writable(self, _events: int) -> None:
        assert self._socket
        if code := self._socket.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR):
            self._try_next(os.strerror(code))
        else:
            connection, self._socket = self._socket, None
            self._on_connected(connection)

    def _close(self) -> None:
        if self._socket:
            self._loop.discard(self._socket)
            self._socket = None
