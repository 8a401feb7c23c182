"""Transactions in the older protocol and in that of KIP-890: their requests, fencing, group offsets, and what consumers see."""
import functools

from batches import EPOCH_MS, batch
from group_requests import Group, Member
from log_requests import EARLIEST, LATEST, delete_records, fetch, list_offset, one, only_partition, produce, with_records
from transaction_requests import ONE_SEGMENT, Transactional, consume, settled
from version_scenarios import by_id, id_of, note_fetch

HIGHEST_TIME = -3


def look(s, step, topic, offset=0):
    for isolation in (0, 1):
        fetch(s, f"{step}, fetch at level {isolation}", topic, offset, isolation=isolation)
        for timestamp in (LATEST, EARLIEST, EPOCH_MS + 1):
            list_offset(s, f"{step}, time {timestamp} at level {isolation}", topic, timestamp, isolation=isolation)


def txn_versions(s):
    topic, group = s.topic(configs=ONE_SEGMENT), Group(s)
    p = Transactional(s, "p", topic)
    for version in range(5):
        p.init(f"init {version}", version)
        p.add(f"add {version}", version=min(version, 3))
        p.produce(f"produce {version}", version=3 + 2 * version)
        p.add_group(f"add group {version}", group.name, version)
        p.commit_offset(f"offset {version}", version, version, group=group.name)
        p.end(f"end {version}", version, commit=version % 2 == 0)
        group.offsets(f"offsets {version}")
    p.commit_offset("offset 6", 6, 6, group=group.name, topics=by_id(id_of(s, topic), offset=6))
    p.commit_offset("unknown id", 6, 6, group=group.name, topics=by_id(b"\7" * 16, offset=6))
    p.end("end 5", 5)
    group.offsets("offsets 6")
    look(s, "end", topic)


def txn_reading(s, is_modern):
    topic = s.topic(configs=ONE_SEGMENT)
    a, b = (Transactional(s, name, topic, is_modern) for name in "ab")
    produce(s, "plain", topic, batch(1))
    a.write("a writes", 2, time=EPOCH_MS + 5)
    b.write("b writes", 2, codec="gzip")
    look(s, "both open", topic)
    fetch(s, "beyond the stable offset", topic, 4, isolation=1)
    for isolation in (0, 1):
        list_offset(s, f"highest time at level {isolation}", topic, HIGHEST_TIME, isolation=isolation)
    waiting = s.connect().send("Fetch", topics=one(topic, offset=1), isolation=1, min_bytes=1, max_wait=30_000)
    a.end("a aborts", commit=False)
    s.note("woken", only_partition(with_records(waiting.receive(), one(topic, offset=1))))
    list_offset(s, "the time of a marker", topic, EPOCH_MS + 6)
    session = note_fetch(s, "session", 12, session_epoch=0, topics=one(topic, offset=3), isolation=1)
    a.write("a writes again")
    a.end("a commits")
    note_fetch(s, "session, held back", 12, session=session, session_epoch=1, isolation=1)
    b.end("b commits")
    note_fetch(s, "session, released", 12, session=session, session_epoch=2, isolation=1)
    for offset in range(10):
        fetch(s, f"from {offset}", topic, offset, isolation=1)
    for start in (0, 2):
        delete_records(s, f"delete before {start}", topic, start)
        for isolation in (0, 1):
            for limit in (1, 1000):
                s.note(f"consume {start} {isolation} {limit}", consume(s, topic, start, isolation, max_bytes=limit))
    a.write("a stays open", 2)
    a.write("a goes on", 2)
    delete_records(s, "delete within a transaction", topic, 11)
    list_offset(s, "stable offset at the start", topic, LATEST, isolation=1)
    a.end("a aborts the rest", commit=False)
    s.note("the rest", consume(s, topic, 11))


def txn_ending(s, is_modern):
    topic = s.topic(configs=ONE_SEGMENT)
    for commit in (True, False):
        p = Transactional(s, f"empty {commit}", topic, is_modern)
        p.end(f"{commit}, without a transaction", commit=commit)
        p = Transactional(s, f"full {commit}", topic, is_modern)
        p.write(f"{commit}, write")
        p.produce(f"{commit}, the same batch", sequence=0)
        p.produce(f"{commit}, a gap", sequence=5)
        p.produce(f"{commit}, outside the transaction", attributes=0)
        p.end(f"{commit}, end", commit=commit)
        p.end(f"{commit}, repeat", commit=commit, epoch=0)
        p.end(f"{commit}, contradict", commit=not commit, epoch=0)
        p.produce(f"{commit}, a late batch", epoch=0)
        p.describe(f"{commit}, describe")
        p.end(f"{commit}, then commit nothing")
        p.end(f"{commit}, then abort nothing", commit=False)
    look(s, "end", topic)


def txn_fencing(s, is_modern):
    topic, group = s.topic(partitions=2, configs=ONE_SEGMENT), Group(s)
    p = Transactional(s, "p", topic, is_modern)
    p.init("bump", producer=p.producer, epoch=0)
    p.init("repeat the bump", producer=p.producer, epoch=0)
    p.write("write")
    p.init("successor")
    for step, fields in (("zombie", {"epoch": 1}), ("future", {"epoch": 99}), ("other producer", {"producer": 1 << 40})):
        for index in (0, 1):
            p.produce(f"{step}, produce to {index}", index=index, **fields)
        for version in (1, None):
            p.add(f"{step}, add {version}", version=version, **fields)
            p.add_group(f"{step}, add group {version}", group.name, version, **fields)
            p.commit_offset(f"{step}, offset {version}", 1, version, group=group.name, **fields)
            p.end(f"{step}, end {version}", version, **fields)
        for version in (3, 4):
            p.init(f"{step}, init {version}", version, **{"producer": p.producer, "epoch": p.epoch} | fields)
    look(s, "end", topic)


