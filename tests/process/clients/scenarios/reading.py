"""Scenarios for reading without a group, and for seeking a group."""

import time

from properties import HEADERS, now_ms, pick
from publishing import receipts
from world import MIB, numbers, scenario, wait_until


def places(events):
    """The messages by (partition, sequence). Each must have come once, and in the order of its partition."""
    for partition in {event["partition"] for event in events}:
        sequences = [event["sequence"] for event in events if event["partition"] == partition]
        assert sequences == list(range(sequences[0], sequences[0] + len(sequences))), f"partition {partition}: {sequences}"
    return {(event["partition"], event["sequence"]): event["value"] for event in events}


def publish_in_two_periods(client):
    """Five messages for each of two partitions, and then five more. Returns all, and a time between the periods."""
    client.call("publish", topic="t", values=numbers(20)[:10])
    client.results(10)
    between = now_ms() + 1
    wait_until(lambda: now_ms() >= between, "the clock has moved on")
    client.call("publish", topic="t", values=numbers(20)[10:])
    stored = receipts(client.results(20))
    assert max(sequence for _, sequence in stored) == 10
    return stored, between


def starting_at(stored, first, partitions=(0, 1)):
    return {place: value for place, value in stored.items() if place[1] >= first and place[0] in partitions}


@scenario()
def reader_starts_at_each_origin(world):
    world.start(partitions=2)
    client = world.client()
    stored, between = publish_in_two_periods(client)
    for origin, value, first in (("earliest", 0, 1), ("latest", 0, 11), ("sequence", 4, 4), ("sequence", 11, 11), ("last", 3, 8),
                                 ("last", 0, 11), ("last", 1000, 1), ("time", between, 6), ("time", 0, 1), ("time", 2 * between, 11)):
        assert places(client.read(origin, value)) == starting_at(stored, first), (origin, value)
    assert places(client.read("time", between, partition=1)) == starting_at(stored, 6, [1])
    for fields, name in (({"value": 12}, "OUT_OF_RANGE"), ({"value": 0}, "OUT_OF_RANGE"), ({"partition": 2}, "UNKNOWN_PARTITION"),
                         ({"topic": "missing"}, "UNKNOWN_TOPIC")):
        assert client.refusal("read", **{"topic": "t", "origin": "sequence", "value": 1, "follow": False} | fields)["name"] == name
    assert client.call("list_groups") == []
    client.call("close")
    client.finish()


@scenario("full")
def reader_gets_a_backlog_of_many_partitions(world):
    world.start(partitions=256)
    client = world.client()
    client.call("publish", topic="t", values=numbers(10_000), size=1000)
    client.call("flush")
    assert places(client.read("earliest")) == receipts(client.results(10_000))


@scenario("full", closed=None, deleted="UNKNOWN_TOPIC")
def end_of_a_following_reader_reaches_the_application(world, error):
    world.start(partitions=2)
    world.fill("old")
    client = world.client()
    client.call("read", topic="t", origin="latest", follow=True)
    world.fill("new")
    client.expect_value("new")
    if error:
        world.leader().cli("topics", "delete", "t", "--yes")
    else:
        client.call("close")
    assert (client.expect("ended")[0]["error"] or {}).get("name") == error
    assert client.received() == ["new"]


@scenario("full")
def reader_that_retention_overtakes_gets_an_error(world):
    world.start()
    proxy = world.proxy()
    reader = world.client(proxy.address)
    reader.call("read", topic="t", origin="earliest", follow=True)
    proxy.outage()
    world.fill("1", "2")
    assert world.client().call("purge", topic="t", force=False)["removed"] == 2
    proxy.heal()
    assert reader.expect("ended")[0]["error"]["name"] == "OUT_OF_RANGE"


@scenario("full")
def close_ends_a_reader_in_a_black_hole(world):
    world.start()
    proxy = world.proxy()
    reader = world.client(proxy.address)
    reader.call("read", topic="t", origin="earliest", follow=True)
    world.fill("1")
    reader.expect_value("1")
    proxy.black_hole()
    reader.call("close")
    assert reader.expect("ended")[0]["error"] is None
    reader.finish()


