"""Temporary brokers for an application's tests. The programs mortarmqd and sim must be on PATH."""

import json
import os
import secrets
import shutil
import subprocess
import tempfile
import time
from pathlib import Path
from typing import Self

from ._client import Client

__all__ = ["Broker", "BrokerFailure", "FaultyCluster", "Server"]

DEFAULT_FAULTS = "kill,power,partition"
_PATIENCE_S = 120
_LOG_LINES_SHOWN = 50
_ADDRESS_LINE_COUNT = 3
_SIM_EXIT_VACUOUS = 3  # nothing was published, or no fault struck


class BrokerFailure(Exception):
    """The broker did not start, ended early, or broke a guarantee."""


def _find_program(name: str) -> str:
    broker = shutil.which("mortarmqd")
    if broker is None:
        raise BrokerFailure("mortarmqd is not on PATH: add the bin directory of MortarMQ's archive or build")
    # Other packages also have a program called sim.
    return str(Path(broker).resolve().with_name(name))


def _setting_text(value: object) -> str:
    return json.dumps(value) if isinstance(value, (bool, list, tuple)) else str(value)


class Server:
    """What Broker and FaultyCluster share. It serves from its construction until `close`, or until this process ends."""

    bootstrap_servers: str  # for Kafka clients
    address: str  # for native clients

    def __init__(self) -> None:
        self._directory = tempfile.TemporaryDirectory(prefix="mortarmq-")
        self._root = Path(self._directory.name)
        # Variables that are meant for another broker must not configure this one.
        self._environment = {name: value for name, value in os.environ.items() if not name.startswith("MORTARMQ_")}
        self._environment["TMPDIR"] = str(self._root)
        self._is_closed = False
        self.report = ""  # after close: what helps to understand a failed test

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *exception: object) -> None:
        self.close()

    def close(self) -> None:
        """Stops the server and removes its data. Raises BrokerFailure if it failed."""
        if self._is_closed:
            return
        self._is_closed = True
        try:
            ended_early = self._process.poll() is not None
            self._process.terminate()
            code = self._process.wait(_PATIENCE_S)
            self.report = self._make_report()
            if ended_early or not self._is_success(code):
                raise BrokerFailure(f"the broker ended {'early ' if ended_early else ''}with exit code {code}\n{self.report}")
        except subprocess.TimeoutExpired:
            raise BrokerFailure(f"the broker did not stop within {_PATIENCE_S} s\n{self._log_tail()}") from None
        finally:
            self._discard()

    def _start(self, command: list[str]) -> dict[str, str]:
        # In a session of its own, Ctrl-C reaches only the tests, which close their clients first.
        with (self._root / "output").open("w") as output, (self._root / "log").open("w") as log:
            self._process = subprocess.Popen(command, env=self._environment, stdin=subprocess.DEVNULL, stdout=output, stderr=log,
                                             start_new_session=True)
        try:
            printed = self._read_addresses()
            self.address, self.bootstrap_servers = printed["MORTARMQ_ADDR"], printed["KAFKA_BOOTSTRAP_SERVERS"]
            self._wait_for_leader()
        except BaseException:
            self._discard()
            raise
        return printed

    def _read_addresses(self) -> dict[str, str]:
        deadline = time.monotonic() + _PATIENCE_S
        while (output := self._read("output")).count("\n") < _ADDRESS_LINE_COUNT:
            if self._process.poll() is not None or time.monotonic() > deadline:
                raise BrokerFailure(f"the broker did not start\n{self._log_tail()}")
            time.sleep(0.002)
        return dict(line.split("=", 1) for line in output.splitlines()[:_ADDRESS_LINE_COUNT])

    def _discard(self) -> None:
        self._process.kill()
        self._process.wait()
        self._directory.cleanup()

    def _read(self, name: str) -> str:
        return (self._root / name).read_text(encoding="utf-8", errors="replace")

    def _log_tail(self) -> str:
        return "\n".join(self._read("log").splitlines()[-_LOG_LINES_SHOWN:])

    def _wait_for_leader(self) -> None:
        """A single node leads before it prints its addresses."""

    def _make_report(self) -> str:
        return self._log_tail()

    def _is_success(self, exit_code: int) -> bool:
        return exit_code == 0


