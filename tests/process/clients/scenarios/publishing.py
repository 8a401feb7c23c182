"""Scenarios for publishing: receipts, deadlines, memory, flush and close."""

import random
import time

from world import MIB, numbers, scenario, wait_until


def receipts(events):
    assert all(event["event"] == "published" for event in events), [event for event in events if event["event"] != "published"][:3]
    return {(event["partition"], event["sequence"]): event["value"] for event in events}


def failure(event):
    assert event["event"] == "failed", event
    return event["error"]["name"], event["error"]["outcome"]


@scenario()
def flush_waits_for_pipelined_publishes(world):
    world.start(partitions=4)
    client = world.client()
    client.call("publish", topic="t", key="k", values=numbers(1500))
    client.call("flush")
    stored = world.stored()
    assert list(stored.values()) == numbers(1500)
    assert receipts(client.results(1500)) == stored


@scenario()
def close_flushes_publishes(world):
    world.start()
    client = world.client()
    client.send("publish", topic="t", values=numbers(100))
    client.call("close")
    client.finish()
    assert list(world.stored().values()) == numbers(100)
    assert receipts(client.results(100)) == world.stored()


@scenario()
def threads_share_a_client(world):
    world.start(partitions=4)
    client = world.client()
    client.call("publish", topic="t", values=numbers(200), threads=4)
    stored = world.stored()
    assert sorted(stored.values()) == sorted(numbers(200))
    assert receipts(client.results(200)) == stored


@scenario()
def refusal_names_its_cause(world):
    world.start()
    client = world.client()
    client.call("publish", topic="missing", values=["a"])
    assert failure(client.results(1)[0]) == ("UNKNOWN_TOPIC", "refused")
    assert client.publish("b")["event"] == "published"


@scenario()
def deadlines_start_at_the_call(world):
    """One after the other, these deadlines would take longer than the runner waits."""
    world.start()
    proxy = world.proxy()
    client = world.client(proxy.address, timeout_ms=500)
    proxy.outage()
    client.call("publish", topic="t", values=numbers(1000))
    assert {failure(event) for event in client.results(1000)} == {("TIMED_OUT", "not_executed")}


@scenario()
def unsent_messages_are_dropped_at_their_deadline(world):
    world.start()
    proxy = world.proxy()
    client = world.client(proxy.address, timeout_ms=300, buffer_bytes=32 * MIB)
    proxy.outage()
    before = client.peak_memory()
    client.call("publish", topic="t", values=numbers(200), size=MIB)
    assert {failure(event)[1] for event in client.results(200)} == {"not_executed"}
    growth = (client.peak_memory() - before) // MIB
    world.notes.append(f"memory grew by {growth} MiB")
    assert growth < 150, f"{growth} MiB held with a buffer of 32 MiB"
    proxy.heal()
    wait_until(lambda: client.publish("last")["event"] == "published", "a publish succeeds")
    assert set(world.stored().values()) == {"last"}


@scenario()
def lost_response_is_an_unknown_outcome(world):
    world.start()
    proxy = world.proxy()
    client = world.client(proxy.address, timeout_ms=1000)
    wait_until(lambda: client.publish("first")["event"] == "published", "a publish succeeds")
    count = len(client.results(1))
    proxy.drop_responses()
    client.call("publish", topic="t", values=["lost"])
    wait_until(lambda: "lost" in world.stored().values(), "the message is stored")
    proxy.outage()
    assert failure(client.results(count + 1)[count]) == ("TIMED_OUT", "unknown")
    proxy.heal()
    wait_until(lambda: client.publish("last")["event"] == "published", "a publish succeeds")
    stored = list(world.stored().values())
    assert stored.count("lost") == 1 and stored[-1] == "last", stored


@scenario()
def resending_stores_each_message_once(world):
    world.start()
    proxy = world.proxy()
    client = world.client(proxy.address)
    client.publish("first")
    proxy.drop_responses()
    client.call("publish", topic="t", values=numbers(50))
    wait_until(lambda: world.committed() == 51, "the messages are stored")
    proxy.outage()
    proxy.heal()
    assert receipts(client.results(51)) == world.stored()
    assert list(world.stored().values()) == ["first", *numbers(50)]


@scenario(outage="outage", black_hole="black_hole")
def close_is_bounded(world, fault):
    world.start()
    proxy = world.proxy()
    client = world.consumer(proxy.address, timeout_ms=3_600_000, close_timeout_ms=300)
    client.publish("hold")
    client.expect_value("hold")
    getattr(proxy, fault)()
    client.call("publish", topic="t", values=["pending"])
    client.response(client.send("close"))
    assert failure(client.results(2)[1])[0] == "CONNECTION_CLOSED"
    client.finish()


def check_outcomes(world, events):
    """A receipt names the message's only copy, a known failure has none, and an unknown one has at most one."""
    stored = world.stored()
    values = list(stored.values())
    assert len(values) == len(set(values)), "a message is stored twice"
    confirmed = receipts([event for event in events if event["event"] == "published"])
    assert confirmed.items() <= stored.items()
    unstored = {event["value"] for event in events if event["event"] == "failed" and failure(event)[1] != "unknown"}
    assert not unstored & set(values), "a message that was reported as not stored is stored"
    for partition in {partition for partition, _ in confirmed}:
        order = [int(value) for place, value in sorted(confirmed.items()) if place[0] == partition]
        assert order == sorted(order), f"partition {partition} is out of order"
    world.notes.append(f"{len(confirmed)} confirmed, {len(unstored)} not executed, {len(events) - len(confirmed) - len(unstored)} unknown")


@scenario("full")
def outcomes_are_true_under_random_faults(world):
    world.start(partitions=3)
    proxy = world.proxy()
    client = world.client(proxy.address, timeout_ms=300)
    choices, values = random.Random(1), numbers(3000)
    for first in range(0, len(values), 20):
        client.call("publish", topic="t", values=values[first:first + 20])
        fault = choices.choice([None, None, None, None, proxy.drop_responses, proxy.outage, proxy.outage])
        if fault:
            fault()
        time.sleep(choices.choice([0, 0.01, 0.05, 0.2]))  # the duration of the fault, or of the calm
        if choices.random() < 0.8:
            proxy.heal()
    events = client.results(len(values))
    proxy.heal()
    client.response(client.send("close"))
    check_outcomes(world, events)


@scenario("full")
def outcomes_are_true_without_a_majority(world):
    world.start(nodes=3, partitions=2)
    client = world.client(timeout_ms=3000)
    wait_until(lambda: client.publish(str(len(client.results(0))))["event"] == "published", "a publish succeeds")
    leader, values = world.leader(), numbers(len(client.results(0)) + 400)
    followers = [node for node in world.nodes if node is not leader]
    for node in followers:
        node.stop()
    for first in range(len(values) - 400, len(values), 20):
        client.call("publish", topic="t", values=values[first:first + 20])
        time.sleep(0.25)  # the load goes on while some deadlines pass
    for node in followers:
        node.start()
    client.results(len(values))
    wait_until(lambda: client.publish(str(len(client.results(0))))["event"] == "published", "a publish succeeds")
    check_outcomes(world, client.results(0))
