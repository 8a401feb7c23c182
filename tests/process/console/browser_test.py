#!/usr/bin/env python3
"""The console in Chromium. usage: browser_test.py BIN [TEST...]

With SCREENSHOTS set to a directory, it saves pictures of the pages there.
"""

import functools
import hashlib
import http.server
import json
import os
import pathlib
import shutil
import sys
import tempfile
import threading
import time
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parent.parent / "lib"))
from chromium import Chromium
from console_case import ROOT_TOKEN, ConsoleCase
from local_cluster import wait_until
from topic_churn import FROZEN_BACKUP

EVIL = "<img/src=x/onerror=document.title=1//"
MARKUP = "</td></script><script>document.title=1</script><img src=x onerror=\"document.title=1\">\x1b[2J\u202e"
DECLARE, PUB, ACK, SUB, SEEK = 2, 3, 5, 4, 20
# Loses one request, or its response, and every frame after it. No socket opens until `trap.isHolding` is cleared.
# `trap.skipped` requests of that kind pass first.
TRAP = """
window.trap = {};
window.WebSocket = class extends WebSocket {
  constructor(url) {
    if (trap.isHolding) throw new Error("held");
    super(url);
    this.addEventListener("message", (event) => {
      if (!this.isCut) return;
      event.stopImmediatePropagation();
      const frame = new Uint8Array(event.data);
      if (frame[4] === 9 && frame[5] === this.lostOp) trap.hasSprung = true;
    });
  }
  send(frame) {
    if (this.isCut) return;
    const action = frame[11 + frame[6]]; // of a DECLARE with MANAGE
    const changesNothing = frame[4] === 2 && (frame.length < 30 || action === 12 || action === 13);
    if (frame[4] === trap.op && !changesNothing && !(trap.skipped-- > 0)) {
      trap.socket = this;
      [this.isCut, this.lostOp, trap.op, trap.isHolding] = [true, trap.op, null, true];
      if (trap.loses === "request") return void (trap.hasSprung = true);
    }
    super.send(frame);
  }
};"""


class BrowserCase(ConsoleCase):
    @classmethod
    def setUpClass(cls):
        cls.page = Chromium()
        cls.addClassCleanup(cls.page.close)

    def tearDown(self):
        self.assertEqual(self.page.evaluate("[document.documentElement.dataset.error ?? '', document.images.length, document.title === '1']"), ["", 0, False])

    def sign_in(self, token=ROOT_TOKEN, node=None):
        self.page.open(f"http://{(node or self.node).admin}/#topics", TRAP)
        self.page.fill(".sign-in", token=token)
        self.page.click(".sign-in button", "Sign in")
        self.page.says(".console h2", "Topics")

    def go(self, **route):
        self.page.evaluate(f"document.querySelector('.console').replaceChildren(); location.hash = new URLSearchParams({json.dumps({**route, 'visit': time.time()})})")
        self.page.wait("document.querySelector('.console > *') && !document.querySelector('.console').innerText.includes('Loading…')")

    def column(self, label):
        return self.page.texts(f".console tbody [data-label='{label}']")

    def act(self, opener, verb, **fields):
        self.page.click(".console button", opener)
        if opener != "Replay":
            self.page.fill("dialog", **fields)
            self.page.click("dialog button", "Review")
        self.page.wait("document.querySelector('dialog .danger') !== null")
        self.shoot(f"confirm-{verb}")
        self.page.click("dialog .danger", verb)

    def outcome(self):
        text = self.page.wait("document.querySelector('dialog .verdict')?.innerText")
        self.page.click("dialog button", "Close")
        self.page.wait("!document.querySelector('dialog')")
        return text

    def reject(self, topic, count, group="g"):
        self.cli("consume", topic, "--group", group, "--count", count, "--timeout", "60", "--format", "%s", "--reject")
        wait_until(lambda: sum(each.last_sequence for each in self.client.describe_topic(f"{topic}.dlq").partitions) >= count, "the dead letters")

    def shoot(self, name):
        if directory := os.environ.get("SCREENSHOTS"):
            self.page.screenshot(f"{directory}/{name}.png")

    def expect_fit(self, name):
        for width in 380, 1200:
            self.page.resize(width)
            self.shoot(f"{name}-{width}")
            self.assertLessEqual(self.page.evaluate("document.documentElement.scrollWidth"), width, name)


