"""Checks a frozen seed against the current simulator, and finds a replacement when it has drifted from its bug."""
import dataclasses
import hashlib
import itertools
import pathlib
import re
import urllib.parse
from collections.abc import Iterator

from builder import Builder, Runner
from catchers import Trial
from mutant_file import ROOT, Broken, Mutant

EXACT_VERSION_MIN = 7  # as in sim/run/seed_file.cc
CLAIMS = ("reaches", "mutant")
HANDLER_MARK = "# handler run:"  # as in sim/handler/seed_mark.h
HANDLER = "sed -u s/.*/ack/"  # as in tests/sim.cmake
SEEDS_AT_A_TIME = 20
CANDIDATES_MAX = 3  # from each source of earlier runs, which may be of other code
FAILED = (1, 4, 5, 134, 136, 139)  # exit codes
# Values of the parameter `format`.
STARTS_IN_NEWEST_FORMAT = 7
FIRST_WITH_BLOCKS = 4  # lower ones end in a format whose logs have an older layout


@dataclasses.dataclass(frozen=True)
class Recipe:
    """What a run is drawn from, besides its seed."""

    nemesis: str
    pins: tuple[tuple[str, str], ...]

    @staticmethod
    def of(nemesis: str, pins: dict[str, str]) -> "Recipe":
        return Recipe(nemesis, tuple(sorted(pin for pin in pins.items() if pin != ("nodes", "3"))))

    @staticmethod
    def parse(options: str) -> "Recipe":
        nemesis = re.search(r"--nemesis (\S+)", options)
        return Recipe.of(nemesis[1] if nemesis else "swarm", dict(re.findall(r"--(?:set )?(\w+)[= ](\d+)", options)))

    def options(self) -> list[str]:
        return ["--nemesis", self.nemesis, *(word for pin in self.pins for word in ("--set", "=".join(pin)))]

    def in_newest_format(self) -> "Recipe":
        return Recipe.of(self.nemesis, dict(self.pins) | {"format": str(STARTS_IN_NEWEST_FORMAT)})

    def pins_older_format(self) -> bool:
        return int(dict(self.pins).get("format", STARTS_IN_NEWEST_FORMAT)) < FIRST_WITH_BLOCKS

    def has_one_node(self) -> bool:
        return ("nodes", "1") in self.pins


@dataclasses.dataclass(frozen=True)
class SeedFile:
    head: tuple[str, ...]  # the comments, and the lines that say what the run must show
    version: int
    seed: int
    recipe: Recipe  # nemesis "none": the faults were not drawn
    faults: tuple[str, ...] | None  # None: still to be drawn

    @staticmethod
    def read(path: pathlib.Path) -> "SeedFile":
        lines = [line.strip() for line in path.read_text(encoding="utf-8-sig").splitlines() if line.strip()]
        fields = dict(line.split(None, 1) for line in lines if re.match(r"(version|seed|drawn-from)\s", line))
        if not fields.get("seed", "").isdigit() or not fields.get("version", "1").isdigit():
            raise Broken("not in the form that `sim freeze` writes")
        version = int(fields.get("version", "1"))
        pins = ({"nodes": "1"} if version <= 2 else {}) | dict(re.findall(r"^pin (\w+) (\d+)", "\n".join(lines), re.MULTILINE))
        return SeedFile(tuple(line for line in lines if line.startswith(("#", *CLAIMS))), version, int(fields["seed"]),
                        Recipe.of(fields.get("drawn-from", "none"), pins), tuple(line for line in lines if line.startswith("fault ")))

    def named(self, claim: str) -> list[str]:
        return [line.split(None, 1)[1] for line in self.head if line.startswith(claim + " ")]

    def drawn(self, recipe: Recipe, seed: int) -> "SeedFile":
        return dataclasses.replace(self, seed=seed, recipe=recipe, faults=None)

    def __str__(self) -> str:
        nemesis = self.recipe.nemesis
        origin = [f"nemesis {nemesis}"] if self.faults is None else ["nemesis none"] + [f"drawn-from {nemesis}"] * (nemesis != "none")
        return "\n".join([*self.head, f"version {self.version}", f"seed {self.seed}", *origin,
                          *(f"pin {name} {value}" for name, value in self.recipe.pins), *(self.faults or ()), ""])


def is_handler_run(text: str) -> bool:
    return HANDLER_MARK in text


def replay_arguments(path: pathlib.Path) -> list[object]:
    return ["replay", path, *(["--handler", HANDLER] if is_handler_run(path.read_text(encoding="utf-8")) else [])]


