"""Scenarios for connections: outages, slow and silent links, failover and load balancers."""

import time

from publishing import failure, receipts
from world import MIB, numbers, scenario, wait_until


def ride_out_an_outage(world, seconds):
    """The outage is longer than the consumer's call timeout, which must not end it."""
    world.start()
    producer, consumer = world.client(), world.consumer(style="loop", timeout_ms=500)
    producer.publish("before")
    world.expect_group(acknowledged=1)
    world.nodes[0].stop()
    time.sleep(seconds / 2)
    producer.call("publish", topic="t", values=["during"])
    time.sleep(seconds / 2)
    world.nodes[0].start()
    with world.timed("publishing and consuming resumed after"):
        producer.call("publish", topic="t", values=["after"])
        consumer.expect_value("after")
    during = [event["value"] for event in producer.results(3) if event["event"] == "published" and event["value"] == "during"]
    assert consumer.received() == ["before", *during, "after"]
    assert not consumer.events("ended")


@scenario()
def short_outage(world):
    ride_out_an_outage(world, 1.5)


@scenario("long")
def ten_minute_outage(world):
    ride_out_an_outage(world, 600)


@scenario("long")
def ten_minute_black_hole(world):
    """Nothing tells the clients of the outage or of its end. Publishes keep coming, as in a busy application."""
    world.start()
    proxy = world.proxy()
    producer, consumer, reader = world.client(proxy.address), world.consumer(proxy.address), world.client(proxy.address)
    reader.call("read", topic="t", origin="earliest", follow=True)
    producer.publish("before")
    world.expect_group(acknowledged=1)
    proxy.black_hole()
    for value in numbers(60):
        producer.call("publish", topic="t", values=[value])
        time.sleep(10)
    proxy.heal()
    with world.timed("publishing, consuming and reading resumed after"):
        producer.call("publish", topic="t", values=["after"])
        consumer.expect_value("after")
        reader.expect_value("after")
    assert consumer.received() == reader.received() == list(world.stored().values())


@scenario()
def unreachable_first_address(world):
    world.start()
    assert world.client(world.closed_port(), world.address(world.nodes[0])).publish("a")["event"] == "published"


@scenario("full")
def silent_connections_are_replaced(world):
    world.start()
    proxy = world.proxy()
    client = world.consumer(proxy.address)
    client.publish("before")
    world.expect_group(acknowledged=1)
    proxy.black_hole()
    proxy.heal()
    with world.timed("publishing resumed after"):
        assert client.publish("after")["event"] == "published"
    client.expect_value("after")
    assert list(world.stored().values()) == ["before", "after"]


def cross_a_slow_link(world, size, bytes_per_second):
    world.start()
    up, down = world.proxy(bytes_per_second=bytes_per_second), world.proxy(bytes_per_second=bytes_per_second)
    producer, consumer = world.client(up.address), world.consumer(down.address)
    producer.publish("small")
    world.expect_group(acknowledged=1)
    connections = up.accepted, down.accepted
    with world.timed("up"):
        assert producer.publish("large", size=size)["event"] == "published"
    with world.timed("down"):
        message = consumer.expect("message", 2)[1]
    assert (message["size"], message["attempt"]) == (size, 1)
    world.expect_group(acknowledged=2)
    assert (up.accepted, down.accepted) == connections, "a client reconnected"
    assert world.committed() == 2


@scenario("full")
def slow_link(world):
    cross_a_slow_link(world, 3 * MIB, 250_000)


@scenario("long")
def five_mib_over_two_mbit(world):
    cross_a_slow_link(world, 5 * MIB, 250_000)


@scenario("long")
def frame_that_takes_too_long_names_the_limit(world):
    world.start()
    client = world.client(world.proxy(bytes_per_second=250_000).address, timeout_ms=60_000)
    event = client.publish("large", size=15 * MIB)
    assert failure(event) and "45 s" in event["error"]["message"], event


def survive_a_leader_kill(world, *addresses):
    producer, consumer = world.client(*addresses), world.consumer(*addresses)
    values = numbers(3000)
    producer.call("publish", topic="t", key="k", values=values[:1000])
    consumer.expect("message")
    leader = world.leader()
    producer.send("publish", topic="t", key="k", values=values[1000:2000])
    leader.stop()
    with world.timed("publishing resumed after"):
        producer.call("publish", topic="t", key="k", values=values[2000:])
        events = producer.results(3000)
    stored = world.stored()
    assert list(stored.values()) == values
    assert receipts(events) == stored
    world.expect_group(acknowledged=3000)
    wait_until(lambda: set(consumer.received()) == set(values), "every message was handled")


@scenario("full")
def leader_kill(world):
    world.start(nodes=3, partitions=4)
    survive_a_leader_kill(world)


@scenario("full")
def leader_kill_behind_a_load_balancer(world):
    world.start(nodes=3, partitions=4, advertise_unreachable=True)
    survive_a_leader_kill(world, world.proxy().address)


@scenario("full")
def follower_names_the_leader(world):
    if world.websocket:
        world.notes.append("not applicable: a leader hint has no WebSocket address")
        return
    world.start(nodes=3)
    follower = next(node for node in world.nodes if node is not world.leader())
    assert world.client(follower.address).publish("a")["event"] == "published"


@scenario("long")
def reconnecting_crowd_causes_no_election(world):
    world.start(nodes=3)
    proxy = world.proxy(world.leader())
    client = world.client(proxy.address)
    client.call("crowd", topic="t", count=1000)
    epoch, connections = world.leader().status()["leader_epoch"], proxy.accepted
    proxy.outage()
    proxy.heal()
    with world.timed("1,000 clients published again after"):
        client.call("crowd", topic="t", count=1000)
    assert proxy.accepted >= connections + 1000
    assert (world.leader().status()["leader_epoch"], world.committed()) == (epoch, 2000)
