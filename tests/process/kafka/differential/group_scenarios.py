"""The group coordinator's state machine."""
from dataclasses import replace

from group_requests import Group, Member, await_coordinator
from log_requests import one
from schemas import APIS

STRANGER = Member("stranger", id="no-such-member")


def probe(group, step, member, topic):
    """What a member and its impostors get in the group's present state."""
    cases = {"member": (member, {}), "old generation": (member, {"generation": group.generation - 1}),
             "future generation": (member, {"generation": group.generation + 1}), "generation -1": (member, {"generation": -1}),
             "stranger": (STRANGER, {}), "stranger, old generation": (STRANGER, {"generation": group.generation - 1}),
             "no member id": (Member("nobody"), {}), "no member id, generation -1": (Member("nobody"), {"generation": -1}),
             "unknown instance": (member, {"instance": "unknown"})}
    for case, (who, fields) in cases.items():
        group.heartbeat(f"{step}, heartbeat, {case}", who, **fields)
        group.commit(f"{step}, commit, {case}", who, one(topic, offset=len(group.s.steps)), **fields)
        if case != "member":
            group.sync(f"{step}, sync, {case}", who, **fields)
    group.describe(f"{step}, describe")
    group.listed(f"{step}, list")
    for states in (["Stable"], ["EMPTY", "preparingrebalance"], ["no state"]):
        group.listed(f"{step}, list {states}", states=states)
    group.offsets(f"{step}, offsets")


def group_versions(s):
    for version in APIS["JoinGroup"].versions:
        group, member = Group(s, f"v{version}"), Member(f"m{version}")
        group.joined(f"join {version}", member, group.begin_join(f"join {version}", member, version))
        group.sync(f"sync {version}", member, [member], min(version, 3))
        group.heartbeat(f"heartbeat {version}", member, min(version, 3))
        group.describe(f"describe {version}", min(version, 4))
        group.listed(f"list {version}", min(version, 4))
        group.leave(f"leave {version}", member, min(version, 3))
        group.leave(f"leave again {version}", member, min(version, 3))
        s.ask(f"delete {version}", "DeleteGroups", min(version, 1), groups=[group.name])
        s.ask(f"coordinator {version}", "FindCoordinator", min(version, 3), key=group.name)


def group_states(s):
    topic, group, a, b = s.topic(), Group(s), Member("a"), Member("b")
    group.describe("unknown, describe")
    group.heartbeat("unknown, heartbeat", STRANGER)
    group.sync("unknown, sync", STRANGER)
    group.join("unknown, join with an id", STRANGER)
    for version in (2, 3):
        group.leave(f"unknown, leave {version}", STRANGER, version)
    group.commit("unknown, commit", STRANGER, one(topic, offset=1), generation=1)
    group.listed("unknown, list")
    group.join("a asks for an id", a)
    group.await_state("Empty", 0)  # Kafka responds before the group's first record is committed
    group.describe("pending, describe")
    group.heartbeat("pending, heartbeat", a)
    group.join("a joins", a)
    probe(group, "completing", a, topic)
    group.join("completing, a joins again", a)
    group.sync("a assigns", a, [a, STRANGER])
    probe(group, "stable", a, topic)
    group.sync("stable, a assigns again", a, assignments=[{"member": a.id, "assignment": b"other"}])
    group.join("stable, join with an unknown id", STRANGER)
    group.describe("stable, operations", operations=True)
    s.ask("stable, delete", "DeleteGroups", groups=[group.name])
    waiting = group.begin_join("second", b)
    group.await_state("PreparingRebalance", 2)
    probe(group, "preparing", a, topic)
    group.sync("preparing, sync", a)
    group.complete("second", [(b, waiting)], [a])
    group.sync("a assigns nothing to b", a, [a])
    group.sync("b is assigned nothing", b)
    group.join("stable, follower joins unchanged", b)
    group.heartbeat("no rebalance follows", a)
    for step, first, second in (("follower changes", replace(b, metadata=b"changed"), a), ("leader joins unchanged", a, b)):
        waiting = group.send_join(first)
        group.await_state("PreparingRebalance", 2)
        group.complete(step, [(first, waiting)], [second])
        group.sync_all(step, [a, b])
    group.leave("leader leaves", a)
    group.heartbeat("b hears of it", b)
    group.heartbeat("a is gone", a)
    group.join("b leads", b)
    group.leave("b leaves", b)
    probe(group, "empty", b, topic)
    group.found("new protocol", Member("c", protocols=("other",), settings={"protocol_type": "connect"}))
    group.describe("new protocol, describe")


