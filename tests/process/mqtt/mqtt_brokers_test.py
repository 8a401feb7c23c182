#!/usr/bin/env python3
"""The bridge and the MQTT tools against Mosquitto and nats-server, each started on a free loopback port.

usage: mqtt_brokers_test.py BIN_DIRECTORY [TEST...]
"""

import hashlib
import json
import os
import pty
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.error
import urllib.request
from collections.abc import Callable
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_broker import Node, free_ports

BIN = Path()
PATIENCE_S = 90
PUBACK = 4


def is_listening(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


def system_program(name: str) -> str:
    path = shutil.which(name, path=os.environ["PATH"] + ":/usr/sbin")
    if path is None:
        raise FileNotFoundError(f"{name} is not installed; run tools/deps --test")
    return path


def packet(first_byte: int, body: bytes) -> bytes:
    assert len(body) < 128
    return bytes([first_byte, len(body)]) + body


def text(value: bytes) -> bytes:
    return len(value).to_bytes(2, "big") + value


class PubackDropper:
    """A proxy that drops the broker's first PUBACK. The broker's packets must be shorter than 128 bytes."""

    def __init__(self, broker_port: int) -> None:
        self.broker_port = broker_port
        self.has_dropped = False
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = int(self.listener.getsockname()[1])
        threading.Thread(target=self.accept_all, daemon=True).start()

    def accept_all(self) -> None:
        while True:
            client, _ = self.listener.accept()
            broker = socket.create_connection(("127.0.0.1", self.broker_port))
            threading.Thread(target=self.copy, args=(client, broker, False), daemon=True).start()
            threading.Thread(target=self.copy, args=(broker, client, True), daemon=True).start()

    def copy(self, source: socket.socket, sink: socket.socket, is_from_broker: bool) -> None:
        try:
            while data := source.recv(2 if is_from_broker else 4096, socket.MSG_WAITALL * is_from_broker):
                if is_from_broker and data[1] > 0:
                    data += source.recv(data[1], socket.MSG_WAITALL)
                if is_from_broker and data[0] >> 4 == PUBACK and not self.has_dropped:
                    self.has_dropped = True
                else:
                    sink.sendall(data)
            sink.shutdown(socket.SHUT_WR)
        except OSError:
            pass  # either side may reset the connection
        source.close()


class Scenario(unittest.TestCase):
    def setUp(self) -> None:
        self.work = Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.work)
        self.mqtt_port, self.health_port = free_ports(2)
        self.node = Node(BIN, self.work, 0)
        self.node.log = self.work / "cluster.log"
        self.node.configure(**self.node.own_settings())
        self.addCleanup(self.node.kill)
        self.group_count = 0

    def start(self, name: str, *command: str | Path) -> subprocess.Popen[bytes]:
        with open(self.work / f"{name}.log", "ab") as log:
            process = subprocess.Popen(command, stdout=log, stderr=log)
        self.addCleanup(self.kill, process)
        return process

    @staticmethod
    def kill(process: subprocess.Popen[bytes]) -> None:
        process.kill()
        process.wait()

    def log(self, name: str) -> str:
        path = self.work / f"{name}.log"
        return path.read_text(errors="replace") if path.exists() else ""

    def wait_for(self, what: str, condition: Callable[[], object]) -> None:
        deadline = time.monotonic() + PATIENCE_S
        while not condition():
            if time.monotonic() > deadline:
                self.fail(f"waited in vain for {what}\n{self.log('bridge')[-3000:]}\n{self.log('mqtt')[-1000:]}")
            time.sleep(0.05)

    def start_mosquitto(self, *lines: str) -> subprocess.Popen[bytes]:
        settings = [f"listener {self.mqtt_port} 127.0.0.1", "allow_anonymous true", "log_type all", *lines]
        if os.getuid() == 0:
            settings.append("user root")
        (self.work / "mosquitto.conf").write_text("\n".join(settings) + "\n")
        process = self.start("mqtt", system_program("mosquitto"), "-c", self.work / "mosquitto.conf")
        self.wait_for("Mosquitto", lambda: is_listening(self.mqtt_port))
        return process

    def start_nats(self, mqtt_settings: str = 'ack_wait: "20s"') -> None:
        (self.work / "nats.conf").write_text(
            f'server_name: test\nlisten: "127.0.0.1:{free_ports(1)[0]}"\njetstream {{ store_dir: "{self.work}/nats" }}\n'
            f'mqtt {{ listen: "127.0.0.1:{self.mqtt_port}", {mqtt_settings} }}\n'
        )
        self.start("mqtt", system_program("nats-server"), "-c", self.work / "nats.conf")
        self.wait_for("nats-server", lambda: "Server is ready" in self.log("mqtt"))

    def start_cluster(self) -> subprocess.Popen[bytes]:
        self.node.start()
        self.wait_for("mortarmqd", self.node.status)
        return self.node.process

    def write_bridge_config(self, inbound: list[dict[str, object]] | None = None, **mqtt: object) -> Path:
        config = {
            "mqtt": {"addresses": [f"127.0.0.1:{self.mqtt_port}"], "client_id": "bridge", **mqtt},
            "mortarmq": {"addresses": [self.node.client]},
            "in": inbound or [{"filter": "in/#", "topic": "in"}],
            "out": [{"topic": "out", "group": "mqtt", "mqtt_topic": "devices/{key}/command"}],
            "listen_admin": f"127.0.0.1:{self.health_port}",
            "stall_after_s": 2,
        }
        (self.work / "bridge.json").write_text(json.dumps(config))
        return self.work / "bridge.json"

    def start_bridge(
        self, inbound: list[dict[str, object]] | None = None, **mqtt: object
    ) -> subprocess.Popen[bytes]:
        process = self.start("bridge", BIN / "mqtt-bridge", "--config", self.write_bridge_config(inbound, **mqtt))
        self.wait_for("a healthy bridge", self.is_healthy)
        return process

    def get(self, path: str) -> str:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        try:
            with opener.open(f"http://127.0.0.1:{self.health_port}{path}", timeout=30) as response:
                return str(response.read().decode())
        except urllib.error.HTTPError as error:
            with error:
                return error.read().decode()
        except OSError:
            return ""

    def is_healthy(self) -> bool:
        return '"healthy"' in self.get("/healthz")

    def metric(self, name: str) -> int:
        lines = self.get("/metrics").splitlines()
        return next((int(line.split()[1]) for line in lines if line.startswith(f"mqtt_bridge_{name} ")), 0)

    def run_program(self, name: str, *arguments: str | Path, stdin: str = "") -> subprocess.CompletedProcess[str]:
        return subprocess.run(
            [BIN / name, *arguments], input=stdin, capture_output=True, text=True, timeout=PATIENCE_S, check=False
        )

    def mq(self, *arguments: str, stdin: str = "") -> list[str]:
        addresses = ["--addr", self.node.client, "--admin", self.node.admin]
        result = self.run_program("mortarmq", *addresses, *arguments, stdin=stdin)
        self.assertEqual(result.returncode, 0, result.stderr)
        return result.stdout.splitlines()

    def produce(self, *lines: str) -> None:
        self.mq("topics", "create", "out")
        self.mq("produce", "out", "--key-sep", ":", stdin="".join(f"{line}\n" for line in lines))

    def publish(self, topic: str, payloads: list[str], *options: str) -> None:
        lines = "".join(f"{payload}\n" for payload in payloads)
        result = self.run_program("mqtt_pub", "-p", str(self.mqtt_port), "-t", topic, "-l", *options, stdin=lines)
        self.assertEqual(result.returncode, 0, result.stderr)

    def assert_stored(self, payloads: list[str]) -> None:
        """The marker follows any surplus copy, because it has the same key."""
        self.publish("in/a", ["end"])
        self.wait_for("the bridge to create the topic", lambda: '"in"' in "".join(self.mq("--json", "topics", "list")))
        self.group_count += 1
        expected = [*payloads, "end"]
        count = ["--count", str(len(expected)), "--timeout", "60"]
        self.assertEqual(self.mq("consume", "in", "--group", f"check{self.group_count}", *count), expected)


