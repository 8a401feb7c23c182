"""A client of one real broker provokes every registered code that it can. A table says why the others are missing.

usage: contract_codes_test.py BIN [TEST...]
"""
# covers contract 3, E4

import resource
import struct
import sys
import time
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import BrokerCase, poke
from local_broker import wait_until
from raw_client import (
    CLOSING_CODES,
    CODES,
    FRAME_MAX,
    PING,
    REJECT,
    VALUE_MAX,
    Op,
    ack,
    announced,
    connect,
    declare,
    frame,
    nack,
    pub,
    pull,
    receipt_of,
    sub,
)
from stalled_disk import disk_threads, is_tracing_allowed, stalled_disk

# No client can get these from one node of this version, or not in a test's time.
ELSEWHERE = {
    "never sent in v0 (contract E4)": "GROUP_ASSIGNMENT_LIMIT RATE_LIMITED",
    "wire version 2: the Queries unit tests": "UNKNOWN_GROUP INVALID_HEADERS OUT_OF_RANGE",
    "wire version 2, or a named token: the Tokens unit tests": "TOKEN_CONFLICT NOT_AUTHORIZED",
    "what no handler foresaw: ReplyQueue's unit tests": "INTERNAL",
    "answers PUBs of a leader that lost leadership": "PRODUCER_EPOCH_STALE",
    "answers mutations of a leader that lost leadership, or whose sync fails: Broker's unit tests": "MUTATION_FENCED",
    "needs a file system of its own: Refusals.test_a_disk_that_fills_up_stops_publishing_only": "STORAGE_HIGH_WATERMARK",
    "takes more than 30 s: Session.S5_tells_a_slow_consumer_and_closes, on simulated time": "SLOW_CONSUMER",
    "needs a cluster: QuorumLevels": "IN_SYNC_REPLICAS_NOT_ENOUGH",
    "a warning or information in the log, never an ERR": "FOLLOWER_LAG QUORUM_RECOVERED",
    "between peers": "CATCHUP_REQUIRED LOG_GAP",
    "for operators, in log and /stats: clients get `leader unknown`": "UNCLEAN_ELECTION_REJECTED ELECTION_TIMEOUT",
    "needs a node of an earlier release: process.rolling_upgrade": "UPGRADE_REQUIRED",
}
PROVOKED = """BAD_LENGTH UNKNOWN_OP MALFORMED_PAYLOAD UNSUPPORTED_VERSION NOT_AUTHENTICATED AUTH_FAILED AUTH_TIMEOUT UNKNOWN_TOPIC
    UNKNOWN_PARTITION INVALID_TOPIC MUTATION_NOT_PACKABLE SEQ_GAP SEQ_EXPIRED PRODUCER_SEQ_INVALID STALE_LEADER_EPOCH LEASE_EXPIRED
    STALE_GENERATION NOT_OWNER STALE_OWNER UNKNOWN_DELIVERY GROUP_MEMBER_LIMIT UNKNOWN_MEMBER MAX_WAITING_PULLS DLQ_PATH_OVERFLOW
    DLQ_UNAVAILABLE TOPIC_EXISTS_MISMATCH GROUP_EXISTS_MISMATCH METADATA_READ_ONLY METADATA_QUARANTINED QUOTA_EXCEEDED
    MESSAGE_EXCEEDS_CREDIT NO_CREDIT QUORUM_LOST READ_ONLY_DEGRADED DIVERGENT_COMMITTED BACKPRESSURE"""
FIRST_LOCAL_CODE = 0xF000
LOOKUP, REPLAY = 2, 1
DISK_THREADS = 16  # RealDisk::THREADS
DIRECT_BYTES = 64 << 10  # JournalOptions::direct_bytes


