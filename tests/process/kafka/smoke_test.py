#!/usr/bin/env python3
"""kcat writes to a single broker and reads in a group. usage: smoke_test.py BIN"""

from pathlib import Path

from kafka_case import KafkaCase, main

FROZEN = Path(__file__).resolve().parents[2] / "golden/data/format-3/kafka.tar.xz"


class Smoke(KafkaCase):
    def test_kcat_and_the_native_client_share_a_topic(self):
        self.start(partition_default_count=1)
        self.kcat("-P", "-t", "orders", "-K", ":", "-H", "from=kcat", "-X", "enable.idempotence=true", given="a:first\n")
        self.cluster.cli("produce", "orders", "--key", "b", "--header", "from=native", given="second\n")
        self.assertEqual(self.cluster.cli("consume", "orders", "--format", "%s %k %v %{from}\\n"), "1 a first kcat\n2 b second native\n")
        self.assertEqual(self.read_in_group("billing", "orders", "-f", "%o %k %s %h\n"), "0 a first from=kcat\n1 b second from=native\n")
        self.cluster.cli("produce", "orders", given="third\n")
        self.assertEqual(self.read_in_group("billing", "orders"), "third\n")

    def test_frozen_records_and_offsets_open(self):
        [node] = self.prepare().nodes
        node.data.mkdir()
        self.run_program("tar", "--no-same-owner", "-xJf", FROZEN, "-C", node.data)
        self.cluster.start()
        self.assertEqual(self.read_topic("orders", "-p", 0, "-Z", "-f", "%o %k %S %s %h\n"),
                         f"0 {'k' * 300} 5 first a=1,b=NULL\n1 gone -1 NULL a=1,b=NULL\n")
        self.assertEqual(self.read_in_group("billing", "orders", "-f", "%p %o %s\n"), "1 0 third\n")


if __name__ == "__main__":
    main()
