"""Metadata, and the administration of topics and their settings."""
from batches import batch
from log_requests import LATEST, fetch, list_offset, produce
from schemas import APIS

BROKER = 4
DELETE, APPEND, SUBTRACT = 1, 2, 3
RETENTION = ["retention.ms", "retention.bytes"]


def settings(values, **fields):
    return [{"name": name, "value": value, **fields} for name, value in values.items()]


def describe(s, step, topic, keys, version=None, **fields):
    return s.ask(step, "DescribeConfigs", version, resources=[{"name": topic, "keys": keys}], **fields)


def partition_counts(s, step, names):
    s.settle()
    response = s.call("Metadata", topics=names)
    s.note(step, [{"name": each["name"], "error": each["error"], "count": len(each["partitions"])} for each in response["topics"]])


def metadata(s):
    topic = s.topic(partitions=3)
    for version in APIS["Metadata"].versions:
        s.ask(f"version {version}", "Metadata", version, topics=[topic])
    for step, version, topics in (("null", 8, None), ("empty", 8, []), ("empty in version 0", 0, []), ("null in version 0", 0, None),
                                  ("null in version 10", 10, None), ("empty in version 10", 10, [])):
        response = s.ask(step, "Metadata", version, topics=topics)
        if isinstance(response, dict):
            response["topics"] = [each for each in response["topics"] if each["name"] == topic]
    s.ask("operations", "Metadata", 10, topics=[topic], cluster_operations=True, topic_operations=True)
    tags = b"\2\5\3abc\x80\1\0"
    s.ask("unknown tags", "Metadata", topics=[{"name": topic, "tags": tags}, s.name("missing")], tags=tags)
    s.ask("a tag beyond the end", "Metadata", topics=[{"name": topic, "tags": b"\1\5\x7f"}])
    s.ask("too many tags", "Metadata", topics=[{"name": topic, "tags": b"\xff\xff\xff\xff\7"}])
    s.ask("a name beyond the limit of strings", "Metadata", topics=["t" * 32768])
    s.ask("a topic twice", "Metadata", topics=[topic, topic])
    s.ask("unknown topic", "Metadata", topics=[s.name("missing")])
    for auto_create in (False, True):
        s.ask(f"invalid names, creation {auto_create}", "Metadata", topics=["no spaces", "", ".", "t" * 250], auto_create=auto_create)
    for version in (3, 8):
        name = s.name(f"automatic{version}")
        s.ask(f"creation in version {version}", "Metadata", version, topics=[name], auto_create=True)
        s.await_topic(name)
        s.ask(f"created in version {version}", "Metadata", version, topics=[name])


def topic_creation(s):
    for version in APIS["CreateTopics"].versions:
        s.ask(f"version {version}", "CreateTopics", version, topics=[{"name": s.name(f"v{version}")}])
    cases = {
        "three partitions": {"partitions": 3}, "default partitions": {"partitions": -1}, "default replicas": {"replicas": -1},
        "0 partitions": {"partitions": 0}, "-2 partitions": {"partitions": -2}, "a million partitions": {"partitions": 1_000_000},
        "0 replicas": {"replicas": 0}, "-2 replicas": {"replicas": -2}, "3 replicas": {"replicas": 3},
        "assignment": {"partitions": -1, "replicas": -1, "assignments": [{"index": index, "nodes": [1]} for index in range(3)]},
        "assignment and counts": {"assignments": [{"index": 0, "nodes": [1]}]},
        "assignment to an unknown node": {"partitions": -1, "replicas": -1, "assignments": [{"index": 0, "nodes": [7]}]},
        "assignment with a gap": {"partitions": -1, "replicas": -1, "assignments": [{"index": 1, "nodes": [1]}]},
        "null setting": {"configs": settings({"retention.ms": None})},
    }
    for name, value in (("unknown", "1"), ("retention.ms", "soon"), ("retention.ms", "-2"), ("retention.ms", "-1"), ("retention.ms", "0"),
                        ("retention.bytes", "1000000"), ("cleanup.policy", "delete"), ("cleanup.policy", "compact"),
                        ("cleanup.policy", "other"), ("min.insync.replicas", "1"), ("min.insync.replicas", "0"),
                        ("segment.bytes", "10000000"), ("segment.ms", "600000"), ("max.message.bytes", "1000"),
                        ("compression.type", "producer"), ("compression.type", "gzip"), ("compression.type", "other"),
                        ("message.timestamp.type", "CreateTime"), ("message.timestamp.type", "LogAppendTime")):
        cases[f"{name}={value}"] = {"configs": settings({name: value})}
    created = []
    for step, fields in cases.items():
        name = s.name("".join(letter if letter.isalnum() else "-" for letter in step))
        for prefix, validate_only in ((", validation", True), ("", False)):
            response = s.call("CreateTopics", topics=[{"name": name, **fields}], validate_only=validate_only)
            s.note(step + prefix, {"error": response["topics"][0]["error"]})
        if "configs" not in fields:
            created.append(name)
    partition_counts(s, "created", created)
    for validate_only in (False, True):
        s.ask(f"exists, validation {validate_only}", "CreateTopics", topics=[{"name": s.name("v4")}], validate_only=validate_only)
    s.ask("a name twice", "CreateTopics", topics=[{"name": s.name(name)} for name in ("twice", "once", "twice")])
    s.ask("no topics", "CreateTopics")
    s.ask("defaults in version 3", "CreateTopics", 3, topics=[{"name": s.name("defaults"), "partitions": -1, "replicas": -1}])