class Broker(Server):
    """One real node: `mortarmqd --test`. The arguments are keys of its configuration."""

    def __init__(self, **settings: object) -> None:
        command = [_find_program("mortarmqd"), "--test"]
        if "data_dir" in settings:
            command += ["--data-dir", str(settings["data_dir"])]
        super().__init__()
        self._environment.update({f"MORTARMQ_{key.upper()}": _setting_text(value) for key, value in settings.items()})
        if settings and (problem := self._check_settings(command, set(settings))):
            self._directory.cleanup()
            raise ValueError(problem)
        self.console_url = self._start(command)["MORTARMQ_CONSOLE_URL"]

    def _check_settings(self, command: list[str], keys: set[str]) -> str:
        """The broker itself would ignore a variable that it does not know."""
        checked = subprocess.run([*command, "--check-config"], env=self._environment, capture_output=True, text=True, check=False)
        if checked.returncode != 0:
            return checked.stderr.strip()
        unknown = sorted(keys - set(json.loads(checked.stdout)))
        return f"mortarmqd has no setting {', '.join(unknown)}\n{checked.stderr}".strip() if unknown else ""


class FaultyCluster(Server):
    """Three simulated nodes that suffer faults: `sim serve --test`.

    faults: names from `sim list`, separated by commas.
    seed: fixes the plan of the faults, but not the clients' timing. Random by default.
    faults_for: the seconds after which the cluster serves without faults.
    timeline: the HTML file that `close` writes. By default none is kept.
    parameters: those of `sim list`.
    """

    def __init__(self, faults: str = DEFAULT_FAULTS, *, seed: int | None = None, faults_for: float = 10,
                 timeline: str | os.PathLike[str] | None = None, **parameters: int) -> None:
        self.seed = secrets.randbelow(1 << 32) if seed is None else seed
        self.injected_faults: list[str] = []  # after close
        command = [_find_program("sim"), "serve", "--test", f"--seed={self.seed}", f"--nemesis={faults}",
                   f"--faults-for={round(faults_for * 1000)}ms"]
        # On a slow network, a fault usually finds a request in flight.
        command += [f"--set={name}={value}" for name, value in {"latency_us_max": 20_000, **parameters}.items()]
        super().__init__()
        page = os.path.abspath(timeline or self._root / "timeline.html")
        self._start([*command, f"--trace={self._root / 'trace'}", f"--html={page}"])

    def is_injecting_faults(self) -> bool:
        """True until `faults_for` has passed. Keep the application busy for so long."""
        return self._process.poll() is None and "the faults have ended" not in self._read("log")

    def _wait_for_leader(self) -> None:
        with Client(self.address, patience=_PATIENCE_S) as client:
            client.list_topics()

    def _make_report(self) -> str:
        events = self._notable_events()
        self.injected_faults = [text for kind, text in events if kind == "fault"]
        verdict = self._read("output").splitlines()[_ADDRESS_LINE_COUNT:]
        return "\n".join([self._log_tail(), *verdict, *(text for _, text in events)])

    def _notable_events(self) -> list[tuple[str, str]]:
        """The faults, and the records that were stored without an acknowledgement."""
        if not (self._root / "trace").exists():
            return []
        with (self._root / "trace").open(encoding="utf-8", errors="replace") as trace:
            events = [json.loads(line) for line in trace if '"event":"fault"' in line or '"what":"unacknowledged"' in line]
        return [(event["event"], f"{event['at_us'] / 1e6:8.3f} s  {event.get('node', '')}  {event['what']}  {event.get('text', '')}".rstrip())
                for event in events]

    def _is_success(self, exit_code: int) -> bool:
        return exit_code in (0, _SIM_EXIT_VACUOUS)
