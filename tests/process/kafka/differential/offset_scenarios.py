"""Committed offsets."""
from codec import encode
from group_requests import Group, Member
from log_requests import one
from schemas import APIS

NOBODY = Member("nobody")


def partitions(topic, *indexes):
    return [{"name": topic, "partitions": list(indexes)}]


def commit(group, step, topics, version=None, **fields):
    """A commit from outside the group, as a consumer with a manual assignment sends it."""
    group.commit(step, NOBODY, topics, version, generation=-1, **fields)


def offset_commits(s):
    topic, missing, group = s.topic(partitions=2), s.name("missing"), Group(s)
    for version in APIS["OffsetFetch"].versions:
        group.offsets(f"unknown group, version {version}", partitions(topic, 0), version)
        group.offsets(f"unknown group, all, version {version}", None, version)
    for version in APIS["OffsetCommit"].versions:
        commit(group, f"commit {version}", one(topic, offset=100 - version, leader_epoch=version, metadata=f"v{version}"), version)
        group.offsets(f"fetch after commit {version}", partitions(topic, 0, 1), min(version - 1, 5))
    group.describe("describe")
    group.listed("list")
    for step, fields in (("null metadata", {"metadata": None}), ("metadata of 4096 bytes", {"metadata": "m" * 4096}),
                         ("metadata of 4097 bytes", {"metadata": "m" * 4097}), ("offset -1", {"offset": -1}), ("offset -5", {"offset": -5}),
                         ("highest offset", {"offset": 2**63 - 1}), ("leader epoch -7", {"leader_epoch": -7})):
        commit(group, step, one(topic, 1, **{"offset": 5} | fields))
        group.offsets(f"{step}, fetch")
    commit(group, "a partition twice", [{"name": topic, "partitions": [{"index": 1, "offset": 8}, {"index": 1, "offset": 7}]}])
    commit(group, "unknown partitions", [{"name": topic, "partitions": [{"index": index, "offset": 3} for index in (0, 2, -1)]},
                                         *one(missing, offset=1), *one("no spaces", offset=1)])
    commit(group, "no topics", [])
    commit(group, "retention of a day", one(topic, offset=4), 2, retention=86_400_000)
    group.commit("generation 0", NOBODY, one(topic, offset=9), generation=0)
    group.commit("member id with generation -1", Member("x", id="x"), one(topic, offset=4), generation=-1)
    group.offsets("fetch all")
    group.offsets("fetch nothing", [])
    group.offsets("fetch unknown partitions", partitions(topic, 2, -1) + partitions(missing, 0) + partitions("no spaces", 0))
    group.offsets("fetch a partition twice", partitions(topic, 0, 0))
    refused = Group(s, "refused")
    commit(refused, "only an unknown topic", one(missing, offset=1))
    refused.describe("that creates no group")


def offset_deletion(s):
    read, unread, group = s.topic("read", 2), s.topic("unread", 2), Group(s)
    everything = [{"name": name, "partitions": [{"index": index, "offset": 5} for index in (0, 1)]} for name in (read, unread)]

    def delete(step, topics):
        s.ask(step, "OffsetDelete", group=group.name, topics=topics)
        group.offsets(f"{step}, fetch")

    delete("unknown group", partitions(read, 0))
    commit(group, "commit", everything)
    delete("empty group", partitions(read, 0))
    delete("again", partitions(read, 0))
    delete("unknown partitions", partitions(read, 7) + partitions(s.name("missing"), 0))
    delete("no topics", [])
    subscription = encode("i16", 0) + encode(["str"], [read]) + encode("bytes", None)
    member = group.found("consumer", Member("a", metadata=subscription, settings={"protocol_type": "consumer"}))
    delete("active consumers", partitions(read, 1) + partitions(unread, 1))
    group.leave("consumer leaves", member)
    member = group.found("worker", Member("b", settings={"protocol_type": "connect"}))
    delete("active workers", partitions(unread, 0))
    group.leave("worker leaves", member)
    s.ask("delete the group", "DeleteGroups", groups=[group.name, s.name("missing")])
    group.offsets("deleted, fetch")
    group.describe("deleted, describe")
    group.listed("deleted, list")
    group = Group(s)
    member = group.found("the name is used again", Member("c"))
    group.commit("commit again", member, everything)
    s.ask("delete a topic", "DeleteTopics", topics=[unread])
    s.note("its offsets go", s.until(lambda response: len(response["topics"]) == 1, "OffsetFetch", group=group.name, topics=None))
    s.topic("unread", 2)
    group.offsets("a new topic of that name has none", partitions(unread, 0, 1))


def offsets_of_several_groups(s):
    topic, first, second = s.topic(partitions=2), Group(s, "first"), Group(s, "second")
    commit(first, "first", one(topic, offset=1))
    commit(second, "second", one(topic, 1, offset=2))
    for version in (8, 9):
        s.ask(f"version {version}", "OffsetFetch", version, groups=[
            {"name": first.name, "topics": None}, {"name": second.name, "topics": partitions(topic, 0, 1)},
            {"name": s.name("missing"), "topics": partitions(topic, 0)}])


def offsets_by_topic_id(s):
    topic, group = s.topic(partitions=2), Group(s)
    known = s.call("Metadata", topics=[{"name": topic}])["topics"][0]["id"]

    def note(step, topic_id, response):
        [result] = response["topics"]
        s.note(step, result | {"same_id": result["id"] == topic_id})

    for step, topic_id in ("known", known), ("unknown", b"\7" * 16):
        offsets = [{"index": index, "offset": 3} for index in (0, 2)]
        note(f"commit {step}", topic_id, s.call("OffsetCommit", 10, group=group.name, topics=[{"id": topic_id, "partitions": offsets}]))
        wanted = [{"name": group.name, "topics": [{"id": topic_id, "partitions": [0, 1]}]}]
        note(f"fetch {step}", topic_id, s.call("OffsetFetch", 10, groups=wanted)["groups"][0])
    note("fetch all", known, s.call("OffsetFetch", 10, groups=[{"name": group.name, "topics": None}])["groups"][0])


SCENARIOS = [offset_commits, offset_deletion, offsets_of_several_groups, offsets_by_topic_id]