def group_interruptions(s):
    group, b, c = Group(s), Member("b"), Member("c")
    a = group.found("first", Member("a"))
    waiting = group.begin_join("second", b)
    group.await_state("PreparingRebalance", 2)
    group.complete("second", [(b, waiting)], [a])
    syncing = s.connect().send("SyncGroup", **group.identity(b))
    waiting = group.begin_join("third", c)
    s.note("a join interrupts a sync", syncing.receive())
    group.await_state("PreparingRebalance", 3)
    group.leave("c leaves while it waits", c)
    group.joined("its join is answered", c, waiting)
    waiting = group.send_join(a)
    group.leave("the last awaited member leaves", b)
    group.joined("that completes the rebalance", a, waiting)
    group.sync("a assigns", a, [a])
    pending = Member("pending")
    group.join("a member asks for an id", pending)
    group.heartbeat("that starts no rebalance", a)
    group.leave("it leaves", pending)
    group.join("its id is void", pending)
    s.ask("nobody leaves", "LeaveGroup", group=group.name)
    s.ask("several leave", "LeaveGroup", group=group.name, members=[{"member": each} for each in (STRANGER.id, a.id, "")])
    group.describe("describe")


def group_protocols(s):
    group = Group(s)
    for step, fields in (("no protocols", {"protocols": []}), ("no protocol type", {"protocol_type": ""})):
        group.join(f"new group, {step}", Member("x"), **fields)
    for timeout in (-1, 0, 5999, 6000, 1_800_000, 1_800_001):
        Group(s, f"timeout{timeout}").join(f"session timeout {timeout}", Member("x"), session_timeout=timeout)
    a = group.found("first", Member("a", protocols=("one", "two", "three")))
    group.join("other protocol type", Member("x", protocols=("one",)), protocol_type="other")
    group.join("no common protocol", Member("x", protocols=("four",)))
    group.join("no protocols", Member("x", protocols=()))
    group.join("the only member changes to another protocol", replace(a, protocols=("four",)))
    b = group.add("one common protocol", Member("b", protocols=("four", "three", "two")), [a := replace(a, protocols=("one", "two"))])
    group.join("a protocol that only some have", Member("x", protocols=("one",)))
    a = replace(a, protocols=("two", "three"))
    group.add("the majority decides", Member("c", protocols=("three", "two")), [a, b])
    group.describe("describe")


def group_names(s):
    await_coordinator(s)
    topic, protocols = s.topic(), [{"name": "range"}]
    for step, name in (("empty", ""), ("odd", s.name("a b/é$")), ("long", s.name("g" * 1000))):
        s.ask(f"{step}, coordinator", "FindCoordinator", key=name)
        s.ask(f"{step}, commit", "OffsetCommit", group=name, topics=one(topic, offset=1))
        s.ask(f"{step}, offsets", "OffsetFetch", group=name, topics=None)
        s.ask(f"{step}, heartbeat", "Heartbeat", group=name, member=STRANGER.id)
        s.ask(f"{step}, sync", "SyncGroup", group=name, member=STRANGER.id)
        s.ask(f"{step}, join", "JoinGroup", group=name, member=STRANGER.id, protocols=protocols)
        s.ask(f"{step}, leave", "LeaveGroup", 2, group=name, member=STRANGER.id)
        s.ask(f"{step}, describe", "DescribeGroups", groups=[name])
        s.ask(f"{step}, delete an offset", "OffsetDelete", group=name, topics=[{"name": topic, "partitions": [0]}])
        s.ask(f"{step}, delete", "DeleteGroups", groups=[name])
    s.ask("coordinator of type 9", "FindCoordinator", key="any", key_type=9)
    s.ask("describe no groups", "DescribeGroups")
    s.ask("delete no groups", "DeleteGroups")
    s.ask("delete an unknown group twice", "DeleteGroups", groups=[s.name("missing")] * 2)


