#!/usr/bin/env python3
"""The pytest fixture, installed by pip outside the checkout, and the examples for JUnit and Go. usage: fixtures_test.py BIN [TEST...]"""

import os
import re
import shutil
import sys
import tempfile
from pathlib import Path

import install_clients
from comparison.commands import call
from kafka_case import BIN, KafkaCase, main
from python_packages import directory_of

SOURCE = Path(__file__).resolve().parents[3]
PATH = f"{BIN}:{os.environ['PATH']}"
GUIDE = "\n".join(re.findall(r"```python\n(.*?)```", (SOURCE / "docs/testing-applications.md").read_text(), re.DOTALL))

FAILING = """
import time, pytest

@pytest.mark.mortarmq(faults="kill", seed=1)
def test_faulty(mortarmq_broker):
    while mortarmq_broker.is_injecting_faults():
        time.sleep(0.1)
    assert False

def test_plain(mortarmq_broker):
    assert False
"""

OPTIONS = """
import concurrent.futures, pytest
from mortarmq import Client
from mortarmq.testing import Broker, BrokerFailure, FaultyCluster

pytestmark = pytest.mark.mortarmq(partition_default_count=2)

@pytest.mark.mortarmq(partition_default_count=3)
def test_the_closest_marker_wins(mortarmq_broker):
    with Client(mortarmq_broker.address) as client:
        assert client.create_topic("t").partition_count == 3

def test_it_outlives_its_thread_and_ignores_foreign_variables(monkeypatch):
    monkeypatch.setenv("MORTARMQ_CLIENT_DIGESTS_FILE", "missing")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        broker = pool.submit(Broker).result()
    with broker, Client(broker.address) as client:
        assert client.list_topics() == []

def test_a_dead_broker_is_reported():
    with pytest.raises(BrokerFailure, match="exit code -9"), Broker() as broker:
        broker._process.kill()

def test_a_cluster_needs_no_timeline():
    with FaultyCluster("none") as cluster:
        assert cluster.bootstrap_servers.count(",") == 2

def test_errors_name_the_cause(monkeypatch):
    with pytest.raises(ValueError, match="no setting partitions"):
        Broker(partitions=3)
    with pytest.raises(ValueError, match="out of range"):
        Broker(partition_default_count=0)
    with pytest.raises(BrokerFailure, match="flood"):
        FaultyCluster("flood")
    monkeypatch.setenv("PATH", "")
    with pytest.raises(BrokerFailure, match="not on PATH"):
        Broker()
"""

WITHOUT_A_FAULT = """
import pytest

@pytest.mark.mortarmq(faults="none")
def test_nothing(mortarmq_broker):
    pass
"""

QUEUE = """
import concurrent.futures, time, pytest
from mortarmq import Client

@pytest.mark.parametrize("has_faults", [False, pytest.param(True, marks=pytest.mark.mortarmq(faults=True, faults_for=5))])
def test_workers_share_a_queue(mortarmq_broker, has_faults):
    jobs, done = set(), {}
    with concurrent.futures.ThreadPoolExecutor() as pool, Client(mortarmq_broker.address, patience=120) as client:
        client.create_topic("jobs", 1, max_delay=60)
        client.configure_group("jobs", "workers", {"mode": "shared", "max.attempts": 100})
        def work(worker):
            def handle(job):
                if job.sequence % 5 == 0 and job.attempt == 1:
                    worker.nack(job, delay=0.3)
                else:
                    done[job.text] = job
            worker.run(handle)
        workers = [pool.submit(work, client.consume("jobs", "workers", shared=True, concurrency=count)) for count in (1, 1, 3)]
        while len(jobs) < 50 or (has_faults and mortarmq_broker.is_injecting_faults()):
            client.publish("jobs", job := str(len(jobs)), delay=len(jobs) % 3 / 4)
            jobs.add(job)
        while client.describe_group("workers").lag and not any(worker.done() for worker in workers):
            time.sleep(0.1)
    assert [worker.result() for worker in workers] == [None] * 3
    assert done.keys() == jobs
"""

