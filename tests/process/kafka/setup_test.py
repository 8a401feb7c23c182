#!/usr/bin/env python3
"""`tools/cluster --kafka` and `mortarmq cluster init --kafka` make clusters that Kafka clients can use. usage: setup_test.py BIN [TEST...]"""

import json
import re
import shlex
import socket
import sys
from pathlib import Path

import install_clients
from kafka_case import BIN, KafkaCase, main

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "cli"))
from cluster_init_test import free_port_range


class Setup(KafkaCase):
    def init(self, *hosts, **options):
        return self.run_program(BIN / "mortarmq", "cluster", "init", *hosts, "--kafka", "--dir", self.root / "made", **options)

    def check_round_trip(self, kcat):
        self.run_program("bash", "-c", f"{kcat} -P -t orders", given="hello\n")
        self.assertEqual(self.run_program("bash", "-c", f"{kcat} -G g -X auto.offset.reset=earliest -c 1 orders"), "hello\n")

    def test_tools_cluster_prints_the_bootstrap_addresses(self):
        port = self.enterContext(free_port_range(socket.AF_INET, "127.0.0.1", 25))
        cluster = [HERE.parents[2] / "tools/cluster", "--dir", self.root / "made", "--bin", BIN]
        self.addCleanup(self.run_program, *cluster, "down")
        output = self.run_program(*cluster, "--base-port", port, "--kafka", "up")
        bootstrap = ",".join(f"127.0.0.1:{port + offset}" for offset in (4, 14, 24))
        self.assertIn(f"bootstrap.servers={bootstrap}", output.splitlines())
        self.check_round_trip(f"kcat -b {bootstrap}")

    def test_the_steps_that_cluster_init_prints_work(self):
        port = self.enterContext(free_port_range(socket.AF_INET, "127.0.0.1", 15))
        hosts = ",".join(f"127.0.0.1:{port + offset}" for offset in (0, 5, 10))
        steps = self.run_program("bash", "-c", '"$@" 2>&1', "-", BIN / "mortarmq", "cluster", "init", hosts, "--kafka",
                                 "--dir", self.root / "made")
        for number, start in enumerate(re.findall(r"\((cd .*)\) &", steps)):
            self.background(f"node{number + 1}", "bash", "-c", f'PATH="$0:$PATH"; {start}', BIN)
        native = re.search(r"mortarmq (--addr .*) topics list", steps)[1]
        self.run_program("bash", "-c", f'"$0" {native} --connect-timeout 60 topics create orders', BIN / "mortarmq")
        self.check_round_trip(re.search(r"(kcat .*) -L", steps)[1])
        client = self.root / "made/client"
        self.assertEqual([path.stat().st_mode & 0o777 for path in client.glob("*.properties")], [0o600, 0o600])
        self.run_program("kcat", "-F", client / "librdkafka.properties", "-L", says='topic "orders"')
        (client / "ca.pem").unlink()  # Java's file needs no other
        java = install_clients.java(self.installed(install_clients.tools_class_path))
        arguments = shlex.split(re.search(r"kafka-topics.sh (.*)", steps)[1])
        self.assertIn("orders", self.run_program(*java, "org.apache.kafka.tools.TopicCommand", *arguments).split())

    def test_cluster_init_advertises_the_hosts_and_checks_the_ports(self):
        self.init("a", "b", "a:7192", code=2, says="overlapping ports")
        self.init("a", "b", "c:65532", code=2, says="from 1024 to 65531")
        self.init("mq1", "10.0.0.2:9000", "[2001:db8::3]", says="kcat -b 'mq1:7192,10.0.0.2:9004,[2001:db8::3]:7192' ")
        configs = [json.loads(self.run_program("env", "-C", self.root / f"made/node{number}", BIN / "mortarmqd", "--config", "broker.json",
                                               "--check-config")) for number in (1, 2, 3)]
        self.assertEqual([(config["listen_kafka"], config["advertise_kafka"]) for config in configs],
                         [("0.0.0.0:7192", "mq1:7192"), ("0.0.0.0:9004", "10.0.0.2:9004"), ("[::]:7192", "[2001:db8::3]:7192")])


if __name__ == "__main__":
    main()