def seeds_that_reach(state: pathlib.Path, events: list[str]) -> list[int]:
    """The clean runs of a sweep's --state file that reached all the events."""
    wanted = [re.compile(rf"[ ,]{re.escape(encoded(event))}:\d") for event in events]
    runs = (line for line in state.read_text().splitlines() if re.match(r"\d+ 0 ", line))
    return [int(line.split()[0]) for line in runs if all(event.search(line) for event in wanted)]


def ends_in_older_format(report: str) -> bool:
    """Reads the parameters in the output of `sim replay --verbose`."""
    value = re.search(r"  format {2,}(\d+)\b", report)
    if not value:
        raise Broken(f"sim does not report the storage format:\n{report}")
    return int(value[1]) < FIRST_WITH_BLOCKS


def encoded(event: str) -> str:
    return re.sub(r"[%_:,]", lambda match: urllib.parse.quote(match[0]).replace("_", "%5F"), event).replace(" ", "_")


class Search:
    def __init__(self, builder: Builder, tries: int, minimize_seconds: int, jobs: int, earlier_sweeps: list[pathlib.Path]) -> None:
        self.builder, self.tries, self.minimize_seconds, self.jobs = builder, tries, minimize_seconds, jobs
        self.sim, self.runner = builder.clean("sim"), Runner()
        self.earlier_sweeps = earlier_sweeps
        # Sweeps are kept for this simulator, so that files share them and a longer search continues a shorter one.
        self.work = builder.work / "sweeps" / hashlib.sha256(self.sim.read_bytes()).hexdigest()[:16]
        self.work.mkdir(parents=True, exist_ok=True)
        self.failures: list[str] = []  # of the unmodified code, met while searching
        known = re.search(r"versions 1 to (\d+)", self.runner.run(self.sim, "replay", self.scratch("version 0\nseed 1\n"))[1])
        if not known:
            raise Broken("sim does not say which scenario versions it knows")
        self.version = int(known[1])

    def scratch(self, content: object, name: str = "candidate.seed") -> pathlib.Path:
        (self.work / name).write_text(str(content))
        return self.work / name

    def trial(self, name: str) -> Trial:
        trial = Trial(self.builder, Mutant(ROOT / f"tests/mutants/{name}.mutant"))
        trial.runner = self.runner
        return trial

    def drift(self, path: pathlib.Path, with_mutants: bool) -> str:
        """Why the file no longer shows what it claims, or "". Raises Broken if its run fails."""
        file = SeedFile.read(path)
        if file.version < EXACT_VERSION_MIN:
            return f"scenario version {file.version}"
        code, text = self.runner.run(self.sim, *replay_arguments(path), "--expect-rare", "--verbose")
        if code not in (0, 3):
            raise Broken(f"its run fails:\n{text}")
        if code != 0:
            return "; ".join(f"misses '{name}'" for name in re.findall("NO LONGER REACHES: (.*)", text)) or "the run is vacuous"
        if not file.recipe.pins_older_format() and ends_in_older_format(text):
            return "ends in an older storage format"
        for name in file.named("mutant") if with_mutants else []:
            if self.trial(name).run("sim", *replay_arguments(path))[0] not in FAILED:
                return f"passes with the mutant {name}"
        return ""

    def renew(self, file: SeedFile) -> str | None:
        """The text of a file that makes the same claims, and for which they hold."""
        # A new file names no old version, and pins only parameters that still exist.
        pins = {name: value for name, value in file.recipe.pins if name not in ("scenario_version", "released_client")}
        current = dataclasses.replace(file, version=self.version, recipe=Recipe.of(file.recipe.nemesis, pins))
        mutants = file.named("mutant")
        found = self.failing_runs(current, self.trial(mutants[0])) if mutants else self.reaching_runs(current)
        if is_handler_run(str(file)):
            found = self.other_timings(current)
        newest = current if file.recipe.pins_older_format() else dataclasses.replace(current, recipe=current.recipe.in_newest_format())
        for candidate in itertools.chain((same for same in dict.fromkeys([current, newest]) if same != file), found):
            text = self.frozen(candidate)
            if text and self.may_replace(file, text):
                small = self.minimized(text, self.trial(mutants[0])) if mutants else None
                return small if small and self.may_replace(file, small) else text
        return None

    def may_replace(self, file: SeedFile, text: str) -> bool:
        """Only a file that pins an older storage format may end in one."""
        replay = replay_arguments(self.scratch(text))
        return file.recipe.pins_older_format() or not ends_in_older_format(self.runner.run(self.sim, *replay, "--verbose")[1])

    def frozen(self, candidate: SeedFile) -> str | None:
        path = self.scratch(candidate)
        for name in candidate.named("mutant"):
            if self.trial(name).run("sim", *replay_arguments(path))[0] not in FAILED:
                return None
        was_drawn = candidate.faults is None
        # `sim freeze` takes no handler.
        command = [*replay_arguments(path), "--expect-rare"] if is_handler_run(str(candidate)) else ["freeze", "--tries", "1", path]
        code, text = self.runner.run(self.sim, *command)
        if code not in (0, 3):
            self.failures.append(f"{text.strip()}\n{candidate}")
        # Listing the faults must not have changed the run.
        if code != 0 or was_drawn and candidate.named("mutant") and self.drift(path, True):
            return None
        return path.read_text()

    def minimized(self, text: str, trial: Trial) -> str | None:
        if self.minimize_seconds == 0:
            return None
        source, small = self.scratch(text), self.work / "small.seed"
        small.unlink(missing_ok=True)
        code, output = trial.run("sim", *replay_arguments(source), "--minimize", small, "--for", f"{self.minimize_seconds}s")
        if code == 2:
            raise Broken(output.strip())
        return self.frozen(dataclasses.replace(SeedFile.read(small), head=SeedFile.read(source).head)) if small.exists() else None

    def other_timings(self, file: SeedFile) -> Iterator[SeedFile]:
        """Faults that were written by hand or by the minimizer stay; only the seed around them changes."""
        return (dataclasses.replace(file, seed=seed) for seed in range(1, self.tries + 1))

    def failing_runs(self, file: SeedFile, trial: Trial) -> Iterator[SeedFile]:
        recipes = [Recipe.parse(catcher) for catcher in trial.mutant.catchers if catcher.startswith("sweep ")]
        if file.recipe.nemesis == "none":
            yield from self.other_timings(file)
        else:
            recipes.insert(0, file.recipe)
        for first in range(1, self.tries + 1, SEEDS_AT_A_TIME):
            for recipe in dict.fromkeys(recipes):
                state = self.sweep(trial, recipe, min(first + SEEDS_AT_A_TIME - 1, self.tries))
                runs = re.findall(r"^(\d+) (\d+) ", state.read_text(), re.MULTILINE)
                yield from (file.drawn(recipe, int(seed)) for seed, code in runs
                            if int(code) in FAILED and first <= int(seed) < first + SEEDS_AT_A_TIME)

    def reaching_runs(self, file: SeedFile) -> Iterator[SeedFile]:
        if file.recipe.nemesis == "none":
            yield from self.other_timings(file)
            return
        events = file.named("reaches")
        yield from self.known_runs(file, is_own=True)
        # Pins that make the event likely are worth keeping for the next search.
        is_tuned = any(name != "nodes" for name, _ in file.recipe.pins)
        if not is_tuned:
            yield from self.known_runs(file, is_own=False)
        for first in range(1, self.tries + 1, SEEDS_AT_A_TIME):
            state = self.sweep(None, file.recipe, min(first + SEEDS_AT_A_TIME - 1, self.tries))
            yield from (file.drawn(file.recipe, seed) for seed in seeds_that_reach(state, events) if first <= seed < first + SEEDS_AT_A_TIME)
        if is_tuned:
            yield from self.known_runs(file, is_own=False)

    def known_runs(self, file: SeedFile, is_own: bool) -> Iterator[SeedFile]:
        for state in [*sorted(self.work.glob("clean-*.state")), *self.earlier_sweeps]:
            with open(state) as lines:
                recipe = Recipe.parse(lines.readline())
            if (recipe == file.recipe) == is_own and recipe.has_one_node() == file.recipe.has_one_node():
                yield from (file.drawn(recipe, seed) for seed in seeds_that_reach(state, file.named("reaches"))[:CANDIDATES_MAX])

    def sweep(self, trial: Trial | None, recipe: Recipe, last: int) -> pathlib.Path:
        """Extends the recipe's sweep to this seed, and returns its state file."""
        key = hashlib.sha256(f"{recipe}{trial and trial.mutant.change}".encode()).hexdigest()[:16]
        state = self.work / f"{'mutant' if trial else 'clean'}-{key}.state"
        arguments = ["sweep", "--seeds", f"1..{last}", "--jobs", self.jobs, "--stop-after", "0", "--twice-every", "0", "--state", state,
                     *recipe.options()]
        code, text = trial.run("sim", *arguments) if trial else self.runner.run(self.sim, *arguments)
        if code == 2:
            raise Broken(text.strip())
        if not trial:
            self.failures += re.findall(r"^seed \d+: .*\n  .*", text, re.MULTILINE)
        return state