def follow_through_an_outage(world, seconds):
    """The outage is longer than the reader's call timeout, which must not end it."""
    world.start()
    reader = world.client(timeout_ms=500)
    opening = {"topic": "t", "origin": "earliest", "follow": True}
    wait_until(lambda: not reader.response(reader.send("read", **opening)).get("error"), "the reader opens")
    world.fill("before")
    reader.expect_value("before")
    world.nodes[0].stop()
    time.sleep(seconds)
    world.nodes[0].start()
    with world.timed("reading resumed after"):
        world.fill("after")
        reader.expect_value("after")
    assert (reader.received(), reader.events("ended")) == (["before", "after"], [])


@scenario("full")
def reader_outlasts_a_short_outage(world):
    follow_through_an_outage(world, 1.5)


@scenario("long")
def reader_outlasts_a_ten_minute_outage(world):
    follow_through_an_outage(world, 600)


@scenario("long", five_mib=5, longer_than_45_s=15)
def reader_crosses_a_slow_link(world, mebibytes):
    world.start()
    world.client().publish("large", size=mebibytes * MIB)
    proxy = world.proxy(bytes_per_second=250_000)
    with world.timed("down"):
        assert pick(world.client(proxy.address).read("earliest"), "size") == [(mebibytes * MIB,)]
    assert proxy.accepted <= 2, "the reader reconnected"


@scenario("full")
def reader_and_headers_survive_a_leader_kill(world):
    world.start(nodes=3, partitions=4)
    producer, reader, values = world.client(), world.client(), numbers(3000)
    reader.call("read", topic="t", origin="earliest", follow=True)
    producer.call("publish", topic="t", values=values[:1000], headers=HEADERS)
    reader.expect("message")
    leader = world.leader()
    producer.send("publish", topic="t", values=values[1000:2000], headers=HEADERS)
    leader.stop()
    assert len(reader.call("describe_topic", topic="t")["partitions"]) == 4
    producer.call("publish", topic="t", values=values[2000:], headers=HEADERS)
    stored = receipts(producer.results(3000))
    followed = reader.expect("message", 3000)
    assert places(followed) == stored == world.stored()
    assert all(event["headers"] == HEADERS for event in followed)
    fields = "value", "timestamp_ms"
    assert sorted(pick(producer.read("earliest"), *fields)) == sorted(pick(followed, *fields))


@scenario()
def seek_moves_an_idle_group(world):
    world.start(partitions=2)
    client = world.client()
    stored, between = publish_in_two_periods(client)

    def positions():
        return pick(client.call("describe_group", group="g")["partitions"], "next_sequence", "lag")

    for start, expected in (({"origin": "latest"}, [11, 11]), ({"origin": "earliest"}, [1, 1]), ({"origin": "last", "value": 2}, [9, 9]),
                            ({"origin": "time", "value": between}, [6, 6]), ({"origin": "sequence", "value": 3, "partition": 1}, [6, 3])):
        client.call("seek", topic="t", group="g", **start)
        assert positions() == [(sequence, 11 - sequence) for sequence in expected], start
    for sequence in (0, 12, 1 << 50):
        error = client.refusal("seek", topic="t", group="g", origin="sequence", value=sequence)
        assert (error["name"], error["outcome"]) == ("OUT_OF_RANGE", "refused") and "1 to 10" in error["message"], error
    client.call("consume", topic="t", group="g", style="handler")
    world.expect_group(acknowledged=13)
    assert places(client.expect("message", 13)) == starting_at(stored, 6, [0]) | starting_at(stored, 3, [1])
    assert client.refusal("seek", topic="t", group="g", origin="earliest")["name"] == "GROUP_EXISTS_MISMATCH"
    assert positions() == [(11, 0)] * 2
