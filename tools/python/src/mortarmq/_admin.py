"""Runs administrative calls and queries. Each request of a call is resent until the leader has judged it or the deadline passes."""

from __future__ import annotations

import struct
from typing import Any, Callable, Generator, Literal, NamedTuple, TypeVar

from ._errors import CODES, SEND_AGAIN, MortarError, Refused, deadline_error, final_error
from ._link import Link, Response
from ._loop import Loop, Promise, retry_pause


class Request(NamedTuple):
    frame: bytes
    effect: Literal["none", "create", "delete", "change"] = "none"
    needs_version_2: bool = False
    changed_topic: str | None = None  # the name that stands for another topic id afterwards, or for none


_Result = TypeVar("_Result")
Steps = Generator[Request, bytes, _Result]  # yields each request, and is sent its result


class Call:
    """A deadline of None allows one attempt, however long it takes."""

    def __init__(self, what: str, steps: Steps[Any], deadline: float | None, promise: Promise) -> None:
        self.what, self.steps, self.deadline, self.promise = what, steps, deadline, promise
        self.request = next(steps)
        self.is_sent = self.is_in_doubt = False
        self.failures, self.retry_at = 0, 0.0
        self.refusal: MortarError | None = None


class Admin:
    def __init__(self, loop: Loop, link: Link, on_topic_changed: Callable[[str], None] = lambda _: None) -> None:
        self._loop, self._link, self._on_topic_changed = loop, link, on_topic_changed
        self.calls: list[Call] = []

    def tick(self) -> None:
        for call in list(self.calls):
            if call.deadline is not None and self._loop.is_due(call.deadline):
                self._time_out(call, self._link.failure or call.refusal)
            elif self._link.is_up and not call.is_sent and self._loop.is_due(call.retry_at):
                call.is_sent = True
                if call.request.needs_version_2 and self._link.version == 1:
                    self._link.refuse_in_turn("this call", self._on_response, call)
                else:
                    self._link.send(call.request.frame, self._on_response, call)

    def on_down(self, error: MortarError) -> None:
        for call in [call for call in self.calls if call.deadline is None]:
            self._time_out(call, error)

    def fail_all(self, error: MortarError) -> None:
        for call in list(self.calls):
            self._fail(call, final_error(call.what, error, self._may_have_run(call)))

    def _on_response(self, call: Call, response: Response) -> None:
        if call not in self.calls:
            return
        call.is_sent = False
        if isinstance(response, bytes):
            self._advance(call, response)
            return
        call.is_in_doubt |= response.outcome == "unknown"
        if not isinstance(response, Refused):
            return
        if response.name == "UNKNOWN_TOPIC" and call.request.effect == "delete" and call.is_in_doubt:
            self._advance(call, b"")  # an earlier attempt deleted it
        elif response.code in SEND_AGAIN and call.deadline is not None:
            call.failures += 1
            call.refusal, call.retry_at = response, self._loop.now + retry_pause(call.failures)
        else:
            # A group that refuses a seek may have got its members after an earlier attempt moved it.
            is_decided = response.outcome == "refused" and call.request.effect != "change"
            self._fail(call, final_error(call.what, response, self._may_have_run(call) and not is_decided))

    def _advance(self, call: Call, result: bytes) -> None:
        if call.request.changed_topic:
            self._on_topic_changed(call.request.changed_topic)
        try:
            call.request = call.steps.send(result)
            call.is_in_doubt, call.failures, call.refusal = False, 0, None
        except StopIteration as end:
            self.calls.remove(call)
            call.promise.set_result(end.value)
        except struct.error as error:
            self._fail(call, MortarError(CODES["MALFORMED_PAYLOAD"], f"cannot {call.what}: the response is malformed ({error})", "unknown"))

    @staticmethod
    def _may_have_run(call: Call) -> bool:
        return (call.is_sent or call.is_in_doubt) and call.request.effect != "none"

    def _time_out(self, call: Call, cause: MortarError | None) -> None:
        self._fail(call, deadline_error(call.what, cause, self._may_have_run(call)))

    def _fail(self, call: Call, error: MortarError) -> None:
        self.calls.remove(call)
        call.promise.set_exception(error)
