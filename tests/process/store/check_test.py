"""mortarmqd --check-store, and what a node does with its store's settings."""

import json
import os
import re
import socket
import subprocess

from store_case import STORE_SENTINEL, StoreCase, credentials_text, directory_settings, own_environment, s3_settings

# isort: split
from kafka_case import BIN, KafkaCluster, main
from local_cluster import wait_until
from s3_mock import ACCESS_KEY, SECRET_KEY, Reply, S3Mock

STEPS = ["put", "get", "ranged get", "get missing", "list", "delete"]


class Check(StoreCase):
    def setUp(self):
        super().setUp()
        self.mock = self.enterContext(S3Mock())
        self.settings = s3_settings(self.root, self.mock.endpoint)

    def run_broker(self, settings, code, option="--check-store", **variables):
        config = self.root / "broker.json"
        config.write_text(json.dumps(settings | {"listen_client": "127.0.0.1:7188", "data_dir": str(self.root / "data")}))
        done = subprocess.run([BIN / "mortarmqd", "--config", config, option], capture_output=True, text=True, timeout=120, check=False,
                              env=own_environment(self.root, **variables))
        output = done.stdout + done.stderr
        self.assertEqual(done.returncode, code, output)
        for secret in (ACCESS_KEY, SECRET_KEY, "hunter2"):
            self.assertNotIn(secret, output)
        return output

    def failed_steps(self, settings):
        return dict(re.findall(r"^(\w+(?: \w+)?) +FAILED: (.*)", self.run_broker(settings, 3), re.MULTILINE))

    def test_a_good_store_passes_each_step_and_is_left_as_it_was(self):
        for settings in (self.settings, directory_settings(self.root / "store")):
            self.assertEqual(re.findall(r"^(\w+(?: \w+)?) +ok, \d+ ms$", self.run_broker(settings, 0), re.MULTILINE), STEPS)
        self.assertEqual(self.mock.objects, {})
        self.assertEqual(os.listdir(self.root / "store"), [STORE_SENTINEL])
        self.assertFalse((self.root / "data").exists())

    def test_each_missing_right_is_named(self):
        for right, steps in (("PutObject", ["put"]), ("GetObject", ["get", "ranged get", "get missing"]), ("ListBucket", ["get missing", "list"]),
                             ("DeleteObject", ["delete"])):
            self.mock.denied = {right}
            failed = self.failed_steps(self.settings)
            self.assertEqual(list(failed), steps)
            self.assertTrue(all(f"s3:{right}" in cause for cause in failed.values()), failed)
        self.assertRegex(self.run_broker(self.settings, 3), r"left over +s3://history/mq/check/\w+/")

    def test_a_store_that_answers_wrongly_fails(self):
        for skipped, reply, step, words in ((2, Reply(200, b"other", {"ETag": "e"}), "get", "other bytes"),
                                            (4, Reply(200, b"index.html", {"ETag": "e"}), "get missing", "does not exist"),
                                            (7, Reply(204), "delete", "still returns")):
            self.mock.faults = [None] * skipped + [reply]
            failed = self.failed_steps(self.settings)
            self.assertEqual(list(failed), [step])
            self.assertIn(words, failed[step])

    def test_a_wrong_place_ends_the_check_with_its_cause(self):
        (self.root / "mount").mkdir()
        for settings, words in ((self.settings | {"object_store": "s3://absent"}, "create the bucket"),
                                (self.settings | {"object_store_region": "eu-test-1"}, "the bucket's region is us-east-1"),
                                ({"object_store": "file://~/mount"}, f"mkdir -p {self.root}/mount/{STORE_SENTINEL}")):
            failed = self.failed_steps(settings)
            self.assertEqual(list(failed), ["put"])
            self.assertIn(words, failed["put"])
        self.assertEqual(os.listdir(self.root / "mount"), [])

    def test_a_proxy_that_refuses_full_objects_fails_and_names_the_setting(self):
        self.mock.faults = [lambda request: Reply(413, b"<html>Too large</html>") if len(request.body) > 8 << 20 else request.usual_reply()] * 100
        for settings in (self.settings, self.settings | {"object_store_object_bytes": 8 << 20}):
            failed = self.failed_steps(settings)
            self.assertEqual(list(failed), ["put"])
            self.assertIn("set object_store_object_bytes at least 1 MiB below it", failed["put"])
            self.assertNotIn("object_store_endpoint", failed["put"])
            self.assertEqual(self.mock.objects, {})
        self.run_broker(self.settings | {"object_store_object_bytes": 7 << 20}, 0)

    def test_a_wrong_secret_key_is_named(self):
        (self.root / "credentials").write_text(credentials_text(secret_key="hunter2"))
        self.assertIn("the secret key is wrong", self.failed_steps(self.settings)["put"])

    def test_bad_settings_are_refused_without_repeating_a_password(self):
        self.assertIn("object_store is not set", self.run_broker({}, 2))
        address = self.mock.endpoint.removeprefix("http://")
        for settings, variables, words in (
                ({"object_store": "s3://key:hunter2@history/mq"}, {}, "put credentials into object_store_credentials_file"),
                ({"object_store_endpoint": f"http://key:hunter2@{address}"}, {}, "put credentials into object_store_credentials_file"),
                ({"object_store_endpoint": f"{self.mock.endpoint}/history"}, {}, "it has a path"),
                ({"object_store_endpoint": address}, {}, "neither https:// nor http://"),
                ({"object_store": f"s3://{address}/history"}, {}, "put the server into object_store_endpoint"),
                ({"object_store": "s3://history/a/../b"}, {}, "a part of the prefix"),
                ({"object_store": "s3://history/my data"}, {}, "only ASCII letters"),
                ({"object_store": "/mnt/store"}, {}, "neither s3://bucket/prefix nor file://directory"),
                ({"object_store": "file://store"}, {}, "object_store_endpoint has no effect"),
                ({"object_store_address_style": "virtual"}, {}, "needs a host name"),
                ({}, {"AWS_REGION": "eu west"}, "AWS_REGION: it is not a region"),
                ({}, {"AWS_SECRET_ACCESS_KEY": "hunter2"}, "one is missing"),
                ({}, {"AWS_SESSION_TOKEN": "hunter2\r\nx: y"}, "AWS_SESSION_TOKEN: it has a blank")):
            base = {"object_store": "s3://history/mq", "object_store_endpoint": self.mock.endpoint}
            for option in ("--check-store", "--check-config"):
                self.assertIn(words, self.run_broker(base | settings, 2, option, **variables))
        self.assertEqual(self.mock.connections, [])

    def test_the_printed_configuration_has_no_secret(self):
        del self.settings["object_store_credentials_file"]
        printed = self.run_broker(self.settings, 0, "--check-config", AWS_ACCESS_KEY_ID=ACCESS_KEY, AWS_SECRET_ACCESS_KEY=SECRET_KEY)
        self.assertIn('"object_store": "s3://history/mq"', printed)

    def test_a_node_starts_serves_and_stops_while_its_store_is_silent(self):
        silent = self.enterContext(socket.create_server(("127.0.0.1", 0)))
        settings = self.settings | {"object_store_endpoint": f"http://127.0.0.1:{silent.getsockname()[1]}"}
        cluster = self.enterContext(KafkaCluster(self.root / "cluster", 1, **settings))
        [node] = cluster.nodes
        node.start()
        wait_until(lambda: node.status().get("status") in ("healthy", "soft"), "a node that serves")
        cluster.cli("topics", "create", "t", "--partitions", 1, "--remote-storage")
        cluster.cli("produce", "t", given="one\n")
        self.assertEqual(cluster.cli("consume", "t", "--group", "g", "--count", 1, "--timeout", 60), "one\n")
        silent.settimeout(90)
        self.enterContext(silent.accept()[0])
        node.process.terminate()
        self.assertEqual(node.process.wait(60), 0)


if __name__ == "__main__":
    main()
