"""A single broker on free local ports, for tests written in Python."""

import json
import pathlib
import socket
import subprocess
import tempfile
import time
import urllib.request

RESERVED = []


def free_ports(count):
    """Each stays bound, without listening, so that the kernel gives it to nobody but a server that asks for it by number."""
    holders = [socket.socket() for _ in range(count)]
    for holder in holders:
        holder.bind(("127.0.0.1", 0))
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    RESERVED.extend(holders)
    return [holder.getsockname()[1] for holder in holders]


class LocalBroker:
    def __init__(self, programs, descriptor_limit=None):
        self.descriptor_limit = descriptor_limit
        self.programs = pathlib.Path(programs)
        self.directory = tempfile.TemporaryDirectory()
        self.root = pathlib.Path(self.directory.name)
        self.data = self.root / "data"
        self.log = self.root / "log"
        self.address, self.peer, self.admin, self.websocket = (f"127.0.0.1:{port}" for port in free_ports(4))
        self.process = None

    def start(self, *arguments, **options):
        config = self.root / "broker.json"
        settings = {"listen_client": self.address, "listen_peer": self.peer, "listen_admin": self.admin}
        config.write_text(json.dumps({**settings, **options, "listen_ws": self.websocket, "data_dir": str(self.data)}))
        with self.log.open("a") as log:
            command = [self.programs / "mortarmqd", "--config", config, *arguments]
            if self.descriptor_limit:
                command = ["prlimit", f"--nofile={self.descriptor_limit}", *command]
            self.process = subprocess.Popen(command, stdout=log, stderr=log)
        deadline = time.monotonic() + 30
        while not self.is_ready():
            assert self.process.poll() is None and time.monotonic() < deadline, self.log.read_text()
            time.sleep(0.02)

    def is_ready(self):
        try:
            node = self.get("/stats?node=self")["node"]
        except OSError:
            return False
        return node["role"] == "leader" and node["ledger_read"] and node["status"] in ("healthy", "soft")

    def stop(self):
        if self.process:
            self.process.kill()
            self.process.wait()

    def close(self):
        self.stop()
        self.directory.cleanup()

    def get(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.admin}{path}", timeout=10) as response:
            return json.load(response)

    def cli(self, *arguments, check=True, stdin=""):
        command = [self.programs / "mortarmq", "--addr", self.address, "--admin", self.admin, *arguments]
        return subprocess.run(command, check=check, input=stdin, capture_output=True, text=True, timeout=60)
