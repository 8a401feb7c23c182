#!/usr/bin/env python3
"""IMPORT, and mortarmq-migrate with another MortarMQ as its source. usage: import_test.py BIN [TEST...]"""

import contextlib
import json
import re
import shutil
import socket
import struct
import sys
import threading
from collections.abc import Iterator
from pathlib import Path

from kafka_case import BIN, PATIENCE_S, ROOT_TOKEN, main
from kafka_case import Program as Background
from kafka_proxy import frames
from migration_case import MigrationCase
from relay import Direction, Relay, shut_down
from remote_topic import STORE_SETTINGS, make_store, numbered_lines

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import crc32c
from certificates import Authority, openssl
from chromium import Chromium
from connection import Connection as KafkaConnection
from wire_version2 import Connection, sized, take_sized

GUIDE = Path(__file__).resolve().parents[3] / "docs/migration.md"
IMPORT, OK = 0x18, 0x09
DECLARE, APPEND, READ, COMMIT, STOP, PROMOTE, REPORT = 2, 3, 4, 6, 7, 8, 11
FAR = 5 << 32


def batch(deltas, last_delta=None, attributes=0, max_timestamp=7, producer=-1):
    head = struct.pack(">HIqqqhiI", attributes, deltas[-1] if last_delta is None else last_delta, 7, max_timestamp, producer, -1, -1, len(deltas))
    body = head + b"".join(bytes([14, 0, 0, 2 * delta, 1, 2, ord("v"), 0]) for delta in deltas)
    return struct.pack(">I", crc32c(body)) + body


class OperationCase(MigrationCase):
    def ask(self, action, fields, refusal=None):
        with contextlib.closing(Connection(self.cluster.addresses)) as connection:
            connection.socket.sendall(sized(">I", bytes([IMPORT, action]) + fields))
            frame = take_sized(connection.stream, ">I")
        self.assertTrue(frame[0] != OK and refusal.encode() in frame if refusal else frame[0] == OK, frame)
        return frame[6:]

    def declare(self, topic=b"t", source=b"there", setting=b"retention.ms", refusal=None):
        settings = b"\0\1" + sized(">H", setting) + sized(">H", b"60000")
        return self.ask(DECLARE, sized(">H", topic) + bytes(4) + sized(">H", source) + b"\0\1" + settings, refusal)[:4]

    def report(self, topic: bytes, source_end: int, problem: bytes = b"") -> None:
        self.ask(REPORT, struct.pack(">QH", 3_600_000, 1) + topic + struct.pack(">HQ", 1, source_end) + sized(">H", problem))


class Console(OperationCase):
    def test_a_mirror_shows_its_state_and_lag(self) -> None:
        self.start(admin_console=True)
        self.report(self.declare(), 1200, b"<b>it is gone")
        page = self.enterContext(contextlib.closing(Chromium()))
        page.open(f"http://{self.cluster.leader().admin}/")
        page.says("#topics", "mirror stopped")
        page.evaluate("location.hash = 'topic=t'")
        page.says(".console .verdict", "It lacks 1,200 offsets of its source, as last reported. Its copy cannot continue: <b>it is gone.")


