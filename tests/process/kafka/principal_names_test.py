#!/usr/bin/env python3
"""MortarMQ and Apache Kafka make the same users of certificates. usage: principal_names_test.py BIN [TEST...]"""

import json
import re

import install_clients
from certificate_case import CertificateCase, Identity
from kafka_case import BIN, main
from principal_names import INVALID_RULES, LEGACY_STRING_TYPES, MAPPINGS, STRING_TYPES, SUBJECTS, UNSUPPORTED_PATTERNS, UNSUPPORTED_SUBJECTS


class NamesCase(CertificateCase):
    def cases(self, has_legacy_types: bool = True) -> list[tuple[str, Identity, str | None]]:
        types = STRING_TYPES + (LEGACY_STRING_TYPES if has_legacy_types else [])
        return [*(("DEFAULT", self.issue(subject), user) for subject, user in SUBJECTS.items()),
                *(("DEFAULT", self.issue(f"/CN={name}", string_mask=mask), f"CN={name}") for mask, name in types),
                *((rules, self.issue(subject), user) for rules, subject, user in MAPPINGS)]


class MortarMq(NamesCase):
    def setUp(self) -> None:
        super().setUp()
        [self.node] = self.prepare(needs_token=True, **self.settings).nodes

    def set_rules(self, rules: str) -> bool:
        """Returns whether they have changed."""
        before = json.loads(self.node.config.read_text())
        self.node.config.write_text(json.dumps(before | {"kafka_principal_mapping_rules": rules}))
        return bool(before.get("kafka_principal_mapping_rules") != rules)

    def serve_with(self, rules: str) -> None:
        if self.set_rules(rules):
            self.cluster.kill()
            self.cluster.start()

    def test_names_are_kafkas(self) -> None:
        for rules, identity, user in self.cases():
            with self.subTest(rules=rules, user=user):
                self.serve_with(rules)
                self.assertEqual(self.user_of(self.as_holder(identity)), user and f"User:{user}")

    def test_rules_that_cannot_give_kafkas_result_are_refused(self) -> None:
        for rules, cause in (INVALID_RULES | {f"RULE:{pattern}/$1/": "supported" for pattern in UNSUPPORTED_PATTERNS}).items():
            with self.subTest(rules):
                self.set_rules(rules)
                self.run_program(BIN / "mortarmqd", "--config", self.node.config, "--check-config", code=2, says=cause)

    def test_a_subject_that_might_get_another_name_gets_none(self) -> None:
        for rules, subject, cause in [*UNSUPPORTED_SUBJECTS, ("DEFAULT", f"/OU={'a' * 60}" * 5, "1 to 255 bytes"), ("DEFAULT", "/", "name ''"),
                                      ("RULE:.*/x/", f"/OU={'a' * 60}" * 17, "more than 1024 bytes")]:
            with self.subTest(cause):
                self.serve_with(rules)
                self.check_refused(self.issue(subject), re.escape(cause))


class ApacheKafka(NamesCase):
    def test_the_tables_are_right(self) -> None:
        class_path = self.installed(install_clients.jars, install_clients.JAVA_4_VERSION, "kafka-clients")
        plain = self.issue("/CN=a")
        cases = [*self.cases(install_clients.install.java_version() >= 25), *((rules, plain, None) for rules in INVALID_RULES),
                 *((f"RULE:x{pattern}/x/,DEFAULT", plain, "CN=a") for pattern in UNSUPPORTED_PATTERNS)]
        answers = self.run_program(*install_clients.java(class_path), install_clients.DRIVERS / "PrincipalOracle.java",
                                   given="".join(f"{rules.encode().hex()} {identity.certificate}\n" for rules, identity, _ in cases))
        for (rules, _, user), answer in zip(cases, answers.splitlines(), strict=True):
            with self.subTest(rules=rules, user=user):
                self.assertEqual(None if answer == "none" else bytes.fromhex(answer).decode(), user)


if __name__ == "__main__":
    main()
