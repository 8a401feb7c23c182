"""A transactional producer as a scenario drives it, and a read_committed consumer."""
import collections

from batches import TRANSACTIONAL, batch, end_of, read_batches
from log_requests import one, only_partition

# Kafka responds before it has written the markers, and refuses the id until then.
PASSING = ("CONCURRENT_TRANSACTIONS", "COORDINATOR_NOT_AVAILABLE", "COORDINATOR_LOAD_IN_PROGRESS", "NOT_COORDINATOR")
ABORT_KEY = bytes(4)
# A marker is years younger than the records. Kafka would begin a segment with it, and end its responses there.
ONE_SEGMENT = {"segment.ms": str(2**50)}


def settled(s, api, version=None, **fields):
    return s.until(lambda response: not any(error in repr(response) for error in PASSING), api, version, **fields)


class Transactional:
    """`is_modern` selects the protocol of KIP-890. Further arguments of a method override the fields of its request."""

    def __init__(self, s, name, topic, is_modern=False, timeout=600_000):
        self.s, self.id, self.topic, self.is_modern, self.timeout = s, s.name(name), topic, is_modern, timeout
        self.sequences = collections.Counter()
        self.producer = self.epoch = -1
        settled(s, "FindCoordinator", key=self.id, key_type=1)
        self.init(f"{name} starts")
        s.aliases[self.producer] = name

    def call(self, api, version, **fields):
        return settled(self.s, api, version, **{"transactional_id": self.id, "producer": self.producer, "epoch": self.epoch} | fields)

    def follow(self, step, response):
        if response["error"] == "NONE" and "epoch" in response:
            self.producer, self.epoch = response["producer"], response["epoch"]
        self.await_state(lambda state: not state.startswith("Prepare"))
        return self.s.note(step, response)

    def await_state(self, condition):
        self.s.until(lambda response: condition(response["transactions"][0]["state"]), "DescribeTransactions", ids=[self.id])

    def init(self, step, version=None, **fields):
        return self.follow(step, self.call("InitProducerId", version, **{"producer": -1, "epoch": -1, "timeout": self.timeout} | fields))

    def add(self, step, indexes=(0,), version=None, **fields):
        topics = [{"name": self.topic, "partitions": indexes}]
        return self.s.note(step, self.call("AddPartitionsToTxn", version, **{"topics": topics} | fields))

    def produce(self, step, records=1, index=0, version=None, **head):
        position = index, head.get("epoch", self.epoch)
        own = {"attributes": TRANSACTIONAL, "producer": self.producer, "epoch": self.epoch, "sequence": self.sequences[position]}
        response = only_partition(settled(self.s, "Produce", version or (12 if self.is_modern else 11), transactional_id=self.id,
                                          topics=one(self.topic, index, records=batch(records, **own | head))))
        if response["error"] == "NONE" and "sequence" not in head:
            self.sequences[position] += records if isinstance(records, int) else len(records)
        return self.s.note(step, {"error": response["error"], "offset": response["offset"]})

    def write(self, step, records=1, index=0, **head):
        if not self.is_modern:
            self.add(f"{step}, add", [index])
        return self.produce(step, records, index, **head)

    def add_group(self, step, group, version=None, **fields):
        return self.s.note(step, self.call("AddOffsetsToTxn", version, group=group, **fields))

    def commit_offset(self, step, offset, version=None, **fields):
        version = (5 if self.is_modern else 4) if version is None else version
        return self.s.note(step, only_partition(self.call("TxnOffsetCommit", version, **{"topics": one(self.topic, offset=offset)} | fields)))

    def end(self, step, version=None, commit=True, **fields):
        version = (5 if self.is_modern else 4) if version is None else version
        return self.follow(step, self.call("EndTxn", version, commit=commit, **fields))

    def describe(self, step):
        [state] = self.s.call("DescribeTransactions", ids=[self.id])["transactions"]
        for topic in state["topics"]:
            topic["partitions"].sort()
        return self.s.note(step, state)


def consume(s, topic, offset=0, isolation=1, **fields):
    """The records that an application gets from partition 0, up to its end. Each fetch must make progress."""
    seen = []
    while True:
        response = only_partition(s.call("Fetch", topics=one(topic, offset=offset), isolation=isolation, **fields))
        assert response["error"] == "NONE", response
        if offset >= response["last_stable" if isolation else "high_watermark"]:
            return seen
        aborted, asked = response["aborted"] or [], offset
        for record in (each for _, records in read_batches(response["records"], is_compacted=True) for each in records):
            begun = [each for each in aborted if each["producer"] == record.get("producer") and each["first"] <= record["offset"]]
            if record.get("is_marker"):
                aborted = [each for each in aborted if each not in begun or record["key"] != ABORT_KEY]
            elif not begun and record["offset"] >= asked:
                seen.append({name: record[name] for name in ("offset", "key", "value", "timestamp", "headers")})
        offset = end_of(response["records"])
        assert offset > asked, f"the fetch from {asked} made no progress"
