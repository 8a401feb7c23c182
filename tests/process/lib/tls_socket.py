"""A TLS socket whose failure does not spread to the other sockets of its thread."""

import contextlib
import ssl
from collections.abc import Iterator
from typing import Any


@contextlib.contextmanager
def clearing_errors() -> Iterator[None]:
    try:
        yield
    except ConnectionError:
        # The module ssl empties the queue only when it raises an SSLError.
        with contextlib.suppress(ssl.SSLError):
            ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).set_ciphers("none")
        raise


class TlsSocket(ssl.SSLSocket):
    """Python 3.15.1 leaves a broken pipe in OpenSSL's error queue, and reports it again for the next socket that has to wait."""

    def do_handshake(self, *arguments: Any) -> None:
        with clearing_errors():
            super().do_handshake(*arguments)

    def read(self, *arguments: Any) -> bytes:
        with clearing_errors():
            return super().read(*arguments)

    def send(self, *arguments: Any) -> int:
        with clearing_errors():
            return super().send(*arguments)
