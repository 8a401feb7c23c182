"""One connection to a Kafka listener. A closed connection and a missing response are results like any other."""
import socket

from codec import decode_response, encode, request_body, request_header
from schemas import APIS

PATIENCE_S = 20
CLOSED, SILENT = "closed", "no response"


class Connection:
    def __init__(self, port, used):
        self.socket = socket.create_connection(("127.0.0.1", port), timeout=PATIENCE_S)
        self.socket.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self.used = used
        self.correlation = 0
        self.awaited = []

    def frame(self, api, version=None, *, client="differential", edit=bytes, **fields):
        """The next request, in the highest version by default. `edit` may change its header and body."""
        version = APIS[api].versions[-1] if version is None else version
        self.used.add((api, version))
        self.correlation += 1
        if fields.get("acks") != 0:
            self.awaited.append((api, version, self.correlation))
        return encode("bytes", edit(request_header(APIS[api].key, version, self.correlation, client) + request_body(api, version, fields)))

    def write(self, data):
        try:
            self.socket.sendall(data)
        except ConnectionError:
            pass  # the next read reports it

    def send(self, api, version=None, **fields):
        self.write(self.frame(api, version, **fields))
        return self

    def read(self, count):
        data = bytearray()
        while len(data) < count:
            if not (piece := self.socket.recv(count - len(data))):
                raise ConnectionError
            data += piece
        return bytes(data)

    def read_frame(self):
        try:
            return self.read(int.from_bytes(self.read(4)))
        except ConnectionError:
            return CLOSED
        except TimeoutError:
            return SILENT

    def receive(self):
        api, version, correlation = self.awaited.pop(0)
        frame = self.read_frame()
        if frame in (CLOSED, SILENT):
            return frame
        assert frame[:4] == encode("i32", correlation), f"the response to {api} has another correlation id"
        return decode_response(api, version, frame[4:])

    def call(self, api, version=None, **fields):
        return self.send(api, version, **fields).receive()

    def close(self):
        self.socket.close()