class Pages(BrowserCase):
    def test_browsing_by_partition_sequence_and_time(self):
        self.start(1)
        self.client.create_topic("t", 3)
        receipts = [self.client.publish("t", str(number), f"k{number % 7}") for number in range(130)]
        places = [f"{each.partition}:{each.sequence}" for each in receipts]
        self.sign_in()
        for start in "newest", "oldest":
            self.go(topic="t", **{"from": start})
            for shown in 50, 100:
                self.page.says(".console", f"{shown} messages shown")
                self.page.click(".console button", "Show more")
            self.page.says(".console", "130 messages shown")
            self.assertEqual(dict(zip(self.column("Position"), self.column("Value"))), {place: str(number) for number, place in enumerate(places)})
            self.assertEqual(self.column("Published"), sorted(self.column("Published"), reverse=start == "newest"))
        times = dict(zip(self.column("Position"), self.column("Published")))
        self.page.fill(".controls", **{"from": "time", "time": times[places[100]].replace(" ", "T")})
        self.page.click(".controls input", "Show")
        later = {place for place in places if times[place] >= times[places[100]]}
        self.page.says(".console", f"{len(later)} messages shown")
        self.assertEqual(set(self.column("Position")), later)
        self.page.fill(".controls", partition=str(receipts[90].partition), **{"from": "sequence", "sequence": receipts[90].sequence})
        self.page.click(".controls input", "Show")
        self.page.wait(f"document.querySelector('.messages tbody td')?.innerText === '{places[90]}'")
        self.assertEqual(self.column("Position"), [place for place in places[90:] if place[0] == places[90][0]])
        self.assertEqual(self.client.list_groups(), [])

        self.go(topic="t", **{"from": "oldest"})
        self.client.purge_topic("t")
        self.page.click(".console button", "Show more")
        self.page.says(".console", "Retention has removed some meanwhile")
        for route, problem in ({"topic": "none"}, "no topic"), ({"topic": "t", "partition": "9"}, "3 partitions"), ({"topic": "t", "at": "x"}, "whole number"), ({"group": ""}, "name"):
            self.go(**route)
            self.page.says(".console .bad", problem)

    def test_a_page_from_before_a_restore_does_not_replay_another_dead_letter(self):
        self.start(1)
        self.client.create_topic("t", 1)
        self.node.kill()
        copy = shutil.copytree(self.node.data, self.node.data.with_name("copy"))
        self.cluster.start()
        self.new_client().publish("t", "old")
        self.reject("t", 1)
        self.sign_in()
        self.go(topic="t.dlq")
        self.page.click(".console button", "Replay")
        self.page.says("dialog", "old")
        self.node.kill()
        shutil.rmtree(self.node.data)
        copy.rename(self.node.data)
        self.cluster.start()
        self.new_client().publish("t", "new")
        self.reject("t", 1)
        self.page.click("dialog .danger", "Replay")
        self.page.says("dialog", "dead letter now has this sequence")
        self.shoot("replay-after-restore")
        self.assertEqual((self.values("t"), self.client.describe_group("t.dlq").lag), ([b"new"], 1))

    def test_a_replay_is_published_again_if_a_restore_comes_before_its_acknowledgement(self):
        self.start(1)
        self.client.create_topic("t", 1)
        self.client.publish("t", "letter")
        self.reject("t", 1)
        self.node.kill()
        copy = shutil.copytree(self.node.data, self.node.data.with_name("copy"))
        self.cluster.start()
        self.sign_in()
        self.go(topic="t.dlq")
        self.page.evaluate(f"Object.assign(trap, {{ op: {ACK}, loses: 'request', hasSprung: false }})")
        self.act("Replay", "Replay")
        self.page.wait("trap.hasSprung")
        self.node.kill()
        shutil.rmtree(self.node.data)
        copy.rename(self.node.data)
        self.cluster.start()
        self.page.evaluate("trap.isHolding = false")
        self.assertIn("was replayed", self.outcome())
        self.assertEqual((self.values("t"), self.client.describe_group("t.dlq").lag), ([b"letter"] * 2, 0))

    def test_values_of_every_kind(self):
        self.start(1)
        self.client.create_topic("t", 1)
        largest = bytes(range(256)) * 65_532
        values = '{"b":12345678901234567890,"a":[1.0,{ }],"a":"x\\",{"}', b"\xff\x00AB", "€" * 100_000, largest, "[" * 3000 + "]" * 3000, ""
        for value in values:
            self.client.publish("t", value, headers=None if value is largest else [("h", b"\xfe")] * 500)
        self.sign_in()
        self.go(topic="t", **{"from": "oldest"})
        for sequence in range(1, 7):
            self.page.click(".messages button", f"0:{sequence}")
        self.page.wait("document.querySelectorAll('.message').length === 6")
        shown = self.page.texts(".message pre")
        self.assertEqual(shown[0], '{\n  "b": 12345678901234567890,\n  "a": [\n    1.0,\n    {}\n  ],\n  "a": "x\\",{"\n}')
        self.assertRegex(shown[1], r"^000000  ff 00 41 42 +\.\.AB$")
        self.assertEqual(shown[2], "€" * (65_536 // 3))
        self.assertEqual(shown[3].count("\n"), 4095)
        self.assertLess(len(shown[4]), 250_000)
        self.page.says(".message", "the first 64 KiB of 16 MiB")
        self.page.says(".message", "And 400 more")
        self.expect_fit("values")
        saved = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.page.call("Page.setDownloadBehavior", behavior="allow", downloadPath=str(saved))
        self.page.evaluate("document.querySelectorAll('.message .top > button')[3].click()")
        # Chromium may reserve the name with an empty file first.
        wait_until(lambda: any(path.stat().st_size > 0 for path in saved.glob("message-0-4.bin")), "the download")
        self.assertTrue((saved / "message-0-4.bin").read_bytes() == largest)

    def test_hostile_text_among_1000_topics(self):
        self.start(1)
        for number in range(998):
            self.client.create_topic(f"topic-{number:03}", 1)
        topic, group, name = EVIL + "&group=%00'" + "x" * 150, EVIL + '"\u200b' + "y" * 200, MARKUP.replace("\x1b", "")
        self.client.create_topic(topic, 1)
        self.client.create_topic("wide", 256)
        for future in [self.client.publish_async("wide", "v", str(number)) for number in range(2000)]:
            future.result()
        for value in MARKUP, json.dumps({MARKUP: MARKUP}, ensure_ascii=False):
            self.client.publish(topic, value, MARKUP, headers={name: MARKUP})
        self.reject(topic, 2, group)
        self.enterContext(self.new_client(client_name=name).consume(topic, group)).wait_joined()
        self.sign_in()
        self.page.says(".console .top", "1,000")
        self.expect_fit("topics")
        self.page.fill(".console", search="c-997")
        self.assertEqual(self.column("Topic"), ["topic-997"])
        self.page.fill(".console", search="onerror")
        self.page.click(".console a", topic)
        shown = MARKUP.replace("\x1b", "<U+001B>").replace("\u202e", "<U+202E>")
        for step in "messages", "letters":
            self.page.wait(f"document.querySelectorAll('.messages tbody tr').length === 2 && location.hash.endsWith('.dlq') === {json.dumps(step == 'letters')}")
            for sequence in 1, 2:
                self.page.click(".messages button", f"0:{sequence}")
            self.page.wait("document.querySelectorAll('.message').length === 2")
            self.assertEqual(self.column("Key"), [shown] * 2)
            self.assertIn(shown, self.page.texts(".message pre"))
            self.assertEqual(self.page.texts(".headers > *")[:2], [shown.replace("<U+001B>", ""), shown])
            self.expect_fit(f"hostile-{step}")
            if step == "messages":
                self.page.click(".facts a", f"{topic}.dlq")
        self.act("Replay", "Replay")
        self.assertIn(f"0:3 of {topic}", self.outcome())
        self.page.click(".causes a", group.replace("\u200b", "<U+200B>"))
        self.page.says(".console [data-label=Client]", shown.replace("<U+001B>", ""))
        self.expect_fit("hostile-group")
        self.go(clients="")
        self.assertIn("console", self.column("Client"))
        self.expect_fit("hostile-clients")
        self.go(topic="wide")
        self.page.says(".console", "50 messages shown")
        self.page.click("nav a", "Overview")
        self.page.says("#topics .top", "1,000")
        self.expect_fit("hostile-overview")

    def test_actions_are_confirmed_and_logged(self):
        self.start(1)
        self.client.create_topic("t", 1)
        for value in "abcde":
            self.client.publish("t", value, "key", headers={"h": value})
        self.reject("t", 3)
        self.sign_in(self.token("ops", "--administer", "t", "--consume", "t", "--publish", "t"))
        self.go(topic="t.dlq", partition="0", at="2", **{"from": "sequence"})
        self.assertEqual(self.column("Cause"), ["rejected in g"] * 2)
        self.page.click(".console button", "Replay")
        self.page.wait("document.querySelector('dialog .danger') !== null")
        self.page.click("dialog button", "Cancel")
        self.assertEqual([group.name for group in self.client.list_groups()], ["g"])
        self.act("Replay", "Replay")
        self.assertIn("message 0:6 of t", self.outcome())
        self.assertEqual([(each.value, each.key, each.headers["h"], each.is_replayed) for each in self.stored("t")[5:]], [(b"b", b"key", b"b", True)])
        self.go(topic="t.dlq")
        self.assertEqual(self.column("State"), ["Replay", "settled", "Replay"])
        with self.client.consume("t.dlq", "t.dlq") as other:
            other.wait_joined()
            self.act("Replay", "Replay")
            self.assertRegex(self.outcome(), r"Nothing was changed\s+Another client")
        self.cli("dlq", "replay", "t")
        self.act("Replay", "Replay")
        self.assertIn("Nothing was changed", self.outcome())
        self.assertEqual(self.values("t")[5:], [b"b", b"a", b"c"])

        self.go(group="g")
        self.act("Seek…", "Seek", **{"from": "sequence", "sequence": 3})
        self.assertIn("The group was moved", self.outcome())
        self.assertEqual(self.client.describe_group("g").partitions[0].next_sequence, 3)
        self.go(topic="t")
        self.act("Purge…", "Purge")
        self.assertRegex(self.outcome(), r"2 messages removed\s+6 kept. Group g has not settled them")
        self.act("Change retention…", "Change retention", age=2, size=5, **{"size-unit": "MiB"})
        self.assertIn("2 d, 5 MiB", self.outcome())
        self.assertEqual(self.topic("t")["retention"]["max_bytes"], 5 << 20)
        for action, outcome in ("replay dead letters", "started"), ("move group", "done"), ("purge topic", "done"), ("alter topic", "done"):
            self.assertEqual(sum("ops" in line and "console" in line for line in self.audited(action, outcome)), 1, action)

    def test_a_topic_with_a_long_id(self):
        self.prepare(1, admin_console=True)
        self.cli("restore", FROZEN_BACKUP, "--no-gap", "--config", self.cluster.nodes[0].config)
        self.node, self.client = self.cluster.start().leader(), self.new_client()
        self.sign_in()
        self.go(topic="long.dlq")
        self.act("Replay", "Replay")
        self.assertIn("message 0:5 of long", self.outcome())
        self.go(group="long")
        self.act("Seek…", "Seek", **{"from": "sequence", "sequence": 5})
        self.assertIn("The group was moved", self.outcome())
        self.go(topic="long")
        self.act("Change retention…", "Change retention", age=3)
        self.assertIn("The policy is now: 3 d, 1 GiB", self.outcome())
        self.act("Purge…", "Purge")
        self.assertIn("messages removed", self.outcome())
        self.assertEqual((self.values("long")[-1], len(self.values("short"))), (b"long 3", 3))

    def test_a_replay_from_deep_in_a_backlog(self):
        self.start(1)
        self.client.create_topic("t", 1)
        self.produce("t", 1000)
        for _ in range(17):
            self.client.publish("t", b"z" * 16_000_000)
        self.reject("t", 1017)
        self.sign_in()
        for sequence, expected in (1017, r"Nothing was changed\s+More than 65,535 dead letters, or 256 MiB"), (1001, "message 0:1018 of t"):
            self.go(topic="t.dlq", at=sequence, **{"from": "sequence"})
            self.act("Replay", "Replay")
            self.assertRegex(self.outcome(), expected)
        group = json.loads(self.node.request("/stats?group=t.dlq")[2])["groups"][0]
        self.assertEqual([group[field] for field in ("acknowledged", "retries", "in_flight", "members")], [1, 0, 0, []])

    def test_a_token_can_do_no_more_than_on_the_client_port(self):
        self.start(1, admin_requires_token=True)
        for name in "t", "hidden":
            self.client.create_topic(name, 1)
            self.client.publish(name, "secret")
        self.reject("t", 1)
        self.sign_in(self.token("monitor", "--monitor"))
        self.go(topic="t")
        self.page.says(".console .bad", "NOT_AUTHORIZED")
        self.assertNotIn("secret", self.page.texts("body")[0])
        self.sign_in(self.token("reader", "--consume", "t"))
        self.assertEqual(self.column("Topic"), ["t"])
        for opener, fields in ("Purge…", {}), ("Change retention…", {"age": 1}):
            self.go(topic="t")
            self.page.click(".console button", opener)
            self.page.fill("dialog", **fields)
            self.page.click("dialog button", "Review")
            self.page.says("dialog .bad", "NOT_AUTHORIZED")
            self.page.click("dialog button", "Cancel")
        self.go(topic="t.dlq")
        self.act("Replay", "Replay")
        self.assertRegex(self.outcome(), r"Nothing was changed\s+.*NOT_AUTHORIZED")
        self.assertEqual((self.values("t"), self.client.describe_group("t.dlq").lag), ([b"secret"], 1))
        self.go(clients="")
        self.page.says(".console", "monitor permission")
        self.cli("tokens", "revoke", "reader", "--yes")
        self.go(topic="t")
        self.page.says(".sign-in", "The token was refused")
        self.shoot("sign-in")

    def test_signing_in_after_the_overview_was_opened_with_a_monitor_token(self):
        self.prepare(1, admin_console=True, admin_requires_token=True)
        with self.cluster.digests.open("a") as digests:
            print("monitor", hashlib.sha256(b"only-for-the-overview").hexdigest(), file=digests)
        self.page.open(f"http://{self.cluster.start().leader().admin}/#topics", "sessionStorage.setItem('token', 'only-for-the-overview')")
        self.page.says(".sign-in", "does not open the console")
        self.assertEqual(self.page.texts(".sign-in .bad"), [])
        for token, scope, text in ("wrong", ".sign-in .bad", "ws://"), (ROOT_TOKEN, ".console h2", "Topics"):
            self.page.fill(".sign-in", token=token)
            self.page.click(".sign-in button", "Sign in")
            self.page.says(scope, text)

    def test_other_pages_get_no_socket(self):
        self.start(1)
        opens = "new Promise((resolve) => Object.assign(new WebSocket('ws://%s/console/socket'), { onopen: () => resolve('open'), onerror: () => resolve('refused') }))"
        directory = self.enterContext(tempfile.TemporaryDirectory())
        site = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), functools.partial(http.server.SimpleHTTPRequestHandler, directory=directory)))
        threading.Thread(target=site.serve_forever).start()
        self.addCleanup(site.shutdown)
        rebound = self.node.admin.replace("127.0.0.1", "rebound.example")
        for page, target, expected in (self.node.admin, self.node.admin, "open"), (f"127.0.0.1:{site.server_port}", self.node.admin, "refused"), (rebound, rebound, "refused"):
            self.page.open(f"http://{page}/")
            self.page.wait(f"location.host === '{page}' && document.readyState === 'complete'")
            self.assertEqual(self.page.evaluate(opens % target), expected, page)
        self.page.says("body", "not in admin_hosts")

    def test_the_overview_names_what_holds_messages_without_the_console(self):
        self.start(1, admin_console=False)
        for name in "skipped", "unsettled":
            self.client.create_topic(name, 1)
            self.client.publish(name, "a")
        self.client.seek_group("skipped", "late", start="latest")
        self.client.alter_topic("skipped", when_settled=True)
        self.client.seek_group("unsettled", "idle", start="earliest")
        self.client.alter_topic("unsettled", max_age=0.001)
        self.page.open(f"http://{self.node.admin}/#topic=skipped")
        self.page.says("#verdict", "Every group started after them")
        self.page.says("#verdict", "Group idle has not settled them")
        self.page.says("#topics", "held by group idle")
        self.page.open(f"http://{self.node.admin}/?again")
        self.page.says("#topics", "held by group idle")
        verdict = " ".join(self.page.texts("#verdict"))
        self.assertIn("Let the group catch up", verdict, "the first view has the warning")
        self.assertNotIn("in flight", verdict)
        self.page.says("footer", "admin_console is false")
        self.assertEqual(self.page.texts("nav, .console"), [])
        self.expect_fit("held")


