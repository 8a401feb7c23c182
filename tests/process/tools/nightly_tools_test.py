#!/usr/bin/env python3
"""The parts of the nightly job that need no build: the mutant format, seed recipes, and the verdict on speed."""
import json
import pathlib
import subprocess
import sys
import tempfile
import unittest

ROOT = pathlib.Path(sys.argv.pop(1)).resolve()
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tools/dev/mutation"))
from mutant_file import Broken, Mutant, Sources, describe_change, tokens
from seed_search import Recipe, SeedFile, ends_in_older_format, replay_arguments, seeds_that_reach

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
        mutated = self.mutant(change).mutated()
        self.assertEqual(list(mutated), ["core/moved/b.cc"])
        self.assertEqual(tokens(mutated["core/moved/b.cc"]), tokens(SOURCE.replace("sync(file);\n    reply", "reply")))

    def test_refuses_what_would_plant_nothing_or_another_bug(self):
        self.write("core/a.cc", SOURCE)
        for change, why in (("-sync(file);\n", "occurs 2 times"), ("-ync(file);\n", "is not in the sources"),
                            ('-write(file, "a // c");\n', "is not in the sources"), ("+reply();\n", "needs a context line"),
                            ("-reply();\n+reply( );\n", "changes nothing"), ("reply();\n", "context lines"),
                            ("-reply();\n\n-sync(file); reply();\n", "overlap")):
            with self.subTest(change), self.assertRaisesRegex(Broken, why):
                self.mutant(change).check()

    def test_refuses_a_mutant_that_only_unit_tests_catch(self):
        self.write("core/a.cc", SOURCE)
        self.mutant("-reply();\n", "unit A.*; sweep 1..200").check()
        with self.assertRaisesRegex(Broken, "only unit tests"):
            self.mutant("-reply();\n", "unit A.*").check()

    def test_the_list_ends_quietly_at_a_closed_pipe(self):
        with subprocess.Popen([ROOT / "tools/mutants", "--list"], stdout=subprocess.PIPE, stderr=subprocess.PIPE) as listing:
            listing.stdout.close()
            self.assertEqual(listing.stderr.read(), b"")

    def test_refuses_an_old_scenario(self):
        self.write("core/a.cc", SOURCE)
        with self.assertRaisesRegex(Broken, "scenario_version"):
            self.mutant("-reply();\n", "sweep 1..9 --set scenario_version=3").check()


class SeedRecipes(InDirectory):
    def test_an_old_file_keeps_its_single_broker(self):
        file = SeedFile.read(self.write("a.seed", "# bug\nversion 2\nseed 4\nnemesis none\ndrawn-from kill\npin groups 0\n"))
        self.assertEqual(file.recipe, Recipe.parse("sweep 1..9 --nemesis kill --nodes 1 --set groups=0"))

    def test_only_the_files_of_handler_runs_get_a_handler(self):
        kinds = {(path.parent.name, "--handler" in replay_arguments(path)) for path in ROOT.glob("seeds/**/*.seed")}
        self.assertEqual(kinds, {("seeds", False), ("handler", True)})

    def test_a_run_that_is_raised_to_the_newest_format_counts_as_current(self):
        report = "    a comment on format 1\n    scrub_pause_ms     500  ms       format          {}\n    1  format: a directory is converted\n"
        self.assertEqual([ends_in_older_format(report.format(plan)) for plan in range(1, 7)], [True] * 3 + [False] * 3)
        self.assertRaises(Broken, ends_in_older_format, "clean")

    def test_only_the_pin_of_an_older_format_exempts_a_file(self):
        options = ["", "--set format=2", "--set format=4", "--set format=5"]
        self.assertEqual([Recipe.parse(each).pins_older_format() for each in options], [False, True, False, False])

    def test_only_clean_runs_with_every_whole_event_count(self):
        state = self.write("state", "sim-state 1 --nemesis swarm\n1 0 9 catch%5Fup%3A_a:1\n2 1 9 catch%5Fup%3A_a:1,b:1\n"
                                    "3 0 9 b:2,catch%5Fup%3A_a:1\n4 0 9 catch%5Fup%3A_a_b:1,b:1\n")
        self.assertEqual(seeds_that_reach(state, ["catch_up: a", "b"]), [3])


class Speed(InDirectory):
    def exit_code(self, *encode_ps):
        """Against a baseline of 100, with these figures in successive rounds."""
        for side, figures in ("now", encode_ps), ("before", [100] * 7):
            lines = self.write(f"{side}/lines", "".join(json.dumps({"measured": [], "encode_ps": ps}) + "\n" for ps in figures))
            self.write(f"{side}/mortarmqd", "")
            self.write(f"{side}/mortarmq-bench", f"#!/bin/sh\nhead -n 1 {lines}; sed -i 1d {lines}\n").chmod(0o755)
        return subprocess.run([ROOT / "tools/speed", "--bin", self.root / "now", "--baseline", self.root / "before", "mqtt-codec"],
                              capture_output=True, check=False).returncode

    def test_a_steady_slowdown_fails(self):
        self.assertEqual(self.exit_code(130, 130, 90, 130, 130, 130, 130), 1)

    def test_outliers_and_small_differences_pass(self):
        self.assertEqual(self.exit_code(900, 115, 900, 115), 0)


if __name__ == "__main__":
    unittest.main()
