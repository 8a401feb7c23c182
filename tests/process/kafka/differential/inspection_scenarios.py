"""What tools and user interfaces ask. Paths, sizes and positions are reduced to whether they are plausible."""
from batches import batch
from log_requests import produce
from schemas import APIS


def some_partitions(s, topic):
    return [{"name": topic, "partitions": [0, 7]}, {"name": s.name("missing"), "partitions": [0]}]


def cluster(s):
    for version in APIS["DescribeCluster"].versions:
        s.ask(f"version {version}", "DescribeCluster", version)
    s.ask("operations", "DescribeCluster", operations=True)
    for endpoint in (0, 2, 9):
        s.ask(f"endpoint {endpoint}", "DescribeCluster", endpoint=endpoint)


def quorum(s):
    for version in APIS["DescribeQuorum"].versions:
        response = s.call("DescribeQuorum", version, topics=[{"name": "__cluster_metadata", "partitions": [{"index": 0}]}])
        log = response["topics"][0]["partitions"][0]
        s.note(f"version {version}", {
            "error": log["error"], "leader": log["leader"], "observers": log["observers"],
            "nodes": [each["node"] for each in response.get("nodes", [])],
            "voters": [{"node": each["node"], "is_current": each["log_end"] >= log["high_watermark"] > 0} for each in log["voters"]]})
    s.ask("another topic", "DescribeQuorum", topics=[{"name": s.topic(), "partitions": [{"index": 0}]}])
    s.ask("no topics", "DescribeQuorum")


def log_directories(s):
    topic = s.topic(partitions=2)
    produce(s, "produce", topic, batch([{"value": bytes(100_000)}]))
    cases = [(f"version {version}", version, some_partitions(s, topic)) for version in APIS["DescribeLogDirs"].versions]
    for step, version, topics in (*cases, ("all", None, None), ("none", None, [])):
        [directory] = s.call("DescribeLogDirs", version, topics=topics)["directories"]
        partitions = [each | {"size": each["size"] // 100_000}
                      for listed in directory["topics"] if listed["name"] == topic for each in listed["partitions"]]
        s.note(step, {"error": directory["error"], "partitions": partitions, "has_space": directory.get("usable", 0) > 0})


def producers(s):
    topic = s.topic()
    s.ask("none", "DescribeProducers", topics=[*some_partitions(s, topic), {"name": "no spaces", "partitions": [0]}])
    producer = s.until(lambda response: response["error"] == "NONE", "InitProducerId")["producer"]
    for epoch, sequence in ((0, 0), (0, 3), (1, 0)):
        produce(s, f"produce {epoch} {sequence}", topic, batch(3, producer=producer, epoch=epoch, sequence=sequence))
        [state] = s.call("DescribeProducers", topics=[{"name": topic, "partitions": [0]}])["topics"][0]["partitions"][0]["producers"]
        s.note(f"after {epoch} {sequence}", state | {"is_ours": state["producer"] == producer})


def placement(s):
    topics = some_partitions(s, s.topic())
    for version in APIS["ElectLeaders"].versions:
        s.ask(f"election, version {version}", "ElectLeaders", version, topics=topics)
    for kind in (1, 9):
        s.ask(f"election of type {kind}", "ElectLeaders", type=kind, topics=topics)
    s.note("all elections", [each for each in s.call("ElectLeaders")["topics"] if each["partitions"]])
    s.ask("reassignments", "ListPartitionReassignments", topics=topics)
    s.ask("all reassignments", "ListPartitionReassignments")


def quotas(s):
    for version in APIS["DescribeClientQuotas"].versions:
        s.ask(f"version {version}", "DescribeClientQuotas", version)
    for kind in ("user", "client-id", "ip", "other"):
        s.ask(kind, "DescribeClientQuotas", components=[{"type": kind}])


SCENARIOS = [cluster, quorum, log_directories, producers, placement, quotas]