class Failover(BrowserCase):
    """The page comes from a follower at first, and later from a node that was killed."""

    def setUp(self):
        self.start(3)
        self.client.create_topic("t", 1)
        self.sign_in(node=next(node for node in self.cluster.nodes if node is not self.node))

    def interrupted(self, op, loses, action, meanwhile=lambda: None):
        self.page.evaluate(f"Object.assign(trap, {{ op: {op}, loses: '{loses}', hasSprung: false }})")
        action()
        self.page.wait("trap.hasSprung")
        leader = self.cluster.leader()
        leader.kill()
        self.cluster.leader()
        meanwhile()
        self.page.evaluate("trap.isHolding = false")
        outcome = self.outcome()
        leader.start()
        wait_until(lambda: all(node.status().get("status") == "healthy" for node in self.cluster.nodes), "healthy nodes")
        return outcome

    def test_replay(self):
        cases = [(SUB, "response"), (PUB, "request"), (PUB, "response"), (ACK, "request"), (ACK, "response")]
        letters = [str(number).encode() for number in range(len(cases) + 1)]
        for value in letters:
            self.client.publish("t", value)
        self.reject("t", len(letters))
        for done, (op, loses) in enumerate(cases, 1):
            self.go(topic="t.dlq")
            outcome = self.interrupted(op, loses, lambda: self.act("Replay", "Replay"))
            self.assertRegex(outcome, rf"was replayed\s+It is message 0:{len(letters) + done} of t")
            self.assertEqual((self.values("t"), self.client.describe_group("t.dlq").lag), (letters + letters[:done], len(letters) - done))

        # The tab is closed between the publish and the acknowledgement.
        self.page.evaluate(f"Object.assign(trap, {{ op: {ACK}, loses: 'request', hasSprung: false }})")
        self.act("Replay", "Replay")
        self.page.wait("trap.hasSprung")
        self.sign_in()
        wait_until(lambda: self.client.describe_group("t.dlq").member_count == 0, "the end of the member")
        self.go(topic="t.dlq")
        self.act("Replay", "Replay")
        self.assertIn("was replayed", self.outcome())
        self.assertEqual((self.values("t"), self.client.describe_group("t.dlq").lag), (letters * 2, 0))

    def test_purge(self):
        self.produce("t", 3)
        for loses, count in ("response", "3 messages"), ("request", "1 message"):
            self.go(topic="t")
            outcome = self.interrupted(DECLARE, loses, lambda: self.act("Purge…", "Purge"), lambda: self.client.publish("t", "later"))
            self.assertIn(f"{count} removed", outcome)
            self.assertEqual(self.values("t"), [b"later"])

    def test_seek(self):
        self.produce("t", 9)
        self.consume("t", "g", 9)
        for loses, consumed, expected in ("request", 0, "The group was moved"), ("response", 0, "The group was moved"), ("response", 2, "The outcome is unknown"):
            self.go(group="g")
            outcome = self.interrupted(SEEK, loses, lambda: self.act("Seek…", "Seek", **{"from": "sequence", "sequence": 4}),
                                       lambda count=consumed: count and self.consume("t", "g", count))
            self.assertIn(expected, outcome)
            self.assertEqual(self.consume("t", "g", 1), [4 + consumed])

    def test_retention(self):
        self.go(topic="t")
        outcome = self.interrupted(DECLARE, "response", lambda: self.act("Change retention…", "Change retention", age=3),
                                   lambda: self.client.alter_topic("t", max_bytes=1 << 30))
        self.assertIn("The policy is now: 3 d, 1 GiB", outcome)


if __name__ == "__main__":
    unittest.main()
