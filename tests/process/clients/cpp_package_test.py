#!/usr/bin/env python3
"""Builds the C++ example outside the checkout, and runs it through a leader kill.

usage: cpp_package_test.py BUILD_DIRECTORY find_package|fetch_content
"""

import pathlib
import shutil
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path.insert(0, str(HERE / "scenarios"))
from world import World

COUNT = 300
# The including project may lack these.
NOT_NEEDED = ("GTest", "rapidcheck", "CLI11", "roaring", "nlohmann_json")


def run(*command, **options):
    result = subprocess.run(command, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False, **options)
    assert result.returncode == 0, f"{command} failed:\n{result.stdout[-4000:]}"


def install(build, work):
    run("cmake", "--install", build, "--component", "library", "--prefix", work / "prefix")
    return [f"-DCMAKE_PREFIX_PATH={work / 'prefix'}"]


def make_repository(work):
    """Of the working tree, so that the test sees uncommitted changes and needs no git history."""
    repository = work / "repository"
    for name in ("core", "io-real", "io-sim", "nemesis", "sim", "tools"):
        shutil.copytree(ROOT / name, repository / name, symlinks=True, ignore=shutil.ignore_patterns("node_modules"))
    shutil.copy(ROOT / "CMakeLists.txt", repository)
    git = ["git", "-C", repository, "-c", "user.name=test", "-c", "user.email=test@example.invalid", "-c", "commit.gpgsign=false"]
    run(*git, "init", "--initial-branch=main")
    run(*git, "add", ".")
    run(*git, "commit", "-m", "Snapshot")
    return [f"-DMORTARMQ_GIT_URL={repository.as_uri()}", *(f"-DCMAKE_DISABLE_FIND_PACKAGE_{name}=ON" for name in NOT_NEEDED)]


def survive_a_leader_kill(programs, example):
    with World(programs, None) as world:
        world.start(nodes=3)
        leader = world.leader()
        addresses = ",".join(node.address for node in world.nodes)
        with subprocess.Popen(["timeout", "120", example, addresses, str(COUNT)], stdout=subprocess.PIPE, text=True) as process:
            output = process.stdout.readline()
            leader.stop()
            output += process.stdout.read()
        assert process.returncode == 0, output
        handled = [f"handled order {number}" for number in range(1, COUNT + 1)]
        assert output.splitlines() == [*handled, f"last: order {COUNT}, sequence {COUNT}, trace-{COUNT}"], output
        assert world.leader() is not leader


def main():
    build, way = pathlib.Path(sys.argv[1]).resolve(), sys.argv[2]
    with tempfile.TemporaryDirectory() as directory:
        work = pathlib.Path(directory)
        shutil.copytree(ROOT / "tools/cpp", work / "app")
        options = {"find_package": lambda: install(build, work), "fetch_content": lambda: make_repository(work)}[way]()
        run("cmake", "-S", work / "app", "-B", work / "out", "-DCMAKE_CXX_FLAGS=-Wall -Wextra -Werror", *options)
        run("cmake", "--build", work / "out", "--parallel", "2")
        libraries = [path.name for path in (work / "out").rglob("*.a")]
        assert libraries == (["libmortarmq_client.a"] if way == "fetch_content" else []), libraries
        assert not list((work / "out").rglob("CTestTestfile.cmake"))
        survive_a_leader_kill(build / "bin", work / "out/example")
    print("ok")


main()
