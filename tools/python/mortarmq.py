"""MortarMQ from Python: one file, standard library only, written from docs/protocol.md.

The topic must be there: mortarmq topics create orders

    client = Client("127.0.0.1:7188")  # of a cluster all nodes, with commas
    client.publish("orders", b"two apples", key=b"customer-7")
    client.subscribe("orders", group="billing")
    while message := client.receive(seconds=5):
        print(message.value)
        client.ack(message)

publish returns (partition, sequence) once the message is stored; it is stored once. A message comes again until it is
acknowledged. A background thread renews the lease of the message that receive returned last, until it is acknowledged or
receive is called again, and a rebalance waits for that message for up to rebalance_timeout seconds. For one thread.

After a fork, and in a copy, a Client is a new producer with its own connection, and a new member of its group. If publish
raises Refused with code 0x0011 (SEQ_EXPIRED), a response was lost and the broker no longer knows whether it has the message.
"""
import collections, functools, itertools, os, random, re, socket, struct, threading, time, weakref

CONNECT, DECLARE, PUB, SUB, ACK, ERR, OK, MSG, PULL, NOTICE, CONTROL_ACK = 1, 2, 3, 4, 5, 8, 9, 10, 11, 13, 14
SEND_AGAIN = {0x000a, 0x0012, 0x2003, 0x2006, 0x4001, 0x4003, 0x4004,
              0x6001, 0x6002, 0x6003, 0x6005, 0x6006, 0x600b, 0x600c}
OUTCOME_UNKNOWN = {0x000a, 0x0012, 0x2006, 0x6002}
SEQ_EXPIRED = 0x0011
SUB_RENEW = ACK_PROGRESS = REVOKE = 1
REVOKE_GRACE = 3  # seconds, with a broker that ignores SUB_RENEW
REVOKE_MARGIN = 10  # a REVOKE is confirmed so many seconds before the broker stops waiting for that
JOIN_AGAIN = {0x0020, 0x0021, 0x0022, 0x0026}
Message = collections.namedtuple("Message", "subscription_id topic_id partition sequence delivery_id attempt "
                                 "ownership_epoch producer_id producer_seq flags key value")
_random = random.SystemRandom()  # the application may seed the module's generator, and a fork may copy it
_clients: "weakref.WeakSet[Client]" = weakref.WeakSet()


def _after_fork() -> None:
    for client in list(_clients):
        client._start_over()


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_after_fork)


def _exclusive(method):
    """Keeps the background thread off the connection during a call."""
    @functools.wraps(method)
    def locked(self, *arguments, **options):
        self._check_process()
        with self.lock:
            return method(self, *arguments, **options)
    return locked


def _renew_leases(reference: "weakref.ref[Client]", ended: threading.Event, interval: float) -> None:
    while not ended.wait(interval) and (client := reference()):
        client._renew()
        del client  # a Client that the application dropped must be collected, which closes its connection


class Refused(Exception):
    """What the broker answered; docs/errors.md explains the code."""
    def __init__(self, code, text):
        super().__init__(f"0x{code:04x} {text}")
        self.code = code


