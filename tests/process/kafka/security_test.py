#!/usr/bin/env python3
"""TLS, SASL and the permissions of named tokens on the Kafka port. usage: security_test.py BIN [TEST...]"""

import sys
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from certificates import Authority
from confluent_case import ConfluentCase, kafka
from kafka_case import PATIENCE_S, main
from local_cluster import ROOT_TOKEN

ERROR = kafka.KafkaError
RECORD = [{"value": b"v"}]


def sasl(token, protocol="SASL_PLAINTEXT"):
    return {"security_protocol": protocol, "sasl_mechanism": "PLAIN", "sasl_username": "anyone", "sasl_password": token}


class Case(ConfluentCase):
    def connection_error(self, **settings):
        """Returns the first error of a client that cannot get metadata."""
        errors = []
        client = kafka.Producer(self.config(settings), error_cb=errors.append)
        client.produce("orders", b"refused")
        self.wait_until(lambda: client.poll(0) and errors, "a connection error")
        client.purge()
        return errors[0]


class Tokens(Case):
    def setUp(self):
        super().setUp()
        self.start(needs_token=True)
        for topic in ("orders", "secrets"):
            self.cluster.create_topic(topic)

    def token(self, name, *permissions):
        return sasl(self.cluster.cli("tokens", "create", name, *permissions).strip())

    def first_error(self, group, topic, **settings):
        consumer = self.consumer(group, **settings)
        consumer.subscribe([topic])
        error = consumer.poll(PATIENCE_S).error()
        return error and error.code()

    def test_a_client_without_a_valid_token_is_refused(self):
        self.assertEqual(self.connection_error(**sasl("wrong")).code(), ERROR._AUTHENTICATION)
        self.assertEqual(self.connection_error(**sasl(ROOT_TOKEN) | {"sasl_mechanism": "SCRAM-SHA-256"}).code(), ERROR._AUTHENTICATION)
        self.assertIn(self.connection_error().code(), (ERROR._TRANSPORT, ERROR._ALL_BROKERS_DOWN))
        self.assertEqual(self.cluster.cli("consume", "orders"), "")

    def test_a_publisher_can_only_write_to_its_topics(self):
        shop = self.token("shop", "--publish", "orders")
        self.produce("orders", RECORD, **shop, enable_idempotence=True)
        self.assertEqual(self.try_produce("secrets", RECORD, **shop), [ERROR.TOPIC_AUTHORIZATION_FAILED])
        self.assertIn(self.first_error("g", "orders", **shop), (ERROR.GROUP_AUTHORIZATION_FAILED, ERROR.TOPIC_AUTHORIZATION_FAILED))
        self.assertEqual(list(self.admin(**shop).list_topics(timeout=PATIENCE_S).topics), ["orders"])
        self.assertEqual([self.cluster.cli("consume", topic) for topic in ("orders", "secrets")], ["v\n", ""])

    def test_a_consumer_can_only_read_its_topics_in_its_groups(self):
        billing = self.token("billing", "--consume", "orders", "--group", "billing*")
        for topic in ("orders", "secrets"):
            self.cluster.cli("produce", topic, given="v\n")
        self.assertIsNone(self.first_error("billing-1", "orders", **billing))
        self.assertEqual(self.first_error("other", "orders", **billing), ERROR.GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(self.first_error("billing-2", "secrets", **billing), ERROR.TOPIC_AUTHORIZATION_FAILED)
        self.assertEqual(self.try_produce("orders", RECORD, **billing), [ERROR.TOPIC_AUTHORIZATION_FAILED])

    def test_a_token_cannot_take_the_group_name_of_another(self):
        billing, other = self.token("billing", "--consume", "orders", "--group", "billing"), self.token("other", "--consume", "secrets")
        for topic in ("orders", "secrets"):
            self.cluster.cli("produce", topic, given="v\n")
        self.assertEqual(self.first_error("billing", "secrets", **other), ERROR.GROUP_AUTHORIZATION_FAILED)
        self.assertIsNone(self.first_error("billing", "orders", **billing))

    def test_a_token_neither_joins_nor_sees_the_group_of_another_topic(self):
        billing, other = self.token("billing", "--consume", "orders"), self.token("other", "--consume", "secrets")
        self.cluster.cli("produce", "orders", given="v\n")
        self.assertIsNone(self.first_error("billing", "orders", **billing))
        for token, names in (billing, ["billing"]), (other, []), (self.token("monitor", "--monitor"), ["billing"]):
            self.assertEqual([group.group_id for group in self.admin(**token).list_consumer_groups().result(PATIENCE_S).valid], names)
        admin = self.admin(**other)
        for refused in admin.describe_consumer_groups(["billing"]), admin.delete_consumer_groups(["billing"]):
            self.assertEqual(self.error_of(refused["billing"].result, PATIENCE_S).code(), ERROR.GROUP_AUTHORIZATION_FAILED)
        self.assertEqual(self.first_error("billing", "secrets", **other), ERROR.GROUP_AUTHORIZATION_FAILED)

    def test_a_member_that_cannot_see_a_new_topic_does_not_starve_it(self):
        for topic in ("orders", "secrets"):
            self.cluster.cli("produce", topic, given="v\n")
        self.assertIsNone(self.first_error("billing", "secrets", **self.token("other", "--consume", "secrets")))
        self.assertIsNone(self.first_error("billing", "orders", **sasl(ROOT_TOKEN)))

    def test_only_an_administrator_creates_and_deletes_topics(self):
        shop = self.token("shop", "--publish", "*")
        publisher, operator = self.admin(**shop), self.admin(**self.token("operator", "--administer", "new*"))
        for refused in (publisher.create_topics([kafka.admin.NewTopic("new", 1)]), publisher.delete_topics(["orders"]),
                        operator.create_topics([kafka.admin.NewTopic("other", 1)]), operator.delete_topics(["orders"])):
            [result] = refused.values()
            self.assertEqual(self.error_of(result.result, PATIENCE_S).code(), ERROR.TOPIC_AUTHORIZATION_FAILED)
        [error] = self.try_produce("automatic", RECORD, **shop, topic_metadata_propagation_max_ms=0)
        self.assertIn(error, (ERROR.TOPIC_AUTHORIZATION_FAILED, ERROR.UNKNOWN_TOPIC_OR_PART))
        operator.create_topics([kafka.admin.NewTopic("new", 1)])["new"].result(PATIENCE_S)
        self.assertEqual(sorted(line.split()[0] for line in self.cluster.cli("topics", "list").splitlines()), ["new", "orders", "secrets"])
        operator.delete_topics(["new"])["new"].result(PATIENCE_S)

    def test_revoking_a_token_ends_its_connections(self):
        errors = []
        producer = kafka.Producer(self.config(self.token("shop", "--publish", "orders")), error_cb=lambda each: errors.append(each.code()))
        producer.produce("orders", b"before")
        self.assertEqual(producer.flush(PATIENCE_S), 0)
        self.cluster.cli("tokens", "revoke", "shop", "--yes")
        producer.produce("orders", b"after")
        self.wait_until(lambda: producer.poll(0) and ERROR._AUTHENTICATION in errors, "an authentication error")
        producer.purge()
        self.assertEqual(self.cluster.cli("consume", "orders"), "before\n")


class Tls(Case):
    def start_with_tls(self, **settings):
        self.authority = Authority(self.root)
        certificate, key = self.authority.issue("node")
        self.start(tls_cert_file=certificate, tls_key_file=key, tls_client="off", tls_admin="off", **settings).create_topic("orders")

    def test_a_certificate_makes_tls_required(self):
        self.start_with_tls()
        tls = {"security_protocol": "SSL", "ssl_ca_location": self.authority.file}
        large = bytes(range(256)) * 2000
        self.produce("orders", [{"value": large}], **tls)
        self.assertIn(self.connection_error().code(), (ERROR._TRANSPORT, ERROR._ALL_BROKERS_DOWN))
        foreign = tls | {"ssl_ca_location": Authority(self.root, "other").file}
        self.assertIn("certificate verify failed", self.connection_error(**foreign).str())
        self.produce("orders", RECORD, **tls)
        self.assertEqual([message.value() for message in self.read("orders", 2, **tls)], [large, b"v"])

    def test_allow_serves_clients_with_and_without_tls(self):
        self.start_with_tls(tls_kafka="allow")
        self.produce("orders", [{"value": b"encrypted"}], security_protocol="SSL", ssl_ca_location=self.authority.file)
        self.assertEqual(self.read_topic("orders"), "encrypted\n")

    def test_java_uses_sasl_over_tls(self):
        self.start_with_tls(needs_token=True)

        def command(mode, token, *arguments):
            login = f'org.apache.kafka.common.security.plain.PlainLoginModule required username="anyone" password="{token}";'
            return [*self.driver("java4"), mode, self.cluster.bootstrap, "orders", *arguments, "security.protocol=SASL_SSL",
                    "sasl.mechanism=PLAIN", f"sasl.jaas.config={login}", "ssl.truststore.type=PEM",
                    f"ssl.truststore.location={self.authority.file}"]

        self.assertEqual(self.run_program(*command("produce", "wrong"), given="refused\n", says="SaslAuthenticationException"), "")
        self.assertEqual(self.run_program(*command("produce", ROOT_TOKEN), given="v\n"), "ack 0 0 v\n")
        consumer = self.background("consumer", *command("consume", ROOT_TOKEN, "g"))
        self.assertEqual(self.wait_until(consumer.lines, "the record"), ["record 0 0 v"])


if __name__ == "__main__":
    main()
