#!/usr/bin/env python3
"""The parts of the nightly job that need no build: the mutant format and the switches of mutants."""
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(sys.argv.pop(1)).resolve()
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tools/dev/mutation"))
from mutant_file import Broken, Mutant, Sources, describe_change, tokens
from switches import alternatives, with_switches

SOURCE = """void save() {
    write(file, "a // b");
    sync(file);
}
void save_again() {
    sync(file);
    reply();
}
"""


class InDirectory(unittest.TestCase):
    def setUp(self):
        self.root = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))

    def write(self, name, text):
        path = self.root / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(text)
        return path


class MutantFormat(InDirectory):
    def mutant(self, change, catcher="sweep 1..200"):
        return Mutant(self.write("tests/mutants/m.mutant", f"Plants: a bug\nCaught by: {catcher}\n\n{change}"))

    def test_survives_a_move_a_comment_and_reformatting(self):
        change = describe_change(Sources({"core/a.cc": SOURCE}), "core/a.cc", SOURCE.replace("    sync(file);\n    reply", "    reply"))
        self.write("core/moved/b.cc", SOURCE.replace("{\n    sync(file);", "{  // first\n  sync(\n file);"))
        [(path, _, body)] = alternatives(self.mutant(change))
        self.assertEqual((path, tokens(body)), ("core/moved/b.cc", tokens("reply();")))

    def test_refuses_what_would_plant_nothing_or_another_bug(self):
        self.write("core/a.cc", SOURCE)
        for change, why in (("-sync(file);\n", "occurs 2 times"), ("-ync(file);\n", "is not in the sources"),
                            ('-write(file, "a // c");\n', "is not in the sources"), ("+reply();\n", "needs a context line"),
                            ("-reply();\n+reply( );\n", "changes nothing"), ("reply();\n", "context lines"),
                            ("-reply();\n\n-sync(file); reply();\n", "overlap")):
            with self.subTest(change), self.assertRaisesRegex(Broken, why):
                self.mutant(change).check()

    def test_a_seed_file_that_names_a_mutant_is_its_regression(self):
        self.write("core/a.cc", SOURCE)
        self.write("seeds/one.seed", "# A bug.\nmutant m\n")
        self.write("seeds/other.seed", "# Another bug.\nmutant m2\n")
        self.assertEqual(self.mutant("-reply();\n", "unit A.*").catchers, ["replay seeds/one.seed", "unit A.*"])

    def test_refuses_a_mutant_without_a_catcher(self):
        self.write("core/a.cc", SOURCE)
        with self.assertRaisesRegex(Broken, "no file in seeds/ names it"):
            self.mutant("-reply();\n", "").check()

    def test_refuses_a_second_line_of_catchers(self) -> None:
        self.write("core/a.cc", SOURCE)
        with self.assertRaisesRegex(Broken, "occurs twice"):
            self.mutant("-reply();\n", "sweep 1..200\nCaught by: unit A.*").check()

    def test_refuses_an_edit_of_a_precompiled_header(self) -> None:
        self.write("core/broker.h", '#include "core/a.h"\n')
        self.write("core/a.h", '#include "core/b.h"\n')
        self.write("core/b.h", SOURCE)
        self.write("core/c.h", "void other() { rest(); }\n")
        self.mutant("-rest();\n").check()
        with self.assertRaisesRegex(Broken, "core/b.h is precompiled"):
            self.mutant("-reply();\n").check()

    def test_the_list_ends_quietly_at_a_closed_pipe(self):
        with subprocess.Popen([ROOT / "tools/mutants", "--list"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as listing:
            listing.stdout.close()
            self.assertEqual(listing.stderr.read(), b"")


PROGRAM = """#include <cstdio>
constexpr int LIMIT = 3;
struct Pair { int first; int second; };
int main() {
    int sum = 0;
    for (int i = 0; i < LIMIT; ++i) {
        if (i == 1) continue;  // not the second
        const Pair pair{i, 10};
        sum += pair.first + pair.second;
    }
    switch (sum) {
        case 0: std::puts("never"); break;
        default: sum += 100;
    }
    if (sum > 1000) { sum = 0; } else { sum += 1000; }
    std::printf("%d line %d", sum, __LINE__);
}
"""


class Switches(InDirectory):
    CHANGES = (("statement", "-if (i == 1) continue;\n", 1133),
               ("initializer", "-pair{i, 10};\n+pair{i, 20};\n", 1142),
               ("label", "-default: sum += 100;\n+default: sum += 200;\n", 1222),
               ("two-blocks", " int sum = 0;\n+const int extra = 2;\n\n-sum += 1000;\n+sum += extra;\n", 124),
               ("braces", "-{ sum = 0; } else { sum += 1000; }\n+sum = 0;\n", 122))

    def mutant(self, name, change):
        return Mutant(self.write(f"tests/mutants/{name}.mutant", f"Plants: a bug\nCaught by: sweep 1..2\n\n{change}"))

    def run_program(self, **environment):
        return subprocess.run([self.root / "program"], env=os.environ | environment, capture_output=True, text=True, check=False)

    def test_one_program_has_each_mutant_and_counts_how_often_it_is_reached(self):
        self.write("core/main.cc", PROGRAM)
        self.write("core/base/assert.cc", "")
        for path, text in with_switches([self.mutant(name, change) for name, change, _ in self.CHANGES]).items():
            self.write(path, text)
        subprocess.run(["c++", "-std=c++23", "-I.", "-o", "program", "core/main.cc", "core/base/assert.cc"], cwd=self.root, check=True)
        self.assertEqual(self.run_program(MORTAR_MUTANT_HITS=str(self.root / "hits")).stdout, "1122 line 16")
        self.assertEqual((self.root / "hits").read_text(), "statement 3\ninitializer 2\nlabel 1\ntwo-blocks 1\nbraces 1\n")
        for name, _, total in self.CHANGES:
            self.assertEqual(self.run_program(MORTAR_MUTANT=name).stdout.split()[0], str(total), name)
        self.assertEqual(self.run_program(MORTAR_MUTANT="misspelled").returncode, 2)

    def test_an_edit_outside_a_function_is_refused(self):
        self.write("core/main.cc", PROGRAM)
        for change in "-LIMIT = 3;\n+LIMIT = 4;\n", "-int second;\n":
            with self.subTest(change), self.assertRaisesRegex(Broken, "inside one function body"):
                alternatives(self.mutant("outside", change))


if __name__ == "__main__":
    unittest.main()
