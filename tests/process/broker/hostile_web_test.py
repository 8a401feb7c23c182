#!/usr/bin/env python3
"""hostile_web: the admin server and listen_ws under slow, idle, oversized, foreign and broken requests, all at once, in every
second slice of time. Each gets its own refusal, nothing of them stays behind, and ordinary clients do not notice."""
import itertools, multiprocessing, os, pathlib, re, select, signal, socket, statistics, struct, subprocess, sys, tempfile, threading, time
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor

if len(sys.argv) != 5:
    sys.exit("usage: hostile_web_test.py SOURCE_FOLDER MORTARMQD MIB TIMES\n"
             "Afterwards the broker may hold so many MiB more; a PUB may take so many times as long under attack.")
root, mortarmqd, growth_mib, ratio_max = sys.argv[1:]
sys.dont_write_bytecode = True
sys.path.insert(0, root + "/tools/python")
from mortarmq import ACK, CONNECT, CONTROL_ACK, DECLARE, MSG, NOTICE, OK, PUB, PULL, SUB

SLICE_S, PAIR_COUNT = 2, 3
ADMIN_CONNECTIONS_MAX = 64
IDLE_COUNT = 150
PAUSE_S = 0.05  # each attacker, after each attack: not how many they are is the attack


def frame(op, payload=b""):
    return struct.pack(">IB", 1 + len(payload), op) + payload


PING = frame(7)
HELLO = frame(CONNECT, struct.pack(">BHHI", 1, 0, 0, 0))


def web_frame(payload, first=0x82, masked=True, length=None):
    """length: what it says, if not the truth."""
    length = len(payload) if length is None else length
    mark = 0x80 if masked else 0
    if length < 126:
        head = bytes([first, mark | length])
    elif length < 1 << 16:
        head = struct.pack(">BBH", first, mark | 126, length)
    else:
        head = struct.pack(">BBQ", first, mark | 127, length)
    return head + bytes(4 if masked else 0) + payload  # a mask of zeros changes nothing


def in_pieces(data):
    """A message of one byte a fragment."""
    firsts = itertools.chain([0x02], itertools.repeat(0, len(data) - 2), [0x80])
    return b"".join(web_frame(data[i:i + 1], first) for i, first in enumerate(firsts))


def handshake(origin="http://localhost", version=13):
    return (f"GET / HTTP/1.1\r\nHost: x\r\nUpgrade: websocket\r\nConnection: Upgrade\r\nOrigin: {origin}\r\n"
            f"Sec-WebSocket-Key: dGhlIHNhbXBsZSBub25jZQ==\r\nSec-WebSocket-Version: {version}\r\n\r\n").encode()


def connect(port):
    return socket.create_connection(("127.0.0.1", port), 20)


class WebSocket:
    """Stands where a Steady client has its socket, and its reader."""
    def __init__(self, port):
        self.socket, self.rest = connect(port), b""
        self.reader = self.socket.makefile("rb")
        self.socket.sendall(handshake())
        answer = list(iter(self.reader.readline, b"\r\n"))
        assert answer[0].startswith(b"HTTP/1.1 101 "), answer
        self.sendall(HELLO)
        assert self.read(10) == frame(OK, bytes([CONNECT]) + bytes(4))

    def sendall(self, data):
        self.socket.sendall(web_frame(data))

    def read(self, count):
        if not self.rest:
            self.rest = self.read_message()[1]
        data, self.rest = self.rest[:count], self.rest[count:]
        return data

    def read_message(self):
        """Opcode and payload; nothing at the end."""
        head = self.reader.read(2)
        if not head:
            return None, b""
        length = head[1]
        if length >= 126:
            length = int.from_bytes(self.reader.read(2 if length == 126 else 8), "big")
        return head[0] & 15, self.reader.read(length)

    def close(self):
        self.reader.close()
        self.socket.close()


# --- attacks

