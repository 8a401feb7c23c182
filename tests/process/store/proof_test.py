"""Messages leave the disks only when their object is proved, and an object goes only when nobody needs it. usage: proof_test.py BIN [TEST...]"""

import shutil
import sys
import tempfile
import unittest
from pathlib import Path
from unittest import mock

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from cluster_case import BIN, ClusterCase
from local_cluster import LocalCluster, wait_until
from remote_topic import STORE_SETTINGS, RemoteTopic, health_of, make_store, objects_in
from s3_mock import ACCESS_KEY, BUCKET, SECRET_KEY, Handler, S3Mock, error


class StoreCase(RemoteTopic, ClusterCase):
    def stored(self, cluster=None):
        return (cluster or self.cluster).leader().status().get("object_store", {})

    def wait_for_state(self, state):
        return wait_until(lambda: (store := self.stored()).get("state") == state and store, f"the state {state}")

    def restart_with(self, **settings):
        self.cluster.kill()
        for node in self.cluster.nodes:
            node.configure(**settings)
            node.start()
        self.cluster.leader()


class Proofs(StoreCase):
    def test_with_a_directory_for_each_node_the_loss_of_the_leader_loses_nothing(self):
        scratch = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.prepare(3, **STORE_SETTINGS)
        stores = {node: make_store(scratch / f"store{node.number}") for node in self.cluster.nodes}
        for node, store in stores.items():
            node.configure(object_store=f"file://{store}")
        self.cluster.start()
        self.published = ""
        self.cli("topics", "create", "t", "--partitions", 1, "--remote-storage", "--local-max-size", "1MiB")
        self.publish(6000)
        self.assertIn("does not find it in its object_store", self.wait_for_state("unproved")["unproved"])
        leader = self.cluster.leader()
        self.assertEqual(health_of(leader)["status"], "soft")
        self.assertEqual(self.remote()["local_after"], 0)
        leader.kill()
        shutil.rmtree(leader.data)
        shutil.rmtree(stores[leader])
        self.assertEqual(self.cli("consume", "t"), self.published)

        self.restart_with(object_store=f"file://{make_store(scratch / 'shared')}")
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")
        wait_until(lambda: self.remote()["local_after"] > 3000, "the old messages to leave the disks")
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_truncated_or_corrupt_object_is_uploaded_again_before_its_messages_leave_the_disks(self):
        self.start_with_store(3)
        self.cli("topics", "create", "t", "--partitions", 1, "--remote-storage", "--local-max-age", "1d")
        self.publish(6000)
        wait_until(lambda: self.remote()["uploaded_through"] > 4000, "the uploads")
        whole = {path: path.read_bytes() for path in objects_in(self.store)[:3]}
        faults = (lambda data: b"", lambda data: data[:-1], lambda data: data[:8192] + bytes(4096) + data[12288:])
        for (path, data), fault in zip(whole.items(), faults, strict=True):
            path.write_bytes(fault(data))
        self.cli("topics", "alter", "t", "--local-max-size", "1MiB")
        wait_until(lambda: self.remote()["local_after"] > 3000, "the old messages to leave the disks")
        self.assertTrue(all(path.read_bytes() == data for path, data in whole.items()))
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_rule_may_expire_all_that_holds_no_message(self):
        self.start_with_store(1)
        self.fill()
        for path in set(self.store.glob("[!.]*/**/*")) - set(objects_in(self.store)):
            if path.is_file():
                path.unlink()
        self.publish(6000)
        wait_until(lambda: self.remote()["local_after"] > 9000, "more messages to leave the disks")
        self.assertEqual(self.cli("consume", "t"), self.published)


class Needs(StoreCase):
    def start_with_mock(self, **settings):
        self.mock = self.enterContext(S3Mock())
        credentials = Path(self.enterContext(tempfile.TemporaryDirectory())) / "credentials"
        credentials.touch(0o600)
        credentials.write_text(f"[default]\naws_access_key_id = {ACCESS_KEY}\naws_secret_access_key = {SECRET_KEY}\n")
        self.start(1, object_store=f"s3://{BUCKET}/mq", object_store_endpoint=self.mock.endpoint, object_store_credentials_file=str(credentials),
                   **STORE_SETTINGS | settings)
        self.published = ""

    def data_objects(self):
        return [name for name in list(self.mock.objects) if "/data/" in name]

    def test_a_copy_deletes_nothing_that_its_stopped_original_needs(self):
        self.start_with_store(1)
        self.fill()
        self.cluster.kill()
        copy = self.enterContext(LocalCluster(BIN, self.scratch / "copy", 1, object_store=f"file://{self.store}", object_store_delete_delay_ms=0))
        shutil.copytree(self.cluster.nodes[0].data, copy.nodes[0].data)
        objects = objects_in(self.store)
        copy.start().cli("topics", "delete", "t", "--yes")
        wait_until(lambda: self.stored(copy).get("held_partitions") == 1, "the copy to leave the objects alone")
        self.assertLessEqual(set(objects), set(objects_in(self.store)))
        copy.cli("cluster", "adopt-objects", code=2, says=f"deletes {len(objects)} objects with up to {int(objects[-1].name.split('-')[1])} messages")
        self.cluster.start()
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_restart_of_a_single_node_delays_no_deletion(self):
        self.start_with_store(1)
        self.fill()
        self.restart_with(object_store_delete_delay_ms=0)
        self.cli("topics", "delete", "t", "--yes")
        wait_until(lambda: not objects_in(self.store), "the deletion of the objects")

    def test_only_an_administrator_adopts_objects_and_the_audit_log_tells_what_was_accepted(self):
        self.start_with_store(1)
        self.fill()
        token = self.cli("tokens", "create", "shop", "--administer", "t").strip()
        self.cli("cluster", "adopt-objects", token=token, code=4, says="token shop may not adopt objects")
        self.cli("cluster", "adopt-objects", "--accept-loss", "--yes")
        wait_until(lambda: any('action="accept the loss of objects"' in line and "outcome=done" in line
                               for line in self.cluster.logs().splitlines()), "the audit line")

    def test_a_full_store_can_be_emptied(self):
        self.start_with_mock()
        self.fill()
        with mock.patch.object(Handler, "put", lambda *_: error(507, "XMinioStorageFull")):
            self.publish(2000)
            self.wait_for_state("failing")
            self.cli("topics", "delete", "t", "--yes")
            self.restart_with(object_store_delete_delay_ms=0)
            wait_until(lambda: not self.data_objects(), "the deletion of the objects")
        self.published = ""
        self.fill()
        self.assertEqual(self.cli("consume", "t"), self.published)

    def test_a_store_that_protects_young_objects_is_reported_only_when_they_have_expired(self):
        with mock.patch.object(Handler, "delete", lambda *_: error(403, "RetentionPolicyNotMet")):
            self.start_with_mock(object_store_delete_delay_ms=0)
            self.fill()
            self.assertEqual(health_of(self.cluster.leader()), {"status": "healthy"})
            self.cli("topics", "delete", "t", "--yes")
            store = self.wait_for_state("not_deleting")
            self.assertIn("RetentionPolicyNotMet", store["not_deleting"])
            self.published = ""
            self.fill()
            self.assertNotIn("outage", self.stored())


if __name__ == "__main__":
    unittest.main()
