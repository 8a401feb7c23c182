"""Which clean seeds reach which mutants. A seed that never asks a mutant's switch runs the same with that mutant."""
import concurrent.futures
import dataclasses
import hashlib
import json
import pathlib
import tempfile
import threading

from builder import Runner
from mutant_file import Broken

CLEAN = (0, 3)  # exit codes; a vacuous run has broken no promise


@dataclasses.dataclass
class SeedReach:
    cpu_seconds: float
    hits: dict[str, int]  # by mutant


class Reach:
    """The records are kept in a file for as long as the simulator stays the same."""

    def __init__(self, sim: pathlib.Path, work: pathlib.Path, jobs: int) -> None:
        self.sim, self.jobs = sim, jobs
        self.path = work / f"reach-{hashlib.sha256(sim.read_bytes()).hexdigest()[:16]}.jsonl"
        for outdated in set(work.glob("reach-*.jsonl")) - {self.path}:
            outdated.unlink()
        lines = self.path.read_text().splitlines() if self.path.exists() else []
        self.runs = {(options, seed): SeedReach(cpu, hits) for options, seed, cpu, hits in map(json.loads, lines)}
        self.lock = threading.Lock()

    def record(self, options: str, seed: int) -> SeedReach:
        runner = Runner()
        with tempfile.NamedTemporaryFile("r") as file:
            code, text = runner.run(self.sim, "--seed", seed, *options.split(), MORTAR_MUTANT_HITS=file.name)
            hits = {name: int(count) for name, count in map(str.split, file)}
        if code not in CLEAN:
            raise Broken(f"not clean without a mutant: sim --seed {seed} {options}" + (f"\n{text}" if code == 2 else ""))
        return SeedReach(round(runner.cpu, 2), hits)

    def has(self, options: str, seeds: range) -> bool:
        return all((options, seed) in self.runs for seed in seeds)

    def seeds_of(self, mutant: str, options: str, seeds: range) -> list[int]:
        """Those that reach the mutant, beginning with the one that does so most often for its processor time."""
        if not self.has(options, seeds):
            with self.lock, concurrent.futures.ThreadPoolExecutor(self.jobs) as pool, open(self.path, "a") as file:
                missing = [seed for seed in seeds if (options, seed) not in self.runs]
                for seed, run in zip(missing, pool.map(lambda each: self.record(options, each), missing), strict=True):
                    self.runs[options, seed] = run
                    print(json.dumps([options, seed, run.cpu_seconds, run.hits]), file=file, flush=True)
        runs = {seed: self.runs[options, seed] for seed in seeds if mutant in self.runs[options, seed].hits}
        return sorted(runs, key=lambda seed: -runs[seed].hits[mutant] / (runs[seed].cpu_seconds + 0.1))
