"""tools/check skips a C++ file only while nothing that could cause a finding has changed."""

import shutil
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[3] / "tools/dev"))
from linting.clean_files import CleanFiles


class CleanFilesTest(unittest.TestCase):
    def setUp(self):
        self.work = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.root = self.work / "tree"
        self.root.mkdir()
        for name, text in {"a.cc": '#include "b.h"', "b.h": '#include <map>\n#include "c.h"', "c.h": '#include "b.h"'}.items():
            (self.root / name).write_text(text)
        self.assertNotIn("a.cc", self.clean())
        self.clean().add(["a.cc"])

    def clean(self, flags="", names=("a.cc",)):
        return CleanFiles(self.root, self.work / "cache", dict.fromkeys(names, f"-I{self.root} {flags}"))

    def test_another_clone_shares_the_result(self):
        self.root = shutil.copytree(self.root, self.work / "clone")
        self.assertIn("a.cc", self.clean())

    def test_an_indirect_include_changes_during_the_check(self):
        running = self.clean()
        (self.root / "c.h").write_text("int changed;")
        running.add(["a.cc"])
        self.assertNotIn("a.cc", self.clean())

    def test_other_flags(self):
        self.assertNotIn("a.cc", self.clean("-DOTHER"))

    def test_findings_in_a_header_now_count(self):
        self.assertNotIn("a.cc", self.clean(names=("a.cc", "c.h")))

    def test_an_include_that_cannot_be_followed(self):
        (self.root / "c.h").write_text("#include <mortarmq/client.h>")
        self.clean().add(["a.cc"])
        self.assertNotIn("a.cc", self.clean())


if __name__ == "__main__":
    unittest.main()
