#!/usr/bin/env python3
"""The Python client under gevent, eventlet and gunicorn.

usage: python_green_test.py BIN_DIRECTORY [TEST...]
"""

import concurrent.futures
import contextlib
import os
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import unittest
import urllib.request

from python_api_test import ROOT, BrokerTest

sys.path.insert(0, str(ROOT / "tests/process/lib"))
from python_packages import directory_of

WAIT_SECONDS = 90  # only a failing test waits this long
# eventlet announces its own deprecation, and complains of a lock that it finds in any Python 3.15, before the client is imported.
QUIET_EVENTLET = """
import contextlib, io
with contextlib.redirect_stderr(io.StringIO()):
    import eventlet
    eventlet.monkey_patch()
"""
PATCHES = {"gevent": "import gevent.monkey; gevent.monkey.patch_all()", "eventlet": QUIET_EVENTLET, None: ""}
APPLICATION = """
import mortarmq
client = mortarmq.Client("{address}")
client.publish("t", "preloaded")
client.publish_async("t", "preloaded").add_done_callback(lambda _: None)
client.flush()

def application(environment, start_response):
    client.publish_async("t", "async")
    sequence = client.publish("t", "blocking").sequence
    start_response("200 OK", [])
    return [str(sequence).encode()]
"""


def kill_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)


class Green(BrokerTest):
    def start(self, library, *arguments, **options):
        path = f"{ROOT / 'tools/python/src'}:{directory_of(library)}"
        process = self.enterContext(subprocess.Popen([sys.executable, "-B", *arguments], env=os.environ | {"PYTHONPATH": path},
                                                     text=True, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True, **options))
        self.addCleanup(kill_group, process)
        return process

    def serve(self, worker_class, patch):
        directory = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        (directory / "web.py").write_text(PATCHES[patch] + APPLICATION.format(address=self.broker.address.replace("127.0.0.1", "localhost")))
        with socket.create_server(("127.0.0.1", 0)) as listener:
            url = f"http://127.0.0.1:{listener.getsockname()[1]}/"
            server = self.start("eventlet" if worker_class == "eventlet" else "gevent", "-m", "gunicorn", "--preload", "--workers", "2",
                                "--worker-class", worker_class, "--bind", f"fd://{listener.fileno()}", "--no-control-socket",
                                "web:application", cwd=directory, pass_fds=[listener.fileno()])

        def request(_):
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(url, timeout=WAIT_SECONDS) as response:
                return response.read()

        with concurrent.futures.ThreadPoolExecutor(8) as pool:
            sequences = set(pool.map(request, range(40)))
        kill_group(server)  # gunicorn's master ignores SIGTERM once eventlet has patched it
        log = server.communicate(timeout=WAIT_SECONDS)[1]
        self.assertEqual((len(sequences), self.world.committed()), (40, 82), log)
        self.assertNotRegex(log, "Traceback|signal 6|I/O thread")
        self.assertLessEqual(log.count("Booting worker"), 2, log)

    def test_gunicorn_with_gevent_patched_first(self):
        self.serve("gevent", "gevent")

    def test_gunicorn_with_gevent_patched_in_the_worker(self):
        self.serve("gevent", None)

    def test_gunicorn_with_eventlet_patched_first(self):
        self.serve("eventlet", "eventlet")

    def test_gunicorn_with_eventlet_patched_in_the_worker(self):
        self.serve("eventlet", None)

    def test_gunicorn_with_threads(self):
        self.serve("gthread", None)

    def fork(self, library):
        process = self.start(library, "-c", PATCHES[library] + """\nif True:
            import os, sys, mortarmq
            client = mortarmq.Client(sys.argv[1])
            consumer = client.consume("t", "g")
            consumer.wait_joined()
            client.publish_async("t", "parent").add_done_callback(lambda _: print("callback", flush=True))
            if not (child := os.fork()):
                client.publish("t", "child")
                sys.exit(client.describe_group("g").member_count - 1)
            assert os.waitpid(child, 0)[1] == 0
            print(*sorted(consumer.receive().text for _ in range(2)))
            client.close()
        """, self.broker.address)
        output, errors = process.communicate(timeout=WAIT_SECONDS)
        self.assertEqual((sorted(output.splitlines()), errors, self.world.committed()), (["callback", "child parent"], "", 2))

    def test_a_child_under_gevent_repeats_nothing_of_its_parent(self):
        self.fork("gevent")

    def test_a_child_under_eventlet_repeats_nothing_of_its_parent(self):
        self.fork("eventlet")

    def test_close_does_not_wait_for_a_greenlet_that_has_ended(self):
        self.fill("a")
        for library in ("gevent", "eventlet"):
            process = self.start(library, "-c", PATCHES[library] + f"""\nif True:
                import sys, mortarmq
                with mortarmq.Client(sys.argv[1], close_timeout=None) as client:
                    consumer = client.consume("t", "g")
                    worker = {library}.spawn(consumer.receive)
                    print((worker.get() if hasattr(worker, "get") else worker.wait()).text)
            """, self.broker.address)
            self.assertEqual(process.communicate(timeout=WAIT_SECONDS), ("a\n", ""))


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
