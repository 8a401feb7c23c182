"""The disks are a cache for the store: when records leave them, on slow links and after lost requests too."""

import contextlib
import json
import shutil
import subprocess
import sys
import threading
import time
from pathlib import Path

from store_case import directory_settings, s3_settings

# isort: split
from kafka_case import KafkaCase, main
from loop_volume import use_own_mounts
from remote_topic import MIB, STORE_SETTINGS, numbered_lines
from s3_mock import S3Mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "kafka/differential"))
from connection import Connection


class CacheCase(KafkaCase):
    def stored(self):
        return self.cluster.leader().status().get("object_store", {})

    def await_freed(self, count):
        """The local size alone would not show it, because it is 0 until the first upload."""
        def freed_count():
            [partition] = json.loads(self.cluster.cli("--json", "topics", "describe", "t"))["partition_list"]
            return partition.get("remote", {}).get("local_after", 0)

        self.wait_until(lambda: freed_count() >= count, f"{count} records to leave the disks")

    def connect(self):
        return self.enterContext(contextlib.closing(Connection(int(self.cluster.bootstrap.split(":")[1]), set())))

    def create(self, name, *options):
        self.cluster.cli("topics", "create", name, "--partitions", 1, "--remote-storage", *options)

    def publish(self, topic, first, count):
        lines = numbered_lines(first, count)
        self.cluster.cli("produce", topic, given=lines)
        return lines


class SmallDisks(CacheCase):
    """The reserve of these disks is 256 MiB."""

    @classmethod
    def setUpClass(cls):
        use_own_mounts()

    def start_with_small_disks(self, count, small):
        nodes = self.prepare(count, **directory_settings(self.root / "store"), **STORE_SETTINGS).nodes
        for node in nodes[small]:
            node.data.mkdir()
            if subprocess.run(["mount", "-t", "tmpfs", "-o", "size=2g", "tmpfs", node.data], check=False).returncode != 0:
                self.skipTest("it needs to mount small file systems")
            self.addCleanup(subprocess.run, ["umount", "--lazy", node.data], check=True)
        self.cluster.start()
        self.wait_until(lambda: self.cluster.leader() is nodes[0], "the preferred leader")
        self.create("t", "--max-age", "365d")
        return nodes[small]

    def leave_free(self, node, free_bytes):
        size = shutil.disk_usage(node.data).used + free_bytes
        subprocess.run(["mount", "-o", f"remount,size={size}", node.data], check=True)

    def test_a_node_takes_more_than_its_disk_holds_without_a_local_limit(self):
        [node] = self.start_with_small_disks(1, slice(None))
        published = self.publish("t", 0, 1000)
        self.leave_free(node, (256 + 64) * MIB)
        for first in range(1000, 101_000, 10_000):
            published += self.publish("t", first, 10_000)
            self.await_freed(first)
            self.wait_until(lambda: self.stored()["local_bytes"] < 16 * MIB, "their segments to go")
        self.assertNotIn("disk_full", node.log.read_text())
        self.assertTrue(self.cluster.cli("consume", "t") == published)
        self.assertTrue(self.read_topic("t") == published)

    def test_a_follower_that_is_short_of_space_frees_uploaded_records(self):
        [follower] = self.start_with_small_disks(3, slice(2, 3))
        published = self.publish("t", 0, 40_000)
        self.wait_until(lambda: self.stored()["remote_bytes"] > 36 * MIB and follower.status()["object_store"]["local_bytes"] > 36 * MIB, "the uploads")
        # Three reserves are free only once at most 30 MiB are used, however much the journal still holds.
        self.leave_free(follower, (3 * 256 + 30) * MIB - shutil.disk_usage(follower.data).used)
        self.wait_until(lambda: follower.status()["object_store"]["local_bytes"] < 36 * MIB, "room on the follower's disk")
        self.assertTrue(self.read_topic("t") == published)


class Settings(CacheCase):
    def test_retention_bytes_limit_only_the_disk_under_an_empty_cleanup_policy(self):
        self.start(**directory_settings(self.root / "store"), **STORE_SETTINGS)
        settings = {"remote.storage.enable": "true", "cleanup.policy": "", "retention.bytes": str(MIB)}
        topic = {"name": "t", "partitions": 1, "configs": [{"name": name, "value": value} for name, value in settings.items()]}
        self.assertEqual(self.connect().call("CreateTopics", topics=[topic])["topics"][0]["error"], "NONE")
        published = self.publish("t", 0, 12_000)
        self.await_freed(9000)
        self.assertTrue(self.read_topic("t") == published)


