"""A TCP relay on the loopback interface that behaves like a slow, distant link."""

import contextlib
import queue
import socket
import threading
import time

CHUNK_BYTES_MAX = 256 * 1024
CHUNK_S = 0.004
# A receiver that stops reading holds up its sender after this many chunks.
QUEUED_CHUNKS_MAX = 256


def sleep_until(moment):
    if (left := moment - time.monotonic()) > 0:
        time.sleep(left)


def in_thread(function, *arguments):
    thread = threading.Thread(target=function, args=arguments, daemon=True)
    thread.start()
    return thread


def shut_down(connection, how=socket.SHUT_RDWR):
    with contextlib.suppress(OSError):
        connection.shutdown(how)


class Direction:
    """One direction of a link. Connections share its bandwidth in turns, so a heartbeat does not wait behind a bulk transfer."""

    def __init__(self):
        self.delay_s = self.bytes_per_s = self.free_at = self.carried_bytes = 0
        self.lock, self.is_connected = threading.Lock(), threading.Event()
        self.is_connected.set()

    def chunk_bytes(self):
        return min(max(int(self.bytes_per_s * CHUNK_S), 512), CHUNK_BYTES_MAX) if self.bytes_per_s else CHUNK_BYTES_MAX

    def transmit(self, size):
        """Returns when the last byte leaves."""
        with self.lock:
            self.carried_bytes += size
            rate = self.bytes_per_s
            self.free_at = max(self.free_at, time.monotonic()) + (size / rate if rate else 0)
            return self.free_at

    def carry(self, source, target):
        chunks = queue.Queue(QUEUED_CHUNKS_MAX)
        delivery = in_thread(self.deliver, chunks, source, target)
        with contextlib.suppress(OSError):
            while chunk := source.recv(self.chunk_bytes()):
                left_at = self.transmit(len(chunk))
                chunks.put((left_at + self.delay_s, chunk))
                # Early, so that a late wake-up does not leave the link idle.
                sleep_until(left_at - 2 * CHUNK_S)
        chunks.put(None)
        delivery.join()

    def deliver(self, chunks, source, target):
        for due, chunk in iter(chunks.get, None):
            sleep_until(due)
            self.is_connected.wait()
            try:
                target.sendall(chunk)
            except OSError:
                shut_down(source)
        self.is_connected.wait()
        shut_down(target, socket.SHUT_WR)


class Relay:
    """Forwards connections from `address` to the target. A bandwidth of 0 is unlimited."""

    def __init__(self, target, round_trip_ms=0, mbit_per_s=0, port=0, host="127.0.0.1"):
        target_host, _, target_port = target.rpartition(":")
        self.target = (target_host, int(target_port))
        self.forward, self.back = Direction(), Direction()
        self.shape(round_trip_ms, mbit_per_s)
        self.listener = socket.create_server((host, port), backlog=1024)
        self.address = f"{host}:{self.listener.getsockname()[1]}"
        in_thread(self.accept)

    def shape(self, round_trip_ms=0, mbit_per_s=0):
        for direction in (self.forward, self.back):
            direction.delay_s, direction.bytes_per_s = round_trip_ms / 2000, mbit_per_s * 125_000

    def cut(self):
        """Nothing arrives any more, not even the end of a connection."""
        for direction in (self.forward, self.back):
            direction.is_connected.clear()

    def close(self):
        """Connections last until either side closes them."""
        for direction in (self.forward, self.back):
            direction.is_connected.set()
        shut_down(self.listener)

    def accept(self):
        with self.listener, contextlib.suppress(OSError):
            while True:
                in_thread(self.serve, self.listener.accept()[0])

    def serve(self, client):
        with client, contextlib.suppress(OSError), socket.create_connection(self.target) as server:
            for connection in (client, server):
                connection.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            back = in_thread(self.back.carry, server, client)
            self.forward.carry(client, server)
            back.join()
