"""Share groups: members, sessions, acknowledgements and start offsets."""
import time

from batches import batch
from compaction_scenarios import EAGER, await_removal, keyed
from group_requests import Member
from log_requests import delete_records, one
from session import Session
from share_requests import ACCEPT, GAP, RECORD_LIMIT, REJECT, RELEASE, RENEW, ShareGroup, ShareSession, fill
from transaction_requests import ONE_SEGMENT, Transactional

BACKOFF_S = 3  # after a second failure; records that failed together return one by one during it
RENEWAL = {"renews": True, "max_wait": 0, "max_bytes": 0, "max_records": 0}


def share_members(s: Session) -> None:
    group = ShareGroup(s, settings={"heartbeat.interval.ms": "7000"})
    group.inspect("before")
    s.note("a joins", group.enter("a", rack="north"))
    s.note("a stays", group.beat("a") | {"epoch": None})
    s.note("b joins", group.enter("b"))
    group.beat("a")
    group.inspect("two members", operations=True)
    s.note("a later epoch", group.beat("a", epoch=100))
    s.note("an unknown member", group.beat("c", epoch=1))
    s.note("an unknown member leaves", group.beat("c", epoch=-1))
    s.note("b joins again", group.enter("b", epoch=0))
    s.note("b reads a missing topic", group.beat("b", topics=[s.name("missing")]) | {"epoch": None})
    s.ask("delete with members", "DeleteGroups", groups=[group.name])
    for member in "ab":
        s.note(f"{member} leaves", group.beat(member, epoch=-1))
    group.inspect("empty")
    group.listed("of other types", 5, types=["consumer", "classic"])
    s.ask("delete", "DeleteGroups", groups=[group.name])
    group.inspect("deleted")
    group.starts("offsets of the deleted group")


def share_invalid_members(s: Session) -> None:
    group = ShareGroup(s)
    cases: dict[str, dict[str, object]] = {
        "unknown group": {"epoch": 1}, "empty group": {"group": ""}, "empty member": {"member": ""}, "long member": {"member": "m" * 37},
        "empty rack": {"rack": ""}, "epoch -2": {"epoch": -2}, "null topics": {"topics": None}, "no topics": {"topics": []}}
    for step, fields in cases.items():
        s.ask(step, "ShareGroupHeartbeat", **{"group": group.name, "member": "a", "topics": [group.topic]} | fields)
    s.ask("describe an empty name", "ShareGroupDescribe", groups=[""])


def share_names(s: Session) -> None:
    group = ShareGroup(s)
    group.enter("a")
    for state in "used", "empty":
        group.join(f"{state}, JoinGroup", Member("x"))
        group.sync(f"{state}, SyncGroup", Member("a", id="a"))
        group.heartbeat(f"{state}, Heartbeat", Member("a", id="a"))
        group.leave(f"{state}, LeaveGroup", Member("a", id="a"))
        group.describe(f"{state}, DescribeGroups")
        s.ask(f"{state}, OffsetCommit", "OffsetCommit", group=group.name, topics=one(group.topic))
        s.ask(f"{state}, OffsetDelete", "OffsetDelete", group=group.name, topics=[{"name": group.topic, "partitions": [0]}])
        s.ask(f"{state}, ConsumerGroupDescribe", "ConsumerGroupDescribe", groups=[group.name])
        s.ask(f"{state}, ConsumerGroupHeartbeat", "ConsumerGroupHeartbeat", group=group.name, member="x", rebalance_timeout=1000,
              topics=[group.topic], owned=[])
        group.beat("a", epoch=-1)
    other = ShareGroup(s, "other", group.topic)
    s.call("OffsetCommit", group=other.name, topics=one(group.topic))
    s.note("join a consumer group", other.beat("a", topics=[group.topic]))
    other.inspect("describe a consumer group")
    s.ask("reset a consumer group", "AlterShareGroupOffsets", group=other.name, topics=one(group.topic))
    s.ask("delete offsets of a consumer group", "DeleteShareGroupOffsets", group=other.name, topics=[group.topic])


