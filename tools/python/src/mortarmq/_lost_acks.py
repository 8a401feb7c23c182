"""ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application."""

from __future__ import annotations

from collections import OrderedDict

from ._messages import Message

_LOST_ACKS_MAX = 65536


def _identity_of(message: Message) -> tuple[int | None, ...]:
    # After a restore, another message can have the same sequence. Dead letters have no producer, and can share a timestamp.
    origin = (message.producer_id, message.producer_seq) if message.producer_id else (hash(message.key), hash(message.value))
    return (message.partition, message.sequence, *origin, message.timestamp_ms)


class LostAcks:
    def __init__(self) -> None:
        self._messages: OrderedDict[tuple[int | None, ...], bool] = OrderedDict()
        self._group_id = 0

    def add(self, message: Message) -> None:
        self._messages[_identity_of(message)] = True
        if len(self._messages) > _LOST_ACKS_MAX:
            self._messages.popitem(last=False)

    def take(self, message: Message) -> bool:
        return bool(self._messages) and self._messages.pop(_identity_of(message), False)

    def set_group(self, group_id: int) -> None:
        """A group that was moved or created again has a new id, and wants those messages once more."""
        if group_id != self._group_id:
            self._group_id = group_id
            self._messages.clear()