class Operation(OperationCase):
    def test_the_command_line_shows_a_mirrors_state_and_lag(self) -> None:
        def by_client_port(*arguments: str) -> str:
            return self.run_program(BIN / "mortarmq", "--addr", self.cluster.addresses, *arguments)

        self.start()
        topic = self.declare()
        for cli in (self.cluster.cli, by_client_port):
            for problem, state in ((b"", "copying"), (b"it is gone", "stopped")):
                self.report(topic, 12, problem)
                row = cli("topics", "list", "--wide").rstrip("\n").split("\t")
                self.assertEqual((row[2], *row[-2:]), ("active", state, "12"))
        self.assertEqual(self.cluster.cli("topics", "list", says="t: read-only mirror: stopped, lag 12: it is gone"), "t\t1\tactive\t1\n")
        self.assertIn("t 1 mirror-stopped 1", self.on_terminal("topics", "list"))

    def test_a_mirror_takes_only_what_continues_it(self):
        self.start().create_topic("ordinary")
        topic = self.declare()
        self.declare(b"ordinary", refusal="not a mirror")
        self.declare(b"__consumer_offsets", refusal="the name is reserved")
        self.declare(source=b"elsewhere", refusal="another cluster")
        self.declare(setting=b"mirror.fault", refusal="not a topic setting")

        def append(offset, span, records=b"", refusal=None):
            self.ask(APPEND, b"\0\1" + topic + struct.pack(">HQQ", 0, offset, span) + sized(">I", records), refusal)

        def commit(offset, may_rewind=False, refusal=None):
            self.ask(COMMIT, sized(">H", b"g") + bytes([may_rewind, 0, 1]) + topic + struct.pack(">HQH", 0, offset, 0), refusal)
            return self.cluster.cli("groups", "describe", "g", "--kafka", "--partitions").split("\t")[2]

        for span, records, refusal in (
                (0, b"", "empty"), (1 << 63, b"", "2^62"), (1, batch([0])[:-1] + b"\1", "checksum"), (2, batch([0]), "span"),
                (2, batch([1]), "ascend"), (2, batch([0, 1, 1]), "ascend"), (3, batch([0], 2), "last offset"), (1, batch([], 0), "last offset"),
                (1, batch([0], producer=5), "producer"), (1, batch([0], attributes=0x20), "transaction"), (1, batch([0], max_timestamp=8), "timestamp")):
            append(0, span, records, refusal)
        append(0, FAR)
        append(FAR, 4, batch([0, 3]))
        append(FAR, 4, batch([0, 3]), f"continues at offset {FAR + 4}")
        append(FAR + 4, 2)
        self.assertEqual([commit(9), commit(FAR + 7, refusal="beyond"), commit(8), commit(8, may_rewind=True)], ["9", "9", "9", "8"])

        self.kcat("-P", "-t", "t", given="own\n", code=1, says="Policy violation")
        self.cluster.cli("produce", "t", given="own\n", code=4, says="mirror")
        self.cluster.cli("topics", "alter", "t", "--max-age", "1h", code=4, says="mirror")
        self.ask(STOP, topic + sized(">H", b"it differs"))
        # Another thread writes the log, so a kill can lose its last lines.
        self.wait_for_audit("create mirror", "import Kafka offsets", "stop mirror")
        self.cluster.kill()
        self.cluster.start()
        append(FAR + 6, 1, refusal="it differs")
        self.ask(PROMOTE, topic + struct.pack(">HQH", 1, FAR + 4, 0), f"ends at offset {FAR + 6}")
        self.ask(PROMOTE, topic + struct.pack(">HQH", 1, FAR + 6, 0))
        append(FAR + 6, 1, refusal="not a mirror")
        self.kcat("-P", "-t", "t", given="own\n")
        self.assertEqual(self.read_topic("t", "-f", "%o %s\n"), f"{FAR} v\n{FAR + 3} v\n{FAR + 6} own\n")
        self.wait_for_audit("promote mirror")

    def test_a_restored_mirror_that_copies_on_leaves_a_gap_after_its_promotion(self):
        def append(offset):
            self.ask(APPEND, b"\0\1" + topic + struct.pack(">HQQ", 0, offset, 2) + sized(">I", batch([0, 1])))

        def copy_and_publish(*values):
            """Returns the offsets of all records."""
            append(2)
            self.ask(PROMOTE, topic + struct.pack(">HQH", 1, 4, 0))
            for value in values:
                self.cluster.kill()
                self.cluster.start().cli("produce", "t", given=f"{value}\n")
            return list(map(int, self.read_topic("t", "-f", "%o ").split()))

        [node] = self.start().nodes
        topic = self.declare()
        append(0)
        self.cluster.cli("backup", self.root / "archive")
        self.assertEqual(copy_and_publish("lost"), [0, 1, 2, 3, 4])
        self.cluster.kill()
        shutil.rmtree(node.data)
        self.cluster.cli("restore", self.root / "archive", "--config", node.config)
        self.cluster.start()
        *copied, first, second = copy_and_publish("first", "second")
        self.assertEqual((copied, second), ([0, 1, 2, 3], first + 1))
        self.assertGreater(first, FAR)
        self.assertEqual(self.read_topic("t", "-p", 0, "-o", 5, "-X", "auto.offset.reset=error").split(), ["first", "second"])

    def wait_for_audit(self, *actions):
        for action in actions:
            self.wait_until(lambda action=action: re.search(f"audit.*{action}.* outcome=done", self.cluster.logs()), action)


