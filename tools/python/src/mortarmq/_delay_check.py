"""Asks for the storage format before a topic's first delayed message is sent, because an older broker would deliver it at once."""

from collections.abc import Callable

from ._admin import Call
from ._buffer import Entry
from ._calls import require_format_steps
from ._errors import CODES, MortarError
from ._loop import Loop


class DelayCheck:
    """It is the promise of its own call. Nothing of the topic is sent while that runs, so messages keep their order."""

    def __init__(self, loop: Loop, topic: str, start_call: Callable[[Call], None],
                 on_refused: Callable[[list[Entry], MortarError], None]) -> None:
        self._loop, self._topic, self._start_call, self._on_refused = loop, topic, start_call, on_refused
        self.waiting: list[Entry] = []
        self._has_passed = False

    def add(self, entry: Entry) -> None:
        if not self._has_passed:
            self.waiting.append(entry)
            if len(self.waiting) == 1:
                self._start()

    def set_result(self, _result: object) -> None:
        self.waiting, self._has_passed = [], True

    def set_exception(self, error: BaseException) -> None:
        assert isinstance(error, MortarError)
        entries, self.waiting = self.waiting, []
        deadline = entries[0].deadline
        if deadline is not None and (error.code == CODES["TIMED_OUT"] or self._loop.now >= deadline):
            later = [(each, each.deadline is not None and each.deadline > self._loop.now) for each in entries]
            entries, self.waiting = [each for each, has_time in later if not has_time], [each for each, has_time in later if has_time]
        self._on_refused(entries, error)
        if self.waiting:
            self._start()

    def _start(self) -> None:
        steps = require_format_steps(self._topic, "a delay")
        self._start_call(Call(f"publish to topic {self._topic!r}", steps, self.waiting[0].deadline, self))
        self._loop.tick_again()
