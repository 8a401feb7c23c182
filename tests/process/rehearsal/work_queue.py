"""The rehearsal's work queue: a steady stream of jobs, some delayed and some poison, for a shared group and a share group."""

import os
import subprocess
import sys
import threading
from pathlib import Path

import install_clients
from applications import Application
from job_audit import JobAudit
from relay import in_thread
from topics import Topic

PYTHON_CLIENT = Path(__file__).resolve().parents[3] / "tools/python"
# How long a job takes, for each worker of a group.
JOB_SECONDS = (0, 0.02, 0.5)


class JobClient(Application):
    def __init__(self, name: str, queue: WorkQueue, role: str, *arguments: object) -> None:
        super().__init__(f"{queue.name}.{name}", queue.cluster, queue.audit)
        self.stopping = threading.Event()
        library = install_clients.python_path("confluent-kafka", install_clients.CONFLUENT_KAFKA_VERSION)
        addresses = self.cluster.bootstrap if role == "librdkafka" else self.cluster.addresses
        command = [sys.executable, "-B", Path(__file__).with_name("job_client.py"), role, addresses, queue.name, *map(str, arguments)]
        with self.log.open("w") as log:
            self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log,
                                            env=os.environ | {"PYTHONPATH": f"{library}:{PYTHON_CLIENT}", "MORTARMQ_TOKEN": ""})
        self.results = in_thread(self.take_results, self.take)
        in_thread(lambda: self.stopping.wait() and self.process.stdin.close())

    def take(self, event: bytes, job: bytes, early_ms: bytes = b"0") -> None:
        if event == b"published":
            self.audit.publish(int(job))
        elif event == b"started":
            self.audit.start(self.name, int(job), int(early_ms))
        else:
            self.audit.acknowledge(self.name, int(job))


class WorkQueue(Topic):
    policy = ("--max-delay", "1h")

    def __init__(self, name: str) -> None:
        super().__init__(name, 1, [])

    def start(self) -> None:
        self.audit = JobAudit(self.report)
        self.cluster.cli("groups", "configure", f"{self.name}-librdkafka", "--kafka", "--set", "share.auto.offset.reset=earliest")
        for client in ("native", "librdkafka"):
            for index, job_s in enumerate(JOB_SECONDS):
                name, group = f"worker{index}.{client}", f"{self.name}-{client}"
                self.audit.add_worker(f"{self.name}.{name}", group)
                self.consumers.append(JobClient(name, self, client, group, job_s))
        self.producers.append(JobClient("producer.native", self, "produce"))

    def is_worked_off(self) -> bool:
        rows = [line.split("\t") for line in self.cluster.cli("groups", "queues", "--topic", self.name).splitlines()]
        # Ready, in flight, retrying and delayed.
        return len(rows) == 2 and all(row[3:7] == ["0"] * 4 for row in rows)

    def check_records(self, _leader_changes: list[float]) -> None:
        for worker in self.consumers:
            if unread := self.audit.unread_by(worker.name):
                self.report("jobs not delivered", f"the group of {worker.name} lacks {unread:,}")
            if worker.count == 0:
                self.report("a worker got no job", worker.name)
        rows = [line.split("\t") for line in self.cluster.cli("dlq", "list", self.name).splitlines()]
        # The third column is the job's sequence, which is 1 for job 0, and the fourth is the group's id.
        self.audit.check_dead_letters([(row[3], int(row[2]) - 1) for row in rows])
