#!/usr/bin/env python3
"""Share groups in the CLI, the admin port and the pages. usage: share_views_test.py BIN [TEST...]

With SCREENSHOTS set to a directory, it saves pictures of the pages there.
"""

import json
import os

from group_case import GroupCase
from kafka_case import main

# isort: split
from chromium import Chromium

NAME, SHOWN, MEMBER = "<img src=x>\n:", "<img src=x>\\x0a:", "<b>m"
REJECT = 3


class ShareViewCase(GroupCase):
    def fill_queue(self, **settings: object) -> None:
        """Leaves 1 record dead, 1 delayed, 1 in flight and 3 ready."""
        self.start(delivery_lease_ms=600_000, kafka_wide_group_bounds=True, admin_console=True, **settings)
        self.cli, self.node = self.cluster.cli, self.cluster.leader()
        self.cli("topics", "create", "jobs", "--partitions", 1, "--max-delay", "1d")
        self.cli("produce", "jobs", "--delay", "1h", given="later\n")
        self.cli("produce", "jobs", given="a\nb\nc\nd\ne\n")
        self.cli("groups", "configure", NAME, "--kafka", "--set", "share.auto.offset.reset=earliest", "--set", "share.session.timeout.ms=600000")
        client = self.connect()
        topic_id = client.call("Metadata", topics=["jobs"])["topics"][0]["id"]
        self.wait_until(lambda: client.call("ShareGroupHeartbeat", group=NAME, member=MEMBER, topics=["jobs"])["error"] == "NONE", "the join")
        answers: list[dict[str, object]] = []
        for epoch in 0, 1:
            fetched = client.call("ShareFetch", group=NAME, member=MEMBER, epoch=epoch, max_wait=30_000, min_bytes=1, max_records=1, mode=1,
                                  topics=[{"id": topic_id, "partitions": [{"batches": answers}]}])
            [acquired] = fetched["topics"][0]["partitions"][0]["acquired"]
            answers = [{"first": acquired["first"], "last": acquired["last"], "types": [REJECT]}]
        self.wait_until(lambda: [(row["dead"], row["oldest_s"] is None) for row in json.loads(self.cli("groups", "queues", "--json"))] == [(1, False)],
                        "the counts")


