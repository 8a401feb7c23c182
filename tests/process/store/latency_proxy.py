"""An HTTP proxy for one server on the loopback interface, which delays and counts requests. The kernel moves the bodies."""

import base64
import collections
import contextlib
import fcntl
import os
import re
import socket
import threading
import time

PIPE_BYTES = 1 << 20


def splice(source, target, count):
    """Moves so many bytes, or all up to the end of the connection."""
    out_of, into = os.pipe()
    try:
        fcntl.fcntl(into, fcntl.F_SETPIPE_SZ, PIPE_BYTES)
        while count and (held := os.splice(source.fileno(), into, min(count, PIPE_BYTES))):
            count -= held
            while held:
                held -= os.splice(out_of, target.fileno(), held)
    finally:
        os.close(out_of)
        os.close(into)


def read_head(connection):
    head = b""
    while b"\r\n\r\n" not in head and (waiting := connection.recv(8192, socket.MSG_PEEK)):
        end = (head + waiting).find(b"\r\n\r\n")
        head += connection.recv(len(waiting) if end < 0 else end + 4 - len(head))
    return head


def discard(client, head, count):
    client.sendall(b"HTTP/1.1 100 Continue\r\n\r\n")
    with open(os.devnull, "wb") as nowhere:
        splice(client, nowhere, count)
    md5 = base64.b64decode(re.search(rb"\r\ncontent-md5: *(\S+)", head, re.IGNORECASE)[1])
    client.sendall(f'HTTP/1.1 200 OK\r\nETag: "{md5.hex()}"\r\nContent-Length: 0\r\n\r\n'.encode())


class LatencyProxy:
    """`counts` has the requests for objects with records, by method. With `discards`, it confirms their PUTs itself and keeps nothing."""

    discards = False

    def __init__(self, port, latency_ms):
        self.port, self.latency_s, self.counts, self.lock = port, latency_ms / 1000, collections.Counter(), threading.Lock()
        self.listener = socket.create_server(("127.0.0.1", 0), backlog=1024)
        self.endpoint = f"http://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        while True:
            threading.Thread(target=self.serve, args=(self.listener.accept()[0],), daemon=True).start()

    def serve(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(("127.0.0.1", self.port)) as server:
            for connection in (client, server):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            responses = threading.Thread(target=self.return_responses, args=(server, client), daemon=True)
            responses.start()
            try:
                self.pass_requests(client, server)
            finally:
                with contextlib.suppress(OSError):
                    server.shutdown(socket.SHUT_RDWR)
                responses.join()

    def pass_requests(self, client, server):
        while head := read_head(client):
            method, target, _ = head.split(b" ", 2)
            with self.lock:
                self.counts[method.decode()] += b"/data/" in target
            time.sleep(self.latency_s)
            length = re.search(rb"\r\ncontent-length: *(\d+)", head, re.IGNORECASE)
            if self.discards and method == b"PUT" and b"/data/" in target:
                discard(client, head, int(length[1]))
                continue
            server.sendall(head)
            if length:
                splice(client, server, int(length[1]))

    def return_responses(self, server, client):
        with contextlib.suppress(OSError):
            splice(server, client, 1 << 62)
        with contextlib.suppress(OSError):
            client.shutdown(socket.SHUT_RDWR)
