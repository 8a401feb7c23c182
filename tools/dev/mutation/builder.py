"""Builds a program with a mutant in it: compiles the changed file alone and links it ahead of the ordinary build's objects.

The original of that file is part of a unity batch, whose other files may have inlined its functions. So the batch is compiled once
more with -fPIC -fsemantic-interposition, under which GCC neither inlines nor analyses a function that the linker could replace.
"""
import functools
import json
import os
import pathlib
import re
import shlex
import shutil
import subprocess
import tempfile
import threading

from mutant_file import ROOT, Broken, Mutant

BUILD = ROOT / "build"
HANG_SECONDS = 3600


class Runner:
    """Runs commands and adds up their processor time."""

    def __init__(self) -> None:
        self.cpu = 0.0

    def run(self, *command: object, cwd: pathlib.Path = ROOT) -> tuple[int, str]:
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            process = subprocess.Popen(["timeout", "--foreground", str(HANG_SECONDS), *map(str, command)], cwd=cwd,
                                       stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = code = os.waitstatus_to_exitcode(status)
            self.cpu += used.ru_utime + used.ru_stime
            log.seek(0)
            return code if code >= 0 else 128 - code, log.read()

    def check(self, *command: object, cwd: pathlib.Path = ROOT) -> str:
        code, text = self.run(*command, cwd=cwd)
        if code != 0:
            errors = [line for line in text.splitlines() if re.search("error|FAILED", line)]
            raise Broken(f"does not build: {(errors or [text[-200:]])[0]}")
        return text


class Builder:
    def __init__(self, work: pathlib.Path, programs: set[str], jobs: int) -> None:
        """Brings the unmodified programs in build/ up to date."""
        if not (BUILD / "build.ninja").is_file():
            Runner().check("cmake", "--preset", "release")
        Runner().check("cmake", "--build", BUILD, "-j", jobs, "--target", *sorted(programs))
        self.work = work
        self.units = json.loads((BUILD / "compile_commands.json").read_text())
        self.built: set[pathlib.Path] = set()
        self.lock = threading.Lock()

    @staticmethod
    def clean(program: str) -> pathlib.Path:
        return BUILD / "bin" / program

    def build(self, mutant: Mutant, program: str, runner: Runner) -> pathlib.Path:
        overlay = self.work / mutant.name
        binary = overlay / f"mutated-{program}"
        if binary in self.built:
            return binary
        texts = mutant.mutated()
        for path, text in texts.items():
            (overlay / path).parent.mkdir(parents=True, exist_ok=True)
            (overlay / path).write_text(text)
        link = link_command(program)
        changed: list[pathlib.Path] = []
        unchanged: list[pathlib.Path] = []
        for path in texts:
            for unit in self.units_with(path, program):
                output = overlay / f"{len(changed)}.o"
                source = unit["file"] if path.endswith(".h") else overlay / path
                compile_unit(runner, unit, source, output, f"-I{overlay}", f"-ffile-prefix-map={overlay}/=")
                changed.append(output)
                if not path.endswith(".h") and unit["file"] != str(ROOT / path):
                    unchanged.append(self.replaceable(unit, runner))
        link[link.index("-o") + 1] = str(binary)
        runner.check(link[0], *changed, *dict.fromkeys(unchanged), *link[1:], "-Wl,--allow-multiple-definition,--strip-debug", cwd=BUILD)
        self.built.add(binary)
        return binary

    def discard(self, mutant: Mutant) -> None:
        shutil.rmtree(self.work / mutant.name, ignore_errors=True)

    def units_with(self, path: str, program: str) -> list[dict[str, str]]:
        """The program's translation units that include the file."""
        objects = objects_by_source(program).get(str(ROOT / path), set())
        units = [unit for unit in self.units if re.findall(r" -o (\S+)", unit["command"])[0] in objects]
        if not units:
            raise Broken(f"{program} is not built from {path}")
        return units

    def replaceable(self, unit: dict[str, str], runner: Runner) -> pathlib.Path:
        output = self.work / "batches" / (os.path.relpath(unit["file"], BUILD).replace("/", "_") + ".o")
        with self.lock:
            if output not in self.built:
                output.parent.mkdir(parents=True, exist_ok=True)
                compile_unit(runner, unit, unit["file"], output, "-fPIC", "-fsemantic-interposition")
                self.built.add(output)
        return output


def compile_unit(runner: Runner, unit: dict[str, str], source: object, output: pathlib.Path, *flags: str) -> None:
    """-O1 compiles in about half the time, and a seed's trace does not depend on the optimization."""
    compiler, *words = shlex.split(unit["command"])
    cache = ["env", f"CCACHE_BASEDIR={ROOT}", "CCACHE_NOHASHDIR=1", "CCACHE_SLOPPINESS=pch_defines,time_macros", "ccache"]
    runner.check(*(cache if shutil.which("ccache") else []), compiler, *flags, *words[:words.index("-o")], "-O1", "-g0", "-w",
                 "-o", output, "-c", source, cwd=BUILD)


@functools.cache
def commands(program: str) -> str:
    return Runner().check("ninja", "-t", "commands", program, cwd=BUILD)


def link_command(program: str) -> list[str]:
    line = commands(program).splitlines()[-1]
    return shlex.split(next(part for part in line.split(" && ") if f" -o bin/{program} " in part))


@functools.cache
def objects_by_source(program: str) -> dict[str, set[str]]:
    objects = re.findall(r" -o (\S+\.o) ", commands(program))
    found: dict[str, set[str]] = {}
    for line in Runner().check("ninja", "-t", "deps", *objects, cwd=BUILD).splitlines():
        if not line.startswith(" "):
            output = line.partition(":")[0]
        elif not line.startswith("    /usr/"):
            found.setdefault(os.path.normpath(BUILD / line.strip()), set()).add(output)
    return found