def txn_timeout(s, is_modern):
    topic = s.topic(configs=ONE_SEGMENT)
    p = Transactional(s, "p", topic, is_modern, timeout=2000)
    p.write("write")
    p.await_state(lambda state: state == "CompleteAbort")
    look(s, "timed out", topic)
    p.produce("produce")
    p.end("commit")
    p.describe("describe")
    p.end("abort", commit=False)
    p.init("recover", producer=p.producer, epoch=p.epoch)


def txn_offsets(s, is_modern):
    def show(step):
        for stable in (False, True):
            for name, topics in (("named", [{"name": topic, "partitions": [0, 1]}]), ("all", None)):
                s.ask(f"{step}, {name}, stable {stable}", "OffsetFetch", group=group.name, topics=topics, stable=stable)

    def send(step, offset, **fields):
        if not is_modern:
            p.add_group(f"{step}, add", group.name)
        p.commit_offset(step, offset, **group.identity(member) | fields)

    topic, group = s.topic(partitions=2, configs=ONE_SEGMENT), Group(s)
    p, member = Transactional(s, "p", topic, is_modern), group.found("found", Member("m"))
    for offset, commit in ((1, True), (2, False)):
        send(f"send {offset}", offset)
        show(f"pending {offset}")
        p.end(f"end {offset}", commit=commit)
        show(f"ended {offset}")
    for step, fields in (("other generation", {"generation": 9}), ("other member", {"member": "nobody"}),
                         ("no member", {"member": "", "generation": -1}), ("unknown topic", {"topics": one(s.name("missing"))}),
                         ("long metadata", {"topics": one(topic, metadata="m" * 5000)})):
        send(step, 3, **fields)
    group.commit("a later plain commit", member, one(topic, offset=4))
    p.end("end 3")
    show("overtaken")


def txn_invalid(s):
    topic, group = s.topic(partitions=2, configs=ONE_SEGMENT), Group(s)
    p = Transactional(s, "p", topic)
    for timeout in (-1, 0, 2**31 - 1):
        p.init(f"timeout {timeout}", timeout=timeout)
    for version in (7, 11):
        p.produce(f"no transaction, produce {version}", version=version)
    for version in (3, 4):
        p.commit_offset(f"no transaction, offset {version}", 1, version, group=group.name)
    p.add("an unknown partition", [0, 2])
    for name in ("", "unknown"):
        p.add(f"id {name!r}, add", transactional_id=name)
        p.add_group(f"id {name!r}, add group", group.name, transactional_id=name)
        p.end(f"id {name!r}, end", transactional_id=name)
    p.add("add")
    p.produce("another partition", index=1)
    p.end("end without records")
    list_offset(s, "markers without records", topic, LATEST)


def txn_tools(s):
    topic = s.topic(partitions=2, configs=ONE_SEGMENT)
    idle, p = Transactional(s, "idle", topic), Transactional(s, "p", topic)
    p.write("write")
    p.add("add", [1])
    idle.describe("describe idle")
    p.describe("describe open")
    s.ask("describe unknown", "DescribeTransactions", ids=[s.name("unknown"), ""])
    for step, version, fields in (("all", 0, {}), ("states", 0, {"states": ["Ongoing", "nonsense"]}), ("producer", 0, {"producers": [p.producer]}),
                                  ("long", 1, {"duration": 10**6, "states": ["Ongoing"]}), ("pattern", 2, {"pattern": ".*-idle"}),
                                  ("bad pattern", 2, {"pattern": "("})):
        response = s.ask(f"list {step}", "ListTransactions", version, **fields)
        response["transactions"] = [each for each in response["transactions"] if each["name"] in (idle.id, p.id)]
    for version in (1, 2):
        topics = [{"name": s.topic(f"hanging{version}"), "partitions": [0]}]
        hanging = Transactional(s, f"hanging{version}", topics[0]["name"])
        hanging.write(f"write {version}", 2)
        [state] = only_partition(s.call("DescribeProducers", topics=topics))["producers"]
        s.note(f"producer {version}", {name: state[name] for name in ("producer", "epoch", "sequence", "transaction_start")})
        markers = [{"producer": hanging.producer, "epoch": hanging.epoch, "topics": topics}]
        s.note(f"abort {version}", settled(s, "WriteTxnMarkers", version, markers=markers)["markers"][0])
        list_offset(s, f"stable {version}", hanging.topic, LATEST, isolation=1)
        s.note(f"consume {version}", consume(s, hanging.topic))


def in_protocol(scenario, is_modern):
    bound = functools.partial(scenario, is_modern=is_modern)
    bound.__name__ = f"{scenario.__name__}_{'modern' if is_modern else 'older'}"
    return bound


SCENARIOS = [txn_versions, txn_invalid, txn_tools,
             *(in_protocol(scenario, is_modern) for scenario in (txn_reading, txn_ending, txn_fencing, txn_timeout, txn_offsets)
               for is_modern in (False, True))]
