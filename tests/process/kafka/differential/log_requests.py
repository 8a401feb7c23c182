"""Requests that write and read partitions. For one partition they return only that partition's part of the response."""
from batches import read_batches

LATEST, EARLIEST = -1, -2


def one(topic, index=0, **fields):
    return [{"name": topic, "partitions": [{"index": index, **fields}]}]


def only_partition(response):
    if not isinstance(response, dict) or [len(topic["partitions"]) for topic in response["topics"]] != [1]:
        return response
    return {name: value for name, value in response.items() if name != "topics"} | response["topics"][0]["partitions"][0]


def produce(s, step, topic, records, version=None, index=0, **fields):
    return s.note(step, only_partition(s.call("Produce", version, topics=one(topic, index, records=records), **fields)))


def with_records(response, topics, keep=None):
    """Decodes the records of a Fetch response as a client does: it drops those before the offset that it asked for.

    Servers may cut a response at different records, so under a byte limit only the first `keep` are compared.
    """
    offsets = {(topic["name"], each["index"]): each["offset"] for topic in topics for each in topic["partitions"]}
    for topic in response["topics"] if isinstance(response, dict) else []:
        for each in topic["partitions"]:
            if each["records"] is not None:
                records = [record for _, records in read_batches(each["records"]) for record in records]
                each["records"] = [record for record in records if record["offset"] >= offsets[topic["name"], each["index"]]][:keep]
            # Clients treat null as empty, and have no use for a transaction without a record in the response.
            each["aborted"] = [entry for entry in each["aborted"] or [] if any(
                entry["producer"] == record.get("producer") and entry["first"] <= record["offset"] for record in each["records"])]
    return response


def fetch_many(s, step, topics, version=None, keep=None, **fields):
    return s.note(step, only_partition(with_records(s.call("Fetch", version, topics=topics, **fields), topics, keep)))


def fetch(s, step, topic, offset=0, version=None, index=0, partition=None, **fields):
    return fetch_many(s, step, one(topic, index, offset=offset, **partition or {}), version, **fields)


def list_offset(s, step, topic, timestamp, version=None, index=0, partition=None, **fields):
    topics = one(topic, index, timestamp=timestamp, **partition or {})
    return s.note(step, only_partition(s.call("ListOffsets", version, topics=topics, **fields)))


def delete_records(s, step, topic, offset, version=None, index=0):
    return s.note(step, only_partition(s.call("DeleteRecords", version, topics=one(topic, index, offset=offset))))


def new_producer(s):
    return s.until(lambda response: response["error"] == "NONE", "InitProducerId")["producer"]
