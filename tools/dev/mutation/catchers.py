"""Runs the catchers of a mutant until one notices the bug."""
import dataclasses
import re

from builder import Builder, Runner
from mutant_file import Broken, Mutant

PROGRAMS = {"sweep": "sim", "replay": "sim", "crashpoints": "sim", "unit": "unit_tests"}
NOTICED = (1, 3, 4, 5, 134, 136, 139)  # exit codes
TOO_GENTLE = 3
STARTS_APART = 100_000  # seeds
ROUND_SEEDS = 50  # of each start; enough for a sweep to tell whether it was too gentle


@dataclasses.dataclass
class Verdict:
    verdict: str  # killed, SURVIVED or BROKEN
    by: str
    seeds: str = "-"  # how many it took
    seed: int | None = None  # the one that failed


class Trial:
    """One mutant against its catchers."""

    def __init__(self, builder: Builder, mutant: Mutant, starts: int = 1, seeds_max: int | None = None) -> None:
        self.builder, self.mutant, self.starts, self.seeds_max = builder, mutant, starts, seeds_max
        self.runner = Runner()

    def run(self, program: str, *arguments: object) -> tuple[int, str]:
        return self.runner.run(self.builder.build(self.mutant, program, self.runner), *arguments)

    def catch(self, kind: str, arguments: list[str]) -> tuple[str, str]:
        """Who noticed, or nobody (""), and the output."""
        program = PROGRAMS[kind]
        code, text = self.run(program, *arguments)
        if code == 0 or code == TOO_GENTLE and not (kind == "sweep" and self.mutant.name.startswith("harness-")):
            return "", text
        killer, proof = describe(kind, text, arguments)
        if code not in NOTICED or not killer:
            raise Broken(f"{program} {' '.join(arguments)}: exit code {code}")
        # One seed alone, or a sweep of short runs, may prove too little. That notices a mutant only if the clean program proves enough.
        clean_code = self.runner.run(self.builder.clean(program), *proof)[0]
        if code == clean_code == TOO_GENTLE:
            return "", text
        if clean_code not in {0, TOO_GENTLE}:
            raise Broken(f"not clean without the mutant: {program} {' '.join(map(str, proof))}")
        return killer, text

    def sweep_once(self, first: int, last: int, options: list[str]) -> Verdict | None:
        killer, text = self.catch("sweep", ["sweep", "--seeds", f"{first}..{last}", "--jobs", "1", "--stop-after", "1", *options])
        if not killer:
            return None
        seed = re.search(r"seed (\d+): [\w-]+ \(checker", text)
        return Verdict("killed", killer, re.findall(r"^seeds (\d+) in", text, re.MULTILINE)[0], int(seed[1]) if seed else None)

    def sweep(self, seeds: str, options: list[str]) -> Verdict:
        """The verdict of the median start. All starts go on side by side until most have failed."""
        first, last = map(int, seeds.split(".."))
        count = min(last - first + 1, self.seeds_max or last)
        kills: dict[int, Verdict] = {}
        for done in range(0, count, ROUND_SEEDS):
            for start in sorted(set(range(first, first + self.starts * STARTS_APART, STARTS_APART)) - set(kills)):
                if kill := self.sweep_once(start + done, start + min(done + ROUND_SEEDS, count) - 1, options):
                    kills[start] = dataclasses.replace(kill, seeds=str(done + int(kill.seeds)))
            if len(kills) > self.starts // 2:
                return sorted(kills.values(), key=lambda kill: int(kill.seeds))[self.starts // 2]
        return Verdict("SURVIVED", "nobody", str(count))

    def judge(self, catchers: list[str], remembered: int | None = None) -> Verdict:
        split = [catcher.split() for catcher in catchers]
        for kind, *arguments in split:
            if kind == "sweep" and remembered is not None and (kill := self.sweep_once(remembered, remembered, arguments[1:])):
                return dataclasses.replace(kill, seeds="known")
        verdict = Verdict("SURVIVED", "nobody")
        for kind, *arguments in split:
            if kind == "sweep":
                verdict = self.sweep(arguments[0], arguments[1:])
                if verdict.verdict == "killed":
                    return verdict
                continue
            command = {"replay": ["replay", *arguments], "crashpoints": ["crashpoints", "--jobs", "1", *arguments],
                       "unit": [f"--gtest_filter={''.join(arguments)}", "--gtest_fail_fast"]}[kind]
            if killer := self.catch(kind, command)[0]:
                return Verdict("killed", killer, "frozen" if kind == "replay" else "-")
        return verdict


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
