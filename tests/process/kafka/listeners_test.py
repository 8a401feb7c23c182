#!/usr/bin/env python3
"""Nodes with several Kafka listeners. usage: listeners_test.py BIN [TEST...]"""

import json

from kafka_case import BIN, KafkaCase, main

# isort: split
from local_broker import free_ports

# Another spelling of 127.0.0.1. Unlike localhost, it never resolves to an IPv6 address.
ALIAS = "127.1"


class Listeners(KafkaCase):
    def start_with_names(self, *names):
        """Returns the address that each node advertises on its second port."""
        ports = free_ports(len(self.prepare(3, kafka_initial_rebalance_delay_ms=0).nodes))
        for node, name, port in zip(self.cluster.nodes, names, ports, strict=True):
            listener = {"name": name, "listen": f"127.0.0.1:{port}", "advertise": f"{ALIAS}:{port}"}
            node.configure(kafka_listeners=[listener])
        self.cluster.start()
        return [f"{ALIAS}:{port}" for port in ports]

    def kcat_at(self, address, *arguments, **options):
        return self.run_program("kcat", "-b", address, *arguments, **options)

    def await_brokers(self, address, expected):
        self.wait_until(lambda: [each["name"] for each in json.loads(self.kcat_at(address, "-L", "-J", "-m", 60))["brokers"]] == expected,
                        f"{address} to list {expected}")

    def test_each_port_advertises_its_own_addresses(self):
        second = self.start_with_names("host", "host", "HOST")
        for addresses in ([node.kafka for node in self.cluster.nodes], second):
            for address in addresses:
                self.await_brokers(address, addresses)
        self.kcat("-P", "-t", "orders", given="hello\n")
        read = self.kcat_at(second[2], "-G", "g", "-X", "auto.offset.reset=earliest", "-d", "cgrp", "-c", 1, "orders",
                            says=f"coordinator is {ALIAS}:")
        self.assertEqual(read, "hello\n")

    def test_a_node_that_lacks_the_name_is_left_out_and_logged(self):
        second = self.start_with_names("host", "host", "other")
        self.wait_until(lambda: "kafka_listener_missing" in self.cluster.nodes[0].log.read_text(), "the warning")
        self.await_brokers(second[0], second[:2])

    def test_invalid_settings_name_their_cause(self):
        [node] = self.prepare().nodes
        config = json.loads(node.config.read_text())
        [port] = free_ports(1)
        valid = {"name": "host", "listen": f"127.0.0.1:{port}"}
        for listeners, others, says in (
                ([valid], {"listen_kafka": "off"}, "listen_kafka, which is off"),
                ([valid, valid], {}, "names host twice"),
                ([valid] * 9, {}, "too many entries"),
                ([{"name": "host"}], {}, "listen is missing"),
                ([valid | {"name": "a=b"}], {}, "is not a name"),
                ([valid | {"listen": node.kafka}], {}, "collides with listen_kafka"),
                ([valid | {"listen": f"0.0.0.0:{port}"}], {}, "set advertise to"),
                ([valid | {"listen": f"0.0.0.0:{port}", "advertise": "localhost:1"}], {}, "clients need no token")):
            with self.subTest(says):
                node.config.write_text(json.dumps(config | {"kafka_listeners": listeners} | others))
                self.run_program(BIN / "mortarmqd", "--config", node.config, "--check-config", code=2, says=says)


if __name__ == "__main__":
    main()
