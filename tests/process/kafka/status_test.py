#!/usr/bin/env python3
"""Kafka groups on the admin port, in the CLI and on the dashboard, and the topic that stores them. usage: status_test.py BIN"""

import contextlib
import hashlib
import json
import shutil
import socket
import struct
from urllib.parse import quote

from kafka_case import KafkaCase, main

# isort: split
from chromium import Chromium
from declare_manage import ALTER, DECLARE, PURGE, ManageError, manage, request
from local_cluster import ROOT_TOKEN
from wire_version2 import Connection, sized

OFFSET_COMMIT, SUB, LOCATE = 8, 0x04, 0x12
DELETE = 1
LONG = b"n" * 32766


def cut_name(name):
    return name[:255].decode() + "\\#" + hashlib.sha256(name).hexdigest()[:32]


class Status(KafkaCase):
    def start_with_orders(self, count=1, **settings):
        """The partitions hold 5 and 3 records."""
        self.start(count, **settings).create_topic("orders", 2)
        for partition, records in enumerate((5, 3)):
            self.kcat("-P", "-t", "orders", "-p", partition, given="x\n" * records)

    def commit(self, groups, *offsets):
        host, port = self.cluster.leader().kafka.split(":")
        topics = struct.pack(">i", 1) + sized(">h", b"orders") + struct.pack(">i", len(offsets))
        partitions = b"".join(struct.pack(">iqh", index, offset, 0) for index, offset in enumerate(offsets))
        accepted = bytes(4) + topics + b"".join(struct.pack(">ih", index, 0) for index in range(len(offsets)))
        with socket.create_connection((host, int(port)), self.patience_s) as connection, connection.makefile("rb") as stream:
            for group in groups:
                head = struct.pack(">hhih", OFFSET_COMMIT, 2, 0, 0) + sized(">h", group) + struct.pack(">ihq", -1, 0, -1)
                connection.sendall(sized(">i", head + topics + partitions))
                self.assertEqual(stream.read(int.from_bytes(stream.read(4))), accepted)

    def join(self, group, *options):
        """A member that commits nothing. With enable.auto.commit=false, kcat would still commit."""
        self.background("member", "kcat", "-b", self.cluster.bootstrap, "-G", group, "-X", "client.id=<b>\tone",
                        "-X", "enable.auto.offset.store=false", *options, "orders")
        self.wait_until(lambda: "stable" in self.cluster.cli("groups", "list", "--kafka"), "a stable group")

    def get(self, path, status=200, **headers):
        code, _, body = self.cluster.leader().request(path, **headers)
        self.assertEqual(code, status, body)
        return body if path == "/metrics" else json.loads(body)

    def samples(self):
        lines = self.get("/metrics").split("\n")
        *samples, free = (line.removeprefix("mortarmq_kafka_") for line in lines if line.startswith("mortarmq_kafka_"))
        self.assertRegex(free, r"^groups_free_bytes [1-9]\d*$")
        return samples

    def test_a_group_beside_a_native_one_of_the_same_name(self):
        self.start_with_orders()
        cli = self.cluster.cli
        cli("groups", "seek", "billing", "--topic", "orders", "--to", "latest", "--yes")
        native = cli("groups", "list", "--json"), self.get("/stats?group=*")
        self.commit([b"billing"], 1, 2)
        self.join("billing")
        self.assertEqual((cli("groups", "list", "--json"), self.get("/stats?group=*")), native)
        self.assertEqual(cli("groups", "list", "--kafka", "--wide"), "billing\torders\t4\tstable\t1\t5\n")
        self.assertEqual(cli("groups", "list", "--kafka", "--topic", "orders.dlq"), "")
        self.assertEqual(cli("groups", "describe", "billing", "--kafka", "--partitions"), "orders\t0\t1\t5\t4\t1\norders\t1\t2\t3\t1\t1\n")
        self.assertRegex(cli("groups", "describe", "billing", "--kafka"), r"^1\t<b>\\x09one\t/?127.0.0.1\t<b>\\x09one-\w+\t-\n$")
        both = '{topic="orders",group="billing"}'
        self.assertEqual(self.samples(), [f"group_lag{both} 4", f"group_total_lag{both} 5", f"group_offsets{both} 3",
                                          f"group_records_expired_total{both} 0",
                                          'group_members{group="billing"} 1', 'group_rebalancing{group="billing"} 0', "groups_omitted 0"])
        self.assertRegex(self.on_terminal("groups", "list"), "billing orders 0 empty Kafka groups: .* billing orders 5 stable")
        self.assertIn("--kafka shows it", self.on_terminal("groups", "describe", "billing"))
        cli("groups", "delete", "billing", "--yes")
        self.assertRegex(self.on_terminal("groups", "describe", "billing"), "billing 5 stable 1 .* orders 0 1 5 4 1 .* 1 <b>")
        cli("groups", "describe", "billing", code=4, says="--kafka shows it")
        self.assertEqual(cli("groups", "delete", "billing", "--yes", code=4, says="--kafka selects it"), "not_found\n")
        cli("groups", "seek", "billing", "--to", "latest", "--yes", code=4, says="--kafka selects it")

    def test_lag_counts_only_stored_records(self):
        self.start_with_orders()
        self.commit([b"ahead"], 2**63 - 1, 1)
        self.commit([b"unset"], -1)
        self.assertEqual(self.cluster.cli("groups", "list", "--kafka"), "ahead\torders\t2\tempty\nunset\t-\t-\tempty\n")
        self.cluster.cli("topics", "purge", "orders", "--drop-unsettled", "--yes")
        self.assertEqual(self.get("/kafka/groups?group=ahead")["groups"][0]["total_lag"], 0)
        self.cluster.cli("topics", "delete", "orders", "--yes")
        self.cluster.create_topic("orders", 2)
        self.assertEqual(self.get("/kafka/groups?group=ahead")["groups"][0]["topics"], [])

    def test_lag_counts_assigned_partitions_before_their_first_commit(self):
        self.start_with_orders()
        self.join("stuck")
        self.assertEqual(self.cluster.cli("groups", "describe", "stuck", "--kafka", "--partitions"), "orders\t0\t-\t5\t5\t1\norders\t1\t-\t3\t3\t1\n")
        self.assertIn('group_total_lag{topic="orders",group="stuck"} 8', self.samples())

    def test_any_name_is_distinct_text_and_can_be_looked_up(self):
        self.start_with_orders()
        names = {b"*": "*", b"\xff": r"\xff", b"\xfe": r"\xfe", rb"\xff": r"\x5cxff", b'a"\n\0&+ %': r'a"\x0a\x00&+ %', "é\x9b".encode(): r"é\xc2\x9b",
                 LONG[:255]: "n" * 255} | {name: cut_name(name) for name in (LONG[:256], LONG + b"a", LONG + b"b")}
        self.commit(names, 1)
        pages = [self.get("/kafka/groups?limit=1")]
        while "next_after" in pages[-1] and len(pages) <= len(names):
            pages.append(self.get("/kafka/groups?limit=1&after=" + quote(pages[-1]["next_after"])))
        self.assertEqual([page["groups"][0]["group"] for page in pages], [names[name] for name in sorted(names)])
        samples = self.samples()
        for shown in names.values():
            self.assertEqual(self.get("/kafka/groups?group=" + quote(shown))["groups"][0]["group"], shown)
            self.assertIn(f"group_members{{group={json.dumps(shown, ensure_ascii=False)}}} 0", samples)
        for missing in cut_name(LONG), "\\x", "\\#", "":
            self.get("/kafka/groups?group=" + quote(missing), 404)
        for query in "limit=0", "limit=1001", "limit=x", "topic=orders":
            self.assertIn("the parameters are", self.get("/kafka/groups?" + query, 400)["error"])

    def test_thousands_of_groups_give_bounded_responses(self):
        self.start_with_orders()
        count = 3000
        self.commit([b"%04d" % number + b"\xff" * 251 for number in range(count)], 1)
        self.assertLess(len(self.get("/kafka/groups?limit=1000")["groups"]), 1000)
        self.assertEqual([int(row[:4]) for row in self.cluster.cli("groups", "list", "--kafka").splitlines()], list(range(count)))
        samples = self.samples()
        shown = sum(sample.startswith("group_members") for sample in samples)
        self.assertLess(sum(map(len, samples)), 16 << 20)
        self.assertEqual(samples[-1], f"groups_omitted {count - shown}")

    def test_only_the_leader_reports_and_its_successor_goes_on(self):
        self.start_with_orders(3)
        self.commit([b"billing"], 1, 2)
        leader = self.cluster.leader()
        follower = next(node for node in self.cluster.nodes if node is not leader)
        self.assertEqual(json.loads(follower.request("/kafka/groups")[2]), {"groups": [], "leader_admin": leader.admin})
        self.assertNotIn("\nmortarmq_kafka", follower.request("/metrics")[2])
        self.run_program(self.cluster.programs / "mortarmq", "--admin", follower.admin, "groups", "describe", "nobody", "--kafka",
                         code=4, says="no Kafka group of that name")
        leader.kill()
        known, unknown = "billing\torders\t4\tempty\n", "billing\torders\t-\tempty\n"
        self.assertIn(self.cluster.cli("groups", "list", "--kafka"), (known, unknown))
        self.wait_until(lambda: self.cluster.cli("groups", "list", "--kafka") == known, "the lag")

    def test_members_need_the_monitor_permission_where_clients_need_a_token(self):
        self.start(needs_token=True).create_topic("orders")
        login = ["security.protocol=sasl_plaintext", "sasl.mechanism=PLAIN", "sasl.username=u", f"sasl.password={ROOT_TOKEN}"]
        self.join("billing", *(f"-X{setting}" for setting in login))
        self.assertNotIn("<b>", json.dumps(self.get("/kafka/groups?group=billing")))
        self.assertIn("<b>", self.cluster.cli("groups", "describe", "billing", "--kafka"))
        token = self.cluster.cli("tokens", "create", "reader", "--consume", "orders").strip()
        self.cluster.cli("groups", "describe", "billing", "--kafka", token=token, code=4, says="lacks the monitor permission")

    def test_the_admin_token_guards_the_route(self):
        self.start(needs_token=True, admin_requires_token=True)
        self.get("/kafka/groups", 401)
        self.assertEqual(self.get("/kafka/groups", Authorization=f"Bearer {ROOT_TOKEN}"), {"groups": []})

    def test_a_leader_without_the_listener_says_so(self):
        config = self.prepare().nodes[0].config
        config.write_text(json.dumps(json.loads(config.read_text()) | {"listen_kafka": "off"}))
        self.cluster.start().cli("groups", "list", "--kafka", code=4, says="listen_kafka is off")

    def test_the_offsets_topic_is_not_a_user_topic(self):
        self.start_with_orders()
        self.commit([b"billing"], 1, 2)
        self.cluster.create_topic("later")
        cli, address = self.cluster.cli, self.cluster.leader().client
        self.assertEqual([topic["topic"] for topic in self.get("/stats?topic=*&limit=3")["topics"]], ["orders", "orders.dlq", "later"])
        listed = self.run_program(self.cluster.programs / "mortarmq", "--addr", address, "topics", "list", "--all")
        self.assertNotIn("$kafka", listed + self.get("/metrics") + cli("top", "--once", "--all") + self.kcat("-L"))
        summary = json.loads(cli("backup", self.root / "archive", "--json"))
        self.assertEqual((summary["topics"], summary["messages"]), (2, 8))
        native = self.enterContext(contextlib.closing(Connection(address)))
        for name in "$kafka.offsets", "$kafka.offsets.dlq":
            topic_id = self.get(f"/stats?topic={name}")["topics"][0]["topic_id"]
            for send, *arguments in ((native.read, topic_id), (native.seek, b"g", topic_id, 1),
                                     (request, native.stream, LOCATE, struct.pack(">HHBQH", topic_id, 0, 0, 0, 0)),
                                     (request, native.stream, SUB, sized(">H", b"g") + struct.pack(">HHBHIH", topic_id, 0xFFFF, 0, 1, 4096, 0))):
                self.assertRaisesRegex(ManageError, "internal topic", send, *arguments)
            self.assertRaisesRegex(ManageError, "internal topic|dead letters only", native.publish, topic_id, b"x", [])
            for action in ALTER, PURGE:
                self.assertRaisesRegex(ManageError, "bad topic name", manage, address, action, name)
            self.assertRaisesRegex(ManageError, "bad topic name", request, native.stream, DECLARE,
                                   sized(">H", name.encode()) + struct.pack(">HH", topic_id, DELETE))

    def test_a_dead_letter_from_the_middle_of_a_batch_is_replayed(self):
        self.start().create_topic("orders")
        self.kcat("-P", "-t", "orders", "-K", ":", "-H", "h=1", "-X", "linger.ms=500", given="a:1\nb:2\nc:3\n")
        self.cluster.cli("consume", "orders", "--group", "g", "--count", "2", "--reject")
        self.wait_until(lambda: self.get("/stats?topic=orders.dlq")["topics"][0]["committed"] == 2, "the dead letters")
        self.cluster.cli("dlq", "replay", "orders", "--all-groups")
        self.assertEqual(sorted(self.read_topic("orders", "-o", "3", "-f", "%k %s %h\n").splitlines()), ["a 1 h=1", "b 2 h=1"])

    def test_the_dashboard(self):
        if not shutil.which("chromium"):
            self.skipTest("chromium is not installed")
        self.start_with_orders()
        self.commit([b"billing", b"<i>\xff", LONG], 1, 2)
        self.join("billing")
        page = self.enterContext(contextlib.closing(Chromium()))
        page.open(f"http://{self.cluster.leader().admin}/")
        page.click("#kafka-groups button", "billing")
        page.says("#kafka-groups .detail p", r"Members: 1: <b>\x09one")
        self.assertEqual(page.texts("#kafka-groups .name button"), [r"<i>\xff", "billing", cut_name(LONG)])
        self.assertEqual(page.texts("#kafka-groups tr:has(+ .detail) td"), ["orders", "1", "5", "stable"])
        self.assertEqual(page.texts("#kafka-groups .scroll td.number"), ["1", "5", "4", "2", "3", "1"])
        self.assertEqual(page.texts("#topics .name button"), ["orders"])
        self.assertIsNone(page.evaluate("document.documentElement.dataset.error"))


if __name__ == "__main__":
    main()
