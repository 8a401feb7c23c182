"""A proxy in front of one Kafka node on loopback, which can delay and change responses."""

import contextlib
import queue
import socket
import struct
import threading
import time


def frames(connection):
    with contextlib.suppress(OSError), connection.makefile("rb") as stream:
        while size := stream.read(4):
            yield size + stream.read(int.from_bytes(size, "big"))


def in_thread(function, *arguments):
    threading.Thread(target=function, args=arguments, daemon=True).start()


class KafkaProxy:
    """`edit` gets a response's API key and frame. It returns the frame to send, or None to close the connection."""

    def __init__(self, target, delay_s=0):
        self.target_port, self.delay_s = int(target.rpartition(":")[2]), delay_s
        self.edit = lambda _, frame: frame
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        self.address = f"127.0.0.1:{self.port}"
        in_thread(self.accept)

    def close(self):
        self.listener.shutdown(socket.SHUT_RDWR)
        self.listener.close()

    def accept(self):
        with contextlib.suppress(OSError):
            while True:
                in_thread(self.serve, self.listener.accept()[0])

    def serve(self, client):
        requests = queue.SimpleQueue()
        endpoints = [b"127.0.0.1" + struct.pack(">I", port) for port in (self.target_port, self.port)]
        with contextlib.suppress(OSError), client, socket.create_connection(("127.0.0.1", self.target_port)) as server:
            for connection in (client, server):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            in_thread(self.forward_requests, client, server, requests)
            for frame in frames(server):
                api, due = requests.get()
                time.sleep(max(0, due - time.monotonic()))
                if (edited := self.edit(api, frame.replace(*endpoints))) is None:
                    break
                client.sendall(edited)
            client.shutdown(socket.SHUT_RDWR)

    def forward_requests(self, client, server, requests):
        with contextlib.suppress(OSError):
            for frame in frames(client):
                requests.put((int.from_bytes(frame[4:6], "big"), time.monotonic() + self.delay_s))
                server.sendall(frame)
            server.shutdown(socket.SHUT_RDWR)
