#!/usr/bin/env python3
"""Topic settings, topic changes on followers, and what tools ask of a cluster. usage: topics_test.py BIN [TEST...]"""

import contextlib
import copy
import http.server
import json
import select
import signal
import sys
import threading
import time
from pathlib import Path

from confluent_case import ConfluentCase, kafka
from kafka_case import BIN, PATIENCE_S, main
from slow_cluster import SlowCluster
from topic_churn import churn

sys.path.insert(0, str(Path(__file__).resolve().parent / "differential"))
from batches import batch
from connection import Connection

ERROR = kafka.KafkaError
MIB = 1 << 20
FORMAT_3 = Path(__file__).resolve().parents[2] / "golden/data/format-3/kafka.tar.xz"
SETTINGS = {
    "retention.ms": "-1", "retention.bytes": "1073741824", "cleanup.policy": "delete", "min.insync.replicas": "2", "segment.ms": "600000",
    "segment.bytes": "10485760", "compression.type": "zstd", "compression.zstd.level": "3", "delete.retention.ms": "1000",
    "unclean.leader.election.enable": "false", "max.message.bytes": str(20 * MIB), "message.timestamp.type": "LogAppendTime",
    "message.timestamp.before.max.ms": "60000", "message.timestamp.after.max.ms": "3600000", "remote.storage.enable": "false",
    "local.retention.ms": "-2"}


def result_of(futures):
    [future] = futures.values()
    return future.result(PATIENCE_S)


def partition_of(response):
    return response["topics"][0]["partitions"][0]


class Case(ConfluentCase):
    def create(self, name, settings, partition_count=1):
        result_of(self.admin().create_topics([kafka.admin.NewTopic(name, partition_count, config=settings)]))

    def alter(self, name, settings, operation="SET"):
        entries = [kafka.admin.ConfigEntry(key, value, incremental_operation=kafka.admin.AlterConfigOpType[operation])
                   for key, value in settings.items()]
        result_of(self.admin().incremental_alter_configs([kafka.admin.ConfigResource("topic", name, incremental_configs=entries)]))

    def own_settings(self, name):
        described = result_of(self.admin().describe_configs([kafka.admin.ConfigResource("topic", name)]))
        return {key: entry.value for key, entry in described.items() if not entry.is_default}

    def native(self, name):
        return json.loads(self.cluster.cli("topics", "describe", name, "--json"))

    def connect(self, node, token=None):
        connection = self.enterContext(contextlib.closing(Connection(int(node.kafka.split(":")[1]), set())))
        connection.socket.settimeout(PATIENCE_S)
        if token:
            connection.call("SaslHandshake", mechanism="PLAIN")
            self.assertEqual(connection.call("SaslAuthenticate", data=f"\0anyone\0{token}".encode())["error"], "NONE")
        return connection

    def send(self, connection, records, **fields):
        return partition_of(connection.call("Produce", 8, topics=[{"name": "t", "partitions": [{"records": records}]}], **fields))

    def followers(self):
        leader = self.cluster.leader()
        return [node for node in self.cluster.nodes if node is not leader]


