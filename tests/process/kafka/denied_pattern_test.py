#!/usr/bin/env python3
"""A real consumer whose pattern matches a topic that it may not read. usage: denied_pattern_test.py BIN"""

from confluent_case import ConfluentCase, kafka
from kafka_case import main
from rights_case import RightsCase, allow

# isort: split
from security_scenarios import DENY, GROUP, PREFIXED


class DeniedPattern(RightsCase, ConfluentCase):
    def test_it_reads_the_other_topics_and_names_the_denied_one(self) -> None:
        self.start_secured()
        self.add_topic("orders.cards")
        self.add_user("app", allow("app", "Read", "orders") | {"pattern": PREFIXED}, allow("app", "Read", "g", GROUP),
                      allow("app", "Read", "orders.cards") | {"permission": DENY})
        consumer = self.consumer("g", security_protocol="SASL_PLAINTEXT", sasl_mechanism="SCRAM-SHA-256", sasl_username="app", sasl_password="pencil")
        consumer.subscribe(["^orders.*"])
        records, errors = [], set()

        def has_both() -> bool:
            for message in consumer.consume(10, 0):
                if message.error():
                    errors.add((message.topic(), message.error().code()))
                else:
                    records.append((message.topic(), message.value().decode()))
            return len(records) >= 5 and bool(errors)

        self.wait_until(has_both, "records and an error")
        self.assertEqual(records, [("orders", value) for value in "abcde"])
        self.assertEqual(errors, {("orders.cards", kafka.KafkaError.TOPIC_AUTHORIZATION_FAILED)})


if __name__ == "__main__":
    main()
