"""Rewrites the sources so that they hold all mutants at once, each behind a switch that the environment turns on.

A block `{ a; b; c; }` whose statement b is mutated becomes `{ a; if (switch) { b'; c; } else { b; c; } }`. The switch stands
before the first statement that changes, so the number of times that it is asked tells whether a run reaches the mutant.
"""
import bisect
import collections
import dataclasses
import functools
import re

from builder import IN_EVERY_PROGRAM
from mutant_file import TOKEN, Broken, Mutant, Replacement, directories_of, read_sources, tokens

SWITCH_HEADER = "core/base/mutant_switch.h"
OPENERS = {")": "(", "]": "[", "}": "{"}
TYPE_WORDS = {"class", "struct", "union", "enum", "namespace"}
QUALIFIERS = {"const", "override", "final", "noexcept", "mutable"}
CONTINUATIONS = {"else", "catch"}

HEADER_TEXT = """#pragma once
struct MutantSwitch {
    unsigned long long hits;
    bool is_on;
};
#define MORTAR_MUTANT(name) (!__builtin_is_constant_evaluated() && (++name.hits, __builtin_expect(name.is_on, 0)))
"""

RUNTIME_TEXT = """
#include <cstdio>
#include <cstdlib>
#include <cstring>
#include <utility>
DEFINITIONS
namespace {
constexpr std::pair<const char*, MutantSwitch*> MUTANT_SWITCHES[] = {TABLE};

[[gnu::constructor(101)]] void turn_on_mutant() {
    const char* const wanted = std::getenv("MORTAR_MUTANT");
    if (wanted == nullptr || *wanted == 0) return;
    for (const auto& [name, mutant] : MUTANT_SWITCHES) {
        if (std::strcmp(name, wanted) != 0) continue;
        mutant->is_on = true;
        return;
    }
    std::fprintf(stderr, "MORTAR_MUTANT: there is no mutant '%s'; see tools/mutants --list\\n", wanted);
    std::_Exit(2);
}

[[gnu::destructor]] void write_mutant_hits() {
    const char* const path = std::getenv("MORTAR_MUTANT_HITS");
    std::FILE* const file = path == nullptr ? nullptr : std::fopen(path, "w");
    if (file == nullptr) return;
    for (const auto& [name, mutant] : MUTANT_SWITCHES) {
        if (mutant->hits != 0) std::fprintf(file, "%s %llu\\n", name, mutant->hits);
    }
    std::fclose(file);
}
}  // namespace
"""


@dataclasses.dataclass(frozen=True)
class Region:
    """The characters from the start of a statement to the end of its block."""

    start: int
    end: int

    def holds(self, start: int, end: int) -> bool:
        return self.start <= start and end <= self.end


class Blocks:
    """The brackets of one C++ file."""

    def __init__(self, text: str) -> None:
        matches = [match for match in TOKEN.finditer(text) if match[1]]
        self.words, self.offsets = [match[1] for match in matches], [match.start() for match in matches]
        self.partner: dict[int, int] = {}
        self.parent: list[int | None] = []  # the innermost opening bracket before each token; for a closing one, its own
        opened: list[int] = []
        for index, word in enumerate(self.words):
            self.parent.append(opened[-1] if opened else None)
            if word in "([{":
                opened.append(index)
            elif word in OPENERS and opened:
                self.partner[opened[-1]] = index
                self.partner[index] = opened.pop()

    def head(self, brace: int) -> list[str]:
        """What precedes the brace in its statement or declaration, without the contents of brackets."""
        words, index = [], brace - 1
        while index >= 0 and self.words[index] not in ";{}([":
            words.append(self.words[index])
            index = self.partner.get(index, index) - 1
        return words[::-1]

    def holds_statements(self, brace: int) -> bool:
        """A switch does not count, because its labels cannot be written twice."""
        head = self.head(brace)
        if self.words[brace] != "{" or "switch" in head[-2:]:
            return False
        inside = [word for index, word in enumerate(self.words[brace:self.partner[brace]], brace) if self.parent[index] == brace]
        if TYPE_WORDS & set(head) and ")" not in head:
            return False
        last = next((word for word in reversed(head) if word not in QUALIFIERS), "")
        is_type = bool({"class", "struct", "enum"} & set(head[:1]))
        return not is_type and (last in (")", "]", "else", "do") or ";" in inside or bool({"if", "for", "while"} & set(inside)))

    def statement_start(self, brace: int, index: int) -> int:
        """Of the statement of this block in which the token stands."""
        for at in range(index, brace + 1, -1):
            before, word = self.words[at - 1], self.words[at]
            if self.parent[at] != brace or word in CONTINUATIONS or word in OPENERS and at != self.partner[brace]:
                continue
            ends_do = word == "while" and "do" in self.head(self.partner.get(at - 1, at))
            if before == ";" or before == "}" and not ends_do and (word.isidentifier() or word == "}"):
                return at
        return brace + 1

    def region_around(self, edit: Replacement) -> Region:
        first = bisect.bisect_left(self.offsets, edit.start)
        # Added text that begins with `else` belongs to the statement before it.
        first -= bool(CONTINUATIONS & set(tokens(edit.text)[:1]))
        brace = self.parent[first] if first < len(self.parent) else None
        while brace is not None and not (self.holds_statements(brace) and edit.end <= self.offsets[self.partner[brace]]):
            brace = self.parent[brace]
        if brace is None:
            raise Broken("an edit must lie inside one function body")
        start = self.offsets[self.statement_start(brace, first)]
        return Region(min(start, edit.start), self.offsets[self.partner[brace]])

    def widened(self, region: Region) -> Region:
        return self.region_around(Replacement("", region.start, region.end + 1, ""))