class Settings(Case):
    def test_they_are_read_back_after_a_kill_and_a_restore(self):
        original = self.start()
        self.create("t", SETTINGS, 6)
        self.assertEqual(self.own_settings("t"), SETTINGS)
        self.alter("t", {"segment.ms": "5000"})
        expected = SETTINGS | {"segment.ms": "5000"}
        original.kill()
        original.start()
        self.assertEqual(self.own_settings("t"), expected)
        original.cli("backup", self.root / "archive")
        restored = self.prepare(name="restored")
        restored.cli("restore", self.root / "archive", "--config", restored.nodes[0].config)
        restored.start()
        self.assertEqual(self.own_settings("t"), expected)
        self.assertEqual((self.native("t")["settings"], self.native("t")["partitions"]), (expected, 6))
        self.assertEqual(json.loads(restored.nodes[0].request("/stats?topic=t")[2])["topics"][0]["settings"], expected)
        restored.cli("topics", "describe", "t", says="setting segment.ms=5000\n")

    def test_retention_applies_only_while_the_cleanup_policy_has_delete(self):
        self.start(3)
        self.create("t", {"cleanup.policy": "compact", "retention.ms": "5000"})
        self.assertIsNone(self.native("t")["retention"]["max_age_ms"])
        for operation, policy, max_age_ms in ("APPEND", "compact,delete", 5000), ("SUBTRACT", "compact", None), ("SET", "delete", 5000):
            self.alter("t", {"cleanup.policy": "delete"}, operation)
            self.assertEqual(self.own_settings("t"), {"cleanup.policy": policy, "retention.ms": "5000"})
            self.assertEqual(self.native("t")["retention"]["max_age_ms"], max_age_ms)

    def test_retention_bytes_stay_when_partitions_are_added_natively(self):
        cli = self.start().cli
        self.create("t", {"retention.bytes": str(4 * MIB)}, 2)
        self.assertEqual(json.loads(cli("topics", "alter", "t", "--partitions", 8, "--json"))["retention"]["max_bytes"], 32 * MIB)
        self.assertEqual(self.own_settings("t"), {"retention.bytes": str(4 * MIB)})
        cli("topics", "alter", "t", "--max-size", "64MiB")
        self.assertEqual(self.own_settings("t"), {"retention.bytes": str(8 * MIB)})
        cli("topics", "alter", "t", "--partitions", 16, says="share the unchanged size limit")
        self.assertEqual(self.native("t")["retention"]["max_bytes"], 64 * MIB)

    def test_the_retention_of_a_creation_removes_records(self):
        self.start()
        self.create("t", {"retention.ms": "1"})
        self.produce("t", [{"value": b"v"}])
        self.wait_until(lambda: self.native("t")["removed"] == 1, "the removal")

    def test_sizes_and_timestamps_are_enforced_while_they_are_set(self):
        self.start()
        limits = {"max.message.bytes": str(MIB), "message.timestamp.after.max.ms": "3600000", "message.timestamp.before.max.ms": "3600000"}
        self.create("t", limits)
        records = [{"value": bytes(2 * MIB)}, {"timestamp": 1}, {"timestamp": int(time.time() + 7200) * 1000}, {"value": b"fits"}]
        options = {"message_max_bytes": 4 * MIB, "batch_num_messages": 1}
        self.assertEqual(self.try_produce("t", records, **options, enable_idempotence=True),
                         [ERROR.MSG_SIZE_TOO_LARGE, ERROR.INVALID_TIMESTAMP, ERROR.INVALID_TIMESTAMP, None])
        self.assertEqual(self.read_topic("t"), "fits\n")
        self.alter("t", dict.fromkeys(limits), "DELETE")
        self.produce("t", records, **options)

    def test_a_batch_that_is_split_is_not_overtaken(self):
        connection = self.connect(self.start().leader())
        self.create("t", {"max.message.bytes": "1000"})
        origin = {"producer": connection.call("InitProducerId")["producer"], "epoch": 0}
        record = {"value": bytes(600)}
        self.assertEqual(self.send(connection, batch([record] * 2, sequence=0, **origin))["error"], "MESSAGE_TOO_LARGE")
        self.assertEqual(self.send(connection, batch([record], sequence=2, **origin))["error"], "NOT_ENOUGH_REPLICAS")
        self.assertEqual([self.send(connection, batch([record], sequence=number, **origin))["offset"] for number in range(3)], [0, 1, 2])
        self.alter("t", {"max.message.bytes": "100"})
        self.assertEqual(self.send(connection, batch([record], sequence=2, **origin))["offset"], 2)

    def test_each_record_keeps_the_type_of_its_timestamp(self):
        connection = self.connect(self.start().leader())
        self.create("t", {})
        expected = []
        for kind in ("CreateTime", "LogAppendTime", "LogAppendTime", "CreateTime"):
            self.alter("t", {"message.timestamp.type": kind})
            appended = self.send(connection, batch(2, time=5))["append_time"]
            expected += [(kafka.TIMESTAMP_CREATE_TIME, 5) if kind == "CreateTime" else (kafka.TIMESTAMP_LOG_APPEND_TIME, appended)] * 2
        self.assertEqual([(each.offset(), each.timestamp()) for each in self.read("t", 8)], list(enumerate(expected)))
        self.assertAlmostEqual(expected[2][1] / 1000, time.time(), delta=3600)

    def test_a_directory_of_format_3_takes_all_settings(self):
        [node] = self.prepare().nodes
        node.data.mkdir()
        self.run_program("tar", "--no-same-owner", "-xJf", FORMAT_3, "-C", node.data)
        self.cluster.start()
        self.create("t", {"retention.ms": "60000", "max.message.bytes": str(20 * MIB), "remote.storage.enable": "false"})
        self.alter("t", {"retention.bytes": str(MIB), "segment.ms": "1000"})
        self.alter("t", {"max.message.bytes": "64000"})
        self.assertEqual(self.own_settings("t"), {"retention.ms": "60000", "retention.bytes": str(MIB), "max.message.bytes": "64000",
                                                  "remote.storage.enable": "false", "segment.ms": "1000"})
        self.create("table", {"cleanup.policy": "compact"})


