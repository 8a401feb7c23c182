"""Size limits and DeleteRecords on topics that store whole batches."""

import json
import os

from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main
from local_cluster import bytes_in

KIB, MIB = 1 << 10, 1 << 20


def noise(count, partition=0):
    return [{"value": os.urandom(KIB), "partition": partition} for _ in range(count)]


class SizeLimit(ConfluentCase):
    def create(self, name, limit, partition_count=1):
        topic = kafka.admin.NewTopic(name, partition_count, config={"retention.bytes": str(limit)})
        self.admin().create_topics([topic])[name].result(PATIENCE_S)

    def offsets(self, topic, partition=0):
        return [int(self.kcat("-Q", "-t", f"{topic}:{partition}:{which}").split()[-1]) for which in (-2, -1)]

    def stored_bytes(self, topic):
        topic_id = json.loads(self.cluster.cli("topics", "describe", topic, "--json"))["topic_id"]
        return max(bytes_in(node.data / "topics" / str(topic_id)) for node in self.cluster.nodes)

    def test_each_partition_keeps_at_least_the_limit_in_stored_bytes(self):
        self.start()
        self.create("compressed", 4 * MIB)
        self.create("plain", 4 * MIB, 2)
        self.produce("compressed", [{"value": b"%d" % i + b"x" * 500} for i in range(40_000)], compression_type="zstd")
        self.produce("plain", noise(10_000) + noise(6000, 1), batch_size=100 * KIB)
        self.wait_until(lambda: self.stored_bytes("plain") < 12 * MIB, "the trim")
        for partition in (0, 1):
            start, end = self.offsets("plain", partition)
            self.assertGreaterEqual((end - start) * KIB, 4 * MIB)
        self.assertEqual(self.offsets("compressed"), [0, 40_000])

    def test_a_start_inside_a_batch_frees_the_earlier_batches_and_raises_no_alarm(self):
        self.start(3)
        self.create("deleted", -1)
        self.create("limited", 128 * KIB)
        records = noise(2700)
        for topic in ("deleted", "limited"):
            self.produce(topic, records, batch_num_messages=900, linger_ms=60_000)
        for future in self.admin().delete_records([kafka.TopicPartition("deleted", 0, 2600)]).values():
            future.result(PATIENCE_S)
        self.wait_until(lambda: max(map(self.stored_bytes, ("deleted", "limited"))) < 1.5 * MIB, "the trims")

        # This topic exceeds its limit later than the others, so they have been reviewed when it is reported.
        self.create("held", 128 * KIB)
        self.produce("held", [{"value": "first"}])
        self.cluster.cli("consume", "held", "--group", "g", "--count", 1)
        self.produce("held", records)
        self.wait_until(lambda: self.cluster.logs().count("size_limit_exceeded") >= 3, "the held topic to be reported")
        self.assertNotRegex(self.cluster.logs(), "size_limit_exceeded.*limited|trim_overdue|log_not_trimmed")

        self.cluster.kill()
        self.cluster.start()
        self.assertEqual(self.offsets("deleted"), [2600, 2700])
        self.assertEqual([message.value() for message in self.read("deleted", 100, kafka.OFFSET_BEGINNING)],
                         [record["value"] for record in records[2600:]])


if __name__ == "__main__":
    main()
