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
        survivor.start()
        self.wait_until(lambda: all(reason in survivor.log.read_text() for reason in ('reason="leader unknown', "could not ask the leader")), "failed logins")
        for node in others:
            node.start()
        self.cli("produce", "orders", given="after\n")
        self.wait_until(functools.partial(have_received, "after"), "the record after the outage")

    def test_a_token_that_cannot_be_checked_gets_no_rights(self):
        self.start_secured(3)
        survivor, *others = self.cluster.nodes
        for node in others:
            node.kill()
        self.wait_until(lambda: self.dial(survivor).call("SaslHandshake", mechanism="SCRAM-SHA-256") == CLOSED, "the end of the lease")
        self.assertEqual(self.as_token("mqn_" + "0" * 64, survivor).call("InitProducerId"), CLOSED)


if __name__ == "__main__":
    main()
