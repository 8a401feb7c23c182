"""Names what is wrong with a file of certificate authorities, for which OpenSSL has only "no certificate or crl found"."""

import contextlib
import pathlib

from ._token import is_wide_text

_DIAGNOSED_BYTES = 1 << 20


def ca_file_fault(path: str) -> str:
    data = b""
    with contextlib.suppress(OSError), pathlib.Path(path).open("rb") as file:
        data = file.read(_DIAGNOSED_BYTES)
    if not data.strip():
        return "the file is empty"
    if is_wide_text(data):
        return "the text is UTF-16; save it as UTF-8"
    if data.startswith((b"\x30\x81", b"\x30\x82")):
        return "the file is binary (DER or PKCS #12); convert a DER certificate with `openssl x509 -inform der`"
    if b"CERTIFICATE-----" not in data:
        return "the file holds a private key and no certificate" if b"PRIVATE KEY-----" in data else "it has no BEGIN CERTIFICATE line"
    if b"\r" in data and b"\n" not in data.rstrip():
        return "its lines end in CR alone; save it with LF or CRLF line ends"
    return "a certificate is incomplete or altered; its BEGIN and END lines must stand alone, without indentation"