class ProgramCase(MigrationCase):
    def fill_source(self):
        self.source = ["--from", self.start(name="source", kafka_initial_rebalance_delay_ms=0, kafka_default_partitions=1).bootstrap]
        self.kcat("-P", "-t", "orders", given="a\nb\n")
        self.read_in_group("billing", "orders")
        self.kcat("-P", "-t", "orders", given="c\n")

    def assert_ends(self, program: Background, code: int, says: str = "") -> str:
        """Returns all that it has printed."""
        ended_with = program.finish()
        printed = program.output.read_text() + program.errors.read_text()
        self.assertEqual(ended_with, code, printed)
        self.assertIn(says, printed)
        return printed


class Gate(Direction):
    """Holds up a connection at each IMPORT request with this action, until it is opened."""

    def __init__(self, action: int) -> None:
        super().__init__()
        self.action, self.is_reached, self.is_open = action, threading.Event(), threading.Event()

    def carry(self, source: socket.socket, target: socket.socket) -> None:
        with contextlib.suppress(OSError):
            for frame in frames(source):
                if frame[4:6] == bytes([IMPORT, self.action]):
                    self.is_reached.set()
                    self.is_open.wait()
                target.sendall(frame)
        shut_down(target, socket.SHUT_WR)


class Races(ProgramCase):
    """One command runs while another is held up between two of its requests."""

    def setUp(self) -> None:
        super().setUp()
        self.fill_source()
        self.origin = self.cluster
        self.start(kafka_initial_rebalance_delay_ms=0)
        self.migrate("copy", "--once")

    @contextlib.contextmanager
    def held_at(self, action: int, *arguments: str) -> Iterator[Background]:
        relay = self.enterContext(contextlib.closing(Relay(self.cluster.addresses)))
        gate = relay.forward = Gate(action)
        program = self.background(f"held{len(self.programs)}", BIN / "mortarmq-migrate", *arguments, *self.source, "--addr", relay.address,
                                  "--connect-timeout", f"{PATIENCE_S}s")
        try:
            self.wait_until(gate.is_reached.is_set, "the request")
            yield program
        finally:
            gate.is_open.set()

    def promote(self, *arguments: str) -> None:
        self.migrate("promote", "--yes", "--wait", "0", *arguments)

    def at_source(self, *arguments: str, given: str = "") -> None:
        self.run_program("kcat", "-b", self.origin.bootstrap, *arguments, given=given)

    def test_a_promotion_before_a_declaration_stops_nothing(self) -> None:
        with self.held_at(DECLARE, "copy") as copier:
            self.promote()
        self.assertNotIn("stopped topic", self.assert_ends(copier, 0, "0 stopped, 1 promoted"))

    def test_a_rehearsal_before_a_declaration_is_named(self) -> None:
        with self.held_at(DECLARE, "copy") as copier:
            self.promote("--rehearsal")
        self.assert_ends(copier, 1, "promoted for a rehearsal")

    def test_a_promotion_before_a_commit_refuses_no_group(self) -> None:
        with self.held_at(COMMIT, "copy", "--once") as copier:
            self.promote()
        self.assert_ends(copier, 0, "0 stopped, 1 promoted")

    def test_a_deletion_before_a_declaration_stops_nothing(self) -> None:
        with self.held_at(DECLARE, "copy", "--once") as copier:
            self.migrate("undo", "--yes")
        self.assert_ends(copier, 0, "copied 3 records")

    def test_offsets_are_copied_again_after_a_deletion(self) -> None:
        with self.held_at(REPORT, "copy"):
            self.migrate("undo", "--yes", says="deleted 1 topic and 1 group")
            self.migrate("copy", "--once", "--exclude-group", "billing")
        self.wait_until(lambda: "billing" in self.cluster.cli("groups", "list", "--kafka"), "the group")
        self.assertEqual(self.read_in_group("billing", "orders"), "c\n")

    def test_what_a_promoted_topic_removes_is_no_difference(self) -> None:
        with self.held_at(READ, "verify") as verifier:
            self.promote()
            self.cluster.cli("topics", "purge", "orders", "--yes")
        self.assert_ends(verifier, 0, "no difference")

    def test_a_topic_that_is_deleted_while_it_is_verified_is_missing(self) -> None:
        with self.held_at(READ, "verify") as verifier:
            self.migrate("undo", "--yes")
        self.assert_ends(verifier, 1, "it is missing here")

    def test_a_forced_promotion_takes_a_mirror_that_has_just_grown(self) -> None:
        self.at_source("-P", "-t", "orders", given="d\n")
        with self.held_at(PROMOTE, "promote", "--yes", "--force") as promoter:
            self.migrate("copy", "--once")
        self.assert_ends(promoter, 0, "promoted orders")
        self.assertEqual(self.read_topic("orders"), "a\nb\nc\nd\n")

    def test_a_promotion_names_an_offset_that_a_stalled_copy_has_replaced(self) -> None:
        with contextlib.ExitStack() as holds_promoter:
            with self.held_at(COMMIT, "copy", "--once") as copier:
                self.at_source("-G", "billing", "-e", "orders")
                promoter = holds_promoter.enter_context(self.held_at(PROMOTE, "promote", "--yes", "--wait", "0"))
            self.assert_ends(copier, 0)
        self.assert_ends(promoter, 1, "a copy moved partition 0 of orders to 2 during the promotion: set it to 3")


