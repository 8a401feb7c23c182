"""Which values the settings of a topic can have, and what they do to produced batches."""
import time

from admin_scenarios import APPEND, SUBTRACT, settings
from batches import batch
from log_requests import fetch, list_offset, produce

THROTTLED = "leader.replication.throttled.replicas"
VALUES = ("", "x", "-3", "-2", "-1", "0", "1", " +4 ", "10", "18", "23", "0.25", "2147483647", "2147483648", "9223372036854775808", "TRUE", "false")


def change(s, topic, values, operation=0, **fields):
    resources = [{"name": topic, "configs": settings(values, operation=operation)}]
    return s.call("IncrementalAlterConfigs", resources=resources, **fields)["resources"][0]["error"]


def described(s, topic):
    s.settle()
    return s.call("DescribeConfigs", resources=[{"name": topic}])["resources"][0]["configs"]


def own_settings(s, topic):
    return {each["name"]: each["value"] for each in described(s, topic) if each["source"] == 1}


def setting_values(s):
    topic = s.topic()
    for each in described(s, topic):
        s.note(each["name"], {f"'{value}'": change(s, topic, {each["name"]: value}, validate_only=True) for value in VALUES})
    for step, values, operation in (
            ("spellings", {"segment.ms": " +4 ", "preallocate": "TRUE", "compression.type": " lz4", THROTTLED: "0:1, 1:1"}, 0),
            ("append", {THROTTLED: "1:1,2:1", "cleanup.policy": "delete"}, APPEND),
            ("subtract", {THROTTLED: "0:1,5:1"}, SUBTRACT),
            ("lags", {"min.compaction.lag.ms": "2", "max.compaction.lag.ms": "1"}, 0)):
        s.note(step, {"error": change(s, topic, values, operation, version=0)} | own_settings(s, topic))


def setting_effects(s):
    def outcome(step, topic, records):
        response = produce(s, step, topic, records)
        s.steps[step] = {name: response[name] for name in ("error", "offset", "append_time")}

    def sized(size, codec="none"):
        return batch([{"value": bytes(size)}], codec=codec)

    topic = s.topic("size", configs={"max.message.bytes": str(len(sized(500))), "max.decompressed.message.bytes": "2000"})
    for size, codec in ((500, "none"), (501, "none"), (1993, "gzip"), (1994, "gzip")):
        outcome(f"{size} bytes, {codec}", topic, sized(size, codec))
    for stored, sent in (("uncompressed", "gzip"), ("gzip", "none"), ("zstd", "gzip")):
        topic = s.topic(stored, configs={"max.message.bytes": str(len(sized(500))), "compression.type": stored})
        for size in (500, 501):
            outcome(f"{size} bytes, {sent} to {stored}", topic, sized(size, sent))
    bounds = {"message.timestamp.before.max.ms": "600000", "message.timestamp.after.max.ms": "1800000", "min.insync.replicas": "2"}
    for kind in ("CreateTime", "LogAppendTime"):
        topic = s.topic(kind, configs=bounds | {"message.timestamp.type": kind})
        for minutes in (-20, -5, 20, 40):
            outcome(f"{kind}, {minutes} minutes", topic, batch(2, time=int(time.time() + 60 * minutes) * 1000))
        outcome(f"{kind}, no timestamp", topic, batch(time=-1))
    fetch(s, "append times", topic)
    list_offset(s, "search by append time", topic, 1)


SCENARIOS = [setting_values, setting_effects]
