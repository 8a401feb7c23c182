#!/usr/bin/env python3
"""What mortarmq-migrate says and refuses if a move from Apache Kafka would lose something. usage: migration_risks_test.py BIN [TEST...]"""

import contextlib
import json
import random
import time
from pathlib import Path

from confluent_case import kafka
from differential import servers
from kafka_case import PATIENCE_S, main
from kafka_proxy import KafkaProxy
from migration_test import COMPACTED, HOUR_MS, KafkaSourceCase

SASL_AUTHENTICATE = 36
PROMOTE = ("promote", "--yes", "--wait", "0")


class RiskCase(KafkaSourceCase):
    def commit(self, group: str, offset: int, topic: str = "t", **where: str) -> None:
        with contextlib.closing(self.consumer(group, **where)) as consumer:
            consumer.commit(offsets=[kafka.TopicPartition(topic, 0, offset)], asynchronous=False)

    def topics_here(self) -> dict[str, str]:
        """Their states by their names."""
        rows = [line.split("\t") for line in self.cluster.cli("topics", "list", "--wide").splitlines()]
        return {row[0]: f"mirror-{row[8]}" if row[8:] and row[8] != "-" else row[2] for row in rows if not row[0].startswith("$")}


class Moves(RiskCase):
    def test_a_size_limit_that_would_remove_unread_records(self) -> None:
        self.create("t", {"retention.bytes": "1048576"})
        self.write("t", [random.randbytes(1000) for _ in range(5000)])
        for group, offset in (("behind", 100), ("close", 4500)):
            self.commit(group, offset, **self.there)
        risk = "risk: group behind has not read records of topic t that retention (retention.bytes=1048576"
        self.assertNotIn("group close", self.migrate("check", says=risk))
        self.migrate("copy", "--once")
        for forced in ((), ("--force",)):
            self.assertNotIn("group close", self.migrate(*PROMOTE, *forced, code=1, says="about offsets 100 to 3"))
        self.migrate(*PROMOTE, "--accept", "unseen", code=1, says="--accept retention")
        self.assertEqual(self.topics_here(), {"t": "mirror-idle"})
        self.migrate(*PROMOTE, "--accept", "retention", says="accepted: group behind")
        self.wait_until(lambda: self.read_topic("t", "-c", "1", "-f", "%o") != "0", "retention")
        self.assertEqual(len(self.read_in_group("close", "t", "-f", "%o\n").split()), 500)
        self.migrate("verify", says="no difference")

    def test_records_beyond_the_age_limit_count_but_markers_do_not(self) -> None:
        self.create("t", {"retention.ms": str(HOUR_MS)})
        producer = self.transactional_producer()
        producer.begin_transaction()
        producer.produce("t", "old", timestamp=int(time.time() * 1000) - 2 * HOUR_MS)
        producer.commit_transaction(PATIENCE_S)
        self.wait_until(lambda: self.contents("t", **self.there)[1] == 2, "the marker")
        self.write("t", ["new"])
        self.commit("behind", 0, **self.there)
        self.commit("at-marker", 1, **self.there)
        self.migrate("copy", "--once")
        for command, code in ((("check",), 0), (PROMOTE, 1)):
            self.assertNotIn("at-marker", self.migrate(*command, code=code, says="group behind has not read records of topic t"))
        self.commit("behind", 2, **self.there)
        self.migrate(*PROMOTE, says="warning: topic t: retention (retention.ms=3600000) will remove")

    def test_each_offset_is_decided_by_who_wrote_it(self) -> None:
        self.create("t")
        self.write("t", ["v"] * 1000)
        # Here, and then at the source. All begin at 400.
        moves = {"first": (900, 400), "replay": (100, 400), "short-trial": (450, 500), "still": (400, 300), "kept": (700, 500)}
        for group in (*moves, "trial"):
            self.commit(group, 400, **self.there)
        self.migrate("copy", "--once")
        self.read_in_group("trial", "t")
        self.commit("trial", 500, **self.there)
        for group, (here, there) in moves.items():
            self.commit(group, here)
            self.commit(group, there, **self.there)
        self.migrate("copy", "--once", says="group trial: it has moved on both sides")
        for command, code in ((("check",), 0), (PROMOTE, 1)):
            risks = [line.split()[2] for line in self.migrate(*command, code=code).splitlines() if line.startswith("risk: ")]
            self.assertEqual(risks, ["kept", "trial"])
        self.migrate(*PROMOTE, "--keep-offsets", "kept", code=1, says="partition 0 of t is at 1000 here, and at 500 at the source")
        self.migrate(*PROMOTE, "--keep-offsets", "kept", "--offsets-from-source", "trial", says="group short-trial has moved on both sides")
        expected = {"first": 900, "replay": 100, "short-trial": 500, "still": 300, "kept": 700, "trial": 500}
        self.assertEqual({group: self.committed_offsets(group, "t")[0] for group in expected}, expected)

    def test_groups_that_do_not_fit_can_be_left_out(self) -> None:
        self.start(name="small", memory_max_bytes=512 << 20)
        self.create("t", partition_count=100)
        offsets = [kafka.TopicPartition("t", partition, 0, "m" * 4000) for partition in range(100)]
        for number in range(160):
            with contextlib.closing(self.consumer(f"large{number % 4}{number // 4:02}", **self.there)) as consumer:
                consumer.commit(offsets=offsets, asynchronous=False)
        self.migrate("check", code=1, says="leave groups out with --exclude-group")
        self.migrate("check", "--exclude-group", "large[123]*", says="this run leaves out 120 groups")
        self.migrate("copy", "--once", "--exclude-group", "large[123]*", says="; 40 groups")
        self.migrate("check", "--exclude-group", "large[123]*")
        self.migrate(*PROMOTE, code=4, says="the memory for Kafka groups is full")
        self.migrate(*PROMOTE, "--exclude-group", "large[123]*")

    def test_a_source_that_has_grown_since_the_promotion(self) -> None:
        self.create("t")
        self.write("t", "abc")
        self.commit("g", 1, **self.there)
        self.migrate("copy", "--once")
        self.migrate(*PROMOTE)
        self.produce("t", [{"value": "here"}] * 5)
        self.migrate("verify", says="3 records in 1 topic: no difference")
        self.migrate(*PROMOTE, says="no mirror is left")
        self.commit("g", 2, **self.there)
        self.migrate(*PROMOTE, code=1, says="group g has moved at the source since the promotion")
        self.write("t", "de")
        for command in (("check",), ("copy", "--once"), ("copy",), ("verify",), PROMOTE):
            self.migrate(*command, code=1, says="grown by 2 offsets since the promotion, and those records are missing here, such as offsets 3 to 4")
        self.migrate("undo", "--yes", code=1, says="topic t holds 5 offsets that it got after its promotion")
        self.migrate("undo", "--yes", "--accept", "records", says="deleted 1 topic and 1 group")
        self.migrate("copy", "--once")
        self.migrate(*PROMOTE)
        self.assertEqual(self.read_in_group("g", "t"), "c\nd\ne\n")

    def test_two_rehearsals_while_the_source_is_in_use(self) -> None:
        self.cluster.create_topic("own")
        self.create("t")
        self.write("t", "ab")
        member = self.consumer("g", enable_auto_commit=False, **self.there)
        member.subscribe(["t"])
        copier = self.start_copy()
        for unread in ("bc", "cd"):
            member.commit(message=self.receive(member, 1)[0], asynchronous=False)
            self.write("t", unread[1])
            self.migrate("copy", "--once")
            copier.is_expected_to_run = False
            self.migrate("promote", "--yes", "--rehearsal", says="promoted t for a rehearsal")
            self.assertEqual(copier.finish(), 1)
            self.produce("t", [{"value": "trial"}])
            trial = self.consumer("g")
            trial.subscribe(["t"])
            self.assertEqual([message.value().decode() for message in self.receive(trial, 3)], [*unread, "trial"])
            self.migrate("verify", says="no difference")
            for command in (("check",), ("copy", "--once"), PROMOTE):
                self.migrate(*command, code=1, says="promoted for a rehearsal: run undo")
            self.migrate("undo", code=2, says="--yes")
            self.migrate("undo", "--yes", code=1, says="group g has members here")
            trial.close()
            self.migrate("undo", "--yes", says="deleted 1 topic and 1 group")
            self.assertEqual(self.topics_here(), {"own": "active"})
            copier = self.start_copy()
        member.close()
        self.wait_until(lambda: "t" in self.topics_here(), "the mirror")
        self.promote(copier)
        self.assertEqual(self.read_in_group("g", "t"), "c\nd\n")

    def test_compaction_after_the_promotion_is_no_difference(self) -> None:
        self.create("table", COMPACTED | {"min.compaction.lag.ms": str(HOUR_MS)})
        for key in "abc":
            self.write("table", ["old"], key=key)
        self.migrate("copy", "--once")
        self.migrate(*PROMOTE)
        self.cluster.cli("topics", "alter", "table", "--set", "min.compaction.lag.ms=0")
        self.wait_under_load(lambda: self.produce("table", [{"key": "a", "value": "new"}]),
                             lambda: self.read_topic("table", "-c", "1", "-f", "%o") != "0", "compaction")
        self.migrate("verify", says="2 records in 1 topic: no difference")

    def test_state_and_lag(self) -> None:
        def metrics() -> list[str]:
            return [line for line in self.cluster.leader().request("/metrics")[2].splitlines() if line.startswith("mortarmq_mirror")]

        self.create("t")
        self.write("t", "abc")
        copier = self.start_copy()
        self.wait_until(lambda: metrics() == ['mortarmq_mirror_state{topic="t"} 0', 'mortarmq_mirror_lag{topic="t"} 0'], "the copy")
        self.assertEqual(self.topics_here(), {"t": "mirror-copying"})
        copier.kill()
        self.write("t", "defg")
        self.trim("t", 5)
        self.migrate("copy", "--once", code=1)
        self.assertEqual(metrics(), ['mortarmq_mirror_state{topic="t"} 2', 'mortarmq_mirror_lag{topic="t"} 4'])
        self.assertEqual(self.topics_here(), {"t": "mirror-stopped"})
        (stats,) = json.loads(self.cluster.leader().request("/stats?topic=t")[2])["topics"]
        self.assertEqual(json.loads(self.cluster.cli("--json", "topics", "describe", "t"))["mirror"], stats["mirror"])
        self.cluster.cli("topics", "describe", "t", says="read-only mirror: stopped, lag 4: partition 0 was trimmed past the copy")
        self.migrate("copy", "--once", "--accept-trimmed")
        self.assertEqual(metrics(), ['mortarmq_mirror_state{topic="t"} 1', 'mortarmq_mirror_lag{topic="t"} 0'])
        self.migrate(*PROMOTE)
        self.assertEqual((metrics(), self.topics_here()), ([], {"t": "active"}))


