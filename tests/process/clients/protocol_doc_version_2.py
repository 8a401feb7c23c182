"""Checks the section "Version 2" of docs/protocol.md: builds requests and reads a broker's results only by that section's tables.

usage: protocol_doc_version_2.py SOURCE_DIRECTORY ADDRESS
"""

import hashlib
import pathlib
import re
import socket
import sys
import time

PAGE = (pathlib.Path(sys.argv[1]) / "docs/protocol.md").read_text()
OPS = {name: (int(op, 16), fields) for op, name, fields in re.findall(r"^\| (0x0\w) \| (\w+) \| \w+ \| (.*)\|$", PAGE, re.MULTILINE)}
QUERIES = re.findall(r"^\| (0x1\w) \| ([\w ]+) \| (.*) \| (.*) \|$", PAGE, re.MULTILINE)
RESULTS = {name: result for _, name, _, result in QUERIES} | {"DECLARE": re.search(r"^\| DECLARE \| (.*) \|$", PAGE, re.MULTILINE)[1]}
for index, (op, name, fields, _) in enumerate(QUERIES):
    OPS[name] = int(op, 16), QUERIES[index - 1][2] if fields == "The same" else fields
PROPERTIES = re.search(r"The properties are `(.*?)`", PAGE)[1]
HEADER = re.search(r"`headers` is a series of `(.*?)`", PAGE)[1]
ITEMS = dict(re.findall(r"^\| (\w+) \| (.*) \|$", PAGE.split("| Item | Fields |")[1].split("\n\n")[0], re.MULTILINE))
ITEMS["message"] = ITEMS["message"].replace("and the properties", PROPERTIES)
ITEMS["token"] = re.search(r"A token in the result is `(.*?)`", PAGE)[1]
RESULTS["BACKUP"] = RESULTS["GROUP"] = ""
RESULTS["IMPORT"] = "free_bytes u64, topic_count u16, action_count u16, group_free_bytes u64"
untested = {name for _, name, _, _ in QUERIES}


def layout(fields):
    """For each field: its name, its size if that is fixed, and the fields of its items if it is a list."""
    for star, name, bits, count in re.findall(r"(\*?)(\w+)(?: u(\d+)| (\d+))?", fields):
        yield name, int(bits or 0) // 8 + int(count or 0), star and ITEMS[name.replace("ies", "ys")[:-1]]


def encode(fields, values):
    """Numbers default to 0."""
    parts = []
    for name, size, item in layout(fields):
        if size:
            parts.append((len(values.get(name[:-4], b"")) if name.endswith("_len") else values.get(name, 0)).to_bytes(size, "big"))
        else:
            parts.append(b"".join(encode(item, each) for each in values[name]) if item else values.get(name, b""))
    return b"".join(parts)


def decode(fields, data):
    """Removes the fields from the bytearray."""
    values = {}
    for name, size, item in layout(fields):
        count = size or values.pop(name + "_len")
        if item:
            values[name] = [decode(item, data) for _ in range(count)]
            continue
        assert count <= len(data), f"{name} is missing"
        values[name] = int.from_bytes(data[:count], "big") if size else bytes(data[:count])
        del data[:count]
    return values


def ask(request, tail=b"", **values):
    op, fields = OPS[request]
    payload = encode(fields, values) + tail
    connection.sendall((1 + len(payload)).to_bytes(4, "big") + bytes([op]) + payload)
    frame = responses.read(int.from_bytes(responses.read(4), "big"))
    assert frame[:2] == bytes([OPS["OK"][0], op]), f"{request} got {frame}"
    if request not in RESULTS:
        return None
    result = decode(RESULTS[request], data := bytearray(frame[6:]))
    assert not data, f"the result of {request} has {len(data)} more bytes"
    untested.discard(request)
    return result


def expect(found, **wanted):
    assert wanted.items() <= found.items(), f"{found} does not have {wanted}"


host, port = sys.argv[2].split(":")
with socket.create_connection((host, int(port)), timeout=60) as connection, connection.makefile("rb") as responses:
    ask("CONNECT", protocol_version=2)
    topic_id = ask("DECLARE", topic=b"version2", partition_count=2)["topic_id"]
    headers, before = encode(HEADER, {"name": b"trace", "value": b"\0\xff"}), time.time_ns() // 1_000_000
    for number in (1, 2, 3):
        ask("PUB", encode(PROPERTIES, {"headers": headers}), topic_id=topic_id, partition=1, producer_id=9, producer_seq=number, flags=2,
            key=b"k", value=b"apple")
    after = time.time_ns() // 1_000_000
    expect(ask("LIST", after_id=topic_id - 1)["entries"][0], id=topic_id, name=b"version2", count=2, topic=b"")
    topic = ask("DESCRIBE of a topic", name=b"version2")
    expect(topic, topic_id=topic_id, max_age_ms=0)
    expect(topic["partitions"][1], first_seq=1, last_seq=3, available=1)
    location, = ask("LOCATE", topic_id=topic_id, partition=1, origin=4, value=2)["locations"]
    expect(location, partition=1, sequence=2, last_seq=3)
    message, = ask("READ", topic_id=topic_id, max_msgs=1, positions=[location])["messages"]
    expect(message, partition=1, sequence=2, producer_id=9, producer_seq=2, flags=0, key=b"k", value=b"apple", headers=headers)
    assert before <= message["timestamp_unix_ms"] <= after, message
    group_id = ask("SEEK", group=b"sought", topic_id=topic_id, positions=[location])["group_id"]
    group = ask("DESCRIBE of a group", subject=1, name=b"sought")
    expect(group, group_id=group_id, topic=b"version2", member_count=0)
    expect(group["cursors"][1], next_seq=2, last_seq=3, lag=2, in_flight=0, owner=0)
    ask("GROUP", action=3, name=b"sought", topic_id=topic_id, positions=[location | {"sequence": 3}])
    expect(ask("DESCRIBE of a group", subject=1, name=b"sought")["cursors"][1], next_seq=3)
    permissions = b"\0" + b"\0\1\0\2v*" + b"\0\0" * 3
    digest = int.from_bytes(hashlib.sha256(b"mqn_example").digest(), "big")
    none = bytes(9)
    revocations = ask("TOKEN", permissions=none)["revocation_count"]
    ask("TOKEN", action=1, name=b"example", expected=revocations, digest=digest, permissions=permissions)
    token, = ask("TOKEN", permissions=none)["tokens"]
    expect(token, name=b"example", permissions=permissions)
    expect(ask("TOKEN", action=2, name=b"example", expected=token["token_id"], permissions=none), revocation_count=1, tokens=[])
    ask("BACKUP", action=3, backup_id=7)
    expect(ask("IMPORT"), topic_count=0, action_count=18)
assert QUERIES and not untested, f"not tested: {untested}"
print(f"{len(QUERIES)} queries")
