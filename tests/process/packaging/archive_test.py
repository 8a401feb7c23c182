#!/usr/bin/env python3
"""The archive's programs run in a root that has nothing but the libc6 of Debian 12 or 13. usage: archive_test.py BIN

It downloads those packages. Exit 77 without Debian 12 and root.
"""

import os
import platform
import subprocess
import sys
import tempfile
from pathlib import Path

SOURCE = Path(__file__).resolve().parents[3]
PLACE = "moved here"
SKIPPED = 77


def run(*words, **options):
    return subprocess.run(words, stdout=subprocess.PIPE, text=True, timeout=300, check=True, **options).stdout


def install_libc(release, root):
    with tempfile.TemporaryDirectory() as directory:
        state = Path(directory)
        (state / "lists/partial").mkdir(parents=True)
        (state / "sources.list").write_text(f"deb http://deb.debian.org/debian {release} main\n")
        options = {"Dir::State": state, "Dir::State::status": os.devnull, "Dir::Cache": state, "Dir::Etc::sourcelist": state / "sources.list",
                   "Dir::Etc::sourceparts": "-", "Acquire::Languages": "none"}
        apt = ["apt-get", "-qq", *(f"-o{name}={value}" for name, value in options.items())]
        run(*apt, "update")
        run(*apt, "download", "libc6", cwd=state)
        run("dpkg-deb", "--extract", *state.glob("*.deb"), root)
    for name in ("lib", "lib64"):
        if not (root / name).exists():
            (root / name).symlink_to(f"usr/{name}")


def check_programs(archive, root):
    for name in ("proc", "tmp", PLACE):
        (root / name).mkdir()
    run("tar", "-xzf", archive, "-C", root / PLACE, "--strip-components", "1")

    def inside(program, *arguments):
        return ["env", "-u", "TMPDIR", "unshare", "--mount-proc", f"--root={root}", f"/{PLACE}/bin/{program}", *arguments]

    for program in (root / PLACE / "bin").iterdir():
        assert program.name in run(*inside(program.name, "--help"))
    run(*inside("mortarmq", "cluster", "init", "mq1", "mq2", "mq3"), stderr=subprocess.DEVNULL)
    for command in (inside("mortarmqd", "--test"), inside("sim", "serve", "--test", "--nemesis", "none")):
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as server:
            try:
                native, kafka = (server.stdout.readline().strip().split("=")[1] for _ in range(2))
                run(*inside("mortarmq", "--addr", native, "--connect-timeout", "60", "topics", "create", "orders"))
                run("kcat", "-b", kafka, "-P", "-t", "orders", input="apples\n")
                assert run(*inside("mortarmq", "--addr", native, "consume", "orders")) == "apples\n"
            finally:
                server.terminate()
                server.communicate()
        assert server.returncode == 0, command


def main():
    is_debian_12 = platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm"
    if not is_debian_12 or subprocess.call(["unshare", "--mount-proc", "true"]) != 0:
        print("SKIPPED: this needs Debian 12, root and namespaces")
        return SKIPPED
    with tempfile.TemporaryDirectory() as work:
        archive = Path(run(SOURCE / "tools/package/archive", sys.argv[1], work).strip())
        print(f"{archive.name} has {archive.stat().st_size >> 20} MiB")
        for release in ("bookworm", "trixie"):
            install_libc(release, Path(work, release))
            check_programs(archive, Path(work, release))
            print(f"it runs on {release}")
    return 0


if __name__ == "__main__":
    sys.exit(main())