class Program(ProgramCase):
    def test_the_commands_of_the_guide(self):
        self.fill_source()
        self.start(kafka_initial_rebalance_delay_ms=0)
        for command in re.findall(r"^mortarmq-migrate (.*)", GUIDE.read_text(), re.MULTILINE):
            words = command.replace("kafka:9092", self.source[1]).replace("mq1,mq2,mq3", self.cluster.addresses).split()
            if words[-1] == "&":
                copier = self.background(f"copy{len(self.programs)}", BIN / "mortarmq-migrate", *words[:-1])
                continue
            self.run_program(BIN / "mortarmq-migrate", *words, *(["--wait", "0"] if "promote" in words else []))
            if "promote" in words:
                self.assert_ends(copier, 1 if "--rehearsal" in words else 0)
        self.kcat("-P", "-t", "orders", given="d\n")
        self.assertEqual(self.read_in_group("billing", "orders", "-f", "%o %s\n"), "2 c\n3 d\n")

    def test_a_tiered_topic_stays_tiered_only_where_there_is_a_store(self):
        lines = numbered_lines(1, 6000)
        source = self.start(name="source", object_store=f"file://{make_store(self.root / 'there')}", **STORE_SETTINGS)
        self.source = ["--from", source.bootstrap]
        source.cli("topics", "create", "t", "--partitions", 1, "--remote-storage", "--local-max-size", "1500KiB")
        source.cli("produce", "t", given=lines)
        self.start(name="plain")
        self.migrate("copy", "--once", says="a setting is left out: remote.storage.enable needs an object store")
        self.migrate("promote", "--yes", "--rehearsal")
        self.assertEqual(self.cluster.cli("consume", "t"), lines)
        self.start(name="tiered", object_store=f"file://{make_store(self.root / 'here')}", **STORE_SETTINGS)
        self.migrate("copy", "--once")

        def local_after():
            return json.loads(self.cluster.cli("topics", "describe", "t", "--json"))["partition_list"][0]["remote"]["local_after"]
        self.wait_until(local_after, "the mirror's old messages to leave the disk")
        self.migrate("verify")
        self.migrate("promote", "--yes", "--wait", "0")
        self.assertEqual(self.cluster.cli("consume", "t"), lines)

    def test_what_only_mortarmq_has_is_named_and_stops_the_promotion(self):
        self.prepare(name="source").nodes[0].options = ("--allow-anonymous",)
        source = self.cluster.start()
        self.source = ["--from", source.bootstrap]
        source.cli("topics", "create", "jobs", "--partitions", 1, "--when-settled")
        source.cli("topics", "create", "other", "--partitions", 1)
        source.cli("produce", "jobs", given="job\n" * 100)
        source.cli("consume", "jobs", "--group", "workers", "--count", 90)
        source.cli("tokens", "create", "shop", "--publish", "jobs")
        self.start()
        left = ("native group workers of topic jobs", "named token shop", "--when-settled of topic jobs")
        for text in left:
            for command in ("check",), ("copy", "--once"), ("verify",):
                self.migrate(*command, says=text)
            self.migrate("promote", "--yes", "--wait", "0", code=1, says=text)
        self.assertNotIn("jobs", self.migrate("check", "--topic", "other").replace("of the source: jobs", ""))
        self.migrate("promote", "--yes", "--wait", "0", "--accept", "native", says="promoted jobs")

    def test_a_share_group_is_told_that_it_starts_again(self):
        self.fill_source()
        client = self.enterContext(contextlib.closing(KafkaConnection(int(self.cluster.nodes[0].kafka.split(":")[1]), set())))
        self.wait_until(lambda: client.call("ShareGroupHeartbeat", group="pool", member="m", topics=["orders"])["error"] == "NONE", "the join")
        self.start()
        self.migrate("check", says="risk: group pool: it is a share group")
        self.migrate("check", says="share.auto.offset.reset")

    def test_rights_and_refusals(self):
        self.fill_source()
        self.start(needs_token=True)
        for number, (rights, code, says) in enumerate((
                ("--publish * --consume *", 4, "may not import"), ("--administer other", 1, "may not import into orders"),
                ("--administer orders --group other", 1, "may not use that group"), ("--administer orders", 0, "lag 0"))):
            token = self.cluster.cli("tokens", "create", f"t{number}", *rights.split()).strip()
            self.migrate("copy", "--once", token=token, code=code, says=says)
        self.migrate("verify", "--topic", "order", code=2, says="matches no topic")
        self.migrate("promote", code=2, says="--yes")
        self.source = []
        self.migrate("promote", "--yes", code=2, says="--from")
        self.migrate("promote", "--yes", "--force", says="promoted orders")
        self.assertEqual(self.cluster.cli("consume", "orders"), "a\nb\nc\n")

    def test_properties_files(self):
        authority = Authority(self.root)
        certificate, key = authority.issue("node")
        password = 'a\\b "c";=é'
        self.prepare(needs_token=True, tls_cert_file=certificate, tls_key_file=key, tls_ca_file=authority.file, tls_admin="off")
        self.cluster.set_file_tokens(ROOT_TOKEN, password)
        self.cluster.start()
        for kind in ("JKS", "PKCS12"):
            self.run_program("keytool", "-importcert", "-noprompt", "-file", authority.file, "-keystore", self.root / kind, "-storetype", kind,
                             "-storepass", "changeit")
        openssl("pkcs12", "-export", "-in", certificate, "-inkey", key, "-out", self.root / "own.p12", "-passout", "pass:changeit")
        common = f"# the source\nbootstrap.servers={self.cluster.bootstrap}\nsecurity.protocol = SASL_SSL\nsasl.mechanism: PLAIN\n"
        plain = f"{common}sasl.username=token\nsasl.password={password}\nssl.ca.location={authority.file}\n"
        java = (f"{common}ssl.endpoint.identification.algorithm=\nsasl.jaas.config=org.apache.kafka.common.security.plain.PlainLoginModule required \\\n"
                "    username='token' \\\n" r'    password="a\\\\b \\"c\\";=\u00e9";' "\nssl.truststore.password=changeit\n")
        inline = Path(authority.file).read_text().strip().replace("\n", " \\\n")
        for text, code, says in (
                (plain + "group.id=g\n", 0, "ignoring group.id"),
                ("\ufeff" + f"{java}ssl.truststore.location={self.root}/JKS".replace("\n", "\r\n"), 0, ""),
                (f"{java}ssl.truststore.location={self.root}/PKCS12\nssl.keystore.location={self.root}/own.p12\nssl.keystore.password=changeit", 0, ""),
                (f"{java}ssl.truststore.type=PEM\nssl.truststore.location={authority.file}", 0, ""),
                (f"{java}ssl.truststore.certificates={inline}", 0, ""),
                (f"{java}ssl.truststore.location={self.root}/PKCS12\nssl.truststore.password=wrong", 2, "ssl.truststore.password"),
                (f"{java}ssl.keystore.location={self.root}/JKS", 2, "keytool"),
                (java.replace("Plain", "Other"), 2, "PlainLoginModule"),
                (plain + "security.protocol=TLS", 2, "security.protocol"),
                (plain + "secret", 2, "line 8"),
                (f"{java}ssl.truststore.location={self.root}/JKS\nssl.key.password\nsecret", 0, "ignoring line 12"),
                (plain + "sasl.password=wrong", 4, "SASL authentication"),
                (java, 4, "certificate verify failed")):
            with self.subTest(text):
                (self.root / "client.properties").write_text(text, newline="")
                self.run_program(BIN / "mortarmq-migrate", "check", "--from-config", self.root / "client.properties", code=code, says=says)


if __name__ == "__main__":
    main()