def numbered(prefix: str, count: int) -> list[str]:
    return [f"{prefix}{number}" for number in range(count)]


class Mosquitto(Scenario):
    def test_subscribes_after_an_unanswered_connect_created_the_session(self) -> None:
        mosquitto = self.start_mosquitto()
        self.start_cluster()
        bridge = self.start_bridge(response_timeout_s=1)
        bridge.send_signal(signal.SIGSTOP)
        self.kill(mosquitto)
        mosquitto = self.start_mosquitto()
        mosquitto.send_signal(signal.SIGSTOP)
        bridge.send_signal(signal.SIGCONT)
        self.wait_for("a CONNECT to time out", lambda: "no CONNACK" in self.log("bridge"))
        mosquitto.send_signal(signal.SIGCONT)
        self.wait_for("a healthy bridge", self.is_healthy)
        self.publish("in/a", numbered("", 10))
        self.assert_stored(numbered("", 10))

    def test_stores_messages_that_reuse_packet_ids_after_a_crash(self) -> None:
        persistence = ["persistence true", f"persistence_location {self.work}/"]
        mosquitto = self.start_mosquitto(*persistence)
        cluster = self.start_cluster()
        bridge = self.start_bridge()
        mosquitto.send_signal(signal.SIGUSR1)
        self.wait_for("Mosquitto's save", (self.work / "mosquitto.db").exists)
        self.kill(cluster)
        self.publish("in/a", numbered("old", 10))
        self.wait_for("the old messages", lambda: self.metric("in_received_total") == 10)
        bridge.send_signal(signal.SIGSTOP)
        self.kill(mosquitto)
        self.start_mosquitto(*persistence)
        # A connection of the bridge's session gets the first transmission and ends.
        with socket.create_connection(("127.0.0.1", self.mqtt_port)) as lost:
            lost.sendall(packet(0x10, text(b"MQTT") + b"\x04\x00\x00\x3c" + text(b"bridge")))
            self.assertEqual(lost.recv(4, socket.MSG_WAITALL), b"\x20\x02\x01\x00")
            self.publish("in/a", numbered("new", 10))
        bridge.send_signal(signal.SIGCONT)
        self.start_cluster()
        self.assert_stored(numbered("old", 10) + numbered("new", 10))

    def test_a_reconnect_does_not_store_a_retained_message_again(self) -> None:
        persistence = ["persistence true", f"persistence_location {self.work}/"]
        mosquitto = self.start_mosquitto(*persistence)
        self.publish("in/a", ["kept"], "--retain")
        self.start_cluster()
        self.start_bridge()
        self.wait_for("the PUBACK", lambda: "Received PUBACK from bridge" in self.log("mqtt"))
        mosquitto.terminate()
        mosquitto.wait()
        self.start_mosquitto(*persistence)
        self.wait_for("the second copy", lambda: self.log("mqtt").count("Sending PUBLISH to bridge") == 2)
        self.assert_stored(["kept"])

    def test_a_restart_stores_only_the_retained_messages_that_have_changed(self) -> None:
        self.start_mosquitto()
        self.publish("in/a", ["kept"], "--retain")
        self.start_cluster()
        bridge = self.start_bridge()
        self.wait_for("the first copy", lambda: self.metric("in_stored_total") == 1)
        self.publish("in/a", ["live"], "--retain")
        self.wait_for("the live message", lambda: self.metric("in_stored_total") == 2)
        for _ in range(2):
            bridge.terminate()
            bridge.wait()
            bridge = self.start_bridge()
            self.wait_for("the repeated copy", lambda: self.metric("in_retained_skipped_total") == 1)
        bridge.kill()
        bridge.wait()
        # Mosquitto queues no QoS 0 message, so this one arrives only as the retained one.
        self.publish("in/a", ["changed"], "--retain", "-q", "0")
        self.start_bridge()
        self.assert_stored(["kept", "live", "changed"])

    def test_a_dropped_puback_stalls_the_rule_until_the_deadline(self) -> None:
        self.start_mosquitto()
        self.start_cluster()
        proxy = PubackDropper(self.mqtt_port)
        self.start_bridge(addresses=[f"127.0.0.1:{proxy.port}"], response_timeout_s=8)
        self.produce("a:1", "a:2")
        self.wait_for("the stall", lambda: self.metric('rule_stalled{rule="out[0]"}') == 1)
        self.assertIn("out[0] is stalled", self.get("/healthz"))
        self.wait_for("both messages", lambda: self.metric("out_published_total") == 2 and self.is_healthy())
        self.assertIn("no PUBACK for 'devices/a/command'", self.log("bridge"))

    def test_mqtt_pub_resends_after_a_dropped_puback_or_gives_up(self) -> None:
        self.start_mosquitto()
        for option, exit_code, message in ("--response-timeout", 0, "no PUBACK"), ("--timeout", 3, "nothing for 2 s"):
            port = str(PubackDropper(self.mqtt_port).port)
            result = self.run_program("mqtt_pub", "-p", port, "-t", "a", "-m", "x", option, "2")
            self.assertEqual(result.returncode, exit_code, result.stderr)
            self.assertIn(message, result.stderr)

    def test_an_oversized_message_is_a_dead_letter(self) -> None:
        self.start_mosquitto("max_packet_size 10000")
        self.start_cluster()
        self.start_bridge()
        self.produce("a:" + "x" * 20000, "a:small")
        self.wait_for("the small message", lambda: self.metric("out_published_total") == 1)
        self.assertEqual(self.metric("out_rejected_total"), 1)

    def test_what_no_rule_can_store_is_recovered_from_the_fallback_topic(self) -> None:
        self.start_mosquitto()
        self.start_cluster()
        self.kill(self.start_bridge([{"filter": "former/#", "topic": "former"}]))
        self.publish("former/a", ["left over"])
        self.start_bridge()
        payload = os.urandom(20 * 1024 * 1024 + 1)
        publisher = [system_program("mosquitto_pub"), "-h", "127.0.0.1", "-p", str(self.mqtt_port)]
        subprocess.run([*publisher, "-q", "1", "-t", "in/a", "-s"], input=payload, timeout=PATIENCE_S, check=True)
        self.assert_stored([])
        self.wait_for("both messages", lambda: self.metric("in_fallback_stored_total") == 2)
        lines = self.mq("consume", "mqtt-bridge.fallback", "--group", "check", "--count", "22", "--timeout", "60")
        records = [json.loads(line) for line in lines]
        self.assertEqual([record["value"] for record in records if record["reason"] == "no_rule"], ["left over"])
        parts = [record for record in records if record["sha256"] == hashlib.sha256(payload).hexdigest()]
        self.assertTrue(b"".join(bytes.fromhex(part["value_hex"]) for part in parts) == payload)

    def test_a_message_without_a_key_does_not_block_a_compacted_topic(self) -> None:
        self.start_mosquitto()
        self.start_cluster()
        self.mq("topics", "create", "state", "--compact", "--partitions", "1")
        self.start_bridge([{"filter": "state/#", "topic": "state", "key": "{2}"}])
        self.publish("state/", ["no key"])
        self.publish("state/lamp", ["on"])
        self.wait_for("both messages", lambda: self.metric("in_fallback_stored_total") == self.metric("in_stored_total") == 1)
        self.assertEqual(self.mq("consume", "state"), ["on"])
        [record] = map(json.loads, self.mq("consume", "mqtt-bridge.fallback"))
        self.assertEqual((record["reason"], record["value"]), ("no_key", "no key"))


