"""The base of tests that run the programs in tools/kafka-examples."""

import time

import install_clients
from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S

# With these settings, a topic is compacted within seconds.
PROMPT_COMPACTION = {"segment.ms": "500", "min.cleanable.dirty.ratio": "0.01"}


class ExampleCase(ConfluentCase):
    patience_s = 240

    def run_example(self, example, *arguments, **variables):
        java = install_clients.java(self.installed(install_clients.example_class_path, example), "-Xmx768m", f"-Djava.io.tmpdir={self.root}")
        variables |= {"BOOTSTRAP": self.cluster.bootstrap, "SPARK_LOCAL_IP": "127.0.0.1"}
        return self.background(f"{example}{len(self.programs)}", "env", "-C", self.root,
                               *(f"{name}={value}" for name, value in variables.items()), *java, *arguments)

    def wait_under_load(self, send, condition, what):
        def send_and_check():
            send()
            return condition()

        self.wait_until(send_and_check, what)

    def follow(self, topic, **settings):
        """Returns a function that returns all committed messages of partition 0 that have arrived."""
        consumer, messages = self.consumer(enable_auto_commit=False, **settings), []
        consumer.assign([kafka.TopicPartition(topic, 0, 0)])

        def arrived():
            messages.extend(message for message in consumer.consume(10_000, 0) if not message.error())
            return messages

        return arrived

    def committed_offsets(self, group, topic, partition_count=1):
        consumer = self.consumer(group)
        offsets = consumer.committed([kafka.TopicPartition(topic, partition) for partition in range(partition_count)], PATIENCE_S)
        consumer.close()
        return [max(each.offset, 0) for each in offsets]

    def wait_for_compaction(self, topic, send=lambda: None):
        """Until every partition that has records has lost its first one. That needs a later batch than the one that replaces it."""
        def is_compacted():
            time.sleep(0.5)
            offsets = self.read_topic(topic, "-X", "isolation.level=read_uncommitted", "-f", "%o\n").split()
            return offsets and "0" not in offsets

        self.wait_under_load(send, is_compacted, f"the compaction of {topic}")
