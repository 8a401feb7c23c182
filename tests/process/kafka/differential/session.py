"""Runs one scenario against one server, and keeps the responses in a form that can be compared."""
import hashlib
import time

from connection import CLOSED, PATIENCE_S, SILENT, Connection

# The first of these that the elements of an array have is their key. The order of such an array means nothing in the protocol.
KEYS = ("name", "index", "member", "node", "offset", "first")
SHOWN_BYTES_MAX = 60


class Session:
    def __init__(self, server, scenario):
        self.server = server
        self.scenario = scenario
        self.started_ms = time.time() * 1000
        self.connections = []
        self.main = None
        self.steps = {}
        self.aliases = {}
        self.marker_count = 0

    def name(self, suffix):
        """A name for a topic or a group that no other scenario uses."""
        return f"{self.scenario}-{suffix}"

    def connect(self, sasl=False):
        self.connections.append(Connection(self.server.sasl_port if sasl else self.server.port, self.server.used))
        return self.connections[-1]

    def call(self, api, version=None, **fields):
        """Sends a request whose response is not compared."""
        self.main = self.main or self.connect()
        response = self.main.call(api, version, **fields)
        if response in (CLOSED, SILENT):
            self.main = None
        return response

    def note(self, step, result):
        assert step not in self.steps, f"two steps are called {step}"
        self.steps[step] = result
        return result

    def ask(self, step, api, version=None, **fields):
        return self.note(step, self.call(api, version, **fields))

    def until(self, condition, api, version=None, **fields):
        deadline = time.monotonic() + PATIENCE_S
        while not condition(response := self.call(api, version, **fields)):
            assert time.monotonic() < deadline, f"{api} still returns {response}"
            time.sleep(0.005)
        return response

    def topic(self, suffix="topic", partitions=1, configs=None):
        name = self.name(suffix)
        settings = [{"name": key, "value": value} for key, value in (configs or {}).items()]
        response = self.call("CreateTopics", topics=[{"name": name, "partitions": partitions, "configs": settings}])
        assert response["topics"][0]["error"] == "NONE", response
        self.await_topic(name, partitions)
        return name

    def await_topic(self, name, partitions=1):
        self.until(lambda response: all(each["error"] == "NONE" for each in response["topics"][0]["partitions"]), "ListOffsets",
                   topics=[{"name": name, "partitions": [{"index": index, "timestamp": -1} for index in range(partitions)]}])

    def settle(self):
        """Kafka's broker learns of a change after its controller has answered, but in order: a new topic shows that it has caught up."""
        self.marker_count += 1
        self.topic(f"marker{self.marker_count}")

    def close(self):
        for connection in self.connections:
            connection.close()

    def transcript(self):
        return {f"{self.scenario}: {step}": self.normalize(result) for step, result in self.steps.items()}

    def normalize(self, value, field=None):
        """Replaces what a server is free to choose: messages, ids, its address, the time and the order of arrays."""
        if isinstance(value, dict):
            return {name: self.normalize(each, name) for name, each in value.items() if name != "message"}
        if field == "mechanisms":
            return sorted(value)
        if isinstance(value, list | tuple):
            elements = [self.normalize(each) for each in value]
            return by_key(elements) if all(isinstance(each, dict) for each in elements) else elements
        if field == "id" and any(value):
            return "an id"
        if isinstance(value, bytes):
            return shortened(value.decode("latin-1"))
        if field in ("member", "leader", "producer") and value in self.aliases:
            return self.aliases[value]
        if field == "port" and value in (self.server.port, self.server.sasl_port):
            return "own port"
        if (field == "cluster" and value) or (field == "producer" and value >= 0):
            return "an id"
        if field in ("timestamp", "append_time", "max_time") and self.started_ms - 1000 <= value <= time.time() * 1000 + 1000:
            return "now"
        return shortened(value) if isinstance(value, str) else value


def shortened(text):
    if len(text) <= SHOWN_BYTES_MAX:
        return text
    return f"{text[:20]}... ({len(text)}, {hashlib.sha256(text.encode(errors='surrogateescape')).hexdigest()[:8]})"


def by_key(elements):
    keyed = {}
    for element in elements:
        key = str(next(element.pop(name) for name in KEYS if name in element))
        while key in keyed:
            key += "'"
        keyed[key] = element
    return keyed