VENDORED = """
import mortarmq

def test_the_own_client_reaches_the_broker(mortarmq_broker):
    assert mortarmq.__file__.endswith("mortarmq.py")
    with mortarmq.Client(mortarmq_broker.address) as client:
        assert client.list_topics() == []
"""


class Pytest(KafkaCase):
    @classmethod
    def setUpClass(cls):
        work = Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        cls.site = work / "site"
        shutil.copytree(SOURCE / "tools/python", work / "source", ignore=shutil.ignore_patterns("build", "*.egg-info"))
        call(sys.executable, "-m", "pip", "--isolated", "install", "--no-index", "--no-build-isolation", "--target", cls.site, work / "source",
             env={"PYTHONPATH": str(directory_of("setuptools"))})

    def pytest(self, source, *arguments, **expected):
        (self.root / "test_application.py").write_text(source)
        libraries = f"{self.site}:{directory_of('pytest')}:{directory_of('confluent_kafka')}"
        output = self.run_program("env", "-C", self.root, f"PATH={PATH}", f"PYTHONPATH={libraries}", f"TMPDIR={self.root}", sys.executable,
                                  "-m", "pytest", "--strict-markers", *arguments, **expected)
        self.assertEqual(list(self.root.glob("mortarmq-*")), [])
        return output

    def test_the_guide_passes(self):
        self.pytest(GUIDE, "--mortarmq-seed=1", says="2 passed in")

    def test_a_failure_shows_the_seed_the_faults_the_timeline_and_the_log(self):
        output = self.pytest(FAILING, "--mortarmq-seed=7", code=1, says="2 failed in")
        self.assertIn("--mortarmq-seed=7 repeats", output)
        self.assertRegex(output, r"\d s  broker\d  kill")
        self.assertIn("<html", Path(re.search(r"timeline: (.*)", output)[1]).read_text())
        self.assertIn(" ready client=", output)

    def test_options_and_errors(self):
        self.pytest(OPTIONS, "-Werror", says="5 passed in")

    def test_a_work_queue_runs_on_both_kinds_of_server(self):
        self.pytest(QUEUE, "--mortarmq-seed=7", says="2 passed")

    def test_beside_a_copy_of_the_single_file_client(self):
        # The working directory is on sys.path before pytest loads its plugins, and the other one only afterwards.
        for directory in (self.root / "vendor", self.root):
            directory.mkdir(exist_ok=True)
            shutil.copy(SOURCE / "tools/python/mortarmq.py", directory)
            (self.root / "pytest.ini").write_text(f"[pytest]\npythonpath = {directory}\n")
            self.pytest(VENDORED, says="1 passed in")

    def test_it_warns_if_no_fault_struck(self):
        self.pytest(WITHOUT_A_FAULT, says="no fault struck with seed")


class Examples(KafkaCase):
    """Both download their dependencies."""

    def run_example(self, name, *command):
        shutil.copytree(install_clients.EXAMPLES / name, self.root / name, ignore=shutil.ignore_patterns("target"))
        return call(*command, cwd=self.root / name, env={"PATH": PATH, "CGO_ENABLED": "0", "JAVA_TOOL_OPTIONS": "-XX:TieredStopAtLevel=1"})

    def test_junit(self):
        self.installed(install_clients.require, "mvn", install_clients.JAVA_ADVICE)
        self.assertIn("Tests run: 1, Failures: 0, Errors: 0, Skipped: 0", self.run_example("junit", "mvn", "--batch-mode", "test"))

    def test_go(self):
        self.installed(install_clients.require, "go", "install Go 1.27")
        self.installed(install_clients.go_programs)  # skips the test if Go is too old
        self.assertIn("--- PASS: TestOrderArrives", self.run_example("go", "go", "test", "-v", "-vet=off"))


if __name__ == "__main__":
    main()
