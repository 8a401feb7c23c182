#!/usr/bin/env python3
"""mortarmq-migrate with Apache Kafka as its source. usage: migration_test.py BIN [TEST...]"""

import contextlib
import functools
import itertools
import json
import random
import signal
import time
from pathlib import Path

import install_clients
from confluent_case import kafka
from differential import servers
from example_case import PROMPT_COMPACTION, ExampleCase
from kafka_case import PATIENCE_S, main
from kafka_proxy import KafkaProxy
from local_broker import free_ports
from migration_case import MigrationCase

COMPACTED = {"cleanup.policy": "compact", **PROMPT_COMPACTION}
HOUR_MS = 3_600_000
FETCH, OFFSET_FETCH, FIND_COORDINATOR = 1, 9, 10


class KafkaSourceCase(MigrationCase, ExampleCase):
    """The tests of a class share one Kafka, and each leaves it without topics. `there` holds a client's settings for it."""

    node_count = 1
    server = None

    def setUp(self):
        super().setUp()
        if self.server is None:
            self.installed(install_clients.broker_class_path)
            type(self).server = self.enterClassContext(servers.kafka(more={"transaction.max.timeout.ms": HOUR_MS, "auto.create.topics.enable": "false"}))
        self.address = f"127.0.0.1:{self.server.port}"
        self.source, self.there = ["--from", self.address], {"bootstrap_servers": self.address}
        self.start(self.node_count, kafka_initial_rebalance_delay_ms=0)
        self.source_admin = self.admin(**self.there)
        self.addCleanup(lambda: self.delete(*(name for name in self.source_topics() if not name.startswith("__"))))

    def await_all(self, futures):
        return [future.result(PATIENCE_S) for future in futures.values()]

    def source_topics(self):
        return self.source_admin.list_topics(timeout=PATIENCE_S).topics

    def create(self, topic, settings=None, partition_count=1):
        self.await_all(self.source_admin.create_topics([kafka.admin.NewTopic(topic, partition_count, config=settings or {})]))
        self.wait_until(lambda: topic in self.source_topics(), "the new topic")

    def delete(self, *topics):
        self.await_all(self.source_admin.delete_topics(list(topics)))
        self.wait_until(lambda: not self.source_topics().keys() & topics, "the deletion")

    def trim(self, topic, offset):
        self.await_all(self.source_admin.delete_records([kafka.TopicPartition(topic, 0, offset)]))

    def write(self, topic, values, **fields):
        self.produce(topic, [{"value": value, "partition": 0, **fields} for value in values], enable_idempotence=True, **self.there)

    def transactional_producer(self, **settings):
        producer = kafka.Producer(self.config(self.there | {"transactional_id": self.id()} | settings))
        producer.init_transactions(PATIENCE_S)
        return producer

    def contents(self, topic, **where):
        """The start, the end and all committed records of partition 0."""
        with contextlib.closing(self.consumer(enable_auto_commit=False, enable_partition_eof=True, **where)) as consumer:
            consumer.assign([kafka.TopicPartition(topic, 0, kafka.OFFSET_BEGINNING)])
            records = []
            while not (message := consumer.poll(PATIENCE_S)).error():
                records.append((message.offset(), message.key(), message.value(), message.timestamp(), message.headers()))
            return consumer.get_watermark_offsets(kafka.TopicPartition(topic, 0), PATIENCE_S)[0], message.offset(), records

    def stored_at_source(self, topics):
        total = 0
        for path in self.server.data.glob(f"{topics}-*[0-9]/*.log"):
            with contextlib.suppress(FileNotFoundError):  # compaction has replaced it
                total += path.stat().st_size
        return total

    def promote(self, copier):
        copier.is_expected_to_run = False
        self.migrate("promote", "--yes")
        self.assertEqual(copier.finish(), 0)


