"""The base of the console's tests."""

import json
import socket
import struct
import sys
from pathlib import Path
from unittest import mock

ROOT = Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / "tests/process/lib"), str(ROOT / "tools/python")]
from cluster_case import ClusterCase
from declare_manage import CONNECT, request
from local_cluster import ROOT_TOKEN, wait_until
from mortarmq import Client


def sized(data):
    return struct.pack(">H", len(data)) + data


def connect_payload(token, version=2, flags=0, tail=b""):
    return struct.pack(">BH", version, flags) + sized(token.encode()) + bytes(4) + tail


class ConsoleCase(ClusterCase):
    def start(self, count, **settings):
        super().start(count, **{"admin_console": True, **settings})
        self.node = self.cluster.leader()
        self.client = self.new_client()

    def new_client(self, token=ROOT_TOKEN, **options):
        return self.enterContext(Client(self.cluster.addresses, token, close_timeout=1, **options))

    def token(self, name, *rights):
        return self.cli("tokens", "create", name, *rights).strip()

    def socket(self, address):
        host, port = address.rsplit(":", 1)
        return self.enterContext(self.enterContext(socket.create_connection((host, int(port)), timeout=60)).makefile("rwb"))

    def connect(self, **options):
        stream = self.socket(self.node.client)
        request(stream, CONNECT, connect_payload(ROOT_TOKEN, **options))
        return stream

    def clients(self, query=""):
        status, _, body = self.node.request(f"/console/clients{query}", Authorization=f"Bearer {ROOT_TOKEN}")
        self.assertEqual(status, 200, body)
        return json.loads(body)["clients"]

    def stored(self, topic):
        """With the replays for one group, which READ returns with the flag 32."""
        with mock.patch("mortarmq._READ_FLAG_GAPS", 8 | 32), self.client.read(topic) as reader:
            return list(reader)

    def values(self, topic):
        return [message.value for message in self.stored(topic)]

    def audited(self, action, outcome="done"):
        """Waits for the first line, because a slow log does not hold up the response."""
        def lines():
            return [line for line in self.cluster.logs().splitlines() if "audit" in line and action in line and f"outcome={outcome}" in line]

        wait_until(lines, f"the audit log has '{action}'")
        return lines()
