"""The files of tests/mutants: reading them, finding their text in the sources, and writing one from an edit."""
import dataclasses
import difflib
import functools
import itertools
import pathlib
import re

ROOT = next(path for path in pathlib.Path(__file__).resolve().parents if (path / "CMakePresets.json").is_file())
PRODUCT = ("core",)
HARNESS = ("io-sim", "nemesis", "sim")
CATCHER = re.compile(r"sweep \d+\.\.\d+( .*)?|replay seeds/\S+|crashpoints( .*)?|unit \S+")
TOKEN = re.compile(r"""//[^\n]*|("(?:\\.|[^"\\\n])*"|\d[\w']*|'(?:\\.|[^'\\\n])+'|\w+|\S)""")
PRECOMPILED = ("core/broker.h", "io-sim/world.h")
ANCHOR_TOKENS_MIN = 8  # a shorter text that is unique today is soon written again elsewhere


class Broken(Exception):
    """The mutant or its catcher proves nothing."""


def tokens(text: str) -> list[str]:
    return [token for token in TOKEN.findall(text) if token]


def joined(words: list[str]) -> str:
    return "\n" + "\n".join(words) + "\n"


class Sources:
    """The C++ files of some directories, searched without regard to white space and comments."""

    def __init__(self, texts: dict[str, str]) -> None:
        self.texts = texts
        self.indexes = {path: joined(tokens(text)) for path, text in texts.items()}

    def find(self, words: list[str]) -> list[tuple[str, int]]:
        """Each occurrence, as a path and the number of its first token."""
        wanted, found = joined(words), []
        for path, index in self.indexes.items():
            at = index.find(wanted)
            while at >= 0:
                found.append((path, index.count("\n", 0, at)))
                at = index.find(wanted, at + 1)
        return found


@functools.cache
def read_sources(root: pathlib.Path, directories: tuple[str, ...]) -> Sources:
    paths = sorted(path for name in directories for path in (root / name).rglob("*") if path.suffix in (".cc", ".h"))
    return Sources({str(path.relative_to(root)): path.read_text() for path in paths})


@functools.cache
def precompiled_headers(root: pathlib.Path) -> set[str]:
    """Those in PRECOMPILED, and all that they include."""
    found, pending = set(), list(PRECOMPILED)
    while pending:
        if (path := pending.pop()) not in found and (root / path).is_file():
            found.add(path)
            pending += re.findall(r'^#include "(.+)"', (root / path).read_text(), re.MULTILINE)
    return found


def directories_of(name: str) -> tuple[str, ...]:
    return HARNESS if name.startswith("harness-") else PRODUCT


@dataclasses.dataclass
class Edit:
    before: str
    removed: str
    added: str
    after: str

    @staticmethod
    def parse(paragraph: str) -> Edit:
        parts = re.fullmatch(r"((?: .*\n)*)((?:-.*\n)*)((?:\+.*\n)*)((?: .*\n)*)", paragraph + "\n")
        if not parts or not (parts[2] or parts[3]):
            raise Broken("an edit is context lines (' '), removed lines ('-'), added lines ('+') and context lines, in this order; "
                         "a blank line separates edits")
        edit = Edit(*(re.sub(r"(?m)^.", "", part) for part in parts.groups()))
        if not edit.anchor():
            raise Broken("an edit that only adds needs a context line")
        if tokens(edit.removed) == tokens(edit.added):
            raise Broken("an edit changes nothing")
        return edit

    def anchor(self) -> list[str]:
        return tokens(self.before + self.removed + self.after)

    def locate(self, sources: Sources) -> tuple[str, int, int]:
        """The file, and the range of characters to replace."""
        found = sources.find(self.anchor())
        if len(found) != 1:
            where = f"occurs {len(found)} times ({', '.join(sorted({path for path, _ in found}))})" if found else "is not in the sources"
            raise Broken(f"this text {where}: {' '.join((self.before + self.removed + self.after).split())}")
        path, first = found[0]
        spans = [match.span() for match in TOKEN.finditer(sources.texts[path]) if match[1]]
        first += len(tokens(self.before))
        if count := len(tokens(self.removed)):
            return path, spans[first][0], spans[first + count - 1][1]
        at = spans[first - 1][1] if tokens(self.before) else spans[first][0]
        return path, at, at

    def __str__(self) -> str:
        lines = [(mark, line) for mark, text in zip(" -+ ", dataclasses.astuple(self), strict=True)
                 for line in text.splitlines() if tokens(line)]
        indent = min(len(line) - len(line.lstrip()) for _, line in lines)
        return "".join(f"{mark}{line[indent:]}\n" for mark, line in lines)


