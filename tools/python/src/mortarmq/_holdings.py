"""The unsettled messages of a group member, and who is handling them."""

from collections import deque

from ._messages import Message
from ._takers import Taker, is_alive


class Delivery:
    __slots__ = ("group_id", "is_in_hand", "latest_id", "message", "staged_at", "taker")

    def __init__(self, message: Message, group_id: int, now: float) -> None:
        self.message, self.group_id = message, group_id
        self.staged_at = now  # when it was queued, or handed out
        self.latest_id = message.delivery_id  # changes if the broker sends the message again while it is held
        self.is_in_hand = False
        self.taker: Taker = None

    def is_of(self, message: Message) -> bool:
        return message.delivery_id == self.message.delivery_id and message._session in (None, self.message._session)


class Holdings:
    def __init__(self) -> None:
        self.held: dict[tuple[int, int], Delivery] = {}  # by partition and sequence
        self.queue: deque[Delivery] = deque()  # those that the application has not seen
        self.queued_bytes = 0
        # What each taker received last and has not settled: its handler is running. This outlives the connection.
        self._running: dict[Taker, Delivery] = {}

    def add(self, message: Message, group_id: int, now: float) -> None:
        if delivery := self.held.get((message.partition, message.sequence)):
            delivery.latest_id = message.delivery_id  # a stall let its lease expire; it keeps its place
            return
        delivery = self.held[message.partition, message.sequence] = Delivery(message, group_id, now)
        self.queue.append(delivery)
        self.queued_bytes += len(message.value)

    def hand_out(self, taker: Taker, now: float) -> Delivery:
        delivery = self.queue.popleft()
        self.queued_bytes -= len(delivery.message.value)
        delivery.is_in_hand, delivery.taker, delivery.staged_at = True, taker, now
        self._running[taker] = delivery
        return delivery

    def put_back(self, delivery: Delivery) -> None:
        self._stop_running(delivery)
        if self._find(delivery.message) is delivery:
            delivery.is_in_hand = False
            self.queue.appendleft(delivery)
            self.queued_bytes += len(delivery.message.value)

    def move_on(self, taker: Taker) -> Delivery | None:
        """The taker asks for another message. Returns its previous one if that is unsettled."""
        return self._running.pop(taker, None)

    def remove(self, message: Message) -> Delivery | None:
        """Forgets a message that the application settles. Returns None if this delivery of it is no longer held."""
        delivery = self._find(message)
        if delivery:
            del self.held[message.partition, message.sequence]
            self._stop_running(delivery)
        return delivery

    def remove_ended(self, message: Message) -> Delivery | None:
        """The same for a delivery that ended while its handler was running."""
        delivery = next((each for each in self._running.values() if each.is_of(message)), None)
        if delivery:
            self._stop_running(delivery)
        return delivery

    def remove_queued(self, delivery: Delivery) -> None:
        del self.held[delivery.message.partition, delivery.message.sequence]
        self.queue.remove(delivery)
        self.queued_bytes -= len(delivery.message.value)

    def in_hand(self) -> list[Delivery]:
        return [delivery for delivery in self.held.values() if delivery.is_in_hand]

    def running(self, excluded: list[Taker]) -> list[Delivery]:
        return [delivery for taker, delivery in self._running.items() if taker not in excluded and is_alive(taker)]

    def releasable(self) -> list[Delivery]:
        """The queue without the copies, from a new connection, of messages whose handlers are running."""
        running = {(each.message.partition, each.message.sequence) for each in self.running([])}
        return [each for each in self.queue if (each.message.partition, each.message.sequence) not in running]

    def drop(self, partition: int, in_hand_too: bool) -> None:
        self.held = {place: each for place, each in self.held.items() if place[0] != partition or (each.is_in_hand and not in_hand_too)}
        self.queue = deque(delivery for delivery in self.queue if delivery.message.partition != partition)
        self.queued_bytes = sum(len(delivery.message.value) for delivery in self.queue)

    def clear(self) -> None:
        self.held, self.queue, self.queued_bytes = {}, deque(), 0
        self._running = {taker: delivery for taker, delivery in self._running.items() if is_alive(taker)}

    def _find(self, message: Message) -> Delivery | None:
        delivery = self.held.get((message.partition, message.sequence))
        return delivery if delivery and delivery.is_in_hand and delivery.is_of(message) else None

    def _stop_running(self, delivery: Delivery) -> None:
        if self._running.get(delivery.taker) is delivery:
            del self._running[delivery.taker]