def share_acknowledgements(s: Session) -> None:
    for version in 1, 2:
        group = ShareGroup(s, f"group{version}", settings={"record.lock.duration.ms": "50000"})
        fill(group, batch(4), batch(4, codec="gzip"))
        a, b = group.consumer("a"), group.consumer("b")
        group.beat("b", epoch=-1)
        a.take(f"{version}, first", version=version)
        b.fetch(f"{version}, nothing is left", version=version)
        b.acknowledge(f"{version}, another's records", (0, 1, ACCEPT), version=version)
        b.acknowledge(f"{version}, b closes", epoch=-1, version=version)
        a.acknowledge(f"{version}, each type", (0, 0, ACCEPT), (2, 5, RELEASE, REJECT, GAP, RELEASE), version=version)
        a.acknowledge(f"{version}, one is released already", (1, 2, ACCEPT), version=version)
        a.acknowledge(f"{version}, twice", (3, 3, ACCEPT), version=version)
        a.acknowledge(f"{version}, before the start", (0, 0, ACCEPT), version=version)
        a.acknowledge(f"{version}, beyond the end", (20, 21, ACCEPT), version=version)
        a.acknowledge(f"{version}, the rest", (1, 1, ACCEPT), (6, 7, ACCEPT), version=version)
        time.sleep(BACKOFF_S)
        a.take(f"{version}, released", version=version)
        fill(group, batch(2))
        a.fetch(f"{version}, with a fetch", (2, 2, ACCEPT), (5, 5, ACCEPT), version=version)
        a.acknowledge(f"{version}, close", (8, 8, ACCEPT), epoch=-1, version=version)
        time.sleep(BACKOFF_S)
        b.take(f"{version}, after the close", version=version)


def share_invalid_acknowledgements(s: Session) -> None:
    group = ShareGroup(s)
    fill(group, batch(8))
    a = group.consumer("a")
    a.take("first")
    for step, batches in {"backwards": [(3, 2, ACCEPT)], "out of order": [(4, 5, ACCEPT), (0, 1, ACCEPT)], "no type": [(0, 1)],
                          "too few types": [(0, 2, ACCEPT, ACCEPT)], "type 5": [(0, 0, 5)], "type -1": [(0, 0, -1)],
                          "renewal without the flag": [(0, 0, RENEW)], "overlap": [(0, 2, ACCEPT), (1, 3, ACCEPT)]}.items():
        a.acknowledge(step, *batches)
    a.acknowledge("renewal in version 1", (0, 0, RENEW), version=1)
    a.acknowledge("unknown partition", (0, 0, ACCEPT), index=7)
    a.acknowledge("nothing")
    a.acknowledge("all are still held", (0, 7, ACCEPT))


def share_sessions(s: Session) -> None:
    group = ShareGroup(s)
    fill(group, batch(2))
    a = group.consumer("a")
    a.fetch("no session", epoch=3)
    a.fetch("close without a session", epoch=-1)
    a.acknowledge("acknowledge without a session", (0, 0, ACCEPT), epoch=1)
    a.acknowledge("acknowledge opens none", epoch=0)
    a.fetch("open with acknowledgements", (0, 0, ACCEPT))
    for step, fields in {"null group": {"group": None}, "null member": {"member": None}, "long member": {"member": "m" * 37}}.items():
        a.fetch(step, **fields)
    a.take("open")
    for epoch in a.epoch + 1, -2:
        a.fetch("a later epoch" if epoch > 0 else "epoch -2", epoch=epoch)
    a.fetch("forget", topics=[], forgotten=[{"id": group.topic_id, "partitions": [0]}])
    fill(group, batch(1))
    a.fetch("forgotten", topics=[])
    a.acknowledge("acknowledge a forgotten partition", (0, 0, ACCEPT))
    a.take("remembered")
    other = ShareSession(group, "a")
    other.acknowledge("another connection", (2, 2, ACCEPT), epoch=a.epoch)
    a.connection.close()
    b = group.consumer("b")
    time.sleep(BACKOFF_S)
    b.take("after a disconnection")
    other.fetch("the session has gone with its connection")
    b.fetch("close by a fetch", (1, 1, ACCEPT), epoch=-1)
    fill(group, batch(1))
    b.take("open after a close", epoch=0)
    b.fetch("open again", epoch=0)
    b.fetch("a record of the old session", (3, 3, ACCEPT), epoch=-1)
    b.fetch("unknown topic", epoch=0, topics=[{"id": b"\1" * 16, "partitions": [{"index": 0}]}])
    b.fetch("unknown partition", epoch=0, index=7)


def share_renewal(s: Session) -> None:
    for is_enabled in "true", "false":
        group = ShareGroup(s, is_enabled, settings={"renew.acknowledge.enable": is_enabled})
        fill(group, batch(3))
        a = group.consumer("a")
        a.take(f"{is_enabled}, first")
        a.acknowledge(f"{is_enabled}, renew", (0, 1, RENEW, ACCEPT), renews=True)
        fill(group, batch(1))
        a.fetch(f"{is_enabled}, renew by a fetch", (0, 0, RENEW), **RENEWAL)
        a.acknowledge(f"{is_enabled}, accept", (0, 0, ACCEPT))
        a.fetch(f"{is_enabled}, a renewal cannot fetch", (2, 2, RENEW), renews=True)


