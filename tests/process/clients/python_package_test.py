#!/usr/bin/env python3
"""The Python client installs from a wheel and from a git URL, without a network, and its example then survives a leader kill.

usage: python_package_test.py BIN_DIRECTORY [TEST...]
"""

import os
import pathlib
import shutil
import subprocess
import sys
import tempfile
import unittest

HERE = pathlib.Path(__file__).resolve().parent
SOURCE = HERE.parents[2] / "tools/python"
sys.path[:0] = [str(HERE / "scenarios"), str(HERE.parent / "lib")]
from python_packages import directory_of
from world import World, numbers


class Package(unittest.TestCase):
    def setUp(self):
        self.work = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.repository, self.site = self.work / "repository", self.work / "site"
        shutil.copytree(SOURCE, self.repository / "tools/python", ignore=shutil.ignore_patterns("build", "*.egg-info"))

    def pip(self, command, *arguments):
        subprocess.run([sys.executable, "-m", "pip", "--isolated", "--quiet", "--no-cache-dir", "--disable-pip-version-check", command,
                        "--no-index", "--no-build-isolation", *arguments], cwd=self.work, check=True,
                       env=os.environ | {"PYTHONPATH": str(directory_of("setuptools"))})

    def check_example(self):
        shutil.copy(SOURCE / "examples/orders.py", self.work)
        shutil.rmtree(self.repository)
        world = self.enterContext(World(sys.argv[1], None))
        world.start(nodes=3)
        command = [sys.executable, "-S", "orders.py", ",".join(node.address for node in world.nodes)]
        example = self.enterContext(subprocess.Popen(command, cwd=self.work, env={**os.environ, "PYTHONPATH": str(self.site)},
                                                     stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        self.addCleanup(example.kill)
        print(*numbers(1000)[:500], sep="\n", file=example.stdin, flush=True)
        lines = [example.stdout.readline()]
        world.leader().stop()
        print(*numbers(1000)[500:], sep="\n", file=example.stdin)
        example.stdin.close()
        lines += example.stdout.readlines()
        self.assertEqual((example.wait(), lines[-1]), (0, "1000 orders stored and billed\n"))
        self.assertEqual(sorted(lines[:-1]), sorted(f"billed {number}\n" for number in range(1000)))
        self.assertEqual(world.committed("orders"), 1000)

    def test_wheel(self):
        self.pip("wheel", self.repository / "tools/python")
        self.pip("install", "--target", self.site, *self.work.glob("mortarmq-*-py3-none-any.whl"))
        self.assertEqual(sorted(path.name.partition("-")[0] for path in self.site.iterdir() if path.name != "__pycache__"),
                         ["mortarmq", "mortarmq", "pytest_mortarmq.py"])
        self.assertTrue((self.site / "mortarmq/py.typed").exists())
        metadata, = self.site.glob("*.dist-info")
        self.assertIn("License-Expression: Apache-2.0", (metadata / "METADATA").read_text())
        self.assertEqual([path.read_text() for path in metadata.rglob("LICENSE")], [(HERE.parents[2] / "LICENSE").read_text()])
        self.check_example()

    def test_git_url(self):
        git = ["git", "-c", "user.name=test", "-c", "user.email=test@localhost", "-c", "init.defaultBranch=main"]
        for arguments in (["init", "--quiet"], ["add", "."], ["commit", "--quiet", "--message", "Add the client"]):
            subprocess.run([*git, *arguments], cwd=self.repository, check=True)
        self.pip("install", "--target", self.site, f"git+file://{self.repository}#subdirectory=tools/python")
        self.check_example()


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