class LostRequests(CacheCase):
    def setUp(self):
        super().setUp()
        self.mock, self.lost = self.enterContext(S3Mock()), []
        self.start(**s3_settings(self.root, self.mock.endpoint), **STORE_SETTINGS)
        self.create("t", "--local-max-size", "1MiB")

    def lose(self, method, count):
        """So many requests for records get no response. `lost` has each, with whether its connection was open when another one came."""
        choosing = threading.Lock()

        def serve(request):
            if request.command != method or "/data/" not in request.resource or (method == "GET" and self.size_of(request) < MIB // 4):
                return request.usual_reply()
            with choosing:
                for earlier in self.lost:
                    if (earlier.path, earlier.headers["Range"]) == (request.path, request.headers["Range"]):
                        earlier.was_repeated = earlier.was_repeated or not earlier.is_closed
                if len(self.lost) >= count:
                    return request.usual_reply()
                request.was_repeated = request.is_closed = False
                self.lost.append(request)
            with contextlib.suppress(OSError):
                request.rfile.read()
            request.is_closed = True
            return None

        self.mock.faults = [serve] * 10_000

    @staticmethod
    def size_of(request):
        first, _, last = request.headers.get("Range", "bytes=0-0").removeprefix("bytes=").partition("-")
        return int(last) - int(first)

    def fill(self):
        published = self.publish("t", 0, 6000)
        self.await_freed(3000)
        return published

    def assert_repeated_while_open(self):
        """Requests run side by side, so the lost one may be for records that nothing has waited for."""
        self.wait_until(lambda: self.lost and self.lost[0].is_closed, "the end of the lost request")
        self.assertEqual([each.was_repeated for each in self.lost], [True])

    def test_a_put_is_repeated_before_it_times_out(self):
        self.lose("PUT", 1)
        published = self.fill()
        self.assert_repeated_while_open()
        self.assertTrue(self.read_topic("t") == published)

    def test_a_get_is_repeated_before_it_times_out(self):
        published = self.fill()
        self.lose("GET", 1)
        self.assertTrue(self.cluster.cli("consume", "t") == published)
        self.assert_repeated_while_open()

    def test_a_search_by_time_ends_with_its_timeout_and_answers_for_local_topics(self):
        self.fill()
        self.cluster.create_topic("local")
        self.publish("local", 0, 3)
        self.lose("GET", 10_000)
        connection = self.connect()
        topics = [{"name": name, "partitions": [{"index": 0, "timestamp": at}]} for name, at in (("t", 1), ("local", -1))]
        began = time.monotonic()
        cold, local = (topic["partitions"][0] for topic in connection.call("ListOffsets", 11, topics=topics, timeout=200)["topics"])
        self.assertLess(time.monotonic() - began, 15, "that is the wait without a timeout")
        self.assertEqual((cold["error"], local["error"], local["offset"]), ("REQUEST_TIMED_OUT", "NONE", 3))


class SlowLink(CacheCase):
    patience_s = 900

    def test_full_objects_are_stored_through_5_megabits_a_second(self):
        """Four of them share the link for longer than a silent request may take."""
        mock = self.enterContext(S3Mock())
        mock.slow_down(625_000)
        self.start(**s3_settings(self.root, mock.endpoint))
        self.cluster.create_topic("t")
        self.publish("t", 0, 135_000)
        self.cluster.cli("topics", "alter", "t", "--remote-storage")
        self.wait_until(lambda: time.sleep(1) or self.stored().get("objects", 0) >= 4, "four objects")
        self.assertEqual(self.stored()["requests"]["put"]["errors"], {})
        print(f"{sum(mock.body_sizes) / MIB:.0f} MiB were sent for {self.stored()['remote_bytes'] / MIB:.0f} MiB", file=sys.stderr)
        self.assertLess(sum(mock.body_sizes), 1.5 * self.stored()["remote_bytes"])


if __name__ == "__main__":
    main()
