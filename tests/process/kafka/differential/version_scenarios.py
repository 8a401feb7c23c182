"""Topic ids, fetch sessions, leader epochs and the other versions whose messages differ in shape."""
from batches import batch, read_batches
from fetch_scenarios import filled
from group_requests import await_coordinator
from log_requests import delete_records, fetch, list_offset, one, only_partition, produce

UNKNOWN_ID = b"\7" * 16


def id_of(s, topic):
    return s.call("Metadata", topics=[topic])["topics"][0]["id"]


def by_id(topic_id, index=0, **fields):
    return [{"id": topic_id, "partitions": [{"index": index, **fields}]}]


def note_fetch(s, step, version, **fields):
    """Compares the first offset of each partition, and returns the session's id."""
    response = s.call("Fetch", version, **fields)
    partitions = [each | {"aborted": None, "records": [records[0]["offset"] for _, records in read_batches(each["records"] or b"")][:1]}
                  for topic in response["topics"] for each in topic["partitions"]]
    s.note(step, {"error": response["error"], "has_session": response["session"] != 0, "partitions": partitions})
    return response["session"]


def topic_ids(s):
    def use(step, topic_id, index=0):
        s.note(f"{step}, produce", only_partition(s.call("Produce", 13, topics=by_id(topic_id, index, records=batch(1)))))
        for version in range(13, 19):
            note_fetch(s, f"{step}, fetch {version}", version, topics=by_id(topic_id, index))
        s.ask(f"{step}, metadata", "Metadata", topics=[{"id": topic_id, "name": None}] * 2)

    topic = s.topic()
    first = id_of(s, topic)
    use("known", first)
    use("partition 1", first, 1)
    use("unknown", UNKNOWN_ID)
    s.ask("an id with an empty name", "Metadata", topics=[{"id": first}])
    s.ask("no name in version 11", "Metadata", 11, topics=[{"name": None}])
    for step in ("delete", "delete again"):
        s.ask(step, "DeleteTopics", 6, targets=[{"id": first}])
    s.settle()
    use("created again", id_of(s, s.topic()))
    use("its former id", first)
    s.ask("delete by name", "DeleteTopics", 6, targets=[topic])


def fetch_sessions(s):
    def at(offset, *indexes):
        return [{"name": topic, "partitions": [{"index": index, "offset": offset} for index in indexes]}]

    def go_on(step, **fields):
        note_fetch(s, step, 12, session=session, session_epoch=next(epochs), **fields)

    topic, epochs = filled(s, partitions=3), iter(range(1, 100))
    session = note_fetch(s, "start", 12, session_epoch=0, topics=at(9, 0, 1))
    go_on("idle")
    note_fetch(s, "an old epoch", 12, session=session, session_epoch=1)
    note_fetch(s, "ids in place of names", 13, session=session, session_epoch=2)
    go_on("add a partition", topics=at(9, 2))
    produce(s, "produce", topic, batch(1), index=1)
    go_on("a record")
    go_on("the same record")
    go_on("advance", topics=at(10, 1))
    delete_records(s, "trim", topic, 3)
    go_on("a new start")
    go_on("out of range", topics=at(99, 0))
    go_on("the same error")
    go_on("in range again", topics=at(9, 0))
    go_on("forget", topics=at(3, 1), forgotten=[{"name": topic, "partitions": [1, 7]}])
    for turn in range(3):
        go_on(f"turn {turn}", topics=at(3, 0, 2), max_bytes=1)
    go_on("forget all", forgotten=[{"name": topic, "partitions": [0, 2]}])
    go_on("emptied")
    session = note_fetch(s, "start again", 12, session_epoch=0, topics=at(9, 0))
    note_fetch(s, "close", 12, session=session, topics=at(9, 0))
    note_fetch(s, "closed", 12, session=session, session_epoch=1)


def leader_epochs(s):
    topic, empty = filled(s), s.topic("empty")
    for version in (2, 3, 4):
        for wanted in (-1, 0, 1):
            s.ask(f"version {version}, end of {wanted}", "OffsetForLeaderEpoch", version, topics=one(topic, wanted=wanted))
    for step, topics in (("empty", one(empty)), ("unknown topic", one(s.name("missing"))), ("partition 1", one(topic, 1)),
                         ("later leader", one(topic, leader_epoch=1))):
        s.ask(step, "OffsetForLeaderEpoch", topics=topics)
    for offset, last_epoch in ((6, 0), (9, 0), (12, 0), (6, 1)):
        fetch(s, f"offset {offset} after epoch {last_epoch}", topic, offset, partition={"last_epoch": last_epoch})


def special_offsets(s):
    topic, empty = filled(s), s.topic("empty")
    for version in range(6, 12):
        for timestamp in range(-7, -2):
            list_offset(s, f"version {version}, timestamp {timestamp}", topic, timestamp, version)
    produce(s, "the highest time again", topic, batch([{"time": 70}]))
    list_offset(s, "the first of two", topic, -3)
    list_offset(s, "empty", empty, -3)
    produce(s, "records without a timestamp", empty, batch(2, time=-1))
    list_offset(s, "no timestamps", empty, -3)


def identities(s):
    await_coordinator(s)
    for version in (4, 5, 6):
        s.ask(f"coordinators {version}", "FindCoordinator", version, keys=["a", "b"])
    s.ask("no coordinators", "FindCoordinator", 6)
    for producer, epoch in ((7, 3), (7, -1), (-1, 3)):
        s.ask(f"producer {producer}, epoch {epoch}", "InitProducerId", producer=producer, epoch=epoch)
    own = s.call("Metadata")["cluster"]
    for step, cluster, node in (("this node", own, 1), ("other node", own, 2), ("other cluster", "x", 1), ("no node", own, -1),
                                ("no cluster", None, 1)):
        s.note(step, s.connect().call("ApiVersions", cluster=cluster, node=node)["error"])


SCENARIOS = [topic_ids, fetch_sessions, leader_epochs, special_offsets, identities]
