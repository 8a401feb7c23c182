"""The bytes of a connected, non-blocking socket, with or without TLS."""

import contextlib
import os
import socket
import sys
from typing import Any

from ._ca_file import ca_file_fault

with contextlib.suppress(ImportError):  # a Python without OpenSSL can still use plain text
    import ssl

if sys.platform == "linux":
    import fcntl
    import termios

CHUNK_BYTES = 256 << 10
_RECORD_BYTES = 16 << 10
_NOT_TLS = ("WRONG_VERSION_NUMBER", "PACKET_LENGTH_TOO_LONG", "RECORD_LAYER_FAILURE", "UNKNOWN_PROTOCOL")


class Stream:
    """send and receive raise OSError if the connection has failed."""

    def __init__(self, connection: socket.socket) -> None:
        self.socket = connection
        self.backlog = bytearray()  # what send has accepted and the kernel has not

    @property
    def undelivered_bytes(self) -> int:
        """What send has accepted and the peer has not, as far as that is known."""
        if sys.platform == "linux":
            with contextlib.suppress(OSError):
                return len(self.backlog) + int.from_bytes(fcntl.ioctl(self.socket, termios.TIOCOUTQ, bytes(4)), sys.byteorder)
        return len(self.backlog)

    def send(self, data: bytearray) -> int:
        """Returns how many bytes it accepted."""
        try:
            return self.socket.send(data)
        except BlockingIOError:
            return 0

    def receive(self) -> bytes | None:
        """None at the end of the stream. Empty if bytes have arrived that cannot be used yet, and BlockingIOError if none have."""
        return self.socket.recv(CHUNK_BYTES) or None


class TlsStream(Stream):
    """TLS runs in memory, so that a partly received record counts as movement, and closing the socket after a fork sends nothing."""

    def __init__(self, connection: socket.socket, context: ssl.SSLContext, host: str) -> None:
        super().__init__(connection)
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._session = context.wrap_bio(self._incoming, self._outgoing, server_hostname=host)

    def shake_hands(self) -> bool:
        """Returns whether the handshake is complete. Otherwise, call it again when the socket is ready."""
        with contextlib.suppress(BlockingIOError):
            if not self._fill():
                raise ConnectionResetError("the other side closed the connection")
        try:
            self._session.do_handshake()
        except ssl.SSLWantReadError:
            self._flush()
            return False
        except ssl.SSLError:
            with contextlib.suppress(OSError):
                self._flush()  # the alert tells the broker's log why
            raise
        return True  # the last flight leaves with the first request

    def send(self, data: bytearray) -> int:
        self._flush()
        count = 0
        if not self.backlog:
            while count < min(len(data), CHUNK_BYTES):
                count += self._session.write(data[count:CHUNK_BYTES])
            self._flush()
        return count

    def receive(self) -> bytes | None:
        if not self._fill():
            return None
        # Everything is decrypted now, because the socket will not become readable for what is left in here.
        parts = []
        with contextlib.suppress(ssl.SSLWantReadError, ssl.SSLZeroReturnError):
            while part := self._session.read(_RECORD_BYTES):
                parts.append(part)
        return b"".join(parts)

    def _fill(self) -> int:
        return self._incoming.write(self.socket.recv(CHUNK_BYTES))

    def _flush(self) -> None:
        self.backlog += self._outgoing.read()
        if self.backlog:
            del self.backlog[:super().send(self.backlog)]


def tls_rejection(error: Exception) -> str | None:
    """Why a handshake failed, or None if only the connection did."""
    if isinstance(error, ssl.SSLCertVerificationError):
        return f"the TLS certificate is not accepted: {error.verify_message}"
    if isinstance(error, ssl.SSLError) and getattr(error, "reason", None) in _NOT_TLS:
        return "the server does not use TLS on this port"
    return f"the TLS handshake failed: {error}" if isinstance(error, (ssl.SSLError, ValueError)) else None


class TlsSettings:
    """Copies share the context. A pickle loads the authorities again, which is impossible with the application's own context."""

    def __init__(self, tls: bool | ssl.SSLContext | None, ca_file: str | os.PathLike[str] | None) -> None:
        if "ssl" not in globals():
            raise ValueError("TLS needs the module ssl, which this Python lacks")
        if not isinstance(tls, bool | ssl.SSLContext | None):
            raise TypeError(f"tls must be True, False or an ssl.SSLContext, not {type(tls).__name__}; a path belongs in ca_file")
        if ca_file is not None and tls not in (None, True):
            raise ValueError("ca_file cannot be combined with tls=False or with an ssl.SSLContext")
        path = None if ca_file is None else os.path.abspath(ca_file)
        self._arguments = tls, path
        if isinstance(tls, ssl.SSLContext):
            self.context = tls
            return
        try:
            self.context = ssl.create_default_context(cafile=path)
        except OSError as error:
            cause = ca_file_fault(path) if path and isinstance(error, ssl.SSLError) else error.strerror
            raise ValueError(f"cannot read PEM certificates from the ca_file {path!r}: {cause}") from error
        self.context.minimum_version = ssl.TLSVersion.TLSv1_2

    def __reduce__(self) -> tuple[Any, ...]:
        return TlsSettings, self._arguments

    def __deepcopy__(self, _memo: object) -> TlsSettings:
        return self
