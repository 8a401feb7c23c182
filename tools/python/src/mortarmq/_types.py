"""The values that calls return."""

from typing import NamedTuple


class Message(NamedTuple):
    """One delivery of a message. `attempt` is 1 for the first delivery to a group."""

    subscription_id: int
    topic_id: int
    partition: int
    sequence: int
    delivery_id: int
    attempt: int
    ownership_epoch: int
    producer_id: int
    producer_seq: int
    flags: int
    key: bytes
    value: bytes

    @property
    def text(self) -> str:
        """The value decoded as UTF-8."""
        return self.value.decode()

    @property
    def is_last_attempt(self) -> bool:
        """If this attempt fails, the message becomes a dead letter."""
        return bool(self.flags & 1)

    @property
    def is_replayed(self) -> bool:
        """The message was a dead letter and has been replayed."""
        return bool(self.flags & 2)


class Receipt(NamedTuple):
    """Where a message is stored."""

    partition: int
    sequence: int


class TopicInfo(NamedTuple):
    """`existed` is false only for a topic that this call created."""

    topic_id: int
    partition_count: int
    existed: bool