class ContractCodes(BrokerCase):
    def test_are_all_accounted_for(self):
        listed = " ".join([PROVOKED, *ELSEWHERE.values()]).split()
        self.assertEqual(len(listed), 56)
        self.assertCountEqual(listed, [name for number, name in CODES.items() if number < FIRST_LOCAL_CODE])

    def test_of_the_session(self):
        self.start()
        silent_since = time.monotonic()
        silent = self.client(connects=False)
        for code, data, connects in (
            ("BAD_LENGTH", announced(0, b"\0"), False),
            ("BAD_LENGTH", announced(FRAME_MAX + 1, b"\3"), True),
            ("UNKNOWN_OP", frame(0x42), True),
            ("MALFORMED_PAYLOAD", frame(Op.PING, b"\0"), True),
            ("NOT_AUTHENTICATED", pub(1), False),
            ("UNSUPPORTED_VERSION", connect(version=3), False),  # contract F5
            ("AUTH_FAILED", connect(token=b"not a token"), False),
        ):
            with self.subTest(code):
                client = self.client(connects)
                client.expect(data, code)
                self.assertIn(code, CLOSING_CODES)
                client.expect_closed(10)
        silent.expect_answer("AUTH_TIMEOUT")
        self.assertGreaterEqual(time.monotonic() - silent_since, 9.5)
        silent.expect_closed(10)
        self.broker.expect_healthy()

    def test_of_topics_and_publishing(self):
        client, topic = self.start_with_topic()
        letter_of_five_hops = b"MMDL\1\5" + 5 * struct.pack(">4xQ23x", 1) + b"x"
        for request, code in (
            (pub(999), "UNKNOWN_TOPIC"),
            (declare("nobody", 0, LOOKUP), "UNKNOWN_TOPIC"),
            (pub(topic, partition=7), "UNKNOWN_PARTITION"),
            (declare("orders..new"), "INVALID_TOPIC"),
            (pub(2), "INVALID_TOPIC"),
            (declare("a" * 65535), "MUTATION_NOT_PACKABLE"),
            (declare("orders", 3), "TOPIC_EXISTS_MISMATCH"),
            (declare("wide", 1025), "QUOTA_EXCEEDED"),
            (pub(topic, b"x", 7, 2), "SEQ_EXPIRED"),
            (pub(topic, b"x", 7, 1), "OK"),
            (pub(topic, b"x", 7, 5), "SEQ_GAP"),
            (pub(topic, b"x", 0, 1), "PRODUCER_SEQ_INVALID"),
            (pub(topic, letter_of_five_hops, flags=REPLAY), "DLQ_PATH_OVERFLOW"),
            (PING, "OK"),  # None of these closes the connection.
        ):
            client.expect(request, code)
        self.broker.expect_healthy()

    def test_of_consuming(self):
        client, topic = self.start_with_topic(group_members_max=10)
        other = client.create_topic("others")
        for value in (b"a", b"b", b"a message that is larger than the window"):
            client.expect(pub(topic, value))
        member = client.subscribe("billing", topic, 1, 2, 30)
        second = self.client()
        for _ in range(10):
            second.expect(sub("crowd", other))
        second.expect(sub("crowd", other), "GROUP_MEMBER_LIMIT")
        second.expect(sub("billing", other), "GROUP_EXISTS_MISMATCH")
        second.expect(pull(member), "UNKNOWN_MEMBER")
        client.expect(pull(member._replace(membership_epoch=member.membership_epoch + 1)), "STALE_GENERATION")
        client.expect(pull(member, owners=2 * member.owners), "NOT_OWNER")

        first, following = client.fetch(member, 2, 0)
        for request, code in (
            (pull(member), "NO_CREDIT"),
            (ack(first._replace(owner=0)), "STALE_OWNER"),
            (ack(first), "OK"),
            (ack(first), "UNKNOWN_DELIVERY"),
            (nack(following, REJECT), "OK"),
            (ack(following), "UNKNOWN_DELIVERY"),
            (pull(member), "MESSAGE_EXCEEDS_CREDIT"),
        ):
            client.expect(request, code)

        # Of two PULLs that wait, the first ends with the second, in its turn.
        second.expect(2 * pull(second.subscribe("idle", other), 1, 5000))
        second.expect_answer("MAX_WAITING_PULLS")
        self.broker.expect_healthy()

    def start_with_two_deliveries(self, partition_count):
        client, topic = self.start_with_topic("orders", partition_count)
        for value in (b"a", b"a2"):
            client.expect(pub(topic, value))
        return client, topic, client.fetch(client.subscribe("billing", topic, partition_count), 2)

    def limit_files(self, size):
        resource.prlimit(self.broker.process.pid, resource.RLIMIT_FSIZE, (size, resource.RLIM_INFINITY))

    def test_of_a_disk_that_takes_nothing(self):
        client, topic, (settled, delivered) = self.start_with_two_deliveries(1)
        client.expect(ack(settled))  # After this, nothing of the deliveries is still to be written.

        self.limit_files(0)
        client.expect(pub(topic, b"b", 9, 1), "READ_ONLY_DEGRADED")
        client.repeat_until(pub(topic, b"c"), "QUORUM_LOST")
        client.expect(declare("later"), "METADATA_READ_ONLY")
        # The ledger no longer has what this node knows of deliveries. So it stops leading, and cannot record that it leads again.
        client.expect(ack(delivered), "LEASE_EXPIRED")
        client.expect(ack(delivered), "STALE_LEADER_EPOCH")
        self.assertTrue(self.broker.is_running())

        # It recovers by itself when the disk is back, and nothing was lost or doubled.
        self.limit_files(resource.RLIM_INFINITY)
        self.assertEqual(receipt_of(client.repeat_until(pub(topic, b"b", 9, 1))).sequence, 3)
        # Contract R4: the subscription ended with the term. The message comes again, unless its ACK was written after all.
        client.expect(ack(delivered), "UNKNOWN_MEMBER")
        client.notices.clear()
        again = client.fetch(client.subscribe("billing", topic), 3)
        self.assertTrue(again)
        self.assertNotIn(1, [message.sequence for message in again])
        client.settle(again)
        self.broker.terminate()

    @unittest.skipUnless(is_tracing_allowed(), "nothing provokes BACKPRESSURE without the right to trace a child")
    def test_of_a_disk_that_does_not_answer(self):
        client, topic, (first, second) = self.start_with_two_deliveries(4)
        # The pool starts its threads as it needs them. A PUB that is large enough to skip the journal is a write for one of them.
        pid, writes = self.broker.process.pid, 2 * DISK_THREADS
        warm = client.create_topic("warm", writes)
        for _ in range(1000):
            if len(disk_threads(pid)) >= DISK_THREADS:
                break
            client.send(b"".join(pub(warm, b"w" * DIRECT_BYTES, partition=partition) for partition in range(writes)))
            for _ in range(writes):
                client.expect_answer()
        self.assertEqual(len(disk_threads(pid)), DISK_THREADS)

        largest = pub(topic, b"x" * VALUE_MAX)
        with stalled_disk(pid):
            requests = declare("later"), ack(first), nack(second), sub("later", topic), pub(topic, b"b", 9, 1)
            client.send(b"".join(requests))
            for _ in requests:
                client.expect_answer("READ_ONLY_DEGRADED")
            self.assertIn('"read_only"', self.broker.health())
            client.expect(ack(first), "QUORUM_LOST")
            # The node takes 64 MiB that it cannot write, and a connection 32 MiB.
            for _ in range(3):
                with_two = self.client()
                self.assertTrue(with_two.send(largest) and with_two.send(largest))
            self.client().expect(largest, "BACKPRESSURE")
        client.repeat_until(pub(topic, b"b", 9, 1))
        client.repeat_until(ack(first), "UNKNOWN_DELIVERY")  # The ACK that was not answered in time counts all the same.
        self.broker.terminate()

    def test_of_damage(self):
        def reject_one(code):
            (message,) = client.fetch(client.subscribe("undertakers", sound), 1)
            client.expect(nack(message, REJECT), code)

        client, damaged = self.start_with_topic("damaged")
        sound = client.create_topic("sound")
        for topic in (damaged, sound):
            client.expect(pub(topic, b"v" * 400))
        reject_one("OK")
        wait_until(lambda: '"commit_seq":1' in self.broker.request("/stats?topic=sound.dlq")[2], "the dead letter", 10)
        self.broker.terminate()

        # This is below the checkpoint that a clean stop leaves, so no torn tail explains it.
        for topic in (damaged, sound + 1):
            poke(self.data / f"topics/{topic}/0/00000000000000000001.seg", 4096 + 200, 0xFF)
        self.start()
        client = self.client()
        client.expect(pub(damaged), "DIVERGENT_COMMITTED")
        client.expect(pub(sound))
        reject_one("DLQ_UNAVAILABLE")
        self.broker.terminate()

        # In the snapshot and the log of the metadata, what follows the first topic shows that it was there.
        places = {path: at for path in (self.data / "metadata").iterdir() if (at := path.read_bytes().find(b"damaged")) >= 0}
        self.assertTrue(places)
        for path, at in places.items():
            poke(path, at, ord("D"))
        self.start()
        client = self.client()
        for request in (pub(sound), declare("sound"), sub("billing", sound)):
            client.expect(request, "METADATA_QUARANTINED")
        self.assertIn("quarantined", self.broker.health())


if __name__ == "__main__":
    unittest.main()
