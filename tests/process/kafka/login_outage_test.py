#!/usr/bin/env python3
"""Clients that log in while the cluster has no leader go on when it has one. usage: login_outage_test.py BIN [TEST...]"""

import functools

from kafka_case import main
from rights_case import RightsCase, allow

# isort: split
from connection import CLOSED
from security_scenarios import GROUP


class LoginOutage(RightsCase):
    patience_s = 180

    def test_kafkajs_consumers_resume(self):
        self.start_secured(3)
        self.add_user("reader", allow("reader", "Read"), allow("reader", "Read", kind=GROUP))
        survivor, *others = reversed(self.cluster.nodes)
        survivor.kill()
        token = self.token("app", "--consume", "orders")  # which that node does not learn of
        consumers = [self.background(user, "env", f"SASL_MECHANISM={mechanism}", f"SASL_USER={user}", f"SASL_PASSWORD={password}",
                                     *self.driver("kafkajs"), "consume", self.cluster.bootstrap, "orders", user)
                     for mechanism, user, password in (("scram-sha-256", "reader", "pencil"), ("plain", "app", token))]

        def have_received(value):
            return all(any(line.endswith(f" {value}") for line in consumer.lines()) for consumer in consumers)

        self.wait_until(functools.partial(have_received, "e"), "the first records")
        for node in others:
            node.kill()
        self.await_errors(consumers, "ECONNREFUSED")
        survivor.start()
        self.await_errors(consumers, "Closed connection", "ECONNRESET", "EPIPE")
        for node in others:
            node.start()
        self.cli("produce", "orders", given="after\n")
        self.wait_until(functools.partial(have_received, "after"), "the record after the outage")

    def await_errors(self, consumers, *texts):
        """Until each consumer has logged one of these texts again."""
        def counts():
            return [sum(consumer.errors.read_text().count(text) for text in texts) for consumer in consumers]

        earlier = counts()
        self.wait_until(lambda: all(now > before for now, before in zip(counts(), earlier, strict=True)), " or ".join(texts))

    def test_a_login_that_cannot_be_checked_gets_no_rights_and_no_error(self):
        self.start_secured(3)
        leader = self.cluster.leader()
        survivor, other = (node for node in self.cluster.nodes if node is not leader)
        scram, plain = self.dial(survivor), self.dial(survivor)
        for client in scram, plain:
            self.assertEqual(client.call("ApiVersions")["error"], "NONE")
        other.kill()
        leader.kill()
        scram.send("SaslHandshake", mechanism="SCRAM-SHA-256")
        plain.call("SaslHandshake", mechanism="PLAIN")
        self.assertEqual(plain.call("SaslAuthenticate", data=b"\0user\0mqn_unknown")["error"], "NONE")
        self.assertEqual((scram.receive(), plain.call("InitProducerId")), (CLOSED, CLOSED))


if __name__ == "__main__":
    main()
