#!/usr/bin/env python3
"""What the CLI and the console say before a purge, a seek or a change of retention is what then happens. usage: previews_test.py BIN [TEST...]

With SCREENSHOTS set to a directory, it saves pictures of the pages there.
"""

import json
import os
import pty
import subprocess
import unittest

from browser_test import BrowserCase
from console_case import ConsoleCase
from local_cluster import ROOT_TOKEN, wait_until


class PreviewCase(ConsoleCase):
    def setUp(self):
        self.start(1)
        self.cli("topics", "create", "t", "--partitions", 1, "--max-delay", "1d")

    def make_letters(self):
        self.produce("t", 3)
        self.consume("t", "g", 3, "--reject")
        wait_until(lambda: self.client.describe_group("g").lag == 0, "the dead letters")

    def settle_behind_a_delayed_job(self):
        """Leaves job 1 delayed, jobs 2 to 12 settled, and jobs 13 and 14 unread."""
        self.cli("groups", "configure", "g", "--topic", "t", "--shared")
        self.cli("produce", "t", "--delay", "1h", given="later\n")
        self.produce("t", 11)
        self.consume("t", "g", 11, "--shared")
        wait_until(lambda: self.client.describe_group("g").member_count == 0, "the worker to leave")
        self.produce("t", 2)


