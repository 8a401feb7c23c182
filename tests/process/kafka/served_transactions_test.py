#!/usr/bin/env python3
"""`sim serve` checks real clients that use transactions and compaction. usage: served_transactions_test.py BIN [TEST...]"""

from kafka_case import BIN, KafkaCase, main


class Served(KafkaCase):
    def serve(self, *options):
        self.server = self.background("server", "env", "-C", self.root, BIN / "sim", "serve", "--test", "--seed", 1, *options)
        self.wait_until(lambda: len(self.server.lines()) >= 3, "the addresses")
        self.printed = dict(line.split("=", 1) for line in self.server.lines())

    def cli(self, *arguments, **options):
        return self.run_program(BIN / "mortarmq", "--addr", self.printed["MORTARMQ_ADDR"], "--connect-timeout", 60, *arguments, **options)

    def kcat(self, *arguments, **options):
        return self.run_program("kcat", "-E", "-m", 60, "-b", self.printed["KAFKA_BOOTSTRAP_SERVERS"], *arguments, **options)

    def check_verdict(self):
        self.server.process.terminate()
        self.assertEqual(self.server.finish(), 0, self.server.output.read_text())
        self.assertIn("clean", self.server.lines())

    def copy_through_faults(self, client, *settings):
        self.serve("--nemesis", "kill,power,partition", "--faults-for", "20s")
        for topic in "in", "out":
            self.cli("topics", "create", topic, "--partitions", 2)
        program = self.background("copy", *self.driver(client), "transform", self.printed["KAFKA_BOOTSTRAP_SERVERS"], "in", "out", *settings)
        values = []

        def feed_until_the_faults_end():
            added = [f"{number:05}" for number in range(len(values), len(values) + 20)]
            self.cli("produce", "in", given="\n".join(added) + "\n")
            values.extend(added)
            return len(values) >= 600 and "the faults have ended" in (self.root / "server.err").read_text()

        self.wait_until(feed_until_the_faults_end, "the end of the faults")
        received = self.kcat("-C", "-t", "out", "-c", len(values))
        program.kill()
        self.assertEqual(sorted(received.split()), values)
        self.assertEqual(sorted(self.cli("consume", "out", "--from", "earliest").split()), values)
        self.check_verdict()

    def test_the_older_protocol(self):
        # A node that loses power closes no connection. By default librdkafka waits as long as the whole transaction may last.
        self.copy_through_faults("confluent_kafka", "socket.timeout.ms=10000")

    def test_kip_890(self):
        self.copy_through_faults("java4")

    def test_a_compacted_topic(self):
        self.serve("--nemesis", "none")
        self.cli("topics", "create", "table", "--compact", "--set", "max.compaction.lag.ms=500")
        for records in "a:1\nb:2\nc:3\n", "a:4\nc:\n", "d:5\n":
            self.kcat("-P", "-t", "table", "-K:", "-Z", "-z", "lz4", "-X", "transactional.id=writer", given=records)
        survivors = ["1:b:2", "4:a:4", "5:c:", "7:d:5"]
        self.wait_until(lambda: self.kcat("-C", "-t", "table", "-e", "-f", r"%o:%k:%s\n").split() == survivors, "compaction")
        self.check_verdict()


if __name__ == "__main__":
    main()
