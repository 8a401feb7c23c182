"""Which changes of a member's partitions the application's rebalance callbacks have yet to see."""

from typing import NamedTuple


class Change(NamedTuple):
    is_revoke: bool
    partitions: list[int]


class Assignment:
    def __init__(self, is_observed: bool) -> None:
        self._is_observed = is_observed
        self._owned: set[int] = set()
        self._known: set[int] = set()  # what the application has been told that it owns
        self._lost: set[int] = set()  # of those, the ones that it has not released, even if they have come back
        self._running: Change | None = None

    @property
    def is_reported(self) -> bool:
        return not (self._running or self._lost or self._owned != self._known)

    def awaits_release(self, partition: int) -> bool:
        return partition in self._lost

    def assign(self, partition: int) -> None:
        if self._is_observed:
            self._owned.add(partition)

    def revoke(self, partition: int) -> None:
        self._owned.discard(partition)
        if partition in self._known:
            self._lost.add(partition)

    def revoke_all(self) -> None:
        self._owned.clear()
        self._lost |= self._known

    def begin(self) -> Change | None:
        """The next change to report, unless one is being reported."""
        if self._running or self.is_reported:
            return None
        self._running = Change(bool(self._lost), sorted(self._lost or self._owned - self._known))
        self._known.update(self._running.partitions)
        return self._running

    def end(self, change: Change, was_reported: bool) -> None:
        if change is not self._running:
            return
        self._running = None
        if change.is_revoke == was_reported:  # they were released, or the application never learned of them
            self._known.difference_update(change.partitions)
            self._lost.difference_update(change.partitions)
