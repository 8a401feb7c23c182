"""Produces and consumes with librdkafka, through kcat."""
import contextlib
import dataclasses
import itertools
import subprocess
import time
from collections.abc import Callable, Iterator
from pathlib import Path

from . import events
from .clusters import Cluster
from .commands import OUTPUT_CHARACTERS_MAX, Failed
from .java_tools import Report, report
from .shapes import Shape

# With its default queue, librdkafka stops fetching for a second at a time, whatever the broker.
CONSUMER_SETTINGS = ("queued.min.messages=10000000", "queued.max.messages.kbytes=1048576")
# The peer spread sends librdkafka before 2.1 to followers only if it names a rack. The other peers ignore that.
ANY_RACK = "client.rack=any"
RUN_SECONDS_MAX = 900


@dataclasses.dataclass
class Kcat:
    cluster: Cluster
    topic: str
    shape: Shape

    @contextlib.contextmanager
    def running(self, mode: str, settings: tuple[str, ...], *arguments: object) -> Iterator[None]:
        """Waits for kcat at the end of the block."""
        if self.shape.has_tls:
            settings += ("security.protocol=ssl", f"ssl.ca.location={self.cluster.certificate}")
        command = ["kcat", mode, "-b", self.cluster.bootstrap(self.shape.has_tls), "-t", self.topic,
                   *(f"-X{setting}" for setting in settings), *map(str, arguments)]
        with subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True) as kcat:
            try:
                yield
                errors = kcat.communicate(timeout=RUN_SECONDS_MAX)[1]
            except subprocess.TimeoutExpired as timeout:
                raise Failed(f"kcat {mode} did not end in {RUN_SECONDS_MAX} s") from timeout
            finally:
                kcat.kill()
        if kcat.returncode != 0:
            raise Failed(f"kcat {mode} ended with {kcat.returncode}: {errors[-OUTPUT_CHARACTERS_MAX:]}")

    def input_file(self, count: int) -> Path:
        path = self.cluster.directory / f"events-{count}"
        if not path.exists():
            with path.open("wb") as file:
                file.writelines(itertools.islice(itertools.cycle(events.lines()), count))
        return path

    def consuming(self, count: int) -> contextlib.AbstractContextManager[None]:
        return self.running("-C", (*CONSUMER_SETTINGS, ANY_RACK), "-q", "-o", 0, "-c", count, "-f", "\\n")

    def produce(self, count: int, earlier_count: int) -> Report:
        """With a live consumer, the run ends when that has these and the earlier messages."""
        settings = ("enable.idempotence=true", "linger.ms=20", f"compression.codec={self.shape.codec}")
        path = self.input_file(count)
        start = time.monotonic()
        with contextlib.ExitStack() as clients:
            if self.shape.is_live:
                clients.enter_context(self.consuming(earlier_count + count))
            clients.enter_context(self.running("-P", settings, "-K", "\t", "-l", path))
        return report(count, count / (time.monotonic() - start), acknowledged=count)

    @contextlib.contextmanager
    def reader(self, count: int) -> Iterator[Callable[[], None]]:
        def read_all() -> None:
            with self.consuming(count):
                pass

        yield read_all