class Client:
    def __init__(self, addresses, token=b"", patience=60):
        self.addresses, self.token, self.patience = itertools.cycle(addresses.split(",")), token, patience
        self.address, self.socket, self.messages = next(self.addresses), None, collections.deque()
        self._start_over()

    def __getstate__(self) -> dict:
        return {**vars(self), "socket": None, "reader": None, "messages": collections.deque(), "lock": None, "ended": None}

    def __setstate__(self, state: dict) -> None:
        vars(self).update(state)
        self._start_over()

    @_exclusive
    def publish(self, topic, value, key=b""):
        topic_id, count = self._look_up(topic)
        fnv1a = functools.reduce(lambda digest, byte: (digest ^ byte) * 0x01000193 & 0xffffffff, key, 0x811c9dc5)
        partition = fnv1a % count if key else _random.randrange(count)
        try:
            return partition, self._store(topic_id, partition, key, value)
        except Refused as error:
            if error.code != SEQ_EXPIRED:
                raise
            if self.in_doubt:
                raise Refused(SEQ_EXPIRED, "the message may have been stored: publish it again only if a duplicate "
                                           "is harmless") from error
        # The broker evicted this producer and no attempt stored the message, so a new id cannot duplicate it.
        return partition, self._store(topic_id, partition, key, value)

    def subscribe(self, topic, group, rebalance_timeout=60):
        self.close()
        self.wanted, self.rebalance_timeout = (topic, group.encode()), rebalance_timeout

    @_exclusive
    def receive(self, seconds=5):
        """The next message, or None when there was none for so long."""
        self._let_go()
        end = time.monotonic() + seconds
        while not self.messages and (left := end - time.monotonic()) > 0:
            try:
                if not self.subscription:
                    self._join()
                self._call(PULL, self.subscription + struct.pack(">HHIHI", 0, 1, 0, int(min(left, 1) * 1000), 1))
            except Refused as error:
                if error.code not in JOIN_AGAIN:
                    raise
                self.close()
        self.in_hand = self.messages.popleft() if self.messages else None
        return self.in_hand

    @_exclusive
    def ack(self, message):
        """True: the message is done. False: it may come again, to any member."""
        try:
            self._call(ACK, struct.pack(">HHHQQQH", *message[:5], message.ownership_epoch, 0))
        except Refused as error:
            if error.code not in JOIN_AGAIN | {0x0023}:
                raise
            return error.code == 0x0023
        finally:
            if self.in_hand and self.in_hand[:5] == message[:5]:
                self._let_go()
        return True

    @_exclusive
    def close(self):
        if self.socket:
            self.reader.raw.close()  # reader.close() needs a lock that another thread may have held at a fork
            self.socket.close()
        if self.ended:
            self.ended.set()
        self.socket = self.subscription = self.ended = self.in_hand = self.revoke = None
        self.messages.clear()

    def _join(self) -> None:
        topic, group = self.wanted
        fields = struct.pack(">HHBHIH", self._look_up(topic)[0], 0xffff, 0, 256, 32 << 20, SUB_RENEW)
        result = self._call(SUB, struct.pack(">H", len(group)) + group + fields)
        self.subscription, interval, self.revoke_wait = result[:18], 1.0, REVOKE_GRACE
        if len(result) >= 26:
            lease_ms, revoke_wait_ms = struct.unpack_from(">II", result, 18)
            interval, self.revoke_wait = min(interval, lease_ms / 4000), revoke_wait_ms / 1000 - REVOKE_MARGIN
        self.ended = threading.Event()
        threading.Thread(target=_renew_leases, args=(weakref.ref(self), self.ended, interval), daemon=True).start()

    @_exclusive
    def _renew(self) -> None:
        if not (message := self.in_hand):
            return
        try:
            self._ask(ACK, struct.pack(">HHHQQQH", *message[:5], message.ownership_epoch, ACK_PROGRESS))
        except Refused:
            pass  # the application's next call gets the same response
        except OSError:
            self.close()
        if self.revoke and time.monotonic() >= self.revoke[1]:
            self._let_go()

    def _let_go(self) -> None:
        """Stops renewing the message in hand, and confirms the REVOKE that waited for it."""
        revoke, self.in_hand, self.revoke = self.revoke, None, None
        if revoke:
            try:
                self._confirm(revoke[0])
            except OSError:
                self.close()

    def _on_notice(self, notice: bytes) -> None:
        if notice[8] == REVOKE:
            partition = struct.unpack_from(">H", notice, 29)[0]
            self.messages = collections.deque(each for each in self.messages if each.partition != partition)
            if self.in_hand and self.in_hand.partition == partition:
                self.revoke = notice, time.monotonic() + min(self.rebalance_timeout, self.revoke_wait)
                return
        self._confirm(notice)

    def _confirm(self, notice: bytes) -> None:
        self.socket.sendall(struct.pack(">IB", 29, CONTROL_ACK) + notice[:27] + b"\0")

    def _start_over(self) -> None:
        """Drops the connection and the identity. Sends nothing, so a parent process can keep using both."""
        self.pid, self.lock, self.ended = os.getpid(), threading.RLock(), None  # a fork may have copied them locked
        self.close()
        self._new_producer()
        _clients.add(self)

    def _check_process(self) -> None:
        if self.pid != os.getpid():  # a fork from C does not run _after_fork
            self._start_over()

    def _store(self, topic_id: int, partition: int, key: bytes, value: bytes) -> int:
        self.sent[topic_id, partition] += 1
        fields = (topic_id, partition, self.producer_id, self.sent[topic_id, partition], 0, len(key))
        try:
            result = self._call(PUB, struct.pack(">HHQQHH", *fields) + key + struct.pack(">I", len(value)) + value)
        except BaseException as error:  # it may be stored all the same: no other message may have its number
            if not isinstance(error, Refused) or error.code != SEQ_EXPIRED:
                self.close()
            self._new_producer()
            raise
        return struct.unpack_from(">Q", result)[0]

    def _new_producer(self):
        self.producer_id, self.sent = _random.randrange(1, 1 << 64), collections.Counter()

    def _look_up(self, topic):
        name = topic.encode()
        result = self._call(DECLARE, struct.pack(">H", len(name)) + name + struct.pack(">HH", 0, 2))
        return struct.unpack_from(">HH", result)

    def _call(self, op, payload):
        """Sends until the leader has answered for good. Sets in_doubt if a failed attempt may have been executed."""
        end, pause, self.in_doubt = time.monotonic() + self.patience, 0.1, False
        while True:
            is_sent = False
            try:
                if not self.socket:
                    host, port = self.address.rsplit(":", 1)
                    self.socket = socket.create_connection((host.strip("[]"), int(port)), timeout=5)
                    self.reader = self.socket.makefile("rb")
                    self._ask(CONNECT, struct.pack(">BHH", 1, 0, len(self.token)) + self.token + bytes(4))
                is_sent = True
                return self._ask(op, payload)
            except (OSError, Refused) as error:
                code = error.code if isinstance(error, Refused) else None
                self.in_doubt |= is_sent and (not code or code in OUTCOME_UNKNOWN)
                if code and code not in SEND_AGAIN or time.monotonic() > end:
                    raise
                if not code or code == 0x0012 or code >= 0x6000:
                    self.close()
                    leader = re.search(r"addr=(\S+)", str(error))
                    self.address = leader[1] if leader else next(self.addresses)
            time.sleep(_random.uniform(0, pause))
            pause = min(2 * pause, 2)

    def _read(self, count):
        data = self.reader.read(count)
        if len(data) < count:
            raise ConnectionError(f"{self.address} closed the connection")
        return data

    def _ask(self, op, payload):
        self.socket.sendall(struct.pack(">IB", 1 + len(payload), op) + payload)
        while True:
            length, answer = struct.unpack(">IB", self._read(5))
            body = self._read(length - 1)
            if answer == MSG:
                key_end = 52 + struct.unpack_from(">H", body, 50)[0]
                fields = struct.unpack_from(">HHHQQHQQQH", body)
                self.messages.append(Message(*fields, body[52:key_end], body[key_end + 4:]))
            elif answer == NOTICE:
                self._on_notice(body)
            elif answer == OK and body[0] == op:
                return body[5:]
            elif answer == ERR and body[2] in (op, 0):
                self.in_doubt |= body[2] == 0  # it ends the connection and says nothing about this request
                raise Refused(int.from_bytes(body[:2], "big"), body[5:].decode())
            # else it answers a CONTROL_ACK