class Commands(PreviewCase):
    def test_a_purge_keeps_the_dead_letters_that_wait(self):
        self.make_letters()
        self.assertEqual(self.client.purge_topic("t.dlq"), (0, 3))
        self.cli("dlq", "replay", "t", "--limit", 1)
        self.assertEqual(self.cli("topics", "purge", "t.dlq", "--dry-run"), "dry_run\t1\t2\n")
        self.assertEqual(self.cli("topics", "purge", "t.dlq", "--yes", says="removes 1 dead letter of t.dlq, and keeps 2"), "purged\t1\t2\n")
        self.assertEqual(len(self.cli("dlq", "list", "t", "--timeout", 1).splitlines()), 2)
        self.assertEqual(self.cli("topics", "purge", "t.dlq", "--drop-unsettled", "--yes", says="including up to 2 waiting for a replay"), "purged\t2\t0\n")

    def test_deleting_the_group_of_the_replays_makes_letters_wait_again(self):
        self.make_letters()
        self.cli("dlq", "replay", "t", "--limit", 1)
        self.cli("groups", "delete", "t.dlq", "--yes", says="wait for a replay again")
        self.assertEqual(self.cli("topics", "purge", "t.dlq", "--dry-run"), "dry_run\t0\t3\n")
        self.cli("groups", "delete", "g", "--yes", says="no longer keep messages for it")

    def confirm_after(self, change, name, *arguments):
        """Returns what the command announces, and its output."""
        keyboard, terminal = pty.openpty()
        self.addCleanup(os.close, keyboard)
        self.addCleanup(os.close, terminal)
        command = self.background(*arguments, stdin=terminal, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        announced = next(line for line in command.stderr if line.startswith(("removes", "moves")))
        change()
        os.write(keyboard, f"{name}\n".encode())
        return announced, command.stdout.read() + command.stderr.read()

    def test_a_purge_spares_what_is_published_while_it_asks(self):
        self.produce("t", 2)
        announced, output = self.confirm_after(lambda: self.client.publish("t", "later"), "t", "topics", "purge", "t")
        self.assertEqual((announced, output.splitlines()[0], self.values("t")), ("removes 2 messages of t\n", "purged\t2\t0", [b"later"]))

    def test_a_seek_is_refused_if_its_group_is_used_while_it_asks(self):
        self.produce("t", 5)
        self.consume("t", "g", 1)
        announced, output = self.confirm_after(lambda: self.consume("t", "g", 2), "g", "groups", "seek", "g", "--to", "earliest")
        self.assertIn("repeats 1", announced)
        self.assertIn("the group has changed", output)
        self.assertEqual(self.consume("t", "g", 1), [4])

    def test_a_seek_counts_what_is_settled_out_of_order(self):
        self.settle_behind_a_delayed_job()
        for target, effect in ("earliest", "skips 0 messages and repeats 11"), (5, "skips 1 message and repeats 8"), ("latest", "skips 3 messages and repeats 0"):
            self.cli("groups", "seek", "g", "--to", target, "--dry-run", says=effect)
        self.cli("groups", "seek", "g", "--to", 5, "--yes", says="skips 1 message and repeats 8")
        self.assertEqual(sorted(self.consume("t", "g", 10, "--shared")), list(range(5, 15)))

    def test_a_change_of_retention_counts_what_it_removes(self):
        self.produce("t", 5)
        self.consume("t", "g", 2)

        def preview(*options):
            row = json.loads(self.cli("topics", "alter", "t", "--dry-run", "--json", *options))
            return row["removed"], row["kept"], row["unsettled"]

        self.cli("topics", "alter", "t", "--max-delay", "none")
        self.assertEqual(preview("--max-age", "7d"), (0, 0, 0))
        wait_until(lambda: preview("--max-age", "1s") == (2, 3, 0), "the messages to age")
        self.assertEqual(preview("--max-age", "1s", "--drop-unsettled"), (5, 0, 3))
        self.assertEqual(preview("--set", "retention.ms=1000"), (2, 3, 0))
        for options in ["--max-age", "1s"], ["--set", "retention.ms=1000"]:
            self.cli("topics", "alter", "t", *options, code=2, says="removes 2 messages")
        self.cli("topics", "alter", "t", "--compact", code=2, says="lets compaction remove")
        # Either half alone would be refused, or would remove messages.
        self.cli("topics", "alter", "t", "--set", "retention.ms=1", "--max-age", "7d")
        self.cli("topics", "alter", "t", "--max-delay", "30d", "--max-age", "60d")
        self.assertEqual(len(self.values("t")), 5)
        self.cli("topics", "alter", "--yes", "t", "--max-age", "1s", "--max-delay", "none")
        self.wait_until_removed("t", 2)

    def test_a_preview_needs_the_right_to_the_change(self):
        reader = self.token("reader", "--consume", "t")
        self.cli("topics", "purge", "t", "--dry-run", token=reader, code=4, says="may not purge")
        self.cli("topics", "alter", "t", "--max-age", "7d", "--dry-run", token=reader, code=4, says="may not alter")

    def test_delayed_jobs_behind_a_ready_one_are_no_lag(self):
        self.cli("groups", "configure", "g", "--topic", "t", "--shared")
        self.produce("t", 1)
        wait_until(lambda: json.loads(self.cli("groups", "queues", "--json"))[0]["oldest_s"] is not None, "the leader to read ahead")
        self.cli("produce", "t", "--delay", "50m", given="a\nb\n")
        wait_until(lambda: self.cli("groups", "queues").startswith("g\tshared\tt\t1\t0\t0\t2\t"), "the due times to be read")
        self.assertEqual(self.cli("groups", "list"), "g\tt\t1\tempty\n")

    def test_a_logged_warning_is_a_metric(self):
        self.node.kill()
        self.cluster.start()
        metrics = self.node.request("/metrics")[2]
        self.assertIn('\nmortarmq_log_event_age_seconds{level="warn",event="unclean_end"} ', metrics)
        self.assertIn('\nmortarmq_health{status="healthy"} 1\n', metrics)


class Dialogs(PreviewCase, BrowserCase):
    def review(self, opener, **fields):
        self.page.click(".console button", opener)
        self.page.fill("dialog", **fields)
        self.page.click("dialog button", "Review")

    def test_a_purge_of_dead_letters(self):
        self.make_letters()
        self.cli("dlq", "replay", "t", "--limit", 1)
        self.sign_in()
        self.go(topic="t.dlq", text="x")
        self.page.says(".searching", "It left out the messages before its start")
        self.review("Purge…")
        self.page.says("dialog", "This removes 1 dead letter.")
        self.page.says("dialog", "It keeps 2")
        self.shoot("purge-letters")
        self.page.click("dialog .danger", "Purge")
        self.assertRegex(self.outcome(), r"1 dead letter removed\s+2 kept")
        self.assertEqual(len(self.values("t.dlq")), 2)
        self.go(topic="t.dlq")
        self.page.click(".console button", "Purge…")
        self.page.evaluate("document.querySelector('dialog [name=drops]').click()")
        self.page.click("dialog button", "Review")
        self.page.says("dialog .warn", "Up to 2 of them still wait for a replay")
        self.shoot("purge-waiting")
        self.page.evaluate("history.back()")
        self.page.wait("!document.querySelector('dialog')")
        self.assertEqual(len(self.values("t.dlq")), 2)

    def test_deleting_the_group_of_the_replays(self):
        self.make_letters()
        self.cli("dlq", "replay", "t", "--limit", 1)
        self.sign_in()
        for group, effect in ("t.dlq", "will wait for a replay again"), ("g", "will no longer keep the messages"):
            self.go(group=group)
            self.page.click(".console button", "Delete…")
            self.page.says("dialog", effect)
            self.page.click("dialog .danger", "Delete")
            self.assertIn("was deleted", self.outcome())
            self.page.says(".console h2", "Topics")
        self.assertEqual(self.client.purge_topic("t.dlq"), (0, 3))

    def test_a_seek_on_a_phone(self):
        self.settle_behind_a_delayed_job()
        self.produce("t", 10_000)
        self.sign_in()
        self.go(group="g", view="kafka")
        self.page.resize(390)
        self.addCleanup(self.page.resize, 1200)
        self.review("Seek…", partition="0", offset=99999, **{"from": "offset"})
        self.page.says("dialog .bad", "Offset 99,999 is out of range: partition 0 takes offsets from 0 to its end, which is 10,014")
        for fields, effect in ({"from": "oldest"}, "repeats 11"), ({"from": "offset", "offset": 4}, "skips 1, repeats 8"), ({"from": "newest"}, "skips 10,003"):
            self.page.fill("dialog", **fields)
            self.page.click("dialog button", "Review")
            self.page.says("dialog [data-label=Effect]", effect)
            self.shoot("seek-phone")
            self.assertTrue(self.page.evaluate("((box) => box.scrollWidth <= box.clientWidth)(document.querySelector('.moves'))"))
            self.page.click("dialog button", "Back")

    def test_a_purge_over_tls(self):
        self.produce("t", 2)
        certificate, key = self.cluster.root / "node.pem", self.cluster.root / "node.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=node",
                        "-addext", "subjectAltName=IP:127.0.0.1", "-out", certificate, "-keyout", key], check=True, capture_output=True)
        self.node.kill()
        self.node.log.unlink()
        self.node.configure(tls_cert_file=str(certificate), tls_key_file=str(key), tls_ca_file=str(certificate))
        self.node.start()
        wait_until(lambda: " ready " in self.node.log.read_text(), "the node")
        self.page.open("about:blank")
        self.page.call("Security.setIgnoreCertificateErrors", ignore=True)
        self.page.call("Page.navigate", url=f"https://{self.node.admin}/#topic=t")
        self.page.fill(".sign-in", token=ROOT_TOKEN)
        self.page.click(".sign-in button", "Sign in")
        self.review("Purge…")
        self.page.says("dialog", "This removes 2 messages.")
        self.page.click("dialog .danger", "Purge")
        self.assertIn("2 messages removed", self.outcome())

    def test_headers_and_due_times(self):
        self.sign_in()
        self.go(topic="t")
        self.act("Publish…", "Publish", headers="content-type = application/json")
        self.assertIn("was published", self.outcome())
        with self.client.read("t") as reader:
            self.assertEqual([each.headers["content-type"] for each in reader], [b"application/json"])
        self.cli("produce", "t", "--delay", "150m", given="later\n")
        self.go(topic="t")
        self.page.click(".messages button", "0:2")
        self.page.says(".properties", ", in 2 h 2")


if __name__ == "__main__":
    unittest.main()