class Logins(RiskCase):
    def setUp(self) -> None:
        super().setUp()
        self.create("t")
        self.write("t", "abc")
        self.commit("billing", 1, **self.there)
        everything = kafka.admin.AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")
        self.addCleanup(lambda: self.await_all(self.source_admin.delete_acls([everything])))

    def allow(self, user: str, *rights: tuple[str, str, str], host: str = "*", permission: str = "ALLOW") -> None:
        """Each right is a resource type, a name that may end with a star, and an operation."""
        acls = [kafka.admin.AclBinding(kind, name.rstrip("*") or "*", "PREFIXED" if name[1:].endswith("*") else "LITERAL", f"User:{user}", host,
                                       operation, permission) for kind, name, operation in rights]
        self.await_all(self.source_admin.create_acls(acls))
        self.wait_until(lambda: set(acls) <= self.acls_of(self.source_admin), "the ACLs")

    def acls_of(self, admin: kafka.admin.AdminClient) -> set[kafka.admin.AclBinding]:
        return set(admin.describe_acls(kafka.admin.AclBindingFilter("ANY", None, "ANY", None, None, "ANY", "ANY")).result(PATIENCE_S))

    def set_password(self, admin: kafka.admin.AdminClient, user: str, password: str) -> None:
        credential = kafka.admin.ScramCredentialInfo(kafka.admin.ScramMechanism.SCRAM_SHA_512, 4096)
        self.await_all(admin.alter_user_scram_credentials([kafka.admin.UserScramCredentialUpsertion(user, credential, password.encode())]))

    def log_in(self, address: str, mechanism: str, user: str, password: str) -> None:
        """As Java would have it, in ISO 8859-1."""
        properties = self.root / "client.properties"
        properties.write_text(f"ssl.endpoint.identification.algorithm\nsecurity.protocol=SASL_PLAINTEXT\nsasl.mechanism={mechanism}\nsasl.jaas.config="
                              f'org.apache.kafka.common.security.scram.ScramLoginModule required username="{user}" password="{password}";', "latin-1")
        self.source = ["--from", address, "--from-config", properties]

    def migrate_with_scram(self, *arguments: str, code: int = 0, says: str = "") -> str:
        """Debian 12's librdkafka repeats a part of the nonce, which Kafka 4 refuses."""
        (newer,) = Path(kafka.__file__).parents[1].glob("confluent_kafka.libs/librdkafka*")
        output: str = self.run_program("env", f"LD_PRELOAD={newer}", *self.migration(*arguments), code=code, says=says)
        return output

    def test_what_the_source_hides(self) -> None:
        self.set_password(self.source_admin, "anna", "pässword")
        self.allow("anna", ("TOPIC", "t", "READ"), ("TOPIC", "t", "DESCRIBE_CONFIGS"))
        self.log_in(f"127.0.0.1:{self.server.sasl_port}", "SCRAM-SHA-512", "anna", "pässword")
        report = self.migrate_with_scram("check")
        for words in ("warning: the source's ACLs and users could not be seen", "risk: the source may hide topics", "risk: the source may hide groups"):
            self.assertIn(words, report)
        self.migrate_with_scram("acls", code=1, says="needs Describe on the cluster")
        self.migrate_with_scram("copy", "--once")
        self.assertNotIn("hide topics", self.migrate_with_scram(*PROMOTE, "--topic", "t", code=1, says="may hide groups"))
        self.allow("anna", ("GROUP", "*", "DESCRIBE"))
        self.migrate_with_scram(*PROMOTE, "--topic", "t", says="ACLs and users could not be seen")
        self.assertEqual(self.read_in_group("billing", "t"), "b\nc\n")

    def test_a_denial_that_hides_a_topic_or_a_group(self) -> None:
        for topic in ("cards", "vault.keys"):
            self.create(topic)
        self.set_password(self.source_admin, "anna", "secret")
        self.allow("anna", ("TOPIC", "*", "READ"), ("TOPIC", "*", "DESCRIBE_CONFIGS"), ("GROUP", "*", "DESCRIBE"), ("BROKER", "kafka-cluster", "DESCRIBE"))
        self.allow("anna", ("TOPIC", "cards", "DESCRIBE"), ("GROUP", "billing", "DESCRIBE"), permission="DENY")
        self.allow("*", ("TOPIC", "vault.*", "ALL"), permission="DENY")
        self.allow("shop", ("TOPIC", "t", "ALL"), ("TOPIC", "absent", "ALL"), ("TOPIC", "*", "DESCRIBE"), permission="DENY")
        self.log_in(f"127.0.0.1:{self.server.sasl_port}", "SCRAM-SHA-512", "anna", "secret")
        for command in (("check",), ("copy", "--once"), PROMOTE):
            self.migrate_with_scram(*command, code=4, says="cannot read the offsets of group billing")
        self.source += ["--exclude-group", "billing"]
        self.migrate_with_scram("copy", "--once")
        cards, vault = "DENY User:anna from * DESCRIBE Topic:LITERAL:cards", "DENY User:* from * ALL Topic:PREFIXED:vault."
        for command, code, expected in ((("check",), 0, [vault, cards]), (("check", "--topic", "t"), 0, []), (PROMOTE, 1, [vault, cards]),
                                        ((*PROMOTE, "--exclude", "cards"), 1, [vault]), ((*PROMOTE, "--exclude", "cards", "--exclude", "v*"), 0, [])):
            report = self.migrate_with_scram(*command, code=code)
            self.assertEqual([line.split('"')[1] for line in report.splitlines() if line.startswith("risk: ")], expected, command)
        self.assertEqual(self.topics_here(), {"t": "active"})

    def test_acls_are_copied_and_users_are_listed(self) -> None:
        self.start(name="guarded", needs_token=True, kafka_initial_rebalance_delay_ms=0)
        login = {"security_protocol": "SASL_PLAINTEXT", "sasl_mechanism": "PLAIN", "sasl_username": "token", "sasl_password": self.cluster.token}
        here = self.admin(**login)
        self.allow("shop", ("TOPIC", "t", "READ"), ("GROUP", "bill*", "READ"), ("TRANSACTIONAL_ID", "shop-*", "WRITE"), ("BROKER", "kafka-cluster", "DESCRIBE"))
        self.allow("*", ("TOPIC", "cards", "ALL"), host="10.0.0.7", permission="DENY")
        copied = self.acls_of(self.source_admin)
        self.allow("ANONYMOUS", ("TOPIC", "t", "READ"))
        self.allow("shop", ("TOPIC", "t", "READ"), host="::1", permission="DENY")
        self.set_password(self.source_admin, "operator", "secret")
        self.migrate("copy", "--once")
        self.migrate(*PROMOTE, code=1, says="the source has 7 ACLs, and this cluster lacks 5 of them")
        self.migrate("acls", code=1, says='risk: the ACL "DENY User:shop from ::1 READ Topic:LITERAL:t" cannot be copied')
        self.assertEqual(self.acls_of(here), set())
        self.assertIn("user shop has no password here", self.migrate("acls", "--accept", "acls", says="copied 5 ACLs; 0 already here, 2 left out"))
        self.assertEqual(self.acls_of(here), copied)
        self.set_password(here, "shop", "secret")
        report = self.migrate_with_scram("acls", "--accept", "acls", says="copied 0 ACLs; 5 already here")
        self.assertEqual(("user shop" in report, "user operator has no password here" in report), (False, True))
        self.migrate("acls", token=self.cluster.cli("tokens", "create", "mover", "--administer", "t").strip(), code=4, says="must administer all")
        self.migrate(*PROMOTE)
        consumer = self.consumer("billing", **login | {"sasl_mechanism": "SCRAM-SHA-512", "sasl_username": "shop", "sasl_password": "secret"})
        consumer.subscribe(["t"])
        self.assertEqual([message.value() for message in self.receive(consumer, 2)], [b"b", b"c"])

    def test_a_login_that_is_cut_is_repeated(self) -> None:
        proxy = self.enterContext(contextlib.closing(KafkaProxy(f"127.0.0.1:{self.server.sasl_port}")))
        cuts = [None] * 12
        proxy.edit = lambda api, frame: cuts.pop() if api == SASL_AUTHENTICATE and cuts else frame
        self.log_in(proxy.address, "PLAIN", servers.USER, servers.PASSWORD)
        self.migrate("copy", "--once", says="copied 3 records")
        self.assertEqual(cuts, [])
        self.log_in(proxy.address, "PLAIN", servers.USER, "wrong")
        self.migrate("copy", "--once", code=4, says="cannot log in at the source")


if __name__ == "__main__":
    main()
