"""Opens a TCP or TLS connection without blocking the I/O thread, trying each address of a host name in turn."""

import errno
import os
import selectors
import socket
from collections.abc import Callable
from typing import Any

from ._loop import Loop, start_thread
from ._route import split_address
from ._stream import Stream, TlsSettings, TlsStream, tls_rejection

CONNECT_SECONDS = 3.0
_RESOLVE_SECONDS = 15.0
_HANDSHAKE_SECONDS = 5.0


class Dialer:
    """Calls on_connected(stream), on_failed(reason, was_silent) or, for TLS, on_rejected(reason) once, unless it is cancelled first."""

    def __init__(self, loop: Loop, tls: TlsSettings | None, on_connected: Callable[[Stream], None], on_failed: Callable[[str, bool], None],
                 on_rejected: Callable[[str], None]) -> None:
        self._loop, self._tls, self._on_connected, self._on_failed, self._on_rejected = loop, tls, on_connected, on_failed, on_rejected
        self._host = ""
        self._handshake: TlsStream | None = None
        self._candidates: list[Any] = []
        self._socket: socket.socket | None = None
        self._deadline = loop.now + _RESOLVE_SECONDS
        self._is_cancelled = False

    def start(self, address: str) -> None:
        host, port = split_address(address)
        self._host = host
        try:
            self._candidates = socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM, 0, socket.AI_NUMERICHOST)  # eventlet has other keywords
        except (OSError, UnicodeError):
            if not start_thread("resolver", self._resolve, host, port):
                self._resolve(host, port)
        else:
            self._try_next("no address")

    def tick(self) -> None:
        if self._loop.is_due(self._deadline):
            step = "the TLS handshake" if self._handshake else "connecting" if self._socket else "resolving the name"
            self._try_next(f"{step} timed out", was_silent=True)
            self._loop.tick_again()

    def cancel(self) -> None:
        self._is_cancelled = True
        self._close()

    def _resolve(self, host: str, port: int) -> None:
        try:
            self._loop.post(self._on_resolved, socket.getaddrinfo(host, port, 0, socket.SOCK_STREAM), "no address")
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
        elif self._tls:
            self._deadline = self._loop.now + _HANDSHAKE_SECONDS
            self._shake_hands(0)
        else:
            self._finish(Stream(self._socket))

    def _shake_hands(self, _events: int) -> None:
        assert self._socket and self._tls
        try:
            stream = self._handshake = self._handshake or TlsStream(self._socket, self._tls.context, self._host)
            is_complete = stream.shake_hands()
        except (OSError, ValueError) as error:
            if reason := tls_rejection(error):
                self.cancel()
                self._on_rejected(reason)
            else:
                self._try_next(f"the TLS handshake was interrupted: {error}")
            return
        if is_complete:
            self._finish(stream)
        else:
            self._loop.watch(self._socket, selectors.EVENT_READ | (selectors.EVENT_WRITE if stream.backlog else 0), self._shake_hands)

    def _finish(self, stream: Stream) -> None:
        self._socket = None
        self._on_connected(stream)

    def _close(self) -> None:
        self._handshake = None
        if self._socket:
            self._loop.discard(self._socket)
            self._socket = None
