"""Checks the delays and due times that the application gives. All are rounded up, so that nothing comes early."""

import math
import time
from datetime import datetime, timedelta

from ._arguments import check_choice
from ._headers import encode_headers
from ._start import Moment
from ._wire import NACK_REASONS

Delay = float | timedelta
_DUE_HEADER = "mortarmq-due"
_DUE_SECONDS_MAX = 253402300799  # the year 9999
_RETRY_SECONDS_MAX = 30 * 24 * 3600


def _checked_ms(what: str, seconds: object, most: int) -> int:
    if isinstance(seconds, bool) or not isinstance(seconds, (int, float)):
        raise TypeError(f"{what}, not {type(seconds).__name__}")
    if not 0 <= seconds <= most:
        raise ValueError(f"{what} from 0 to {most}, not {seconds}")
    return math.ceil(round(seconds * 1000, 3))


def delay_ms(what: str, delay: Delay, seconds_max: int = _DUE_SECONDS_MAX) -> int:
    return _checked_ms(f"{what} must be a timedelta or seconds", delay.total_seconds() if isinstance(delay, timedelta) else delay, seconds_max)


def due_header(delay: Delay | None, due: Moment | None) -> bytes:
    """The encoded header, for one of the two."""
    if delay is None:
        due_ms = _checked_ms("due must be a datetime or Unix seconds", due.timestamp() if isinstance(due, datetime) else due, _DUE_SECONDS_MAX)
    elif due is None:
        due_ms = math.ceil(time.time() * 1000) + delay_ms("delay", delay)
    else:
        raise ValueError("give delay or due, not both")
    return encode_headers([(_DUE_HEADER, str(due_ms))])


def nack_terms(reason: str, delay: Delay | None) -> tuple[str, int | None]:
    """The verdict of a NACK, and its delay in milliseconds."""
    check_choice("reason", reason, NACK_REASONS)
    if delay is None:
        return reason, None
    if reason != "retry":
        raise ValueError(f"a delay needs the reason 'retry', not {reason!r}")
    return reason, delay_ms("delay", delay, _RETRY_SECONDS_MAX)
