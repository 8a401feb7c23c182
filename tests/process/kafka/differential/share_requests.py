"""A share group and its sessions as a scenario drives them."""
import time
from typing import Any

from batches import read_batches
from connection import PATIENCE_S
from group_requests import Group
from log_requests import only_partition
from schemas import ERRORS
from session import Session

GROUP_RESOURCE = 32
GAP, ACCEPT, RELEASE, REJECT, RENEW = range(5)
RECORD_LIMIT = 1
Response = dict[str, Any]
# The first and the last offset, and then one type or one for each offset.
Acknowledgement = tuple[int, ...]


class ShareGroup(Group):
    """Its members read one topic, from its beginning unless the settings say otherwise."""

    def __init__(self, s: Session, suffix: str = "group", topic: str = "", partitions: int = 1, settings: dict[str, str] | None = None) -> None:
        super().__init__(s, suffix)
        # Otherwise Kafka assigns in the background.
        chosen = {"assignment.interval.ms": "0", "assignor.offload.enable": "false", "auto.offset.reset": "earliest"} | (settings or {})
        configs = [{"name": f"share.{name}", "value": value} for name, value in chosen.items()]
        response = s.call("IncrementalAlterConfigs", resources=[{"type": GROUP_RESOURCE, "name": self.name, "configs": configs}])
        assert response["resources"][0]["error"] == "NONE", response
        self.topic = topic or s.topic(f"{suffix}-topic", partitions)
        self.topic_id = s.call("Metadata", topics=[self.topic])["topics"][0]["id"]
        s.settle()
        self.epochs: dict[str, int] = {}

    def beat(self, member: str, **fields: object) -> Response:
        response: Response = self.s.call("ShareGroupHeartbeat", **{"group": self.name, "member": member, "epoch": self.epochs.get(member, 0)} | fields)
        if response["error"] == "NONE":
            self.epochs[member] = max(response["epoch"], 0)
        if response["assignment"]:
            response["assignment"] = indexes(response["assignment"])
        return response

    def enter(self, member: str, **fields: object) -> Response:
        """Kafka needs several heartbeats to assign a topic that is new to the group, so epochs are not compared."""
        deadline = time.monotonic() + 3 * PATIENCE_S
        while (response := self.beat(member, topics=[self.topic], **fields))["assignment"] in (None, "[]"):
            assert time.monotonic() < deadline, f"{member} gets no assignment: {response}"
            time.sleep(0.02)
        return response | {"epoch": response["epoch"] > 0}

    def consumer(self, member: str) -> ShareSession:
        self.enter(member)
        return ShareSession(self, member)

    def inspect(self, step: str, **fields: object) -> None:
        [group] = self.s.ask(step, "ShareGroupDescribe", groups=[self.name], **fields)["groups"]
        group.update(epoch=group["epoch"] > 0, assignment_epoch=group["assignment_epoch"] == group["epoch"])
        for member in group["members"]:
            member.update(assignment=indexes(member["assignment"]), epoch=member["epoch"] == self.epochs[member["member"]])
        self.listed(f"{step}, list", 5)

    def starts(self, step: str, version: int | None = None, topics: object = None) -> None:
        self.s.ask(step, "DescribeShareGroupOffsets", version, groups=[{"name": self.name, "topics": topics}])


class ShareSession:
    """On a connection of its own, and for partition 0 unless a request says otherwise."""

    def __init__(self, group: ShareGroup, member: str) -> None:
        self.group, self.member, self.s = group, member, group.s
        self.connection = self.s.connect()
        self.epoch = 0

    def call(self, api: str, acknowledgements: tuple[Acknowledgement, ...], version: int | None = None, index: int = 0, **fields: object) -> Response:
        batches = [{"first": first, "last": last, "types": types} for first, last, *types in acknowledgements]
        request: Response = {"group": self.group.name, "member": self.member, "epoch": self.epoch,
                             "topics": [{"id": self.group.topic_id, "partitions": [{"index": index, "batches": batches}]}]} | fields
        response: Response = self.connection.call(api, version, **request)
        if response["error"] == "NONE":
            self.epoch = request["epoch"] + 1
        partitions = [simplified(each) for topic in response["topics"] for each in topic["partitions"]]
        # A client ignores a partition about which there is nothing to say.
        return {"error": response["error"], "lock_timeout": response.get("lock_timeout"),
                "partitions": [each for each in partitions if acknowledgements or each["error"] != "NONE" or each.get("acquired")]}

    def fetch(self, step: str, *acknowledgements: Acknowledgement, **fields: Any) -> Response:
        response: Response = self.s.note(step, self.call("ShareFetch", acknowledgements, **{"max_wait": 300} | fields))
        return response

    def take(self, step: str, **fields: Any) -> Response:
        """Fetches until it gets records. Kafka loads a partition's state in the background."""
        deadline = time.monotonic() + PATIENCE_S
        while True:
            response = self.call("ShareFetch", (), **{"max_wait": 300} | fields)
            if any(each["acquired"] for each in response["partitions"]):
                self.s.note(step, response)
                return response
            assert time.monotonic() < deadline, f"{self.member} gets no records: {response}"

    def seen_through(self, last: int, **fields: Any) -> list[Response]:
        """Accepts all up to this offset, and returns what an application would see, however the server divides it."""
        seen: list[Response] = []
        ranges: list[list[int]] = []
        deadline = time.monotonic() + PATIENCE_S
        while not seen or seen[-1]["offset"] < last or ranges:
            assert time.monotonic() < deadline, f"{self.member} has only got {seen}"
            response = self.call("ShareFetch", tuple((first, end, ACCEPT) for first, end, _ in ranges), **{"max_wait": 300} | fields)
            assert all(each["acknowledge_error"] == "NONE" for each in response["partitions"]), response
            ranges = [each for partition in response["partitions"] for each in partition["acquired"]]
            seen += [record for partition in response["partitions"] for record in partition["records"]]
        return seen

    def acknowledge(self, step: str, *acknowledgements: Acknowledgement, **fields: Any) -> Response:
        response: Response = self.s.note(step, self.call("ShareAcknowledge", acknowledgements, **fields))
        return response


def simplified(partition: Response) -> Response:
    """Keeps only the acquired records, and joins neighboring ranges."""
    if "acquired" not in partition:
        return {name: partition[name] for name in ("index", "error")}
    ranges: list[list[int]] = []
    for each in partition["acquired"]:
        if ranges and ranges[-1][1:] == [each["first"] - 1, each["count"]]:
            ranges[-1][1] = each["last"]
        else:
            ranges.append([each["first"], each["last"], each["count"]])
    records = [{name: record[name] for name in ("offset", "key", "value", "timestamp", "headers")} | {"count": count}
               for _, batch in read_batches(partition["records"], is_compacted=True) for record in batch
               for first, last, count in ranges if first <= record["offset"] <= last and not record.get("is_marker")]
    return {"index": partition["index"], "error": partition["error"], "acknowledge_error": ERRORS[partition["acknowledge_error"]],
            "acquired": ranges, "records": records}


def indexes(assignment: Response) -> str:
    return str([sorted(topic["partitions"]) for topic in assignment["topics"]])


def fill(group: ShareGroup, *batches: bytes, index: int = 0) -> None:
    for records in batches:
        response = only_partition(group.s.call("Produce", topics=[{"name": group.topic, "partitions": [{"index": index, "records": records}]}]))
        assert response["error"] == "NONE", response