class Cluster(Case):
    def test_a_running_admin_client_works_after_its_controller_became_a_follower(self):
        former = self.start(3).leader()
        others = self.followers()
        admin = self.admin()
        result_of(admin.create_topics([kafka.admin.NewTopic("first", 1)]))
        former.process.send_signal(signal.SIGSTOP)
        self.wait_until(lambda: any(node.status().get("leader_id") == node.number for node in others), "another leader")
        former.process.send_signal(signal.SIGCONT)
        self.wait_until(lambda: former.status().get("leader_id") in [node.number for node in others], "its return as a follower")
        result_of(admin.create_topics([kafka.admin.NewTopic("t", 2, config={"retention.ms": "60000"})]))
        result_of(admin.create_partitions([kafka.admin.NewPartitions("t", 3)]))
        result_of(admin.delete_topics(["first"]))
        self.assertEqual({name: len(each.partitions) for name, each in admin.list_topics(timeout=PATIENCE_S).topics.items()}, {"t": 3})
        self.assertEqual(self.own_settings("t"), {"retention.ms": "60000"})

    def test_a_follower_checks_rights_and_writes_the_audit_log(self):
        self.start(3, needs_token=True)
        token = self.cluster.cli("tokens", "create", "shop", "--administer", "shop*").strip()
        follower = self.followers()[0]
        shop = self.connect(follower, token)
        created = shop.call("CreateTopics", topics=["shop", "other"])["topics"]
        self.assertEqual([each["error"] for each in created], ["NONE", "TOPIC_AUTHORIZATION_FAILED"])
        [listed] = shop.call("Metadata", topics=["shop"], topic_operations=True)["topics"]
        self.assertEqual((listed["id"], listed["operations"]), (created[0]["id"], sum(1 << bit for bit in (5, 6, 7, 8, 10, 11))))
        self.assertEqual(shop.call("DeleteTopics", 3, topics=["shop"])["topics"][0]["error"], "NONE")
        self.wait_until(lambda: 'action="delete topic" name=shop outcome=done' in follower.log.read_text(), "the audit line")
        for api in ("DescribeLogDirs", "DescribeQuorum", "ElectLeaders", "ListPartitionReassignments"):
            self.assertEqual(shop.call(api)["error"], "CLUSTER_AUTHORIZATION_FAILED", api)
        producers = shop.call("DescribeProducers", topics=[{"name": "shop", "partitions": [0]}])
        self.assertEqual(partition_of(producers)["error"], "NOT_LEADER_OR_FOLLOWER")

    def test_a_lost_node_shows_in_the_quorum_and_stops_topics_that_need_all(self):
        leader = self.start(3).leader()
        asked, lost = self.followers()
        self.create("t", {"min.insync.replicas": "3"})
        producer, tool = self.connect(leader), self.connect(asked)
        self.wait_until(lambda: self.send(producer, batch())["error"] == "NONE", "three nodes in sync")
        lost.kill()
        self.wait_until(lambda: self.send(producer, batch())["error"] == "NOT_ENOUGH_REPLICAS", "the refusal")
        self.assertEqual(self.send(producer, batch(), acks=1)["error"], "NONE")
        quorum = partition_of(tool.call("DescribeQuorum", topics=[{"name": "__cluster_metadata", "partitions": [{"index": 0}]}]))
        self.assertEqual((quorum["leader"], quorum["leader_epoch"]), (leader.number, leader.status()["leader_epoch"]))
        end = quorum["high_watermark"]
        self.assertEqual({each["node"]: each["log_end"] for each in quorum["voters"]}, {leader.number: end, asked.number: end, lost.number: -1})
        self.assertEqual(tool.call("DescribeCluster")["controller"], leader.number)

    def test_a_long_request_says_which_topics_it_had_no_time_for(self):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "slow", 1)).start()
        self.cluster.delay_syncs(100)
        connection = self.connect(self.cluster.leader())
        results = connection.call("CreateTopics", 4, topics=[f"t{number}" for number in range(1000)], timeout=30_000)["topics"]
        self.assertEqual((results[0]["error"], results[-1]["error"]), ("NONE", "REQUEST_TIMED_OUT"))
        self.assertEqual({each["name"] for each in connection.call("Metadata", topics=None)["topics"]},
                         {each["name"] for each in results if "no time left" not in (each["message"] or "")})

    def test_deletions_in_a_large_catalog_share_snapshots(self):
        node = self.start().leader()
        connection, names, snapshots = self.connect(node), [f"t{number}" for number in range(400)], set()
        connection.call("CreateTopics", 4, topics=names, timeout=600_000)
        connection.send("DeleteTopics", 3, topics=names[:100], timeout=600_000)
        while not select.select([connection.socket], [], [], 0.002)[0]:
            snapshots.update(node.data.glob("metadata/mmms-*.bin"))
        self.assertEqual({each["error"] for each in connection.receive()["topics"]}, {"NONE"})
        self.assertLess(len(snapshots), 40)
        node.kill()
        connection = self.connect(self.cluster.start().leader())
        self.assertEqual({each["name"] for each in connection.call("Metadata", topics=None)["topics"]}, set(names[100:]))

    def test_pipelined_native_changes_outlast_one_timeout(self):
        self.cluster = self.enterContext(SlowCluster(BIN, self.root / "slow", 1)).start()
        self.cluster.delay_syncs(50)
        self.assertEqual(len(churn(self.cluster.addresses, 64)), 64)

    def test_the_cli_finds_a_topic_that_a_follower_does_not_know_yet(self):
        cli = self.start(3).cli
        cli("topics", "create", "t")
        follower = copy.copy(self.followers()[0])

        class Lagging(http.server.BaseHTTPRequestHandler):
            def do_GET(self):
                status, _, body = follower.request("/stats?topic=absent" if "topic=" in self.path else self.path)
                self.wfile.write(f"HTTP/1.1 {status} -\r\nContent-Length: {len(body)}\r\n\r\n{body}".encode())

        server = self.enterContext(http.server.HTTPServer(("127.0.0.1", 0), Lagging))
        threading.Thread(target=server.serve_forever).start()
        self.addCleanup(server.shutdown)
        self.cluster.nodes[0].admin = f"127.0.0.1:{server.server_port}"
        self.assertEqual(self.native("t")["name"], "t")
        cli("topics", "describe", "absent", code=4, says="there is no topic")

    def test_log_directories_have_the_sizes_of_the_logs(self):
        node = self.start().leader()
        self.create("t", {}, 2)
        self.produce("t", [{"value": bytes(100_000), "partition": 0}] * 10)
        [directory] = self.connect(node).call("DescribeLogDirs")["directories"]
        self.assertEqual((directory["path"], [topic["name"] for topic in directory["topics"]]), (str(node.data), ["t"]))
        self.assertEqual([each["size"] // 100_000 for each in directory["topics"][0]["partitions"]], [10, 0])
        self.assertTrue(0 < directory["usable"] < directory["total"])


class Frozen(Case):
    def test_settings_and_groups_of_format_4_open(self):
        [node] = self.prepare().nodes
        node.data.mkdir()
        self.run_program("tar", "--no-same-owner", "-xJf", FORMAT_3.parents[1] / "format-4/settings.tar.xz", "-C", node.data)
        self.cluster.start()
        self.assertEqual(self.own_settings("orders"), {"retention.ms": "3153600000000"})
        self.assertEqual(self.own_settings("configured"), {"segment.ms": "600000", "message.timestamp.type": "LogAppendTime"})
        self.assertEqual(self.read_in_group("billing", "orders"), "second\n")


if __name__ == "__main__":
    main()