class Topics(KafkaSourceCase):
    def settings_of(self, topic):
        (settings,) = self.await_all(self.admin().describe_configs([kafka.admin.ConfigResource("topic", topic)]))
        return {name: entry.value for name, entry in settings.items() if not entry.is_default}

    def configure(self, topic, settings):
        entries = [kafka.admin.ConfigEntry(*setting, incremental_operation=kafka.admin.AlterConfigOpType.SET) for setting in settings.items()]
        self.await_all(self.source_admin.incremental_alter_configs([kafka.admin.ConfigResource("topic", topic, incremental_configs=entries)]))

    def compact_away(self, topic, offset):
        def is_gone():
            self.write(topic, ["filler"], key="filler")
            return offset not in [record[0] for record in self.contents(topic, **self.there)[2]]

        self.wait_until(is_gone, "compaction at the source")

    def test_records_settings_and_offsets_stay_the_same(self):
        topics = {"odd.dlq": {"max.message.bytes": "9000000"}, "stamped": {"message.timestamp.type": "LogAppendTime"}, "table": COMPACTED,
                  "ledger": {}, "trimmed": {}, "emptied": {}, "unused": {}}
        for topic, settings in topics.items():
            self.create(topic, settings)
        odd = [{"key": key, "value": value, "headers": headers, "timestamp": 1 + len(key or "")} for key in (None, b"", b"\0" * 70_000)
               for value in (None, b"", b"\xff") for headers in (None, [("", None), ("é", b""), ("é", b"\0")])]
        self.produce("odd.dlq", [*odd, {"value": random.randbytes(8_000_000)}], message_max_bytes=9_000_000, **self.there)
        for topic in ("stamped", "stamped", "table", "trimmed", "emptied"):
            self.write(topic, "abcde", key="k")
        self.trim("trimmed", 2)
        self.trim("emptied", 5)
        self.compact_away("table", 0)
        producer = self.transactional_producer()
        for end in (producer.abort_transaction, producer.commit_transaction, producer.abort_transaction, producer.flush):
            producer.begin_transaction()
            producer.produce("ledger", end.__name__)
            producer.flush(PATIENCE_S)
            end(PATIENCE_S)
        self.consumer("billing", **self.there).commit(offsets=[kafka.TopicPartition("trimmed", 0, 4, "note", 77)], asynchronous=False)

        self.migrate("check", says="ledger: it has an open transaction")
        self.migrate("promote", "--yes", code=1, says="missing here")
        self.migrate("copy", "--once")
        self.migrate("promote", "--yes", code=1, says="open transaction")
        producer.commit_transaction(PATIENCE_S)
        self.wait_until(lambda: self.contents("ledger", **self.there)[1] == 8, "the marker")
        self.migrate("verify", code=1, says="offsets 6 to 7 are missing")
        self.migrate("copy", "--once", says="copied 1 record ")
        self.migrate("verify", says="no difference")
        self.migrate("promote", "--yes")
        for topic, settings in topics.items():
            self.assertLessEqual((settings | {"retention.ms": "604800000"}).items(), self.settings_of(topic).items())
            here, there = self.contents(topic), self.contents(topic, **self.there)
            self.assertTrue(here == there if topic != "table" else (here[1], here[2][0]) == (there[1], there[2][0]), topic)
        (offset,) = self.consumer("billing").committed([kafka.TopicPartition("trimmed", 0)], PATIENCE_S)
        self.assertEqual((offset.offset, offset.metadata, offset.leader_epoch), (4, "note", None))
        self.assertEqual({name for name in self.source_topics() if not name.startswith("__")}, topics.keys())

    def test_stored_bytes_stay_near_those_of_the_source(self):
        events = [{"value": json.dumps({"order": number, "note": "paid by card " * 8, "cents": random.randrange(10_000)})} for number in range(40_000)]
        for codec in ("gzip", "snappy", "lz4", "zstd", "none"):
            self.create(codec)
            self.produce(codec, events, compression_codec=codec, linger_ms=100, **self.there)
            self.migrate("copy", "--once", "--topic", codec)
            stored = json.loads(self.cluster.cli("--json", "topics", "describe", codec))["partition_list"][0]["size_bytes"]
            self.assertAlmostEqual(stored / self.stored_at_source(codec), 1, delta=0.25, msg=codec)
        self.migrate("verify", says="200000 records")

    def test_a_running_copy_follows_changes_and_groups(self):
        self.create("first")
        copier = self.start_copy()
        self.wait_until(lambda: "first" in self.cluster.cli("topics", "list"), "the mirror")
        self.create("second")
        self.await_all(self.source_admin.create_partitions([kafka.admin.NewPartitions("first", 2)]))
        self.configure("first", {"retention.ms": "-1"})
        self.write("first", "abc")
        self.write("first", "d", partition=1)
        self.wait_until(lambda: self.contents("first")[1] == 3, "the records")
        self.trim("first", 1)
        self.wait_until(lambda: self.contents("first")[0] == 1 and "second" in self.cluster.cli("topics", "list"), "the changes")
        self.assertEqual(self.settings_of("first")["retention.ms"], "-1")
        for protocol in ("classic", "consumer"):
            member = kafka.Consumer(self.config(self.there | {"group_id": protocol, "group_protocol": protocol, "auto_offset_reset": "earliest",
                                                              "enable_auto_commit": False}))
            with contextlib.closing(member):
                member.subscribe(["first"])
                self.receive(member, 1)
                member.commit(offsets=[kafka.TopicPartition("first", 0, 2)], asynchronous=False)
                self.wait_until(lambda group=protocol: self.committed_offsets(group, "first") == [2], "the group's offset")
                self.migrate("promote", "--yes", "--wait", "0", code=1, says=f"group {protocol}: it has members")
        self.promote(copier)
        self.assertEqual(sorted(self.read_in_group("classic", "first").split()), ["c", "d"])

    def test_deleted_offsets_go_here_too(self):
        def commit(admin, group, *partitions):
            offsets = [kafka.TopicPartition("t", partition, 1) for partition in partitions]
            self.await_all(admin.alter_consumer_group_offsets([kafka.ConsumerGroupTopicPartitions(group, offsets)]))

        self.create("t", partition_count=2)
        for partition in (0, 1):
            self.write("t", "ab", partition=partition)
        here, pages = self.admin(), [f"gone{number:02}" for number in range(70)]
        self.consumer(**self.there).committed([kafka.TopicPartition("t", 0)], PATIENCE_S)  # waits for the coordinator
        for group in (*pages, "partly", "replaced", "late", "kept"):
            commit(self.source_admin, group, 0, 1)
        self.migrate("copy", "--once")
        for group in ("replaced", "local"):
            commit(here, group, 0)
        self.await_all(self.source_admin.delete_consumer_groups([*pages, "partly", "replaced"]))
        commit(self.source_admin, "partly", 1)
        self.migrate("copy", "--once")
        self.assertEqual(self.committed_offsets(pages[-1], "t", 2), [0, 0])
        self.await_all(self.source_admin.delete_consumer_groups(["late"]))
        self.migrate("promote", "--yes", "--wait", "0")
        expected = {"partly": [0, 1], "replaced": [1, 0], "local": [1, 0], "late": [0, 0], "kept": [1, 1]}
        self.assertEqual({group: self.committed_offsets(group, "t", 2) for group in expected}, expected)

    def test_a_changed_source_stops_only_its_topic(self):
        causes = {"deleted": "deleted at the source", "shorter": "truncated or re-created", "longer": "differs from its copy",
                  "trimmed": "trimmed past the copy", "taken": "is not a mirror", "large": "15.75 MiB"}
        self.cluster.create_topic("taken")
        for topic in (*causes, "good"):
            self.create(topic, {"max.message.bytes": "20000000"})
            self.write(topic, "abc")
        self.migrate("check", code=1, says="max.message.bytes is 20000000")
        self.migrate("copy", "--once", "--exclude", "taken")
        self.delete("deleted", "shorter", "longer")
        self.create("shorter")
        self.create("longer")
        for topic in ("longer", "trimmed", "good"):
            self.write(topic, "defg")
        self.trim("trimmed", 5)
        self.produce("large", [{"value": bytes(17 << 20)}], message_max_bytes=20_000_000, **self.there)
        report = self.migrate("copy", "--once", code=1)
        for topic, cause in causes.items():
            self.assertRegex(report, f"topic {topic}: .*{cause}")
            self.assertEqual(self.read_topic(topic), "" if topic == "taken" else "a\nb\nc\n")
        self.migrate("promote", "--yes", code=1, says="nothing was promoted")
        self.migrate("copy", "--once", "--topic", "trimmed,large", "--accept-trimmed", "--compression", "zstd")
        self.migrate("verify", "--topic", "good,trimmed,large", says="13 records")

    def test_a_running_copy_notices_a_new_topic_of_the_same_name(self):
        self.create("t")
        self.write("t", "abc")
        copier = self.start_copy()
        self.wait_until(lambda: "copied 3 records" in copier.errors.read_text(), "the copy")
        copier.process.send_signal(signal.SIGSTOP)
        self.delete("t")
        self.create("t")
        self.write("t", "defg")
        copier.process.send_signal(signal.SIGCONT)
        self.assertEqual(copier.finish(), 1)
        self.migrate("promote", "--yes", code=1, says="re-created")

    def test_verify_finds_one_planted_difference(self):
        usual = {"key": b"", "value": b"", "headers": [("h", b"")], "timestamp": 5}
        changes = {"key": None, "value": None, "headers": [("h", None)], "timestamp": 6}
        for topic in changes:
            self.create(topic)
            self.produce(topic, [usual] * 3, **self.there)
        self.migrate("copy", "--once")
        self.delete(*changes)
        for field, changed in changes.items():
            self.create(field)
            self.produce(field, [usual, usual | {field: changed}, usual], **self.there)
            self.migrate("verify", "--topic", field, code=1, says=f"offset 1 has another {field.rstrip('s')}")
        self.migrate("promote", "--yes", code=1, says="has another")

    def test_compaction_is_no_difference_but_a_missed_tombstone_is(self):
        self.create("table", COMPACTED | {"min.compaction.lag.ms": str(HOUR_MS)})
        self.write("table", ["old", "new"], key="updated")
        self.write("table", ["old", None], key="deleted")
        self.migrate("copy", "--once")
        self.configure("table", {"min.compaction.lag.ms": "0", "delete.retention.ms": "1"})
        self.compact_away("table", 3)
        self.migrate("copy", "--once")
        self.migrate("verify", says="no difference")
        end = self.contents("table")[1]
        self.write("table", [None], key="updated")
        self.compact_away("table", end)
        self.migrate("copy", "--once", code=1, says="offset 1 was deleted on one side only")

    def test_a_new_leader_may_have_compacted_less(self):
        """Aborted transactions stand for what the old leader had removed, and a new topic for the other replica."""
        cases = {"obsolete": ([("z", "old"), ("z", None)], "no difference"), "deleted": ([("x", "1"), ("x", None)], "no difference"),
                 "undeleted": ([("z", "old"), ("k", None)], "offset 2 was deleted"), "missing": ([("z", "old"), ("x", "1")], "offset 4 was deleted")}
        producer = self.transactional_producer()
        for topic in cases:
            self.create(topic, {"cleanup.policy": "compact"})
            for offset, key in (2, "k"), (5, "z"):
                producer.begin_transaction()
                producer.produce(topic, "aborted", "aborted")
                producer.flush(PATIENCE_S)
                producer.abort_transaction(PATIENCE_S)
                self.wait_until(lambda topic=topic, offset=offset: self.contents(topic, **self.there)[1] == offset, "the marker")
                self.write(topic, ["kept"], key=key, timestamp=5)
        self.migrate("copy", "--once")
        self.delete(*cases)
        for topic, (returned, verdict) in cases.items():
            self.create(topic, {"cleanup.policy": "compact"})
            records = [("k", "old"), ("k", "old"), ("k", "kept"), *returned, ("z", "kept")]
            self.produce(topic, [{"key": key, "value": value, "timestamp": 5} for key, value in records], enable_idempotence=True, **self.there)
            self.migrate("verify", "--topic", topic, code=int(verdict != "no difference"), says=verdict)
        self.migrate("promote", "--yes", "--topic", "obsolete,deleted")

    def test_records_keep_their_age(self):
        limit_ms, now_ms = 160_000, int(time.time() * 1000)
        self.create("t", {"retention.ms": str(limit_ms)})
        self.write("t", ["old"], timestamp=now_ms - limit_ms)
        self.write("t", ["new"])
        self.migrate("copy", "--once")
        self.migrate("promote", "--yes")
        self.patience_s = PATIENCE_S
        self.wait_until(lambda: self.read_topic("t") == "new\n", "retention")

    def test_a_copy_outlasts_passing_failures_of_the_source(self):
        partition = b"\0\1t\0\0\0\1\0\0\0\0"
        failures = {
            "UNKNOWN_SERVER_ERROR": (FETCH, lambda frame: frame.replace(partition + b"\0\0", partition + b"\xff\xff")),
            "NOT_COORDINATOR": (OFFSET_FETCH, lambda frame: frame[:-3] + b"\0\x10\0"),
            "a lost connection": (OFFSET_FETCH, lambda _: None),
            "a response after the timeout": (FIND_COORDINATOR, lambda frame: time.sleep(4) or frame)}
        self.create("t")
        proxy = self.enterContext(contextlib.closing(KafkaProxy(self.address)))
        self.source = ["--from", proxy.address, "--connect-timeout", "3s"]
        for offset, (name, (api, edit)) in enumerate(failures.items(), 1):
            with self.subTest(name):
                self.write("t", "a")
                self.consumer("g", **self.there).commit(offsets=[kafka.TopicPartition("t", 0, offset)], asynchronous=False)
                edits = [edit] * 2
                proxy.edit = lambda key, frame, api=api, edits=edits: edits.pop()(frame) if key == api and edits else frame
                self.migrate("copy", "--once", says="copied 1 record ")
                self.assertEqual((edits, self.committed_offsets("g", "t")), ([], [offset]))
        self.assertNotIn("mortarmq-migrate", [group.group_id for group in self.source_admin.list_consumer_groups().result(PATIENCE_S).valid])

    def test_promote_notices_what_goes_on_at_the_source(self):
        self.create("t")
        self.write("t", "abc")
        self.migrate("copy", "--once")
        consumer, numbers = self.consumer("assigned", **self.there), itertools.count()

        def commit():
            consumer.commit(offsets=[kafka.TopicPartition("t", 0, 1, str(next(numbers)))], asynchronous=False)

        commit()
        promotion = self.background("promote", *self.migration("promote", "--yes"))
        self.wait_until(lambda: commit() or "assigned: its consumers still commit" in promotion.errors.read_text(), "the wait")
        promotion.process.send_signal(signal.SIGSTOP)
        self.await_all(self.source_admin.create_partitions([kafka.admin.NewPartitions("t", 2)]))
        self.create("late")
        promotion.process.send_signal(signal.SIGCONT)
        self.assertEqual((promotion.finish(), promotion.lines()), (1, ["topic late: it was created at the source during the promotion",
                                                                      "topic t: it has 2 partitions at the source, and 1 here"]))

    def test_scram_with_only_the_documented_rights(self):
        admin = kafka.admin
        self.create("t")
        self.write("t", "abc")
        self.consumer("g", **self.there).commit(offsets=[kafka.TopicPartition("t", 0, 2)], asynchronous=False)
        credential = admin.ScramCredentialInfo(admin.ScramMechanism.SCRAM_SHA_512, 4096)
        self.await_all(self.source_admin.alter_user_scram_credentials([admin.UserScramCredentialUpsertion("mover", credential, b"secret")]))
        self.await_all(self.source_admin.create_acls([
            admin.AclBinding(kind, "*", "LITERAL", "User:mover", "*", operation, "ALLOW")
            for kind, operation in (("TOPIC", "READ"), ("TOPIC", "DESCRIBE_CONFIGS"), ("GROUP", "DESCRIBE"))]))
        self.wait_until(lambda: "3 ACLs" in self.migrate("check"), "the ACLs")
        properties = self.root / "client.properties"
        properties.write_text("security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.jaas.config="
                              'org.apache.kafka.common.security.scram.ScramLoginModule required username="mover" password="secret";')
        self.source = ["--from", f"127.0.0.1:{self.server.sasl_port}", "--from-config", properties]
        # Debian 12's librdkafka repeats a part of the nonce, which Kafka 4 refuses.
        (newer,) = Path(kafka.__file__).parents[1].glob("confluent_kafka.libs/librdkafka*")
        for command in ("check", "copy --once", "verify", "promote --yes"):
            self.run_program("env", f"LD_PRELOAD={newer}", *self.migration(*command.split()))
        self.assertEqual(self.read_in_group("g", "t"), "c\n")


