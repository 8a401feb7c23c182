"""The base of tests that call confluent-kafka in their own process."""

import sys

import install_clients
from kafka_case import PATIENCE_S, SKIPPED, KafkaCase

try:
    sys.path.insert(0, str(install_clients.python_path("confluent-kafka", install_clients.CONFLUENT_KAFKA_VERSION)))
except install_clients.Unavailable as reason:
    print(f"SKIPPED: {reason}")
    sys.exit(SKIPPED)

import confluent_kafka.admin

kafka = confluent_kafka


class ConfluentCase(KafkaCase):
    """Settings are keyword arguments with underscores in place of dots."""

    def config(self, settings):
        return {name.replace("_", "."): value for name, value in {"bootstrap_servers": self.cluster.bootstrap, **settings}.items()}

    def admin(self, **settings):
        client = kafka.admin.AdminClient(self.config(settings))
        self.addCleanup(client.poll, 0)  # A request fails if its client is collected.
        return client

    def consumer(self, group="readers", **settings):
        defaults = {"group_id": group, "auto_offset_reset": "earliest", "check_crcs": True, "fetch_wait_max_ms": 50,
                    "heartbeat_interval_ms": 100}
        consumer = kafka.Consumer(self.config(defaults | settings))
        self.addCleanup(consumer.close)
        return consumer

    def try_produce(self, topic, records, **settings):
        """Sends records, given as arguments of Producer.produce, and returns the error code of each or None."""
        producer, errors = kafka.Producer(self.config(settings)), []
        for record in records:
            producer.produce(topic, **record, on_delivery=lambda error, _: errors.append(error and error.code()))
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        return errors

    def produce(self, topic, records, **settings):
        self.assertEqual(self.try_produce(topic, records, **settings), [None] * len(records))

    def receive(self, consumer, count):
        messages = consumer.consume(count, PATIENCE_S)
        self.assertEqual([message.error() for message in messages], [None] * count)
        return messages

    def read(self, topic, count, offset=0, **settings):
        """Reads partition 0 without joining a group."""
        consumer = self.consumer(enable_auto_commit=False, **settings)
        consumer.assign([kafka.TopicPartition(topic, 0, offset)])
        return self.receive(consumer, count)

    def error_of(self, function, *arguments):
        with self.assertRaises(kafka.KafkaException) as raised:
            function(*arguments)
        return raised.exception.args[0]
