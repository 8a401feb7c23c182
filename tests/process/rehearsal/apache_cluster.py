"""Three brokers of Apache Kafka with relays between them. Clients log in as they do to a GeneratedCluster."""

import base64
import importlib
import itertools
import json
import socket
import subprocess
import sys
from pathlib import Path
from typing import IO, Any, Self

import install_clients
from comparison.commands import call
from generated_files import USER, GeneratedFiles
from local_broker import free_ports
from local_cluster import wait_until
from relay import Relay

CLUSTER_ID = base64.urlsafe_b64encode(b"mortarmq-rehears").decode().rstrip("=")


def confluent_admin() -> Any:
    sys.path.append(str(install_clients.python_path("confluent-kafka", install_clients.CONFLUENT_KAFKA_VERSION)))
    return importlib.import_module("confluent_kafka.admin")


def install() -> None:
    install_clients.require("kcat", "run tools/deps --test")
    install_clients.broker_class_path()
    confluent_admin()


class Broker:
    """It is a member of the KRaft quorum too.

    A broker advertises one address to all its peers, but each link needs its own relay. So it advertises a name, and the hosts
    file of each peer resolves that name to the address on which that peer's relays listen.
    """

    process: subprocess.Popen[bytes]

    def __init__(self, root: Path, number: int) -> None:
        self.number, self.name, self.relay_host = number, f"broker{number}", f"127.0.1.{number}"
        self.config, self.hosts, self.log, self.data = (root / f"{number}.{kind}" for kind in ("properties", "hosts", "log", "data"))
        self.client_port, self.peer_port, self.controller_port = free_ports(3)

    def java(self) -> list[str]:
        return [*install_clients.java(install_clients.broker_class_path(), "-Xmx1g", f"-Djdk.net.hosts.file={self.hosts}",
                                      "-Dorg.slf4j.simpleLogger.defaultLogLevel=info", "-Dorg.slf4j.simpleLogger.showDateTime=true")]

    def configure(self, brokers: list[Broker], generated: GeneratedFiles) -> None:
        hosts = {each.name: self.relay_host for each in brokers} | dict.fromkeys((self.name, socket.gethostname()), "127.0.0.1")
        self.hosts.write_text("".join(f"{address} {name}\n" for name, address in hosts.items()))
        files = generated.of_node(self.number)
        (files / "store.pem").write_text((files / "node.key").read_text() + (files / "node.pem").read_text())
        settings = {
            "process.roles": "broker,controller", "node.id": self.number, "log.dirs": self.data, "min.insync.replicas": 2,
            "listeners": f"SASL_SSL://127.0.0.1:{self.client_port},PEER://{self.name}:{self.peer_port},"
                         f"CONTROLLER://{self.name}:{self.controller_port}",
            "listener.security.protocol.map": "SASL_SSL:SASL_SSL,PEER:PLAINTEXT,CONTROLLER:PLAINTEXT",
            "inter.broker.listener.name": "PEER", "controller.listener.names": "CONTROLLER",
            "controller.quorum.voters": ",".join(f"{each.number}@{each.name}:{each.controller_port}" for each in brokers),
            "ssl.keystore.type": "PEM", "ssl.keystore.location": files / "store.pem", "sasl.enabled.mechanisms": "PLAIN",
            "listener.name.sasl_ssl.plain.sasl.jaas.config":
                f'org.apache.kafka.common.security.plain.PlainLoginModule required user_{USER}="{generated.token}";'}
        self.config.write_text("".join(f"{key}={value}\n" for key, value in settings.items()))
        call(*self.java(), "kafka.tools.StorageTool", "format", "--cluster-id", CLUSTER_ID, "--config", self.config)

    def start(self) -> None:
        with self.log.open("a") as log:
            self.process = subprocess.Popen([*self.java(), "kafka.Kafka", self.config], stdout=log, stderr=log)

    def kill(self) -> None:
        if hasattr(self, "process"):
            self.process.kill()
            self.process.wait()

    def has_started(self) -> bool:
        assert self.process.poll() is None, f"broker {self.number} ended: {self.log.read_text()[-300:]}"
        return "Kafka Server started" in self.log.read_text()

    def is_active_controller(self) -> bool:
        return bool(json.loads((self.data / "__cluster_metadata-0/quorum-state").read_text())["leaderId"] == self.number)


class ApacheCluster:
    def __init__(self, programs: Path, root: Path, round_trip_ms: float) -> None:
        root.mkdir()
        self.root, self.generated = root, GeneratedFiles(programs, root / "generated")
        self.nodes = [Broker(root, number) for number in (1, 2, 3)]
        self.bootstrap = ",".join(f"127.0.0.1:{node.client_port}" for node in self.nodes)
        self.login = self.generated.client_settings("librdkafka", "default")
        self.relays = {(source, target, port): Relay(f"127.0.0.1:{port}", round_trip_ms, port=port, host=source.relay_host)
                       for source, target in itertools.permutations(self.nodes, 2) for port in (target.peer_port, target.controller_port)}
        self.topics: list[str] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        for node in self.nodes:
            node.kill()
        for relay in self.relays.values():
            relay.close()

    def start(self) -> None:
        for node in self.nodes:
            node.configure(self.nodes, self.generated)
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            wait_until(node.has_started, f"broker {node.number}")
        # The first one suffers the fault. A large cluster has separate controllers, so it is not the active one.
        self.nodes.sort(key=Broker.is_active_controller)

    def admin(self) -> Any:
        return confluent_admin().AdminClient({"bootstrap.servers": self.bootstrap} | dict(line.split("=", 1) for line in self.login))

    def create_topic(self, topic: str, partition_count: int) -> None:
        """The brokers lead the partitions in turn, and each has a replica of all."""
        numbers = [node.number for node in self.nodes]
        replicas = [numbers[index % 3:] + numbers[:index % 3] for index in range(partition_count)]
        admin = self.admin()
        admin.create_topics([confluent_admin().NewTopic(topic, partition_count, replica_assignment=replicas)])[topic].result()
        self.topics.append(topic)

    def leader(self) -> Broker:
        """The broker that leads the first partition of every topic."""
        topics, leader = self.admin().list_topics(timeout=30).topics, self.nodes[0]
        assert all(topics[name].partitions[0].leader == leader.number for name in self.topics), "the leader changed before the fault"
        assert not leader.is_active_controller(), "the controller changed before the fault"
        return leader

    def start_producer(self, topic: str, log: IO[str]) -> subprocess.Popen[bytes]:
        return subprocess.Popen(["kcat", "-P", "-E", "-b", self.bootstrap, "-t", topic, *(f"-X{line}" for line in self.login)],
                                stdin=subprocess.PIPE, stderr=log)

    def shape_links(self, round_trip_ms: float, mbit_per_s: float, node: object) -> None:
        for ends, relay in self.relays.items():
            if node in ends:
                relay.shape(round_trip_ms, mbit_per_s)
