"""Uses the cluster of `sim serve` until the file named by the argument exists, then verifies what it was told."""

import os
import socket
import struct
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

from mortarmq import Client, Refused

ADDRESSES = os.environ["MORTARMQ_ADDR"]
HEALED = Path(sys.argv[1])
CONNECT, PUB, OK = 0x01, 0x03, bytes([0x09])


def connect(addresses: str = ADDRESSES) -> Client:
    return Client(addresses, token=os.environ["MORTARMQ_TOKEN"], patience=300)


def publish_and_consume() -> None:
    acknowledged: dict[tuple[int, int], str] = {}
    consumed: set[str] = set()
    with connect() as client:
        client.create_topic("python", partitions=3)
        with client.consume("python", group="python") as consumer:

            def consume(timeout: float) -> bool:
                message = consumer.receive(timeout=timeout)
                if message is not None:
                    assert message.headers["copy"] == message.value
                    consumed.add(message.text)
                    consumer.ack(message, wait=False)
                return message is not None

            while not acknowledged or not HEALED.exists():
                values = [str(len(acknowledged) + i) for i in range(5)]
                futures = [client.publish_async("python", value, key=value, headers={"copy": value}) for value in values]
                for value, future in zip(values, futures):
                    position = tuple(future.result())
                    assert position not in acknowledged
                    acknowledged[position] = value
                while consume(0.1):
                    pass
            while consumed != set(acknowledged.values()):
                assert consume(120), f"never delivered: {set(acknowledged.values()) - consumed}"
        stored = list(client.read("python"))
    assert {(message.partition, message.sequence): message.text for message in stored} == acknowledged
    # The nemesis `clock` moves wall clocks by up to a day.
    assert all(abs(message.timestamp_ms / 1000 - time.time()) < 2 * 86400 for message in stored)
    print(f"Python: {len(acknowledged)} acknowledged messages are stored and were delivered")


def reuse_names(client: Client) -> None:
    """Does what the simulator's own workload avoids: repeats payloads and names, and changes policies unannounced."""
    client.create_topic("scratch", partitions=1)
    for _ in range(3):
        client.publish("scratch", "same")
    with client.consume("scratch", group="scratch") as consumer:
        consumer.nack(consumer.receive(), "reject")
        consumer.ack(consumer.receive())
    with client.consume("scratch", group="scratch", start="latest") as consumer:
        consumer.ack(consumer.receive())
    for letter in list(client.read("scratch.dlq")):
        client.replay("scratch", letter)
    try:
        client.seek_group("scratch", "scratch", start="earliest")
        with client.consume("scratch", group="scratch") as consumer:
            consumer.ack(consumer.receive())
        client.delete_group("scratch")
    except Refused as error:
        # A fault kept the member from leaving, or hid the success of the first try.
        assert error.name in ("GROUP_EXISTS_MISMATCH", "UNKNOWN_TOPIC"), error
    with client.consume("scratch", group="scratch") as consumer:
        consumer.wait_joined()
    client.alter_topic("scratch", max_bytes=1 << 30, when_settled=True)
    client.purge_topic("scratch", force=True)
    client.publish("scratch", "same")
    client.delete_topic("scratch")


def reuse_group_of_deleted_topic(client: Client) -> None:
    for join_count in (2, 1):
        client.create_topic("short-lived", partitions=1)
        for _ in range(join_count):
            with client.consume("short-lived", group="short-lived") as consumer:
                consumer.wait_joined()
        client.delete_topic("short-lived")


def let_the_broker_choose(client: Client) -> None:
    """Publishes to partition 0xffff, which no client of ours does, in a topic with many partitions."""
    topic_id = client.create_topic("wide", partitions=70).topic_id
    token = os.environ["MORTARMQ_TOKEN"].encode()
    requests = [struct.pack(">BBHH", CONNECT, 1, 0, len(token)) + token + bytes(4)]
    requests += [struct.pack(">BHHQQHHIB", PUB, topic_id, 0xFFFF, 0, 0, 0, 0, 1, value) for value in range(70)]
    for address in ADDRESSES.split(",") * 100:
        host, port = address.split(":")
        with suppress(ConnectionError), socket.create_connection((host, int(port))) as connection, connection.makefile("rb") as responses:
            connection.sendall(b"".join(struct.pack(">I", len(request)) + request for request in requests))
            if all(responses.read(int.from_bytes(responses.read(4), "big"))[:1] == OK for _ in requests):
                return
    raise AssertionError("no broker took the messages")


def administer() -> None:
    with connect() as client:
        reuse_names(client)
        while not HEALED.exists():
            reuse_names(client)
        reuse_group_of_deleted_topic(client)
        let_the_broker_choose(client)


def follow_leader_hints() -> None:
    for address in ADDRESSES.split(","):
        with connect(address) as client:
            client.publish("python", "through " + address)


with ThreadPoolExecutor() as pool:
    for task in [pool.submit(publish_and_consume), pool.submit(administer)]:
        task.result()
follow_leader_hints()