class MosquittoLosses(Scenario):
    def publish_during_an_outage(self, count: int, *settings: str) -> None:
        self.start_mosquitto("sys_interval 1", *settings)
        cluster = self.start_cluster()
        self.start_bridge()
        self.wait_for("the broker's count", lambda: "broker_dropped_total 0" in self.get("/metrics"))
        cluster.send_signal(signal.SIGSTOP)
        self.publish("in/a", numbered("", count))
        cluster.send_signal(signal.SIGCONT)

    def test_messages_beyond_the_default_queue_are_reported(self) -> None:
        self.publish_during_an_outage(3000)
        self.wait_for("the count", lambda: self.metric("in_stored_total") + self.metric("broker_dropped_total") >= 3000)
        self.assertLess(self.metric("in_stored_total"), 3000)
        self.assertIn("mqtt_broker_dropped", self.log("bridge"))
        self.assertEqual(self.metric("in_unmatched_total"), 0)

    def test_the_stated_setting_loses_nothing(self) -> None:
        self.publish_during_an_outage(3000, "max_queued_messages 0")
        self.assert_stored(numbered("", 3000))
        self.assertIn("`max_queued_messages 0`", self.log("bridge"))
        self.assertNotIn("mqtt_broker_dropped", self.log("bridge"))

    def test_a_forgotten_session_is_reported(self) -> None:
        persistence = ["persistence true", f"persistence_location {self.work}/"]
        mosquitto = self.start_mosquitto(*persistence)
        self.start_cluster()
        self.kill(self.start_bridge())
        bridge = self.start_bridge()
        for number, (settings, lost) in enumerate([(persistence, 0), ([], 1)], 3):
            mosquitto.terminate()
            mosquitto.wait()
            mosquitto = self.start_mosquitto(*settings)
            self.wait_for("the bridge", lambda n=number: self.log("bridge").count("mqtt_connected") >= n and self.is_healthy())
            self.assertEqual(self.metric("sessions_lost_total"), lost)
            self.assertEqual(self.log("bridge").count("mqtt_session_lost"), lost)
        self.assertEqual(self.metric("began_without_session"), 0)
        self.kill(bridge)
        self.kill(mosquitto)
        self.start_mosquitto()
        self.start_bridge()
        self.wait_for("the missing session", lambda: self.metric("began_without_session") == 1)
        self.assertIn("mqtt_session_new", self.log("bridge"))

    def test_only_max_packet_size_tells_the_publisher(self) -> None:
        for setting, exit_code in ("message_size_limit 100", 0), ("max_packet_size 100", 4):
            mosquitto = self.start_mosquitto(setting)
            result = self.run_program("mqtt_pub", "-p", str(self.mqtt_port), "-t", "a", "-m", "x" * 200)
            self.assertEqual(result.returncode, exit_code, result.stderr)
            self.kill(mosquitto)

    def test_a_rule_can_store_the_count_too(self) -> None:
        self.start_mosquitto("sys_interval 1")
        self.start_cluster()
        self.start_bridge([{"filter": "$SYS/broker/publish/messages/dropped", "topic": "in"}])
        self.wait_for("the count", lambda: self.metric("in_stored_total") > 0 and "broker_dropped_total 0" in self.get("/metrics"))

    def test_mqtt_sub_escapes_on_a_terminal(self) -> None:
        self.start_mosquitto()
        self.publish("a", ["\x1b[2J"], "--retain")
        arguments = ["-p", str(self.mqtt_port), "-t", "a", "--count", "1"]
        self.assertEqual(self.run_program("mqtt_sub", *arguments).stdout, "\x1b[2J\n")
        ours, theirs = pty.openpty()
        self.addCleanup(os.close, ours)
        self.addCleanup(os.close, theirs)
        subprocess.run([BIN / "mqtt_sub", *arguments], stdout=theirs, timeout=PATIENCE_S, check=True)
        self.assertEqual(os.read(ours, 7), rb"\x1b[2J")


