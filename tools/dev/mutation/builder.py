"""Builds the programs of a copy of the tree in which some files are rewritten. The compiler cache shares the rest with build/."""
import hashlib
import os
import pathlib
import re
import subprocess
import tempfile
import threading

from mutant_file import ROOT, Broken

HANG_SECONDS = 3600
IN_EVERY_PROGRAM = "core/base/assert.cc"
REWRITTEN_SUFFIX = ".rewritten"


class Runner:
    """Runs commands and adds up their processor time."""

    def __init__(self) -> None:
        self.cpu = 0.0

    def run(self, *command: object, **environment: str) -> tuple[int, str]:
        with tempfile.TemporaryFile("w+", errors="replace") as log:
            process = subprocess.Popen(["timeout", "--foreground", str(HANG_SECONDS), *map(str, command)], cwd=ROOT,
                                       env=os.environ | environment, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT)
            _, status, used = os.wait4(process.pid, 0)
            process.returncode = code = os.waitstatus_to_exitcode(status)
            self.cpu += used.ru_utime + used.ru_stime
            log.seek(0)
            return code if code >= 0 else 128 - code, log.read()


def check_build(*command: object) -> None:
    code, text = Runner().run(*command)
    if code != 0:
        errors = [line for line in text.splitlines() if re.search("error|Error", line) and " -Werror" not in line]
        raise Broken("does not build:\n" + ("\n".join(errors) or text[-500:]))


def without_warnings(files: dict[str, str]) -> dict[str, str]:
    """A planted bug may leave a variable unused. Only an included file can tell the compiler to ignore that."""
    wrapped = {}
    for path, text in files.items():
        wrapped[path] = f'#include "{path}{REWRITTEN_SUFFIX}"\n'
        wrapped[path + REWRITTEN_SUFFIX] = "#pragma GCC system_header\n" + text.replace("#line 1\n", f'#line 1 "{path}"\n', 1)
    return wrapped


def listed_files(*patterns: str) -> set[str]:
    listed = subprocess.check_output(["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", "--", *patterns], cwd=ROOT, text=True)
    return {path for path in listed.split("\0") if (ROOT / path).is_file()}


def digest_of_code() -> str:
    """Covers everything but the mutant itself that can change its verdict."""
    digest = hashlib.sha256()
    for path in sorted(listed_files("*.cc", "*.h", "*.def", "*.seed")):
        digest.update(path.encode() + (ROOT / path).read_bytes())
    return digest.hexdigest()


def copy_tree(tree: pathlib.Path, rewritten: dict[str, str]) -> None:
    """Touches only the files that differ, so that a build after an edit is short."""
    paths = listed_files() | set(rewritten)
    for path in paths:
        content = rewritten[path].encode() if path in rewritten else (ROOT / path).read_bytes()
        target = tree / path
        if not target.is_file() or target.read_bytes() != content:
            target.parent.mkdir(parents=True, exist_ok=True)
            target.write_bytes(content)
            target.chmod((ROOT / path).stat().st_mode if (ROOT / path).exists() else 0o644)
    for directory in {path.partition("/")[0] for path in paths}:
        for file in (tree / directory).rglob("*"):
            if file.is_file() and str(file.relative_to(tree)) not in paths:
                file.unlink()


class Builder:
    def __init__(self, tree: pathlib.Path, rewritten: dict[str, str], jobs: int) -> None:
        """rewritten: by path, texts in which the line `#line 1` precedes the file's own first line."""
        copy_tree(tree, without_warnings(rewritten))
        self.tree, self.jobs = tree, jobs
        self.code_digest = digest_of_code()
        self.built: set[str] = set()
        self.lock = threading.Lock()
        cache = ROOT / "build/CMakeCache.txt"
        has_werror = cache.is_file() and "MORTAR_WERROR:BOOL=ON" in cache.read_text()
        check_build("cmake", "-S", tree, "--preset", "release", f"-DMORTAR_WERROR={'ON' if has_werror else 'OFF'}", f"-DMORTAR_SOURCE_DIR={ROOT}")

    def program(self, name: str) -> pathlib.Path:
        """Builds it when it is first asked for."""
        with self.lock:
            if name not in self.built:
                check_build("cmake", "--build", self.tree / "build", "-j", self.jobs, "--target", name, "--", "-k", "0")
                self.built.add(name)
        return self.tree / "build/bin" / name

    def check_same_runs(self) -> None:
        """With no mutant turned on, the simulator must do exactly what the ordinary one does."""
        if not (ROOT / "build/build.ninja").is_file():
            check_build("cmake", "--preset", "release")
        check_build("cmake", "--build", ROOT / "build", "-j", self.jobs, "--target", "sim")
        ordinary, planted = (Runner().run(sim, "hashes", "--seeds", "1..10") for sim in (ROOT / "build/bin/sim", self.program("sim")))
        if ordinary[0] != 0 or ordinary != planted:
            raise Broken("with no mutant turned on, the trace hashes are not those of build/bin/sim")