class ThreeBrokers(MigrationCase, ExampleCase):
    def test_the_only_bootstrap_server_is_killed(self):
        self.installed(install_clients.broker_class_path)
        [controller] = free_ports(1)
        shared = {"default.replication.factor": 3, "num.partitions": 3, "offsets.topic.replication.factor": 3, "offsets.topic.num.partitions": 3}
        brokers = [self.enterContext(servers.kafka(more=shared, node_id=node_id, controller_port=controller)) for node_id in (1, 2, 3)]
        there = {"bootstrap_servers": f"127.0.0.1:{brokers[0].port}"}
        self.start()
        readers = [self.consumer(group) for group in "abc"]

        def commit(consumer, offsets):
            with contextlib.suppress(kafka.KafkaException):
                return not any(each.error for each in consumer.commit(offsets=offsets, asynchronous=False))
            return False

        def advance(offset):
            self.produce("t", [{"value": "v", "partition": partition} for partition in range(3)], enable_idempotence=True, **there)
            offsets = [kafka.TopicPartition("t", partition, offset) for partition in range(3)]
            for group in "abc":  # one for each coordinator
                self.wait_until(functools.partial(commit, self.consumer(group, **there), offsets), "a coordinator")
            self.wait_until(lambda: "t" in self.cluster.cli("topics", "list").split(), "the mirror")
            self.wait_until(lambda: all(each.offset == offset for reader in readers for each in reader.committed(offsets, PATIENCE_S)), "the offsets")

        self.source = ["--from", f"127.0.0.1:{brokers[2].port}"]
        copier = self.start_copy()
        advance(1)
        brokers[2].process.kill()
        self.source = ["--from", there["bootstrap_servers"]]
        checker = self.background("check", *self.migration("check"))
        checker.is_expected_to_run = False
        self.migrate("verify", says="3 records in 1 topic: no difference")
        self.assertEqual(checker.finish(), 0)
        self.assertIn("3 groups, 0 with members", checker.lines())
        advance(2)
        copier.is_expected_to_run = False
        self.migrate("promote", "--yes")
        self.assertEqual((copier.finish(), self.read_topic("t")), (0, "v\n" * 6))


