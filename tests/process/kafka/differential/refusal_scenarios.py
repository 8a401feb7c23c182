"""What is refused and what is not: a refusal names the record or topic at fault, and oversized input is not decompressed."""
import time
from typing import Any

from batches import CODECS, batch, record, varint
from codec import encode
from consumer_scenarios import SUBSCRIPTION
from group_requests import await_coordinator
from log_requests import one, only_partition
from security_scenarios import DENY, GROUP, PREFIXED, acl, become_administrator, credential, log_in
from session import Session

HOUR_MS = 3_600_000
PATTERNS = (
    r"(?<env>prod|dev)\.orders", r"(?P<env>a)", "(?<a>(?<b>c))", "(?<>a)", "(?<a-b>c)", "(?<=a)b", "(?<!a)b", "[(?<a>]", r"\Q(?<a>\E", r"\Qa",
    "é?", r"\é", r"\x{20AC}", r"\x{110000}", "[а-я]", "[я-а]", r"\p{Greek}", r"\p{^Lu}", r"\PL", r"\p{Alpha}", r"\pL{20}", "[[:word:]-]", r"[\w-.]", r"\_", r"\-",
    r"\101", r"\1", r"\Aa\z", r"a\Z", r"\ba\B", r"\h", "(?i)a(?-i)b", "(?sU)a*", "(?x)a", "a*?", "a*+", "a**", "a{2}{3}", "a{,3}", "a{1000}", "a{1001}", "a{3,2}",
    "(?>a)", "(?#a)", "[]a]", "[^]", "a|", "()")


def send(s: Session, step: str, topic: str, records: bytes, version: int | None = None) -> None:
    response = only_partition(s.call("Produce", version, topics=one(topic, records=records)))
    s.note(step, {"error": response["error"], "named": str([each["index"] for each in response.get("record_errors") or []])})


def refused_records(s: Session) -> None:
    limits = {"message.timestamp.before.max.ms": str(HOUR_MS), "message.timestamp.after.max.ms": str(HOUR_MS)}
    keyless, old, early = {"key": None}, {"time": -2 * HOUR_MS}, {"time": 2 * HOUR_MS}
    cases: dict[str, dict[int, dict[str, Any]]] = {
        "valid": {}, "one without a key": {7: keyless}, "three without a key": {0: keyless, 4: keyless, 29: keyless},
        "all without a key": dict.fromkeys(range(30), keyless), "timestamps": {3: old, 5: early}, "both kinds": {1: keyless, 2: old},
        "both in one record": {6: keyless | old}}
    for kind, configs in (("compacted", {"cleanup.policy": "compact"}), ("plain", {}),
                          ("stamped", {"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"})):
        topic = s.topic(kind, configs=limits | configs)
        for name, faults in cases.items():
            records = [{"key": b"k"} | faults.get(index, {}) for index in range(30)]
            for codec, version in (("none", 7), ("none", 8), ("gzip", None), ("zstd", None)):
                send(s, f"{kind}, {name}, {codec}, version {version}", topic, batch(records, codec=codec, time=int(time.time() * 1000)), version)


def refused_unread(s: Session) -> None:
    """What follows the oversized part is invalid, so a broker that reads on gives another answer."""
    topic = s.topic(configs={"max.message.bytes": "5000", "max.decompressed.message.bytes": "1000"})
    for codec, (_, pack) in CODECS.items():
        send(s, f"a large batch of garbage, {codec}", topic, batch(1, codec=codec, payload=b"\x7f" * 6000))
        if codec != "none":
            send(s, f"a large record, {codec}", topic, batch([{}, {"value": bytes(2000)}, {}], codec=codec))
            announced = record(0) + varint(1 << 30) + record(1)[1:]
            send(s, f"a large record that is cut short, {codec}", topic, batch(2, codec=codec, payload=pack(announced)))


def refused_names(s: Session) -> None:
    await_coordinator(s)
    send(s, "produce to the offsets", "__consumer_offsets", batch())
    s.note("create the metadata log", s.call("CreateTopics", topics=[{"name": "__cluster_metadata"}])["topics"][0]["error"])
    s.note("create the offsets", s.call("CreateTopics", topics=[{"name": "__consumer_offsets"}])["topics"][0]["error"])
    s.note("ask for the offsets", s.call("Metadata", topics=["__consumer_offsets"], auto_create=True)["topics"][0]["error"])


def refused_patterns(s: Session) -> None:
    await_coordinator(s)
    for number, pattern in enumerate(PATTERNS):
        s.note(pattern, s.call("ConsumerGroupHeartbeat", group=s.name(str(number)), member="a", rebalance_timeout=60_000, pattern=pattern, owned=[])["error"])


def sasl_denied_topic(s: Session) -> None:
    become_administrator(s)
    await_coordinator(s)
    s.call("AlterUserScramCredentials", upsertions=[credential("reader")])
    s.call("CreateAcls", acls=[acl("reader", s.name("orders"), pattern=PREFIXED), acl("reader", s.name("orders-cards"), permission=DENY),
                               acl("reader", s.name(""), type=GROUP, pattern=PREFIXED)])
    topics = {suffix: s.topic(suffix) for suffix in ("orders", "orders-cards", "hidden")}
    user = s.connect(sasl=True)
    assert log_in(user, credential("reader")) == "accepted"
    for suffix, topic in topics.items():
        s.call("Produce", topics=one(topic, records=batch()))
        subscribed = sorted({topics["orders"], topic})
        s.note(f"{suffix}, join", user.call("JoinGroup", 3, group=s.name(f"classic-{suffix}"), protocol_type="consumer",
                                            protocols=[{"name": "range", "metadata": encode(SUBSCRIPTION, {"topics": subscribed, "owned": []})}])["error"])
        s.note(f"{suffix}, heartbeat", user.call("ConsumerGroupHeartbeat", group=s.name(f"modern-{suffix}"), member="a", rebalance_timeout=60_000,
                                                 topics=subscribed, owned=[])["error"])
        fetched = only_partition(user.call("Fetch", topics=one(topic)))
        s.note(f"{suffix}, fetch", [fetched["error"], bool(fetched["records"])])
        s.note(f"{suffix}, commit", only_partition(user.call("OffsetCommit", group=s.name("alone"), topics=one(topic)))["error"])
    s.call("DeleteAcls", filters=[{}])


def sasl_first_epoch(s: Session) -> None:
    become_administrator(s)
    await_coordinator(s)
    topic = s.topic()
    s.call("Produce", topics=one(topic, records=batch(100)))
    s.note("end", only_partition(s.call("OffsetForLeaderEpoch", topics=one(topic, wanted=0))))
    s.call("OffsetCommit", group=s.name("group"), topics=one(topic, offset=90, leader_epoch=0))
    s.ask("committed", "OffsetFetch", 7, group=s.name("group"), topics=None)
    s.note("fetched", bool(only_partition(s.call("Fetch", 12, topics=one(topic, offset=90, last_epoch=0)))["records"]))


SCENARIOS = [refused_records, refused_unread, refused_names, refused_patterns, sasl_denied_topic, sasl_first_epoch]
