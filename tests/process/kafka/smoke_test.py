#!/usr/bin/env python3
"""kcat writes to a single broker and reads in a group. usage: smoke_test.py BIN"""

from kafka_case import KafkaCase, main


class Smoke(KafkaCase):
    def test_kcat_and_the_native_client_share_a_topic(self):
        self.start(partition_default_count=1)
        self.kcat("-P", "-t", "orders", "-K", ":", "-H", "from=kcat", "-X", "enable.idempotence=true", given="a:first\n")
        self.cluster.cli("produce", "orders", "--key", "b", "--header", "from=native", given="second\n")
        self.assertEqual(self.cluster.cli("consume", "orders", "--format", "%s %k %v %{from}\\n"), "1 a first kcat\n2 b second native\n")
        self.assertEqual(self.read_in_group("billing", "orders", "-f", "%o %k %s %h\n"), "0 a first from=kcat\n1 b second from=native\n")
        self.cluster.cli("produce", "orders", given="third\n")
        self.assertEqual(self.read_in_group("billing", "orders"), "third\n")


if __name__ == "__main__":
    main()