class ForbiddenCount(Scenario):
    """A stand-in for MQTT brokers that do not let the bridge read $SYS."""

    def serve(self, listener: socket.socket, refusal: str) -> None:
        session_present = 0
        while True:
            with listener.accept()[0] as client:
                while len(head := client.recv(2, socket.MSG_WAITALL)) == 2:
                    body = client.recv(head[1], socket.MSG_WAITALL) if head[1] else b""
                    is_forbidden = head[0] == 0x82 and b"$SYS" in body
                    self.requests.append("count" if is_forbidden else {0x10: "connect", 0x82: "rule"}.get(head[0], ""))
                    if head[0] == 0x10:
                        client.sendall(packet(0x20, bytes([session_present, 0])))
                        session_present = 1
                    elif is_forbidden:
                        client.sendall(packet(0x90, body[:2] + b"\x80") if refusal == "suback" else b"")
                        break
                    elif head[0] == 0x82:
                        client.sendall(packet(0x90, body[:2] + b"\x01") + packet(0x30, text(b"in/a") + b"x"))

    def check(self, refusal: str, expected: list[str], **mqtt: object) -> None:
        self.requests: list[str] = []
        listener = socket.create_server(("127.0.0.1", self.mqtt_port))
        threading.Thread(target=self.serve, args=(listener, refusal), daemon=True).start()
        self.start_cluster()
        bridge = self.start_bridge(**mqtt)
        self.wait_for("the messages", lambda: self.metric("in_stored_total") == expected.count("rule"))
        self.wait_for("the watch", lambda: self.metric("began_without_session") == 1 and self.is_healthy())
        self.assertNotIn("broker_dropped_total", self.get("/metrics"))
        bridge.terminate()
        bridge.wait()
        self.assertEqual([request for request in self.requests if request], expected)

    def test_a_refused_subscription_is_not_repeated(self) -> None:
        self.check("suback", ["connect", "rule", "count", "connect", "rule"])

    def test_a_disconnect_is_not_provoked_again(self) -> None:
        self.check("disconnect", ["connect", "rule", "count", "connect", "rule"])

    def test_it_can_be_turned_off(self) -> None:
        self.check("disconnect", ["connect", "rule"], watch_drops=False)