def topic_names(s):
    names = ["", ".", "..", "...", "a b", "a/b", "é", "$a", "n" * 249, "n" * 250, "UPPER", "upper", "-a", "_a", "__a", ".a", "a.", "a..b",
             "0", "orders.dlq", "orders.DLT", "orders-dlq", "with.dot", "with_dot"]
    for name in names:
        step = name if len(name) < 20 else f"{len(name)} letters"
        error = s.call("CreateTopics", topics=[{"name": name}])["topics"][0]["error"]
        s.note(f"'{step}'", {"error": error})
        if error == "NONE":
            s.await_topic(name)
            produce(s, f"'{step}', produce", name, batch())


def topic_deletion(s):
    for version in APIS["DeleteTopics"].versions:
        s.ask(f"version {version}", "DeleteTopics", version, topics=[s.topic(f"v{version}")])
    topic = s.topic(partitions=2)
    produce(s, "produce", topic, batch(3))
    s.ask("a name twice", "DeleteTopics", topics=[s.topic("twice")] * 2)
    s.ask("several", "DeleteTopics", topics=[topic, s.name("missing"), "no spaces", ""])
    s.ask("again", "DeleteTopics", topics=[topic])
    s.ask("no topics", "DeleteTopics")
    partition_counts(s, "deleted", [topic, s.name("twice")])
    produce(s, "deleted, produce", topic, batch())
    fetch(s, "deleted, fetch", topic)
    list_offset(s, "deleted, end", topic, LATEST)
    s.topic()
    produce(s, "created again, produce", topic, batch(2))
    fetch(s, "created again, fetch", topic)
    fetch(s, "created again, old partition", topic, index=1)


def partition_creation(s):
    topic = s.topic()
    produce(s, "produce", topic, batch(3))
    for version in APIS["CreatePartitions"].versions:
        s.ask(f"version {version}", "CreatePartitions", version, topics=[{"name": topic, "count": version + 2}])
    s.await_topic(topic, 3)
    s.ask("metadata", "Metadata", topics=[topic])
    for index in (0, 2, 3):
        produce(s, f"produce to {index}", topic, batch(2), index=index)
        fetch(s, f"fetch from {index}", topic, index=index)
    cases = {f"count {count}": {"count": count} for count in (-1, 0, 1, 2, 5)}
    for step, lists in (("assignment", [[1], [1]]), ("too few assignments", [[1]]), ("no assignments", []), ("no nodes", [[1], []]),
                        ("unknown node", [[1], [7]]), ("a node twice", [[1], [1, 1]])):
        cases[step] = {"count": 4, "assignments": [{"nodes": nodes} for nodes in lists]}
    for number, (step, fields) in enumerate(cases.items()):
        name = s.topic(f"t{number}", 2)
        for suffix, validate_only in ((", validation", True), ("", False)):
            s.ask(step + suffix, "CreatePartitions", topics=[{"name": name, **fields}], validate_only=validate_only)
            partition_counts(s, f"{step}{suffix}, result", [name])
    s.ask("a name twice", "CreatePartitions", topics=[{"name": topic, "count": count} for count in (5, 6)])
    s.ask("several", "CreatePartitions", topics=[{"name": name, "count": 4} for name in (topic, s.name("missing"), "no spaces")])
    s.ask("no topics", "CreatePartitions")
    partition_counts(s, "at the end", [topic])