blocks_of = functools.cache(Blocks)


def is_balanced(text: str) -> bool:
    opened: list[str] = []
    for word in tokens(text):
        if word in "([{":
            opened.append(word)
        elif word in OPENERS and (not opened or opened.pop() != OPENERS[word]):
            return False
    return not opened


def on_one_line(text: str) -> str:
    """Without comments. The code around it then keeps its line numbers."""
    return TOKEN.sub(lambda match: match[1] or "", text).replace("\n", " ")


def replaced(text: str, region: Region, edits: list[Replacement]) -> str:
    parts, at = [], region.start
    for edit in edits:
        if region.holds(edit.start, edit.end):
            parts += [text[at:edit.start], "\n", edit.text]
            at = edit.end
    return "".join([*parts, text[at:region.end]])


def alternatives(mutant: Mutant) -> list[tuple[str, Region, str]]:
    """For each region that the mutant changes: its file, and its text with the bug."""
    texts = read_sources(mutant.root, directories_of(mutant.name)).texts
    found = []
    for path in sorted({edit.path for edit in mutant.replacements}):
        text, blocks = texts[path], blocks_of(texts[path])
        edits = [edit for edit in mutant.replacements if edit.path == path]
        regions: set[Region] = set()
        for edit in edits:
            region = blocks.region_around(edit)
            while not is_balanced(replaced(text, region, edits)):
                region = blocks.widened(region)
            regions.add(region)
        for region in regions:
            if not any(other != region and other.holds(region.start, region.end) for other in regions):
                found.append((path, region, on_one_line(replaced(text, region, edits))))
    return found


def switch_name(mutant: Mutant) -> str:
    return "mutant_" + re.sub(r"\W", "_", mutant.name)


def with_switches(mutants: list[Mutant]) -> dict[str, str]:
    """The text of each file that differs from the sources."""
    insertions: dict[str, list[tuple[int, int, str]]] = collections.defaultdict(list)
    names: dict[str, set[str]] = collections.defaultdict(set)
    for mutant in mutants:
        for path, region, body in alternatives(mutant):
            insertions[path] += [(region.start, 0, f" if (MORTAR_MUTANT({switch_name(mutant)})) {{ {body} }} else {{ "), (region.end, 1, "}")]
            names[path].add(switch_name(mutant))
    root = mutants[0].root
    files = {SWITCH_HEADER: HEADER_TEXT}
    for path in {*insertions, IN_EVERY_PROGRAM}:
        text = (root / path).read_text()
        for offset, _, inserted in sorted(insertions[path], reverse=True):
            text = text[:offset] + inserted + text[offset:]
        declarations = "".join(f"extern MutantSwitch {name};\n" for name in sorted(names[path]))
        files[path] = f'#include "{SWITCH_HEADER}"\n{declarations}#line 1\n{text}'
    definitions = "".join(f"MutantSwitch {switch_name(mutant)};\n" for mutant in mutants)
    table = ", ".join(f'{{"{mutant.name}", &{switch_name(mutant)}}}' for mutant in mutants)
    files[IN_EVERY_PROGRAM] += RUNTIME_TEXT.replace("DEFINITIONS", definitions).replace("TABLE", table)
    return files
