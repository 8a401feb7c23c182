"""Scenarios for listing, describing, altering and purging."""

from properties import pick
from world import numbers, scenario


@scenario()
def topics_and_groups_are_described_altered_and_purged(world):
    world.start()
    world.fill(*numbers(10))
    client = world.client()
    client.call("seek", topic="t", group="g", origin="sequence", value=7)
    assert sorted(pick(client.call("list_topics"), "name", "partition_count")) == [("t", 1), ("t.dlq", 1)]
    assert pick(client.call("list_groups"), "name", "topic", "member_count") == [("g", "t", 0)]

    def topic():
        found = client.call("describe_topic", topic="t")
        return found["max_age_ms"], found["max_bytes"], *pick(found["partitions"], "first_sequence", "last_sequence")

    assert topic() == (0, 0, (1, 10))
    client.call("alter", topic="t", max_age_ms=86_400_001, max_bytes=1 << 40)
    assert topic() == (86_400_001, 1 << 40, (1, 10))
    client.call("alter", topic="t", max_bytes=0)
    assert pick([client.call("purge", topic="t", force=False)], "removed", "kept") == [(6, 4)]
    assert topic() == (86_400_001, 0, (7, 10))
    assert pick([client.call("purge", topic="t", force=True)], "removed", "kept") == [(4, 0)]
    assert topic() == (86_400_001, 0, (11, 10))
    client.call("consume", topic="t", group="g", style="handler")
    world.expect_members(1)
    assert pick([client.call("describe_group", group="g")], "topic", "member_count") == [("t", 1)]
    assert client.refusal("describe_group", group="missing")["name"] == "UNKNOWN_GROUP"
    for op, fields in (("describe_topic", {}), ("alter", {"max_bytes": 0}), ("purge", {"force": False})):
        assert client.refusal(op, topic="missing", **fields)["name"] == "UNKNOWN_TOPIC"


@scenario()
def publishing_follows_a_topic_that_the_client_created_again(world):
    world.start()
    proxy = world.proxy()
    client = world.client(proxy.address)
    client.publish("first")
    for value in ("connection kept", "connection lost"):
        client.call("delete_topic", topic="t")
        client.call("create_topic", topic="t")
        if value == "connection lost":
            proxy.cut_at_request()
        result = client.publish(value)
        assert result["event"] == "published", result
        assert list(world.stored().values()) == [value]


@scenario("full")
def lists_have_more_than_one_page(world):
    world.start()
    client, names = world.client(), numbers(1100)
    for name in names:
        client.call("seek", topic="t", group=name, origin="latest")
    assert [group["name"] for group in client.call("list_groups")] == names
