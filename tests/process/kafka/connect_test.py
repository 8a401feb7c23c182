#!/usr/bin/env python3
"""Distributed Connect and MirrorMaker 2, through their own kill and the leader's. usage: connect_test.py BIN [TEST...]"""

import contextlib
import http.client
import json

import install_clients
from confluent_case import kafka
from differential import servers
from example_case import PROMPT_COMPACTION, ExampleCase
from kafka_case import PATIENCE_S, main
from local_broker import free_ports

SETTINGS = install_clients.EXAMPLES / "connect"


def ask_worker(port, method, path, body=None):
    """Returns None while the worker starts or rebalances."""
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", port, PATIENCE_S)) as connection, contextlib.suppress(OSError):
        connection.request(method, path, body and json.dumps(body), {"Content-Type": "application/json"})
        response = connection.getresponse()
        if response.status < 300:
            return json.load(response)
    return None


class Distributed(ExampleCase):
    def start_worker(self, port):
        settings = self.root / f"{port}.properties"
        settings.write_text((SETTINGS / "distributed.properties").read_text() +
                            "".join(f"offset.storage.{name}={value}\n" for name, value in PROMPT_COMPACTION.items()))
        worker = self.run_example("connect", "org.apache.kafka.connect.cli.ConnectDistributed", settings, PORT=port)
        self.wait_until(lambda: ask_worker(port, "GET", "/health"), "a worker")
        return worker

    def test_two_workers(self):
        self.start(3).create_topic("lines")
        source, copy = self.enterContext((self.root / "source.txt").open("w")), self.root / "copy.txt"
        copy.touch()
        stored, lines = self.follow("lines"), []

        def append():
            lines.append(f"line {len(lines)}")
            print(lines[-1], file=source, flush=True)

        def make_progress(what):
            goal = f"line {len(lines) + 50}\n"
            self.wait_under_load(append, lambda: goal in copy.read_text(), what)

        ports = free_ports(2)
        workers = [self.start_worker(port) for port in ports]
        for name, config in ("Source", {"file": "source.txt", "topic": "lines"}), ("Sink", {"file": "copy.txt", "topics": "lines"}):
            request = ("PUT", f"/connectors/{name}/config", {"connector.class": f"FileStream{name}", **config})
            self.wait_until(lambda request=request: ask_worker(ports[0], *request), "a connector")
        make_progress("the first lines")
        self.cluster.leader().kill()
        make_progress("lines after the failover")
        workers[0].kill()
        make_progress("lines from the second worker")

        # A new worker finds the connectors and their offsets in compacted topics.
        workers[1].kill()
        self.wait_for_compaction("connect-offsets")
        self.start_worker(ports[0])
        make_progress("lines from a new worker")
        self.wait_until(lambda: copy.read_text().endswith(f"{lines[-1]}\n") and len(stored()) >= len(lines), "the last line")
        self.assertEqual([message.value().decode() for message in stored()], lines)
        # The sink repeats what it wrote after its last commit.
        self.assertEqual(list(dict.fromkeys(copy.read_text().splitlines())), lines)


class MirrorMaker(ExampleCase):
    def test_from_apache_kafka(self):
        self.installed(install_clients.broker_class_path)
        address = f"127.0.0.1:{self.enterContext(servers.kafka()).port}"
        self.start(3)
        source = {"bootstrap_servers": address}
        topic = kafka.admin.NewTopic("prices", 6, config={"cleanup.policy": "compact"})
        self.admin(**source).create_topics([topic])["prices"].result(PATIENCE_S)
        producer, sent = kafka.Producer(self.config(source | {"enable_idempotence": True})), []

        def send():
            key, timestamp = str(len(sent)).encode(), 1_700_000_000_000 + len(sent)
            value, headers = key if len(sent) % 7 else None, [("origin", key)]
            producer.produce("prices", value, key, 0, timestamp=timestamp, headers=headers)
            sent.append((key, value, timestamp, headers))

        def commit_at_source():
            self.assertEqual(producer.flush(PATIENCE_S), 0)
            consumer, offsets = self.consumer("billing", **source), [kafka.TopicPartition("prices", 0, len(sent))]
            consumer.committed(offsets, PATIENCE_S)  # waits for the coordinator
            consumer.commit(offsets=offsets, asynchronous=False)

        def start_mirror():
            return self.run_example("connect", "org.apache.kafka.connect.mirror.MirrorMaker", SETTINGS / "mirror.properties",
                                    "--clusters", "mortarmq", SOURCE=address)

        def make_progress(what):
            goal = len(sent) + 50
            self.wait_under_load(send, lambda: len(copied()) >= goal, what)

        commit_at_source()
        mirror, admin = start_mirror(), self.admin()
        created = self.wait_until(lambda: admin.list_topics(timeout=PATIENCE_S).topics.get("prices"), "the topic")
        (configs,) = admin.describe_configs([kafka.admin.ConfigResource("topic", "prices")]).values()
        self.assertEqual((len(created.partitions), configs.result(PATIENCE_S)["cleanup.policy"].value), (6, "compact"))
        copied = self.follow("prices")
        make_progress("the first records")
        mirror.kill()
        start_mirror()
        make_progress("records after the restart")
        self.cluster.leader().kill()
        make_progress("records after the failover")

        commit_at_source()
        self.wait_until(lambda: len(copied()) >= len(sent), "the last record")
        self.assertEqual([(each.key(), each.value(), each.timestamp()[1], each.headers()) for each in copied()], sent)
        self.wait_until(lambda: self.committed_offsets("billing", "prices") == [copied()[-1].offset() + 1], "the group's translated offset")
        self.assertEqual(set(self.admin(**source).list_topics(timeout=PATIENCE_S).topics), {"prices", "__consumer_offsets"})


if __name__ == "__main__":
    main()