@dataclasses.dataclass(frozen=True, order=True)
class Replacement:
    path: str
    start: int  # in characters
    end: int
    text: str


@functools.cache
def replays_by_mutant(root: pathlib.Path) -> dict[str, list[str]]:
    """A regression's file names the mutants that bring its bug back."""
    found: dict[str, list[str]] = {}
    for path in sorted(root.glob("seeds/*.seed")):
        for name in re.findall(r"^mutant (\S+)", path.read_text(), re.MULTILINE):
            found.setdefault(name, []).append(f"replay {path.relative_to(root)}")
    return found


class Mutant:
    def __init__(self, path: pathlib.Path) -> None:
        self.name, self.root = path.stem, path.parents[2]
        head, _, self.change = path.read_text().partition("\n\n")
        lines = re.findall(r"^(Plants|Caught by): (.+)$", head, re.MULTILINE)
        fields = dict(lines)
        self.repeats_a_field = len(fields) < len(lines)
        self.plants = fields.get("Plants", "")
        named = [catcher for catcher in re.split("; *", fields.get("Caught by", "").strip()) if catcher]
        self.catchers = list(dict.fromkeys(replays_by_mutant(self.root).get(self.name, []) + named))

    def check(self) -> None:
        if not self.plants:
            raise Broken("no line 'Plants: '")
        if self.repeats_a_field:
            raise Broken("a line of the header occurs twice; separate catchers with '; '")
        for catcher in self.catchers:
            if not CATCHER.fullmatch(catcher):
                raise Broken(f"'Caught by: {catcher}' names no catcher; see tools/mutants --help")
            if catcher.startswith("replay ") and not (self.root / catcher.split()[1]).is_file():
                raise Broken(f"there is no {catcher.split()[1]}")
        if not self.catchers:
            raise Broken("no line 'Caught by: ', and no file in seeds/ names it")
        if not self.replacements:
            raise Broken("it changes nothing")
        for edit in self.replacements:
            if edit.path in precompiled_headers(self.root):
                raise Broken(f"{edit.path} is precompiled, so every test would be compiled again; plant the bug in its callers")

    @functools.cached_property
    def replacements(self) -> list[Replacement]:
        """In the order of the source text."""
        sources = read_sources(self.root, directories_of(self.name))
        edits = [Edit.parse(paragraph) for paragraph in re.split(r"\n\s*\n", self.change.strip("\n"))]
        found = sorted(Replacement(*edit.locate(sources), edit.added) for edit in edits)
        if any(one.path == other.path and one.end > other.start for one, other in itertools.pairwise(found)):
            raise Broken("two edits overlap")
        return found


def all_mutants(root: pathlib.Path = ROOT) -> list[Mutant]:
    return [Mutant(path) for path in sorted((root / "tests/mutants").glob("*.mutant"))]


def describe_change(sources: Sources, path: str, mutated: str) -> str:
    """The edits that turn a file into `mutated`, each with the least context that makes it unique."""
    old, new = ([line + "\n" for line in text.splitlines() if tokens(line)] for text in (sources.texts[path], mutated))
    old_code, new_code = ([joined(tokens(line)) for line in lines] for lines in (old, new))
    matcher = difflib.SequenceMatcher(None, old_code, new_code, autojunk=False)
    edits = []
    for kind, start, end, new_start, new_end in matcher.get_opcodes():
        if kind == "equal":
            continue
        candidates = (Edit("".join(old[max(start - above, 0):start]), "".join(old[start:end]), "".join(new[new_start:new_end]),
                           "".join(old[end:end + lines - above]))
                      for lines in range(40) for above in range(lines, -1, -1))
        edit = next((edit for edit in candidates if len(edit.anchor()) >= ANCHOR_TOKENS_MIN and len(sources.find(edit.anchor())) == 1), None)
        if edit is None:
            raise Broken(f"{path}: no context makes the changed text unique")
        edits.append(str(edit))
    return "\n".join(edits)
