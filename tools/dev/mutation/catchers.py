"""Runs the catchers of a mutant: each of its regressions, and its searches until one notices the bug."""
import collections
import dataclasses
import re

from builder import Builder, Runner
from mutant_file import Broken, Mutant
from reach import Reach

NOTICED = (1, 3, 4, 5, 134, 136, 139)  # exit codes
TOO_GENTLE = 3
REGRESSIONS = ("replay", "unit")
RECORDED_SEEDS = 100  # at a time
SHARING_MUTANTS_MIN = 8  # recording costs a clean sweep, which pays only if so many mutants use it


@dataclasses.dataclass
class Verdict:
    verdict: str  # killed, SURVIVED or BROKEN
    by: str
    seeds: str = "-"  # how many were run


def sweep_options(catcher: str) -> str:
    return " ".join(catcher.split()[2:])


class Bench:
    """What the trials of one run share."""

    def __init__(self, builder: Builder, reach: Reach, catchers: list[str], seeds_max: int | None) -> None:
        self.builder, self.reach, self.seeds_max = builder, reach, seeds_max
        self.sweep_counts = collections.Counter(sweep_options(catcher) for catcher in catchers if catcher.startswith("sweep "))
        # A seed that has exposed one bug in a file is likely to expose the next.
        self.killers: dict[tuple[str, str], list[int]] = collections.defaultdict(list)


class Trial:
    """One mutant against its catchers."""

    def __init__(self, bench: Bench, mutant: Mutant) -> None:
        self.bench, self.mutant = bench, mutant
        self.runner = Runner()
        self.seed_count = 0

    def catch(self, kind: str, arguments: list[str], is_known_clean: bool = False) -> tuple[str, str]:
        """Who noticed, or nobody (""), and the output."""
        program = self.bench.builder.program("unit_tests" if kind == "unit" else "sim")
        code, text = self.runner.run(program, *arguments, MORTAR_MUTANT=self.mutant.name)
        if code == 0 or code == TOO_GENTLE and (is_known_clean or not (kind == "sweep" and self.is_of_harness())):
            return "", text
        killer, proof = describe(kind, text, arguments)
        if code not in NOTICED or not killer:
            raise Broken(f"{program.name} {' '.join(arguments)}: exit code {code}")
        if is_known_clean:
            return killer, text
        # One seed alone, or a sweep of short runs, may prove too little. That notices a mutant only if the clean program proves enough.
        clean_code = self.runner.run(program, *proof)[0]
        if code == clean_code == TOO_GENTLE:
            return "", text
        if clean_code not in {0, TOO_GENTLE}:
            raise Broken(f"not clean without the mutant: {program.name} {' '.join(proof)}")
        return killer, text

    def is_of_harness(self) -> bool:
        return self.mutant.name.startswith("harness-")

    def sweep_all(self, seeds: range, options: str) -> str:
        killer, text = self.catch("sweep", sweep_arguments(seeds, options))
        self.seed_count += int(re.findall(r"^seeds (\d+) in", text, re.MULTILINE)[0])
        return killer

    def sweep_reaching(self, seeds: range, options: str) -> str:
        killers = self.bench.killers[options, self.mutant.replacements[0].path]
        for first in seeds[::RECORDED_SEEDS]:
            reaching = self.bench.reach.seeds_of(self.mutant.name, options, range(first, min(first + RECORDED_SEEDS, seeds.stop)))
            for seed in sorted(reaching, key=lambda each: -killers.count(each)):
                self.seed_count += 1
                if killer := self.catch("sweep", [*sweep_arguments(range(seed, seed + 1), options), "--twice-every", "0"], True)[0]:
                    killers.append(seed)
                    return f"seed {seed}: {killer}"
        return ""

    def run_catcher(self, catcher: str) -> str:
        kind, *arguments = catcher.split()
        if kind != "sweep":
            return self.catch(kind, {"replay": ["replay", *arguments], "crashpoints": ["crashpoints", "--jobs", "1", *arguments],
                                     "unit": [f"--gtest_filter={''.join(arguments)}", "--gtest_fail_fast"]}[kind])[0]
        first, last = map(int, arguments[0].split(".."))
        seeds, options = range(first, last + 1)[:self.bench.seeds_max], sweep_options(catcher)
        is_shared = self.bench.sweep_counts[options] >= SHARING_MUTANTS_MIN or self.bench.reach.has(options, seeds[:RECORDED_SEEDS])
        # Only a whole sweep notices that a fault no longer fires, or that a checker no longer judges.
        return self.sweep_reaching(seeds, options) if is_shared and not self.is_of_harness() else self.sweep_all(seeds, options)

    def judge(self, catchers: list[str]) -> Verdict:
        regressions = {catcher: self.run_catcher(catcher) for catcher in catchers if catcher.startswith(REGRESSIONS)}
        if passing := [catcher for catcher, killer in regressions.items() if not killer]:
            return Verdict("SURVIVED", f"a regression passes: {'; '.join(passing)}")
        searches = [catcher for catcher in catchers if catcher not in regressions]
        replays = [killer for catcher, killer in regressions.items() if catcher.startswith("replay")]
        if replays or not searches:
            return Verdict("killed", (replays or list(regressions.values()))[0])
        killer = next(filter(None, map(self.run_catcher, searches)), "")
        return Verdict("killed" if killer else "SURVIVED", killer or "nobody", str(self.seed_count))


def sweep_arguments(seeds: range, options: str) -> list[str]:
    return ["sweep", "--seeds", f"{seeds[0]}..{seeds[-1]}", "--jobs", "1", "--stop-after", "1", *options.split()]


def describe(kind: str, text: str, arguments: list[str]) -> tuple[str, list[str]]:
    """Who noticed, and the arguments that show it again."""
    match = re.search(r"^MORTAR_ASSERT failed: (.*?)( at .*)?$", text, re.MULTILINE)
    assertion = f"assertion `{match[1]}`" if match else ""
    if kind == "unit":
        test = (re.findall(r"^\[  FAILED  \] ([\w/.]+)", text, re.MULTILINE) or re.findall(r"^\[ RUN      \] ([\w/.]+)", text, re.MULTILINE))[0]
        return f"unit test `{test}`", [f"--gtest_filter={test}"]
    if kind == "replay":
        violation = re.search(r"^([\w-]+ \(checker \d+\)) at .*\n *promised: ([^:\n]*)", text, re.MULTILINE)
        return f"{violation[1]}: {violation[2]}" if violation else assertion, arguments
    if kind == "crashpoints":
        promise = re.search(r"^ *promised: *(.*)", text, re.MULTILINE)
        return f"crash points: {promise[1] if promise else assertion}", arguments
    failure = re.search(r"seed (\d+): ([\w-]+ \(checker (\d+)\): (?:[A-Z]\d[A-Z\d, ]*: )?[^:\n]*)", text)
    if failure:
        return assertion if failure[3] == "0" and assertion else failure[2], ["--seed", failure[1], *arguments[7:]]
    gentle = re.search(r"^too gentle: .*", text, re.MULTILINE)
    return gentle[0] if gentle else "", arguments
