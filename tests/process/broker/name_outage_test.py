#!/usr/bin/env python3
"""Nodes keep their peers' addresses through a DNS outage that getaddrinfo reports as a missing name.

usage: name_outage_test.py BIN
It runs in namespaces of its own, with its own name server. Exit 77 without the privilege for that.
"""

import contextlib
import os
import socket
import subprocess
import sys
import threading

from tls_test import BIN, Case

NO_ERROR, SERVER_FAILURE, NO_SUCH_NAME = 0, 2, 3
INSIDE = "MORTAR_OWN_NAME_SERVER"


class NameServer:
    """Gives 127.0.0.1 for every name, or the error in `code`."""

    def __init__(self):
        self.code = NO_ERROR
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.bind(("127.0.0.1", 53))
        threading.Thread(target=self.serve, daemon=True).start()

    def serve(self):
        while True:
            query, sender = self.socket.recvfrom(512)
            code, question = self.code, query[12:query.index(0, 12) + 5]
            has_address = code == NO_ERROR and question[-4:-2] == b"\0\1"
            record = bytes.fromhex("c00c 0001 0001 00000000 0004 7f000001") if has_address else b""
            self.socket.sendto(query[:2] + bytes([0x81, 0x80 | code, 0, 1, 0, has_address, 0, 0, 0, 0]) + question + record, sender)


def check_outage(case):
    # With another source after dns, that one decides the error.
    for name, text in {"nsswitch.conf": "hosts: dns files\n", "resolv.conf": "nameserver 127.0.0.1\n"}.items():
        (case.root / name).write_text(text)
        subprocess.run(["mount", "--bind", case.root / name, f"/etc/{name}"], check=True)
    server = NameServer()
    key = case.root / "peer.key"
    key.write_text(os.urandom(32).hex())
    key.chmod(0o600)
    first, second, _ = nodes = case.make_nodes(3)
    for node, host in (first, "mq.test"), (second, "127.0.0.1"):
        node.start(peer_key_file=str(key), peers=[{"node_id": each.number, "addr": each.peer.replace("127.0.0.1", host)} for each in nodes])
    first.wait_for("peer_channel_up", 4)

    server.code = SERVER_FAILURE
    second.start()
    first.wait_for("peer_channel_up", 8)
    assert "cannot find host" not in first.log.read_text(), first.log.read_text()

    server.code = NO_SUCH_NAME
    second.stop()
    first.wait_for("cannot find host mq.test")


def main():
    if INSIDE not in os.environ:
        own = ["unshare", "--net", "--mount", "sh", "-c", 'ip link set lo up && exec "$@"', "sh"]
        if subprocess.run([*own, "true"], check=False).returncode != 0:
            print("SKIPPED: this needs network and mount namespaces")
            return 77
        return subprocess.call([*own, sys.executable, "-B", __file__, BIN], env=os.environ | {INSIDE: "1"})
    with contextlib.ExitStack() as cleanups:
        case = Case()
        cleanups.callback(case.doCleanups)
        case.setUp()
        check_outage(case)
    return 0


if __name__ == "__main__":
    sys.exit(main())
