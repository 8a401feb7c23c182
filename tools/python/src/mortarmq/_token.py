"""The client's token, which may be given as the contents of a token file. The rules are those of core/base/token_file.cc."""

import re

from ._errors import refusal
from ._wire import TOKEN_BYTES_MAX

TOKEN_FILE_BYTES_MAX = 65536
_BLANKS = rb"(?:[ \t\v\f]|\xc2\xa0|\xe2\x80[\x8b\xaf]|\xef\xbb\xbf)+"
_OUTER_BLANKS = re.compile(b"^" + _BLANKS + b"|" + _BLANKS + b"$")
_DIGEST_LINE = re.compile(rb"digest[ \t]+[0-9a-fA-F]{64}")
_WIDE_TEXT = re.compile(rb"\xff\xfe|\xfe\xff|\0\0\xfe\xff|(?:[ -~]\0){2}|(?:\0[ -~]){2}")


def is_wide_text(data: bytes) -> bool:
    return _WIDE_TEXT.match(data) is not None


def _parse_token_file(data: bytes) -> bytes:
    if is_wide_text(data):
        raise ValueError("the text is UTF-16; save it as UTF-8")
    lines = [line for line in (_OUTER_BLANKS.sub(b"", each) for each in data.splitlines()) if line]
    if not lines:
        raise ValueError("the file is empty")
    if len(lines) > 1:  # a token may itself begin with #
        lines = [line for line in lines if not line.startswith(b"#")]
    tokens = [line for line in lines if not _DIGEST_LINE.fullmatch(line)]
    if len(tokens) > 1:
        raise ValueError("the file must hold one token, but has more lines")
    if not tokens:
        raise ValueError("the file holds a digest, which is for the broker" if lines else "the file holds only comments")
    is_labelled = tokens[0].startswith((b"token ", b"token\t") if len(lines) > 1 else b"token  ")
    return _OUTER_BLANKS.sub(b"", tokens[0][len(b"token"):]) if is_labelled else tokens[0]


class Token:
    """`forms` are tried in turn. A token may really contain what looks like the layout of a file, so the last is the one given."""

    def __init__(self, given: bytes) -> None:
        self.given, self.advice = given, ""
        forms = [given]
        try:
            forms[:0] = [_parse_token_file(given), given.rstrip(b"\r\n")] if given else []
        except ValueError as error:
            self.advice = f" (if it comes from a file: {error})"
        self.forms = [form for form in dict.fromkeys(forms) if len(form) <= TOKEN_BYTES_MAX]
        if not self.forms:
            raise refusal("MALFORMED_PAYLOAD", f"the token has {len(given)} bytes, and the limit is {TOKEN_BYTES_MAX}")

    def prefer(self, form: bytes) -> None:
        """A node has accepted this form."""
        self.forms = sorted(self.forms, key=lambda each: each != form)