def group_static(s):
    topic, group = s.topic(), Group(s)
    a = group.found("first", Member("a", "first"))
    b = group.add("second", Member("b", "second", metadata=b"same"), [a])
    b2 = Member("b2", "second", metadata=b"same")
    group.join("follower restarts", b2)
    group.sync("it keeps its assignment", b2)
    group.heartbeat("no rebalance follows", a)
    for step, who in (("old id", b), ("other instance", replace(a, instance="second")), ("old id, no instance", replace(b, instance=None)),
                      ("unknown instance", replace(a, instance="unknown"))):
        group.heartbeat(f"{step}, heartbeat", who)
        group.sync(f"{step}, sync", who)
        group.commit(f"{step}, commit", who, one(topic, offset=1))
        group.join(f"{step}, join", who)
        group.leave(f"{step}, leave", who)
    group.heartbeat("no instance, heartbeat", replace(b2, instance=None))
    a2 = Member("a2", "first", metadata=b"a range")
    group.join("leader restarts", a2)
    group.sync("the leader keeps its assignment", a2)
    group.describe("describe")
    b3 = Member("b3", "second", metadata=b"changed")
    group.join("follower restarts with other metadata", b3)
    group.describe("describe again")
    waiting = group.send_join(a2)
    group.await_state("PreparingRebalance", 2)
    a3 = Member("a3", "first")
    replacing = group.send_join(a3)
    group.joined("a restart fences a waiting join", a2, waiting)
    group.complete("after the restart", [(a3, replacing)], [b3])
    b4 = Member("b4", "second")
    waiting = group.send_join(b4)
    group.await_state("PreparingRebalance", 2)
    group.complete("a restart before the assignment", [(b4, waiting)], [a3])
    group.sync_all("a restart before the assignment", [a3, b4])
    group.leave("removal by instance", Member("nobody", "second"))
    group.heartbeat("a rebalance follows", a3)
    group.describe("describe at the end")


def group_timeouts(s):
    """The groups wait at the same time. A member that must stay has the default timeouts of a minute."""
    silent = Group(s, "silent")
    a = silent.found("silent", Member("a"))
    b = silent.add("silent, second", Member("b", settings={"session_timeout": 6000}), [a])
    brief = {"rebalance_timeout": 3000}
    waiting = {}
    for step, instance in (("dynamic", None), ("static", "instance")):
        group, late, new = Group(s, step), Member("late", instance, settings=brief), Member("new", settings=brief)
        group.found(step, late)
        waiting[step] = group, late, new, group.begin_join(step, new)
    unassigned = Group(s, "unassigned")
    unassigned.join("unassigned, join", Member("idle", settings=brief), 3)
    for step, (group, late, new, connection) in waiting.items():
        group.joined(f"{step}, the rebalance ends without the late member", new, connection)
        group.heartbeat(f"{step}, late heartbeat", late, generation=1)
    unassigned.await_state("Empty", 0)
    unassigned.describe("a leader that never assigns is removed")
    silent.await_state("PreparingRebalance", 1)
    silent.heartbeat("expired member", b)
    silent.join("the other one goes on", a)


def group_flexible_versions(s):
    for version in range(6, 10):
        group = Group(s, f"v{version}")
        group.found(f"{version}", Member(f"a{version}", instance="a"), version)
        member = Member(f"again{version}", instance="a")
        group.join(f"{version}, the leader restarts", member, version)
        for step, fields in (("other type", {"protocol_type": "x"}), ("other protocol", {"protocol": "x"}), ("none", {"protocol": None}),
                             ("same", {})):
            group.sync(f"{version}, {step}", member, version=min(version - 2, 5), **{"protocol_type": "test", "protocol": "range"} | fields)
        group.leave(f"{version}, leave", member, min(version - 2, 5))
        group.describe(f"{version}, describe", min(version - 1, 6))
        for types in ["Classic"], ["consumer"]:
            group.listed(f"{version}, list {types[0]}", types=types)
        s.ask(f"{version}, delete", "DeleteGroups", version - 6, groups=[group.name])


SCENARIOS = [group_flexible_versions, group_versions, group_states, group_interruptions, group_protocols, group_names, group_static, group_timeouts]