LONG_HEAD = b"GET / HTTP/1.1\r\nX: " + b"a" * 17_000
HTTP = {  # what both doors answer
    "a POST": (b"POST / HTTP/1.1\r\nContent-Length: 2\r\n\r\nab", 405),
    "an unknown method": (b"BREW / HTTP/1.1\r\nConnection: close\r\n\r\n", 405),
    "bytes of TLS": (b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03\r\n\r\n", 400),
    "two lengths": (b"GET / HTTP/1.1\r\nContent-Length: 1\r\nContent-Length: 2\r\n\r\na", 400),
    "a head of 17 KB": (LONG_HEAD + b"\r\n\r\n", 431),
    "a head without an end": (LONG_HEAD, 431),
}
HTTP_WEB = {
    "a foreign page": (handshake("http://shop.example"), 403),
    "a page like ours": (handshake("http://localhost.shop.example"), 403),
    "a page of a file": (handshake("null"), 403),
    "an old WebSocket": (handshake(version=8), 426),
}
MESSAGE_MAX = 4 + (16 << 20)
MESSAGES = {  # codes of ERR, and of the end
    "no mask": (web_frame(PING, masked=False), [1002]),
    "text": (web_frame(b"PING", 0x81), [1003]),
    "text that is no UTF-8": (web_frame(b"\xff\xc0\x80", 0x81), [1003]),
    "compressed": (web_frame(PING, 0xc2), [1002]),
    "a fragment of nothing": (web_frame(PING, 0x80), [1002]),
    "too large": (web_frame(PING, length=MESSAGE_MAX + 1), [1009]),
    "larger than any memory": (web_frame(PING, length=(1 << 64) - 1), [1009]),
    "too large with its second fragment": (web_frame(b"\0", 2) + web_frame(b"", 0x80, length=MESSAGE_MAX), [1009]),
    "a short length in eight bytes": (struct.pack(">BBQI", 0x82, 0xff, len(PING), 0) + PING, [1002]),
    "a frame longer than its message": (web_frame(b"\0\0\0\2\7"), [0x0001, 1008]),
    "a frame shorter than its message": (web_frame(PING + PING), [0x0001, 1008]),
    "an end whose reason is no UTF-8": (web_frame(b"\x03\xe8\xff", 0x88), [1000]),
    # That is allowed: the frame arrives whole, for a topic that is not there. A second CONNECT ends it.
    "one byte a fragment": (in_pieces(frame(PUB, struct.pack(">HHQQHHI", 999, 0, 0, 0, 0, 0, 2000) + bytes(2000))) +
                            web_frame(HELLO), [0x0008, 0x0003, 1008]),
}


def read_status(connection):
    """Of an answer behind which the broker closes; None: it closed without a word."""
    with connection.makefile("rb") as reader:
        answer = reader.read()
    return int(answer.split()[1]) if answer else None


def ask(port, request):
    with connect(port) as connection:
        connection.sendall(request)
        return read_status(connection)


def say(port, data):
    client, codes = WebSocket(port), []
    client.socket.sendall(data)
    while (message := client.read_message())[0]:
        opcode, payload = message
        codes.append(int.from_bytes(payload[:2] if opcode == 8 else payload[5:7], "big"))
    client.close()
    return codes


def attack(admin, web, fills_admin):
    """All kinds at once for a slice of time; how many there were. fills_admin: idle connections must make room there."""
    end = time.monotonic() + SLICE_S
    idle = [connect(admin) for _ in range(ADMIN_CONNECTIONS_MAX if fills_admin else 20)]
    slow = [connect(admin) for _ in range(0 if fills_admin else 20)]
    slow += [connect(web) for _ in range(IDLE_COUNT)]
    idle += [connect(web) for _ in range(IDLE_COUNT)]
    count = len(idle) + len(slow)

    def repeat(name, act, port, data, expected):
        done = 0
        while (began := time.monotonic()) < end:
            try:
                got = act(port, data)
            except ConnectionResetError:
                if time.monotonic() < began + 1:
                    raise
                continue  # on a busy machine: the broker waits a second for those who do not take their answer
            assert got == expected, f"{name} on {'listen_admin' if port == admin else 'listen_ws'}: {got}, not {expected}"
            done += 1
            time.sleep(PAUSE_S)
        return done

    kinds = [(name, ask, admin, data, status) for name, (data, status) in HTTP.items()]
    kinds += [(name, ask, web, *row) for name, row in (HTTP | HTTP_WEB).items()]
    kinds += [(name, say, web, *row) for name, row in MESSAGES.items()]
    with ThreadPoolExecutor(len(kinds)) as threads:
        running = [threads.submit(repeat, *kind) for kind in kinds]
        for byte in b"GET / HTTP":
            for connection in slow:
                connection.send(bytes([byte]))
            if time.monotonic() + 1 > end:
                break
            time.sleep(1)
        count += sum(each.result() for each in running)
    for connection in idle + slow:
        connection.close()
    return count


def drip(connection, data):
    """One byte a second until the broker has enough: what it says, and after how many seconds."""
    began = time.monotonic()
    for byte in data:
        connection.send(bytes([byte]))
        if select.select([connection], [], [], 1)[0]:
            break
    try:
        status = read_status(connection)
    except ConnectionResetError:
        status = None  # the last byte came when all was over
    connection.close()
    return status, time.monotonic() - began


# --- ordinary clients

class Steady:
    """A client of the topic "orders" on one connection: it fails where others would connect again. A publish is one PUB."""
    def __init__(self, writer, reader):
        self.writer, self.reader, self.messages = writer, reader, []
        self.topic_id = self.call(DECLARE, struct.pack(">H6sHH", 6, b"orders", 1, 0))[:2]

    def call(self, op, payload):
        self.writer.sendall(frame(op, payload))
        while True:
            length, answer = struct.unpack(">IB", self.reader.read(5))
            body = self.reader.read(length - 1)
            if answer == MSG:
                self.messages.append(body)
            elif answer == NOTICE:
                self.writer.sendall(frame(CONTROL_ACK, body[:27] + b"\0"))
            else:
                assert answer == OK, body
                if body[0] == op:
                    return body[5:]

    def publish(self, value):
        self.call(PUB, self.topic_id + struct.pack(">HQQHHI", 0, 0, 0, 0, 0, len(value)) + value)

    def subscribe(self, group):
        fields = self.topic_id + struct.pack(">HBHIH", 0xffff, 0, 0, 0, 0)
        self.subscription = self.call(SUB, struct.pack(">H", len(group)) + group + fields)[:18]

    def take(self):
        """Acknowledges the next message and returns its value; None when there was none for half a second."""
        end = time.monotonic() + 0.5
        while not self.messages and time.monotonic() < end:
            self.call(PULL, self.subscription + struct.pack(">HHIHI", 0, 1, 0, 500, 1))
        if not self.messages:
            return None
        message = self.messages.pop(0)
        self.call(ACK, message[:22] + message[24:32] + bytes(2))
        return message[56:]


def steady_pair(port, web):
    """One over TCP and one over WebSocket."""
    plain, browser = connect(port), WebSocket(web)
    reader = plain.makefile("rb")
    plain.sendall(HELLO)
    assert reader.read(10) == frame(OK, bytes([CONNECT]) + bytes(4))
    return [Steady(plain, reader), Steady(browser, browser)]


def consume(client, got, is_over):
    while True:
        if value := client.take():
            got.append(value)
        elif is_over.is_set():
            return


def measure(clients, values):
    """Publishes by turns for a slice of time: how long each took."""
    times, end = [], time.monotonic() + SLICE_S
    while time.monotonic() < end:
        for client in clients:
            values.append(b"%d" % len(values))
            began = time.perf_counter()
            client.publish(values[-1])
            times.append(time.perf_counter() - began)
            time.sleep(0.002)
    return times


def run(broker, log, attacker):
    while not (ready := re.search(r" ready client=\S+?:(\d+) admin=\S+?:(\d+)", log.read_text())):
        assert broker.poll() is None, log.read_text()
        time.sleep(0.02)
    port, admin = map(int, ready.groups())
    web = int(re.search(r"page=http://127.0.0.1:(\d+)/", log.read_text())[1])

    def held():
        rss = re.search(r"VmRSS:\s*(\d+)", pathlib.Path(f"/proc/{broker.pid}/status").read_text())[1]
        # A partition opens its segment only when the journal is first written back.
        targets = [os.path.realpath(each) for each in pathlib.Path(f"/proc/{broker.pid}/fd").iterdir()]
        return sum(not target.endswith(".seg") for target in targets), int(rss) * 1024

    publishers, consumers = steady_pair(port, web), steady_pair(port, web)
    for consumer, group in zip(consumers, (b"plain", b"browser")):
        consumer.subscribe(group)
    values, got, is_over = [], ([], []), threading.Event()
    with ThreadPoolExecutor() as threads:
        consuming = [threads.submit(consume, *each, is_over) for each in zip(consumers, got)]
        try:
            measure(publishers, values)
            descriptors, rss = held()
            half = WebSocket(web)
            half.socket.sendall(web_frame(b"", length=100))
            # These have their time limits all the while; three are too few to be felt.
            slow = {threads.submit(drip, connection, data): status for connection, data, status in (
                (connect(admin), LONG_HEAD, 408), (connect(web), LONG_HEAD, 408), (half.socket, frame(PUB, bytes(95)), None))}
            quiet, attacked, attack_count = [], [], 0
            for i in range(PAIR_COUNT):
                quiet += measure(publishers, values)
                fills_admin = i == PAIR_COUNT - 1
                # A full admin port would close the slow connection before its time limit.
                while fills_admin and not all(each.done() for each in slow):
                    quiet += measure(publishers, values)
                attacks = attacker.submit(attack, admin, web, fills_admin)
                attacked += measure(publishers, values)
                attack_count += attacks.result()
            for each, expected in slow.items():
                status, seconds = each.result()
                assert status == expected and 9 < seconds < 15, (status, expected, seconds)
        finally:
            is_over.set()
        for each in consuming:
            each.result()
    assert got == (values, values), f"{len(values)} published, {[len(each) for each in got]} consumed"

    for _ in range(100):
        if held()[0] <= descriptors:
            break
        time.sleep(0.05)
    descriptors_after, rss_after = held()
    ratio = statistics.median(attacked) / statistics.median(quiet)
    print(f"{attack_count} attacks; {len(values)} messages published, median {1e3 * statistics.median(quiet):.2f} ms, under attack "
          f"{ratio:.2f} times that; descriptors {descriptors}, then {descriptors_after}; memory {rss >> 20}, then {rss_after >> 20} MiB")
    assert descriptors_after <= descriptors
    assert rss_after <= rss + (int(growth_mib) << 20)
    assert ratio <= float(ratio_max)
    assert ask(admin, b"GET /healthz HTTP/1.0\r\n\r\n") == 200
    broker.send_signal(signal.SIGTERM)
    assert broker.wait(30) == 0, log.read_text()[-3000:]


with tempfile.TemporaryDirectory() as folder, ProcessPoolExecutor(1, multiprocessing.get_context("fork")) as attacker:
    attacker.submit(int).result()  # its process begins while there are no threads
    config, log = pathlib.Path(folder, "broker.json"), pathlib.Path(folder, "log")
    listeners = ", ".join(f'"listen_{door}": "127.0.0.1:0"' for door in ("client", "peer", "admin", "ws"))
    config.write_text(f'{{{listeners}, "data_dir": "{folder}/data"}}')
    with log.open("wb") as output:
        broker = subprocess.Popen([mortarmqd, "--config", config], stdout=output, stderr=subprocess.STDOUT)
    try:
        run(broker, log, attacker)
    finally:
        broker.kill()
        broker.wait()
