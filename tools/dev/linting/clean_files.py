"""Remembers the C++ files in which clang-tidy found nothing, until they or anything that they include change."""
import functools
import hashlib
import re
from collections.abc import Iterable, Mapping
from pathlib import Path

INCLUDE = re.compile(rb'^\s*#\s*include\s*(?:"([^"]+)"|<(mortarmq/[^>]+)>)', re.MULTILINE)
# The build derives these headers.
DERIVED, DERIVED_FROM = "sim/base/kafka_messages/", "core/kafka/protocol/messages/"
DERIVED_WITH = ("sim/base/kafka_messages.sed", "sim/base/kafka_api.h")


class CleanFiles:
    def __init__(self, root: Path, directory: Path, settings: Mapping[str, str]) -> None:
        """`settings` has every file whose findings count, with all else that decides them. Any clone can share the directory."""
        self.root, self.directory = root, directory
        self.read = functools.cache(self.digest_and_includes)
        # Before the check, so that a file that is edited meanwhile does not count as clean.
        self.keys = {name: self.key_of(name, settings) for name in settings}

    def __contains__(self, name: str) -> bool:
        key = self.keys[name]
        return key is not None and (self.directory / key).exists()

    def add(self, names: Iterable[str]) -> None:
        self.directory.mkdir(parents=True, exist_ok=True)
        for key in filter(None, (self.keys[name] for name in names)):
            (self.directory / key).touch()

    def digest_and_includes(self, name: str) -> tuple[str, list[str]]:
        if name.startswith(DERIVED):
            return "", [DERIVED_FROM + name.removeprefix(DERIVED), *DERIVED_WITH]
        text = (self.root / name).read_bytes()
        return hashlib.sha256(text).hexdigest(), [(quoted or installed).decode() for quoted, installed in INCLUDE.findall(text)]

    def inputs_of(self, name: str) -> dict[str, str] | None:
        """The digests of the file and all that it includes. None if an include is not relative to the root."""
        digests: dict[str, str] = {}
        pending = [name]
        while pending:
            if (current := pending.pop()) in digests:
                continue
            try:
                digests[current], includes = self.read(current)
            except FileNotFoundError:
                return None
            pending += includes
        return digests

    def key_of(self, name: str, settings: Mapping[str, str]) -> str | None:
        if (digests := self.inputs_of(name)) is None:
            return None
        inputs = {path: (digest, path in settings) for path, digest in digests.items()}
        return hashlib.sha256(repr((settings[name].replace(str(self.root), ""), inputs)).encode()).hexdigest()
