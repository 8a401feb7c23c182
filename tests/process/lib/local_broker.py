"""Real brokers on free local ports. Node runs one mortarmqd, and the launchers of all Python tests are built on it."""

import contextlib
import functools
import http.client
import json
import os
import pathlib
import socket
import subprocess
import tempfile
import threading
import time
import urllib.request
from concurrent.futures import Future
from typing import Any

ROOT_TOKEN = "root-secret"
PATIENCE_SECONDS = 90
RESERVED = []


def free_ports(count):
    """Each stays bound, without listening, so that the kernel gives it to nobody but a server that asks for it by number."""
    holders = [socket.socket() for _ in range(count)]
    for holder in holders:
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    RESERVED.extend(holders)
    return [holder.getsockname()[1] for holder in holders]


def free_address():
    return f"127.0.0.1:{free_ports(1)[0]}"


def wait_until(condition, what, seconds=PATIENCE_SECONDS):
    """Returns the condition's first true value."""
    deadline = time.monotonic() + seconds
    while not (result := condition()):
        assert time.monotonic() < deadline, f"timed out waiting for {what}"
        time.sleep(0.05)
    return result


def wait_for_first_write_back(data: pathlib.Path) -> None:
    """A node writes its journal back to the segments 3 s after it starts, and then every 30 s. A test that depends on which file has
    a record, or on where a write ends, waits for this before it produces."""
    wait_until(lambda: len(list(data.glob("journal/*.jnl"))) == 1, "the first write-back")


def start_mortal(command: list[Any], **options: Any) -> subprocess.Popen[bytes]:
    """Like Popen, but the kernel kills the program when this process ends, however it ends."""
    start = functools.partial(subprocess.Popen, ["setpriv", "--pdeathsig", "KILL", *command], **options)
    if threading.current_thread() is threading.main_thread():
        return start()
    # The signal comes when the thread that has started the program ends, so that thread must last as long as the program.
    started: Future[subprocess.Popen[bytes]] = Future()

    def accompany() -> None:
        try:
            started.set_result(start())
        except Exception as error:  # noqa: BLE001  # The caller raises it.
            started.set_exception(error)
            return
        with contextlib.suppress(ChildProcessError):
            os.waitid(os.P_PID, started.result().pid, os.WEXITED | os.WNOWAIT)

    threading.Thread(target=accompany, daemon=True).start()
    return started.result()


class Node:
    """Its configuration, its log and its data directory are in `root`. A test may change its attributes before a start."""

    def __init__(self, programs, root, number):
        self.programs, self.root, self.number = pathlib.Path(programs), root, number
        self.config, self.log, self.data = root / f"{number}.json", root / f"{number}.log", root / f"data{number}"
        self.client, self.peer, self.admin = free_address(), free_address(), free_address()
        self.process, self.environment, self.options = None, {}, ()
        self.wrapper = ()  # a command that executes the broker, such as prlimit
        self.monitor_token = ROOT_TOKEN

    @functools.cached_property
    def ws(self):
        return free_address()

    @functools.cached_property
    def kafka(self):
        return free_address()

    def own_settings(self, *listeners):
        """The data directory and the addresses. `listeners` may name ws and kafka."""
        return {"data_dir": str(self.data)} | {f"listen_{name}": getattr(self, name) for name in ("client", "peer", "admin", *listeners)}

    def read_config(self):
        return json.loads(self.config.read_text()) if self.config.exists() else {}

    def configure(self, **changes):
        """None removes a setting."""
        self.config.write_text(json.dumps({name: value for name, value in (self.read_config() | changes).items() if value is not None}))

    def command(self, *options):
        return [*self.wrapper, self.programs / "mortarmqd", "--config", self.config, *self.options, *options]

    def start(self, *options):
        """Does not wait for the broker."""
        with self.log.open("a") as log:
            self.process = start_mortal(self.command(*options), stdin=subprocess.DEVNULL, stdout=log, stderr=log, env=os.environ | self.environment)

    def is_running(self):
        return self.process is not None and self.process.poll() is None

    def kill(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def terminate(self, seconds=PATIENCE_SECONDS):
        """A clean stop."""
        self.process.terminate()
        assert self.process.wait(seconds) == 0, f"node {self.number} did not stop cleanly: {self.log.read_text()[-2000:]}"

    def request(self, path, method="GET", **headers):
        """Returns the status, the headers and the body."""
        connection = http.client.HTTPConnection(self.admin, timeout=30)
        try:
            connection.request(method, path, headers=headers)
            response = connection.getresponse()
            return response.status, response.headers, response.read().decode()
        finally:
            connection.close()

    def stats(self, query):
        """Empty while the node does not listen."""
        headers = {"Authorization": f"Bearer {self.monitor_token}"} if self.monitor_token else {}
        try:
            return json.loads(self.request(f"/stats?{query}", **headers)[2])
        except (OSError, http.client.IncompleteRead):
            return {}

    def status(self):
        return self.stats("node=self").get("node", {})


class LocalBroker(Node):
    """A single broker without tokens, in a temporary directory of its own."""

    def __init__(self, programs, descriptor_limit=None):
        self.directory = tempfile.TemporaryDirectory()
        super().__init__(programs, pathlib.Path(self.directory.name), 0)
        self.config, self.log, self.data = self.root / "broker.json", self.root / "log", self.root / "data"
        self.address, self.websocket, self.monitor_token = self.client, self.ws, ""
        if descriptor_limit:
            self.wrapper = "prlimit", f"--nofile={descriptor_limit}"

    def start(self, *arguments, **settings):
        """Starts it with only these settings, and waits until it serves."""
        self.client, self.ws = self.address, self.websocket
        self.config.write_text(json.dumps(self.own_settings("ws") | settings))
        super().start(*arguments)
        self.wait_until_ready()

    def wait_until_ready(self):
        def has_started():
            assert self.is_running(), self.log.read_text()
            return self.is_ready()

        wait_until(has_started, "the start of the broker")

    def is_ready(self):
        node = self.status()
        return node.get("role") == "leader" and node["ledger_read"] and node["status"] in ("healthy", "soft")

    def stop(self):
        self.kill()

    def close(self):
        self.kill()
        self.directory.cleanup()

    def get(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.admin}{path}", timeout=10) as response:
            return json.load(response)

    def cli(self, *arguments, check=True, stdin=""):
        command = [self.programs / "mortarmq", "--addr", self.address, "--admin", self.admin, *arguments]
        return subprocess.run(command, check=check, input=stdin, capture_output=True, text=True, timeout=60)