class Nats(Scenario):
    def setUp(self) -> None:
        super().setUp()
        self.start_nats()
        self.cluster = self.start_cluster()

    def test_a_topic_with_a_dot_is_a_dead_letter(self) -> None:
        self.start_bridge()
        self.produce("10.0.0.7:on", "b:next")
        self.wait_for("the next message", lambda: self.metric("out_published_total") == 1)
        self.wait_for("the rejection", lambda: "devices/10.0.0.7/command" in self.log("bridge"))
        self.assertEqual(self.metric("out_rejected_total"), 1)
        self.wait_for("the dead letter", lambda: "10.0.0.7" in "".join(self.mq("--json", "dlq", "list", "out")))

    def test_mqtt_pub_reports_a_refused_topic(self) -> None:
        result = self.run_program("mqtt_pub", "-p", str(self.mqtt_port), "-t", "a.b", "-m", "x")
        self.assertEqual(result.returncode, 4, result.stderr)
        self.assertIn("closes the connection each time", result.stderr)

    def test_nested_filters_store_a_message_once(self) -> None:
        rules: list[dict[str, object]] = [
            {"filter": "in/alarm/#", "topic": "in", "key": "k"},
            {"filter": "in/#", "topic": "in", "key": "k"},
        ]
        self.start_bridge(rules)
        self.publish("in/alarm/1", numbered("", 10))
        self.assert_stored(numbered("", 10))

    def test_a_cluster_outage_does_not_multiply_messages(self) -> None:
        self.start_bridge()
        self.kill(self.cluster)
        self.publish("in/a", numbered("", 600))
        self.wait_for("all messages", lambda: self.metric("in_received_total") == 600)
        self.wait_for("the resends", lambda: self.metric("in_repeated_total") >= 600)
        self.start_cluster()
        self.assert_stored(numbered("", 600))

    def test_a_topic_that_is_not_utf8_stops_nothing(self) -> None:
        self.start_bridge([{"filter": "in/#", "topic": "in", "key": "k"}])
        self.mq("topics", "create", "in")  # the bridge does so only for a message that arrives
        with socket.create_connection(("127.0.0.1", self.mqtt_port)) as device:
            device.sendall(packet(0x10, text(b"MQTT") + b"\x04\x02\x00\x3c" + text(b"device")))
            self.assertEqual(device.recv(4, socket.MSG_WAITALL), b"\x20\x02\x00\x00")
            device.sendall(packet(0x32, text(b"in/\xff") + b"\x00\x01odd"))
            is_accepted = device.recv(4, socket.MSG_WAITALL) != b""  # later versions refuse it
        self.assert_stored(["odd"] if is_accepted else [])


