"""Administrative calls: each is a DECLARE that is resent until the leader has judged it or its deadline passes."""

from __future__ import annotations

from ._errors import SEND_AGAIN, MortarError, Refused, deadline_error, final_error
from ._link import Link, Response
from ._loop import Loop, Promise, retry_pause
from ._wire import DECLARE_DELETE, DECLARE_LOOKUP, decode_topic, encode_declare


class Call:
    """A deadline of None allows one attempt, however long it takes."""

    def __init__(self, what: str, name: str, flags: int, partition_count: int, deadline: float | None, promise: Promise) -> None:
        self.what, self.name, self.flags, self.deadline, self.promise = what, name, flags, deadline, promise
        # A deletion names the id that a lookup returned, so that a resend cannot delete a newer topic of the same name.
        self.needs_id = bool(flags & DECLARE_DELETE)
        self.count_or_id = partition_count
        self.is_sent = self.is_in_doubt = False
        self.failures, self.retry_at = 0, 0.0
        self.refusal: MortarError | None = None


class Admin:
    def __init__(self, loop: Loop, link: Link) -> None:
        self._loop, self._link = loop, link
        self.calls: list[Call] = []

    def tick(self) -> None:
        for call in list(self.calls):
            if call.deadline is not None and self._loop.is_due(call.deadline):
                self._time_out(call, self._link.failure or call.refusal)
            elif self._link.is_up and not call.is_sent and self._loop.is_due(call.retry_at):
                flags = call.flags ^ DECLARE_DELETE | DECLARE_LOOKUP if call.needs_id else call.flags
                call.is_sent = True
                self._link.send(encode_declare(call.name, flags, call.count_or_id), self._on_response, call)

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
            topic = decode_topic(response)
            if call.needs_id:
                call.needs_id, call.count_or_id, call.is_in_doubt = False, topic.topic_id, False
            else:
                self.calls.remove(call)
                call.promise.set_result(topic._replace(existed=True) if call.flags else topic)
            return
        call.is_in_doubt |= response.outcome == "unknown"
        if not isinstance(response, Refused):
            return
        if response.name == "UNKNOWN_TOPIC" and self._may_have_run(call):
            self.calls.remove(call)  # an earlier attempt deleted it
            call.promise.set_result(None)
        elif response.code in SEND_AGAIN and call.deadline is not None:
            call.failures += 1
            call.refusal, call.retry_at = response, self._loop.now + retry_pause(call.failures)
        else:
            self._fail(call, final_error(call.what, response, self._may_have_run(call) and response.outcome != "refused"))

    @staticmethod
    def _may_have_run(call: Call) -> bool:
        return (call.is_sent or call.is_in_doubt) and not call.needs_id and not call.flags & DECLARE_LOOKUP

    def _time_out(self, call: Call, cause: MortarError | None) -> None:
        self._fail(call, deadline_error(call.what, cause, self._may_have_run(call)))

    def _fail(self, call: Call, error: MortarError) -> None:
        self.calls.remove(call)
        call.promise.set_exception(error)