def config_descriptions(s):
    topic = s.topic(configs={"retention.ms": "86400000", "retention.bytes": "1000000000"})
    for version in APIS["DescribeConfigs"].versions:
        describe(s, f"version {version}", topic, RETENTION, version)
    describe(s, "synonyms", topic, ["retention.bytes"], synonyms=True)
    describe(s, "unknown key", topic, ["unknown"])
    describe(s, "defaults", s.topic("plain"), [*RETENTION, "cleanup.policy", "compression.type", "max.message.bytes",
                                              "message.timestamp.type", "min.insync.replicas"])
    for step, keys in (("null keys", None), ("empty keys", [])):
        [resource] = describe(s, step, topic, keys)["resources"]
        resource["configs"] = [each for each in resource["configs"] if each["name"] in RETENTION]
    describe(s, "unknown topic", s.name("missing"), None)
    describe(s, "invalid topic", "no spaces", None)
    for name in ("1", "", "7", "x"):
        keys = ["num.partitions", "auto.create.topics.enable"]
        s.ask(f"broker '{name}'", "DescribeConfigs", resources=[{"type": BROKER, "name": name, "keys": keys}])
    for kind in (0, 99):
        s.ask(f"resource type {kind}", "DescribeConfigs", resources=[{"type": kind, "name": topic}])
    s.ask("no resources", "DescribeConfigs")


def config_changes(s):
    initial = {"retention.ms": "86400000", "retention.bytes": "1000000000"}

    def alter(step, api, configs, version=None, **fields):
        """Reports only the settings that the topic overrides, so that the servers' defaults do not matter."""
        topic = s.topic(f"t{len(s.steps)}", configs=initial)
        error = s.call(api, version, resources=[{"name": topic, "configs": configs}], **fields)["resources"][0]["error"]
        s.settle()
        described = s.call("DescribeConfigs", resources=[{"name": topic}])["resources"][0]["configs"]
        s.note(step, {"error": error} | {each["name"]: each["value"] for each in described if each["source"] == 1})

    for version in APIS["AlterConfigs"].versions:
        alter(f"replace, version {version}", "AlterConfigs", settings({"retention.ms": "3600000"}), version)
    for prefix, api in (("replace", "AlterConfigs"), ("set", "IncrementalAlterConfigs")):
        for step, values in (("nothing", {}), ("unlimited", {"retention.ms": "-1", "retention.bytes": "-1"}),
                             ("odd values", {"retention.ms": "1234567", "retention.bytes": "123456789"}),
                             ("unknown key", {"retention.ms": "3600000", "unknown": "1"}), ("not a number", {"retention.ms": "soon"}),
                             ("null", {"retention.ms": None}), ("compaction", {"cleanup.policy": "compact"})):
            alter(f"{prefix}, {step}", api, settings(values))
        alter(f"{prefix}, validation", api, settings({"retention.ms": "3600000"}), validate_only=True)
        alter(f"{prefix}, a key twice", api, settings({"retention.ms": "3600000"}) * 2)
        change = settings({"retention.ms": "3600000"})
        s.ask(f"{prefix}, unknown topic", api, resources=[{"name": s.name("missing"), "configs": change}])
        s.ask(f"{prefix}, a topic twice", api, resources=[{"name": s.name("t0"), "configs": change}] * 2)
        s.ask(f"{prefix}, resource type 99", api, resources=[{"type": 99, "name": "x", "configs": change}])
        s.ask(f"{prefix}, broker", api, resources=[{"type": BROKER, "name": "1", "configs": settings({"log.retention.ms": "3600000"})}],
              validate_only=True)
        s.ask(f"{prefix}, no resources", api)
    for step, operation, values in (("delete", DELETE, {"retention.ms": None}), ("delete an unknown key", DELETE, {"unknown": None}),
                                    ("append to a number", APPEND, {"retention.ms": "1"}),
                                    ("subtract from a number", SUBTRACT, {"retention.ms": "1"}), ("operation 9", 9, {"retention.ms": "1"})):
        alter(step, "IncrementalAlterConfigs", settings(values, operation=operation))


SCENARIOS = [metadata, topic_creation, topic_names, topic_deletion, partition_creation, config_descriptions, config_changes]