class Applications(KafkaSourceCase):
    def move(self, example, state, before_stop):
        """The input has gaps, so a copy with other offsets would make the job lose or repeat words."""
        self.create("words")
        self.create("counts")
        self.write("words", ["trimmed"] * 5)
        self.trim("words", 5)
        self.write("words", ["pear"] * 20)
        copier = self.start_copy("--accept-trimmed")
        job = self.run_example(example, "WordCount", self.address, state)
        counts = self.follow("counts", **self.there)
        self.wait_until(lambda: len(counts()) == 20, "the counts at the source")
        before_stop()
        job.process.terminate()
        job.finish()
        self.write("words", ["pear"] * 20)
        self.wait_until(lambda: "lag 0" in self.migrate("copy", "--once", "--accept-trimmed"), "a second copier")
        self.promote(copier)
        self.produce("words", [{"value": "pear"}] * 20)
        self.run_example(example, "WordCount", self.cluster.bootstrap, state)
        counts = self.follow("counts")
        self.wait_until(lambda: len(counts()) >= 60 and self.committed_offsets("word-count", "words") == [65], "the counts here")
        self.assertEqual([message.value().decode() for message in counts()], [f"pear {count + 1}" for count in range(60)])

    def test_streams(self):
        self.move("streams", "state", lambda: None)

    def test_flink(self):
        def await_idle_checkpoints():
            seen = set()
            self.wait_until(lambda: seen.update(self.root.glob("checkpoints/*/chk-*/_metadata")) or len(seen) > 2, "two checkpoints")

        self.move("flink", "checkpoints", await_idle_checkpoints)


if __name__ == "__main__":
    main()
