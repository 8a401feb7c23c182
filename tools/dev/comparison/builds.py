"""Builds the programs of this tree, and those of the last release from the git history."""
import tempfile
from pathlib import Path

from .commands import Failed, Missing, call

ROOT = Path(__file__).resolve().parents[3]
RELEASE, RELEASE_COMMIT = "0.5.0", "c6d8d650"
CLUSTER_PROGRAMS = ("mortarmqd", "mortarmq")
PROGRAMS = (*CLUSTER_PROGRAMS, "mortarmq-bench")


def build(tree: Path, jobs: int, programs: tuple[str, ...] = PROGRAMS, options: tuple[object, ...] = ()) -> Path:
    """Returns the directory of the programs."""
    if not (tree / "build/build.ninja").is_file():
        call("cmake", "--preset", "release", *options, cwd=tree)
    call("cmake", "--build", "build", "-j", jobs, "--target", *programs, cwd=tree)
    return tree / "build/bin"


def build_release(jobs: int, needs_bench: bool) -> Path:
    """The test of rolling upgrades builds it in the same place and in the same way, so that one build serves both."""
    tree = ROOT / "build/released" / RELEASE_COMMIT
    if not tree.is_dir():
        try:
            call("git", "cat-file", "-e", RELEASE_COMMIT, cwd=ROOT)
        except Failed as failure:
            raise Missing(f"needs commit {RELEASE_COMMIT}: run git fetch --unshallow, or give --build") from failure
        tree.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=tree.parent) as scratch:
            call("git", "archive", "--prefix=tree/", "-o", f"{scratch}/tree.tar", RELEASE_COMMIT, cwd=ROOT)
            call("tar", "-xf", "tree.tar", cwd=Path(scratch))
            Path(scratch, "tree").rename(tree)
    return build(tree, jobs, PROGRAMS if needs_bench else CLUSTER_PROGRAMS, ("-C", ROOT / "tools/dev/cmake/released.cmake"))
