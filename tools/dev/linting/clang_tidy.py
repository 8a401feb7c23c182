"""Runs clang-tidy on batches of files."""
import json
import re
import shlex
import subprocess
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from .clean_files import CleanFiles
from .commands import CACHE, ROOT, in_parallel, run

PROGRAM = "clang-tidy-22"
BATCHES = ROOT / "build-lint/batches"
BATCH_BYTES = 200_000


class Batch(NamedTuple):
    """Files for one run of clang-tidy."""

    compiler: str
    groups: list[list[Path]]


def may_have_unused_using(source: str) -> bool:
    code = re.sub(r'"(?:\\.|[^"\\\n])*"|//.*', "", source)
    names = re.findall(r"^\s*using [\w:]+::(\w+);", code, re.MULTILINE)
    return any(not re.search(rf"(?<![\w:.>]){name}\b", code) for name in names)


def size_of(groups: list[list[Path]]) -> int:
    return sum(path.stat().st_size for group in groups for path in group)


def compilers_of(names: list[str], commands: dict[str, dict[str, str]]) -> dict[str, str | None]:
    compilers = {Path(file): entry["command"].partition(" -o ")[0] for file, entry in commands.items()}
    for_headers = next(compiler for path, compiler in compilers.items() if path.is_relative_to(ROOT / "tests/unit/sim"))
    return {name: for_headers if name.endswith(".h") else compilers.get(ROOT / name) for name in names}


def plan_batches(names: list[str], compilers: dict[str, str | None]) -> tuple[list[Batch], list[str]]:
    """Returns the batches, largest first, and the files that must be checked alone.

    Each run of clang-tidy spends seconds on the standard headers, so files that are built alike are checked together.
    The sources of one directory form a group, and so do the unit tests, which have their own namespaces.
    """
    alone: list[str] = []
    groups: dict[tuple[Path, str], list[Path]] = {}
    for name in names:
        path = ROOT / name
        compiler = compilers[name]
        text = path.read_text(encoding="utf-8")
        # misc-unused-using-decls looks at the main file only, and the static analyzer skips the functions of included headers.
        if compiler is None or may_have_unused_using(text) or (name.endswith(".h") and re.search(r"\)[\w ]*\{", text)):
            alone.append(name)
            continue
        # Halved, so that neither core waits for one long batch.
        directory = ROOT / "tests" / str(name < "tests/unit/l") if name.startswith(("tests/unit/", "tests/property/")) else path.parent
        groups.setdefault((directory, compiler), []).append(path)
    batches: list[Batch] = []
    for (_, compiler), group in sorted(groups.items(), key=lambda each: -size_of([each[1]])):
        batch = next((each for each in batches if each.compiler == compiler and size_of([*each.groups, group]) <= BATCH_BYTES), None)
        if batch:
            batch.groups.append(group)
        else:
            batches.append(Batch(compiler, [group]))
    return sorted(batches, key=lambda each: -size_of(each.groups)), alone


def write_units(batches: list[Batch], commands: dict[str, dict[str, str]]) -> list[str]:
    """Writes a source file for each batch, and the compile commands."""
    BATCHES.mkdir(exist_ok=True)
    units = []
    for number, batch in enumerate(batches):
        # The static analyzer follows includes only from a file with this name.
        unit = BATCHES / f"UnifiedSource{number}.cc"
        unit.write_text("".join(f'#include "{path}"  // NOLINT(bugprone-suspicious-include)\n' for group in batch.groups for path in group),
                        encoding="utf-8")
        units.append({"directory": str(BATCHES.parent), "file": str(unit), "command": f"{batch.compiler} -c {shlex.quote(str(unit))}"})
    (BATCHES / "compile_commands.json").write_text(json.dumps([*commands.values(), *units]), encoding="utf-8")
    return [unit["file"] for unit in units]


def gcc_directory() -> Path:
    """Where the g++ on PATH has its standard library. By itself, clang finds only the older one of Debian's GCC."""
    return Path(subprocess.check_output(["g++", "-print-libgcc-file-name"], text=True).strip()).resolve().parent


def check_clang_tidy(files: list[str], arguments: Iterable[str] = ()) -> bool:
    if not run("cmake", "--preset", "lint"):
        return False
    commands = {entry["file"]: entry for entry in json.loads(Path("build-lint/compile_commands.json").read_text(encoding="utf-8"))}
    sources = [name for name in files if not name.endswith(".h")]
    header_filter = "/(" + "|".join(name.replace(".", "[.]") for name in files) + ")$"
    options = ["--config-file=.clang-tidy", "--extra-arg=-Wno-unknown-warning-option", f"--extra-arg=--gcc-install-dir={gcc_directory()}",
               *arguments]
    tidy = [PROGRAM, "--quiet", "-p", str(BATCHES), f"--header-filter={header_filter}", *options]
    compilers = compilers_of(files, commands)
    shared = (options, Path(".clang-tidy").read_bytes(), subprocess.check_output([PROGRAM, "--version"]))
    clean = CleanFiles(ROOT, CACHE / "clang-tidy", {name: repr((shared, compilers[name])) for name in files})
    # A header is checked along with a source that includes it, directly or not.
    included = {header for name in sources for header in clean.inputs_of(name) or ()}
    headers = [name for name in files if name.endswith(".h") and name not in included]
    batches, alone = plan_batches([name for name in sources + headers if name not in clean], compilers)
    to_split: list[Batch] = []

    def check_or_split(name: str, batch: Batch | None) -> bool:
        if batch is None or len(batch.groups) == 1:
            if not run(*tidy, name):
                return False
        elif subprocess.run([*tidy, name], capture_output=True, check=False).returncode != 0:
            # Private names of different groups may clash, so a finding counts only if it shows in its own group.
            to_split.extend(Batch(batch.compiler, [group]) for group in batch.groups)
            return True
        clean.add([str(path.relative_to(ROOT)) for group in batch.groups for path in group] if batch else [name])
        return True

    def check_all(planned: list[Batch], others: list[str]) -> bool:
        by_unit = dict(zip(write_units(planned, commands), planned, strict=True))
        return in_parallel(lambda name: check_or_split(name, by_unit.get(name)), [*by_unit, *others])

    is_clean = check_all(batches, alone)
    return check_all(to_split, []) and is_clean