class NatsBacklog(Scenario):
    def test_a_backlog_of_86_mib_is_stored_once_with_the_documented_setting(self) -> None:
        self.start_nats('ack_wait: "5s", max_ack_pending: 16')
        cluster = self.start_cluster()
        self.start_bridge()
        self.kill(cluster)
        payloads = [f"{number:03}" + "x" * 900_000 for number in range(100)]
        self.publish("in/a", payloads)
        self.wait_for("two rounds of resends", lambda: self.metric("in_repeated_total") >= 32)
        self.start_cluster()
        self.assert_stored(payloads)
        self.assertEqual(self.metric("in_received_total"), 101)
        self.assertNotIn("Slow Consumer", self.log("mqtt"))


class Files(Scenario):
    def check(self, inbound: dict[str, object], mqtt_topic: str) -> subprocess.CompletedProcess[str]:
        path = self.write_bridge_config([inbound])
        path.write_text(path.read_text().replace("devices/{key}/command", mqtt_topic), encoding="utf-8-sig")
        return self.run_program("mqtt-bridge", "--config", path, "--check-config")

    def test_a_mirror_is_refused(self) -> None:
        result = self.check({"filter": "sensors/#", "topic": "out", "key": "{topic}"}, "{key}")
        self.assertEqual(result.returncode, 2)
        self.assertIn("out[0] -> in[0]", result.stderr)

    def test_a_star_gets_a_warning(self) -> None:
        result = self.check({"filter": "sensors/*", "topic": "in"}, "a")
        self.assertEqual(result.returncode, 0)
        self.assertIn("warning: in[0].filter: * is not a wildcard", result.stderr)

    def test_an_empty_token_file_is_named(self) -> None:
        path = self.write_bridge_config()
        (self.work / "token").write_text("\n")
        config = json.loads(path.read_text())
        config["mortarmq"]["token_file"] = str(self.work / "token")
        path.write_text(json.dumps(config))
        result = self.run_program("mqtt-bridge", "--config", path, "--check-config")
        self.assertEqual(result.returncode, 2)
        self.assertRegex(result.stderr, "token: .*empty")

    def test_a_missing_ca_file_is_named(self) -> None:
        missing = self.work / "missing"
        result = self.run_program("mqtt_pub", "-p", str(self.mqtt_port), "-t", "a", "-m", "x", "--ca-file", missing)
        self.assertEqual(result.returncode, 2)
        self.assertIn("missing: No such file or directory", result.stderr)


if __name__ == "__main__":
    BIN = Path(sys.argv.pop(1)).resolve()
    unittest.main()
