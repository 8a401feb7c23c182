#!/usr/bin/env python3
"""The requests that the console is built on, and client names. usage: requests_test.py BIN [TEST...]"""

import json
import pickle
import struct
import subprocess
import unittest

from console_case import ROOT, ROOT_TOKEN, ConsoleCase, request, sized
from declare_manage import ManageError
from local_cluster import wait_until
from mortarmq import MortarError

DECLARE, DESCRIBE, LOCATE, READ, SEEK = 0x02, 0x11, 0x12, 0x13, 0x14
OUT_OF_RANGE = 0x28
BAD_NAMES = "line\nbreak", "\x9b", "é" * 128


class Requests(ConsoleCase):
    def setUp(self):
        self.start(1)
        self.client.create_topic("t", 1)
        self.stream = self.connect()

    def peek(self, sequence, peek_bytes):
        return request(self.stream, READ, struct.pack(">HHIHHHQHI", 1, 0, 0, 0, 1, 0, sequence, 1, peek_bytes))

    def test_a_peek_shortens_values_and_counts_them_whole(self):
        for value in b"ab", b"c" * 600_000, b"d" * 600_000, b"e" * 16_776_192:
            self.client.publish("t", value)
        result = self.peek(1, 4)
        self.assertEqual(struct.unpack(">H30xI2s12xI30xI4s12xI", result), (2, 2, b"ab", 2, 4, b"cccc", 600_000))
        self.assertEqual(len(self.peek(4, 0xFFFFFFFF)), 2 + 34 + 16_776_192 + 12 + 4)

    def test_a_peek_holds_nothing(self):
        self.client.alter_topic("t", when_settled=True)
        self.client.publish("t", "a")

        def is_removed():
            try:
                request(self.stream, LOCATE, struct.pack(">HHBQH", 1, 0, 2, 1, 1))
                self.peek(1, 1)
            except ManageError as error:
                return error.code == OUT_OF_RANGE
            return False
        self.assertFalse(is_removed())
        self.consume("t", "g", 1)
        wait_until(is_removed, "the removal of a message that is being peeked at")

    def test_a_bounded_purge_spares_later_messages(self):
        def purge(*through):
            tail = struct.pack(f">HHBBQQ??H{len(through)}Q", 1, 10, 2, 0x80, 0, 0, False, True, len(through), *through)
            return struct.unpack_from(">QQ", request(self.stream, DECLARE, sized(b"t") + tail), 25)
        self.produce("t", 5)
        self.assertEqual([purge(3), purge(3), purge(1)], [(3, 0), (0, 0), (0, 0)])
        self.assertRaisesRegex(ManageError, "each partition", purge, 5, 5)
        self.assertEqual(purge(2 ** 64 - 1), (2, 0))

    def test_a_seek_with_the_groups_id_happens_once(self):
        self.produce("t", 5)
        self.consume("t", "g", 4)
        tail = struct.pack(">HHHQHH", 1, 1, 0, 2, 1, self.client.describe_group("g").group_id)
        request(self.stream, SEEK, sized(b"g") + tail)
        self.assertEqual(self.consume("t", "g", 2), [2, 3])
        for name in b"g", b"absent":
            self.assertRaisesRegex(ManageError, "moved or deleted", request, self.stream, SEEK, sized(name) + tail)
        self.assertEqual(self.consume("t", "g", 1), [4])

    def test_a_group_says_which_messages_it_has_settled(self):
        def are_settled(partition, *sequences):
            asked = b"".join(struct.pack(">HQ", partition, sequence) for sequence in sequences)
            return list(request(self.stream, DESCRIBE, b"\1" + sized(b"g") + struct.pack(">HH", 1, len(sequences)) + asked)[-len(sequences):])
        self.produce("t", 4)
        with self.client.consume("t", "g") as consumer:
            messages = [consumer.receive(60) for _ in range(4)]
            self.assertTrue(consumer.ack(messages[0]) and consumer.ack(messages[2]))
            self.assertEqual(are_settled(0, 1, 2, 3, 4, 2 ** 64 - 1), [1, 0, 1, 0, 0])
            self.assertRaises(ManageError, are_settled, 1, 1)
            self.assertTrue(consumer.ack(messages[1]) and consumer.ack(messages[3]))


class Names(ConsoleCase):
    def setUp(self):
        self.start(1)
        self.client.create_topic("t", 1)

    def node_js(self, name):
        script = f"""const {{ connect }} = await import({json.dumps(str(ROOT / "tools/js/mortarmq.js"))});
            const client = await connect({json.dumps({"addresses": f"tcp://{self.node.client}", "token": ROOT_TOKEN, "clientName": name, "connectTimeoutMs": 60000})});
            for await (const message of client.consume("t", "js"));"""
        process = self.enterContext(subprocess.Popen(["node", "--input-type=module", "-e", script], stderr=subprocess.PIPE, text=True))
        self.addCleanup(process.kill)
        return process

    def member_of(self, group):
        group_id = wait_until(lambda: next((each.group_id for each in self.client.list_groups() if each.name == group), None), group)
        (client,) = wait_until(lambda: self.clients(f"?group_id={group_id}"), f"a member of {group}")
        self.assertTrue(client["peer"].startswith("127.0.0.1:"))
        return client["name"], client["token"].split(":")[0]

    def test_every_client_can_name_itself(self):
        longest = "é" * 127 + '"'
        client = self.new_client(self.token("billing", "--consume", "t"), client_name=longest)
        self.enterContext(self.enterContext(pickle.loads(pickle.dumps(client))).consume("t", "python"))
        self.enterContext(self.client.consume("t", "unnamed"))
        self.background("--client-name", "shop 1 🍎", "consume", "t", "--group", "cli")
        self.node_js("<b>web</b>")
        self.assertEqual(list(map(self.member_of, ("python", "unnamed", "cli", "js"))),
                         [(longest, "billing"), ("", "file"), ("shop 1 🍎", "file"), ("<b>web</b>", "file")])
        self.cli("--client-name", "cleaner", "topics", "purge", "t", "--yes")
        self.assertIn("cleaner", self.audited("purge topic")[0])

    def test_every_client_refuses_a_bad_name(self):
        for name in BAD_NAMES:
            self.assertRaisesRegex(MortarError, "255 bytes", self.new_client, client_name=name)
            self.cli("--client-name", name, "topics", "list", code=2, says="--client-name must be at most 255 bytes")
            self.assertIn("clientName must be at most 255 bytes", self.node_js(name).communicate(timeout=60)[1])

    def test_the_broker_ignores_a_bad_name_and_any_in_version_1(self):
        before = self.clients()[-1]["id"]
        for version, tail in (2, b""), (2, b"\5ab"), (2, b"\1\xff"), (2, b"\2a\n"), (1, b"\2ab"), (2, b"\2abmore"):
            self.connect(version=version, flags=1, tail=tail)
        self.assertEqual([client["name"] for client in self.clients(f"?after={before}")], ["", "", "", "", "", "ab"])


if __name__ == "__main__":
    unittest.main()
