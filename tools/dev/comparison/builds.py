"""Builds the programs of this tree, and those of the last release from the git history."""
import tempfile
from pathlib import Path

from .commands import Failed, Missing, call

ROOT = Path(__file__).resolve().parents[3]
RELEASE, RELEASE_COMMIT = "0.3.0", "a87ba4e"  # to which the targets of tools/compare refer
LAST_RELEASE, LAST_RELEASE_COMMIT = "0.4.0", "f2fc68a"


def build(tree: Path, targets: set[str], jobs: int, *configuration: str | Path) -> Path:
    """Returns the directory of the programs."""
    if not (tree / "build/build.ninja").is_file():
        call("cmake", "--preset", "release", *configuration, cwd=tree)
    call("cmake", "--build", "build", "-j", jobs, "--target", *sorted(targets), cwd=tree)
    return tree / "build/bin"


def build_release(targets: set[str], jobs: int, commit: str = RELEASE_COMMIT) -> Path:
    tree = ROOT / "build-baseline" / commit
    if not tree.is_dir():
        try:
            call("git", "cat-file", "-e", commit, cwd=ROOT)
        except Failed as failure:
            raise Missing(f"needs commit {commit}: run git fetch --unshallow, or give --baseline") from failure
        tree.parent.mkdir(exist_ok=True)
        with tempfile.TemporaryDirectory(dir=tree.parent) as scratch:
            call("git", "archive", "--prefix=tree/", "-o", f"{scratch}/tree.tar", commit, cwd=ROOT)
            call("tar", "-xf", "tree.tar", cwd=Path(scratch))
            Path(scratch, "tree").rename(tree)
    return build(tree, targets, jobs, "-C", ROOT / "tools/dev/cmake/released.cmake")
