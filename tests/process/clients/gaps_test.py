#!/usr/bin/env python3
"""Native clients on topics with gaps. usage: gaps_test.py BIN [TEST...]"""

import json
import subprocess
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
ROOT = HERE.parents[2]
sys.path[:0] = [str(HERE.parent / "kafka"), str(HERE.parent / "lib"), str(ROOT / "tools/python")]
import mortarmq
from gap_data import LAYOUTS, Kafka, Plain, last_of, restore_with_gaps, sequences_of
from kafka_case import BIN, PATIENCE_S, KafkaCase, main

# As gaps.mjs.
PYTHON_CLIENT = """
import itertools, sys
library, address, topic, *group = sys.argv[1:]
sys.path.insert(0, library)
import mortarmq
with mortarmq.Client(address) as client:
    source = client.consume(topic, group[0]) if group else client.read(topic)
    for message in itertools.islice(source, int(group[1]) if group else None):
        print(message.partition, message.sequence, message.text)
        if group:
            source.ack(message)
    if not group:
        assert source.is_at_end
        print("positions", *source.positions.values(), file=sys.stderr)
"""
CLIENTS = "cli", "python", "javascript"
FORMAT = "--format", "%p %s %v\\n"


def lines_of(*layouts):
    return [f"{partition} {sequence} m{sequence}" for partition, layout in enumerate(layouts) for sequence in sequences_of(layout)]


def by_partition(output):
    return sorted(output.splitlines(), key=lambda line: int(line.split()[0]))


class Gaps(KafkaCase):
    def run_client(self, client, topic, group=None, count=None):
        address, member = self.cluster.addresses, [group, count] if group else []
        command = {
            "cli": [BIN / "mortarmq", "--addr", address, "--connect-timeout", 60, "consume", topic, *FORMAT,
                    *(["--group", group, "--count", count, "--timeout", 60] if group else [])],
            "python": [sys.executable, "-B", "-c", PYTHON_CLIENT, ROOT / "tools/python", address, topic, *member],
            "javascript": ["node", HERE / "gaps.mjs", ROOT / "tools/js/mortarmq.js", address, topic, *member],
        }[client]
        return subprocess.run(list(map(str, command)), capture_output=True, text=True, timeout=PATIENCE_S, check=False)

    def totals_without_lag(self, group):
        def totals():
            stats = json.loads(self.cluster.leader().request(f"/stats?group={group}")[2])["groups"][0]
            return stats["not_yet_settled"] == 0 and stats["lag"] == 0 and stats

        stats = self.wait_until(totals, f"the end of the lag of {group}")
        return {name: stats[name] for name in ("acknowledged", "dead_letters", "parked", "expired", "skipped") if stats[name]}

    def check_group(self, client, group):
        expected = lines_of(*LAYOUTS.values())
        done = self.run_client(client, "all", group, len(expected))
        self.assertEqual((done.returncode, by_partition(done.stdout)), (0, expected), done.stderr)
        skipped = sum(map(last_of, LAYOUTS.values())) - len(expected)
        self.assertEqual(self.totals_without_lag(group), {"acknowledged": len(expected), "skipped": skipped})

    def test_readers_and_groups_of_every_client(self):
        restore_with_gaps(self.start())
        for client in CLIENTS:
            with self.subTest(client):
                for topic, layouts in ("all", LAYOUTS.values()), ("void", [LAYOUTS["void"]]):
                    done = self.run_client(client, topic)
                    self.assertEqual((done.returncode, by_partition(done.stdout)), (0, lines_of(*layouts)), done.stderr)
                    if client != "cli":
                        self.assertEqual(done.stderr.split(), ["positions", *(str(last_of(layout) + 1) for layout in layouts)])
                self.check_group(client, client)

    def test_a_message_after_a_trailing_gap_is_only_for_a_reader_that_follows(self):
        restore_with_gaps(self.start())
        client = self.enterContext(mortarmq.Client(self.cluster.addresses))
        with client.read("trailing") as bounded, client.read("trailing", follow=True) as following:
            self.assertEqual([following.receive(PATIENCE_S).sequence for _ in range(3)], [1, 2, 3])
            client.publish("trailing", "new")
            self.assertEqual(following.receive(PATIENCE_S).sequence, 8)
            self.assertEqual(([message.sequence for message in bounded], bounded.positions), ([1, 2, 3], {0: 8}))

    def test_seeks_dead_letters_and_purges_survive_a_failover(self):
        cli = restore_with_gaps(self.start(3)).cli
        huge, sparse = LAYOUTS["huge"], LAYOUTS["sparse"]
        self.assertEqual(cli("consume", "huge", "--partition", 0, "--from", 1000, *FORMAT).splitlines(), lines_of(huge)[1:])
        cli("consume", "huge", "--group", "moved", "--count", 1, "--timeout", 60)
        cli("groups", "seek", "moved", "--partition", 0, "--to", 2**45, "--yes")
        self.assertEqual(self.run_client("cli", "huge", "moved", 1).stdout.splitlines(), lines_of(huge)[-1:])
        count = len(sequences_of(sparse))
        cli("consume", "sparse", "--group", "rejecting", "--count", count, "--timeout", 60, "--reject")
        expected = {"moved": {"acknowledged": 1, "skipped": last_of(huge) - 2**45},
                    "rejecting": {"dead_letters": count, "skipped": last_of(sparse) - count}}
        self.assertEqual({group: self.totals_without_lag(group) for group in expected}, expected)
        with mortarmq.Client(self.cluster.addresses) as client:
            client.seek_group("huge", "late", start="earliest")
            client.purge_topic("huge", force=True)
            letters = [letter.dead_letter().value for letter in client.read("sparse.dlq")]
        self.assertEqual(letters, [b"m%d" % sequence for sequence in sequences_of(sparse)])
        expected["late"] = {"expired": len(sequences_of(huge)), "skipped": last_of(huge) - len(sequences_of(huge))}
        self.cluster.leader().kill()
        self.assertEqual({group: self.totals_without_lag(group) for group in expected}, expected)

    def test_every_client_passes_an_oversized_record_which_becomes_a_dead_letter(self):
        cli = restore_with_gaps(self.start(), {"t": [[Plain(), Kafka(1, (0,), "gzip", 17 << 20), Plain()], [Plain()]]}).cli
        for client in CLIENTS:
            self.assertEqual(by_partition(self.run_client(client, "t", client, 3).stdout), ["0 1 m1", "0 3 m3", "1 1 m1"])
            self.assertEqual(self.totals_without_lag(client), {"acknowledged": 3, "parked": 1})
        self.assertEqual(cli("dlq", "list", "t").count("undeliverable"), len(CLIENTS))


if __name__ == "__main__":
    main()
