#!/usr/bin/env python3
"""Topic ids and reserved names in an upgrade from release 0.4.0, and in a rollback. usage: topic_id_upgrade_test.py BIN RELEASED_BIN"""

import sys
from pathlib import Path
from typing import Any

from kafka_case import BIN, main
from rights_case import RightsCase

RELEASED = Path(sys.argv.pop(1))


class Upgrade(RightsCase):
    def ids_on(self, node: Any) -> dict[str, bytes]:
        response = self.wait_until(lambda: isinstance(got := self.dial(node).call("Metadata", topics=None), dict) and got, "the metadata")
        return {topic["name"]: topic["id"] for topic in response["topics"]}

    def agreed_ids(self) -> dict[str, bytes]:
        first, *others = map(self.ids_on, self.cluster.nodes)
        self.assertEqual(others, [first, first])
        return first

    def switch(self, node: Any, programs: Path) -> None:
        node.kill()
        node.programs = programs
        node.start()
        self.wait_until(lambda: all(each.status().get("status") == "healthy" for each in self.cluster.nodes), "a healthy cluster")

    def test_all_nodes_agree_on_ids_that_never_change(self) -> None:
        if not (RELEASED / "mortarmqd").exists():
            self.skipTest(f"{RELEASED} has no mortarmqd")
        for node in self.prepare(3).nodes:
            node.programs = RELEASED
        self.cli = self.cluster.start().cli
        self.add_topic("__consumer_offsets")
        known = self.agreed_ids()
        for node in self.cluster.nodes:
            self.switch(node, BIN)
            self.add_topic(f"after-{node.number}")
            earlier, known = known, self.agreed_ids()
            self.assertEqual({name: known[name] for name in earlier}, earlier)
        self.assertEqual({name for name, topic_id in known.items() if topic_id[8] >= 0x80}, {"after-3"}, "the ids with a salt")
        self.kcat("-P", "-t", "__consumer_offsets", given="f\n")
        self.assertEqual(self.read_topic("__consumer_offsets").split(), list("abcdef"))

        for node in self.cluster.nodes:
            self.switch(node, RELEASED)
        self.assertEqual({name for name, topic_id in self.agreed_ids().items() if topic_id != known[name]}, {"after-3"})
        self.cli("topics", "alter", "after-3", "--max-age", "7d")
        self.assertEqual(self.read_topic("after-3").split(), list("abcde"))
        for node in self.cluster.nodes:
            self.switch(node, BIN)
        self.assertEqual(self.agreed_ids(), known)


if __name__ == "__main__":
    main()
