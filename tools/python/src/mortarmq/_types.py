"""The values that calls return."""

from typing import NamedTuple


class Receipt(NamedTuple):
    """Where a message is stored."""

    partition: int
    sequence: int


class TopicInfo(NamedTuple):
    """`existed` is false only for a topic that this call created."""

    topic_id: int
    partition_count: int
    existed: bool


class TopicSummary(NamedTuple):
    name: str
    topic_id: int
    partition_count: int


class GroupSummary(NamedTuple):
    name: str
    group_id: int
    topic: str
    member_count: int


class Retention(NamedTuple):
    """`max_age` is in seconds. A limit of 0 means none."""

    max_age: float
    max_bytes: int
    when_settled: bool
    drops_unsettled: bool


class TopicPartition(NamedTuple):
    """An empty partition has first_sequence = last_sequence + 1."""

    partition: int
    first_sequence: int
    last_sequence: int
    size_bytes: int
    is_available: bool


class TopicDescription(NamedTuple):
    name: str
    topic_id: int
    retention: Retention
    partitions: list[TopicPartition]


class GroupPartition(NamedTuple):
    """`next_sequence` is the first unsettled message, `lag` the number of those, and `owner` a member's id."""

    partition: int
    next_sequence: int
    last_sequence: int
    lag: int
    in_flight: int
    owner: int | None


class GroupDescription(NamedTuple):
    name: str
    group_id: int
    topic: str
    member_count: int
    partitions: list[GroupPartition]

    @property
    def lag(self) -> int:
        return sum(partition.lag for partition in self.partitions)


class PurgeResult(NamedTuple):
    """`kept` counts the messages that a group still needs."""

    removed: int
    kept: int
