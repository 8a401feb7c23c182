"""Three real nodes, of which all, two and one run: what producers get, what /stats says, and who is named as the leader.

usage: quorum_levels_test.py BIN [TEST...]
"""
# covers contract 8 (levels 2, 1, 0), R2, R3, R4

import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import check_speed
from cluster_case import ClusterCase
from local_broker import wait_until
from raw_client import PING, RawClient, declare, pub, receipt_of, sub

QUORUM = 1


class QuorumLevels(ClusterCase):
    def test_from_three_nodes_to_one_and_back(self):
        def expect_quorum_state(state):
            wait_until(lambda: leader.status().get("quorum_state") == state, f"quorum state {state}", 30)

        def publish_to_whoever_leads():
            if node := self.cluster.find_leader():
                with RawClient(node.client) as other:
                    return (answer := other.ask(last)).code == "OK" and answer
            return None

        self.start(3, token=None)
        leader = wait_until(self.cluster.find_leader, "a leader", 20)
        second, third = (self.cluster.nodes[(leader.number + step) % 3] for step in (0, 1))
        client = self.enterContext(RawClient(leader.client))
        topic = client.create_topic("levels")

        # Level 2.
        receipt = receipt_of(client.expect(pub(topic, b"value", 7, 1)))
        self.assertEqual(receipt.durability, QUORUM)
        expect_quorum_state(0)

        # R3: a follower serves CONNECT and PING, and names the leader for all else.
        stranger = self.enterContext(RawClient(second.client))
        stranger.expect(PING)
        for request in (pub(topic, b"value"), declare("other"), sub("g", topic)):
            self.assertEqual(stranger.expect(request, "STALE_LEADER_EPOCH").text,
                             f"leader node={leader.number} addr={leader.client} epoch={receipt.leader_epoch}")
        stranger.expect(PING)

        # Level 1.
        second.kill()
        client.expect(pub(topic, b"value", 7, 2))
        expect_quorum_state(1)

        # Level 0 is reported within 2 s, and from then on at once.
        third.kill()
        last, asked = pub(topic, b"value", 7, 3), time.monotonic()
        code = client.ask(last).code
        check_speed(time.monotonic() - asked < 2.5)
        # The last code is for a PUB that the leader took before it noticed, and that waits until it steps down.
        self.assertIn(code, ("READ_ONLY_DEGRADED", "IN_SYNC_REPLICAS_NOT_ENOUGH", "LEASE_EXPIRED", "PRODUCER_EPOCH_STALE"))
        self.assertEqual(client.repeat_until(last, "IN_SYNC_REPLICAS_NOT_ENOUGH", 20).text,
                         "too few followers can confirm: start or repair one, then retry")
        expect_quorum_state(2)

        # Either of the two may lead now. The node that stayed needs no restart and keeps its connection (R4). The PUB is stored once.
        third.start()
        self.assertEqual(receipt_of(wait_until(publish_to_whoever_leads, "a leader that takes the PUB", 30)).sequence, 3)
        self.assertTrue(leader.is_running())
        client.expect(PING)
        second.start()
        wait_until(lambda: self.cluster.find_leader(quorum_state=0), "the whole quorum", 30)


if __name__ == "__main__":
    unittest.main()