def share_limits(s: Session) -> None:
    group = ShareGroup(s, settings={"delivery.count.limit": "3"})
    fill(group, batch(1))
    a = group.consumer("a")
    for attempt in 1, 2, 3:
        a.take(f"attempt {attempt}")
        a.acknowledge(f"release {attempt}", (0, 0, RELEASE))
    a.fetch("given up")
    fill(group, batch(3), batch(3), batch(3, codec="gzip"))
    a.take("a batch is completed", max_records=2)
    a.take("a record limit", max_records=2, mode=RECORD_LIMIT)
    a.take("the rest of the batch", max_records=1, mode=RECORD_LIMIT)
    a.fetch("no bytes", max_bytes=0)
    a.take("one byte", max_bytes=1)


def share_starts(s: Session) -> None:
    topic = s.topic(configs=ONE_SEGMENT)
    now = int(time.time() * 1000)
    groups = {policy: ShareGroup(s, policy.replace(":", "-"), topic, settings={"auto.offset.reset": policy})
              for policy in ("earliest", "by_duration:PT1H30M0.5S", "by_duration:P1D", "latest")}
    latest = groups.pop("latest")
    fill(latest, *(batch(2, time=now - hours * 3_600_000) for hours in (48, 2, 1)))
    delete_records(s, "delete a record", topic, 1)
    for policy, group in groups.items():
        s.note(policy, [each["offset"] for each in group.consumer("a").seen_through(5)])
    # Kafka chooses the start in the background, after the first fetch.
    a = latest.consumer("a")
    while not (partitions := a.call("ShareFetch", (), max_wait=300)["partitions"]):
        fill(latest, batch(1, time=now))
    s.note("latest", partitions[0]["acquired"][0][0] >= 6)


def share_transactions(s: Session) -> None:
    topic = s.topic(configs=ONE_SEGMENT)
    producer = Transactional(s, "producer", topic, is_modern=True)
    for number, commit in enumerate((True, False, True, False)):
        producer.write(f"write {number}", 3)
        producer.end(f"end {number}", commit=commit)
    producer.write("write an open one", 2)
    sessions = {level: ShareGroup(s, level, topic, settings={"isolation.level": f"read_{level}"}).consumer("a") for level in ("committed", "uncommitted")}
    s.note("uncommitted", sessions["uncommitted"].seen_through(17))
    s.note("committed", sessions["committed"].seen_through(10))
    producer.end("commit the open one")
    s.note("committed later", sessions["committed"].seen_through(17))


def share_compaction(s: Session) -> None:
    group = ShareGroup(s, topic=s.topic(configs=EAGER))
    fill(group, batch(keyed((b"a", b"1"), (b"b", b"1"), (b"c", b"1"), (b"d", b"1")), codec="gzip"), batch(keyed((b"e", b"1"))),
         batch(keyed((b"a", b"2"), (b"c", None), (b"e", b"2"))))
    await_removal(s, group.topic, 4)
    s.note("left", [each for each in group.consumer("a").seen_through(7) if each["offset"] <= 7])


def share_offsets(s: Session) -> None:
    group, missing = ShareGroup(s, partitions=2), s.name("missing")
    for index in 0, 1:
        fill(group, batch(6), index=index)
    named = [{"name": group.topic, "partitions": [0, 1]}, {"name": missing, "partitions": [0]}]
    group.starts("unknown group")
    group.starts("unknown group, named", topics=named)
    s.ask("delete in an unknown group", "DeleteShareGroupOffsets", group=group.name, topics=[group.topic])
    s.ask("reset creates the group", "AlterShareGroupOffsets", group=group.name,
          topics=[{"name": group.topic, "partitions": [{"index": 0, "start": 2}, {"index": 1, "start": 6}, {"index": 7}]}, *one(missing)])
    group.inspect("created")
    for version in 0, 1:
        group.starts(f"version {version}", version)
    group.starts("named", topics=named)
    a = group.consumer("a")
    a.take("from inside a batch")
    a.acknowledge("out of order", (3, 3, ACCEPT), (5, 5, ACCEPT))
    group.starts("lag")
    s.ask("reset with members", "AlterShareGroupOffsets", group=group.name, topics=one(group.topic))
    s.ask("delete with members", "DeleteShareGroupOffsets", group=group.name, topics=[group.topic])
    a.acknowledge("close", epoch=-1)
    group.beat("a", epoch=-1)
    s.ask("reset one partition", "AlterShareGroupOffsets", group=group.name, topics=one(group.topic, start=1))
    group.starts("after the reset")
    s.ask("reset beyond the end", "AlterShareGroupOffsets", group=group.name, topics=one(group.topic, start=100))
    for step in "delete", "delete again":
        s.ask(step, "DeleteShareGroupOffsets", group=group.name, topics=[group.topic, missing])
        group.starts(f"after {step}")
    for api in "AlterShareGroupOffsets", "DeleteShareGroupOffsets":
        s.ask(f"{api} without a name", api, group="")


SCENARIOS = [share_members, share_invalid_members, share_names, share_acknowledgements, share_invalid_acknowledgements, share_sessions,
             share_renewal, share_limits, share_starts, share_transactions, share_compaction, share_offsets]