class Commands(ShareViewCase):
    def by_client_port(self, *arguments: str) -> str:
        return self.run_program(self.cluster.programs / "mortarmq", "--addr", self.cluster.addresses, *arguments)

    def test_a_queue_is_shown_under_its_share_group_and_never_as_a_native_group(self) -> None:
        self.fill_queue()
        for cli in self.cli, self.by_client_port:
            [row] = json.loads(cli("groups", "queues", "--json"))
            self.assertEqual([row[key] for key in ("group", "kind", "ready", "in_flight", "delayed")], [SHOWN, "kafka", 3, 1, 1])
            self.assertEqual([row["total_lag"] for row in json.loads(cli("groups", "list", "--kafka", "--json"))], [4])
            self.assertEqual(cli("groups", "describe", SHOWN, "--kafka", "--holders"), f"jobs\t{MEMBER}\t1\n")
            self.assertEqual(cli("groups", "describe", SHOWN, "--kafka", "--leases"), f"jobs\t0\t3\t1\t1\t{MEMBER}\n")
            self.assertIn("share.auto.offset.reset\tearliest", cli("groups", "settings", SHOWN, "--kafka"))
            self.assertEqual(cli("groups", "list"), "")
        self.assertIn("jobs 3 1 0 1 1", self.on_terminal("groups", "describe", SHOWN, "--kafka"))
        queue = "$share:%3Cimg%20src%3Dx%3E%0A%3A:1"
        for command in ["describe"], ["settings"], ["configure", "--shared"], ["delete", "--yes"], ["seek", "--to", "latest", "--yes"]:
            self.cli("groups", *command, queue, code=4)
        metrics = self.node.request("/metrics")[2]
        self.assertIn('mortarmq_queue_messages{topic="jobs",group="<img src=x>\\\\x0a:",kind="share",state="ready"} 3\n', metrics)
        self.assertNotIn("$share", metrics + self.node.request("/stats?group=*")[2] + self.node.request("/stats?topic=jobs")[2])

    def test_a_seek_and_a_purge_are_previewed_from_the_queue(self) -> None:
        self.fill_queue()
        for target, effect in ("earliest", "skips 0 messages and repeats 1"), ("latest", "skips 5 messages and repeats 0"):
            self.cli("groups", "seek", SHOWN, "--kafka", "--to", target, "--dry-run", says=effect)
        self.assertEqual(self.cli("topics", "purge", "jobs", "--dry-run"), "dry_run\t0\t6\n")

    def test_a_queue_is_shown_after_a_seek(self) -> None:
        self.fill_queue()
        self.assertEqual(self.connect().call("ShareGroupHeartbeat", group=NAME, member=MEMBER, epoch=-1)["error"], "NONE")
        self.cli("groups", "seek", SHOWN, "--kafka", "--to", 4, "--partition", 0, "--yes")
        self.assertEqual([row["ready"] for row in json.loads(self.cli("groups", "queues", "--json"))], [2])
        self.assertEqual([row["total_lag"] for row in json.loads(self.cli("groups", "list", "--kafka", "--json"))], [2])

    def test_a_token_sees_a_queue_of_its_topics_but_not_who_holds_it(self) -> None:
        self.fill_queue(needs_token=True, admin_requires_token=True)
        reader = self.token("reader", "--consume", "jobs")
        self.assertEqual(len(json.loads(self.cli("groups", "queues", "--json", token=reader))), 1)
        self.cli("groups", "describe", SHOWN, "--kafka", "--holders", token=reader, code=4, says="monitor")
        stranger = self.token("stranger", "--consume", "other", "--administer", "other", "--group", "<*")
        self.assertEqual(self.cli("groups", "queues", token=stranger), "")
        self.cli("groups", "settings", SHOWN, "--kafka", token=stranger, code=4, says="may not use group")
        self.cli("groups", "configure", SHOWN, "--kafka", "--max-attempts", 2, token=stranger, code=4, says="may not configure")
        router = self.token("router", "--administer", "*", "--publish", "dlq.jobs")
        self.cli("groups", "configure", SHOWN, "--kafka", "--set", "errors.deadletterqueue.topic.name=dlq.jobs", token=router, code=4,
                 says="consume the group's topics")


class Pages(ShareViewCase):
    def test_the_dashboard_and_the_console_show_the_queue_as_text(self) -> None:
        self.fill_queue()
        page = Chromium()
        self.addCleanup(page.close)
        page.open(f"http://{self.node.admin}/")
        page.resize(1200, 1400)
        page.says("#queues", f"{SHOWN} (Kafka)")
        self.assertEqual([page.texts(f"#queues tbody [data-label={label}]") for label in ("Ready", "Delayed", "Dead")], [["3"], ["1"], ["1"]])
        page.click("#kafka-groups button", SHOWN)
        page.says("#kafka-groups .detail", f"1 with member {MEMBER}")
        self.save_picture(page, "share-dashboard")
        page.click("#kafka-groups a", "See members or seek")
        page.says(".console .facts", "share.auto.offset.reset=earliest")
        self.assertEqual([page.texts(f".console tbody [data-label={label}]") for label in ("Ready", "Held", "Offsets")], [["3"], ["1"], ["2"]])
        self.save_picture(page, "share-console")
        page.evaluate("location.hash = 'topic=jobs.dlq'")
        page.says(".console [data-label=Cause]", "(Kafka)")
        page.click(".console button", "Replay")
        page.says("dialog", "for group <img src=x>")
        page.click("dialog .danger", "Replay")
        page.says("dialog", "The dead letter was replayed")
        self.assertEqual(page.evaluate("document.images.length"), 0)

    def save_picture(self, page: Chromium, name: str) -> None:
        if directory := os.environ.get("SCREENSHOTS"):
            page.screenshot(f"{directory}/{name}.png")


if __name__ == "__main__":
    main()
