#!/usr/bin/env python3
"""Searching and publishing in the console, in Chromium. usage: search_test.py BIN [TEST...]"""

import json
import subprocess
import unittest
from pathlib import Path

from browser_test import MARKUP, PUB, BrowserCase
from console_case import ROOT_TOKEN
from gap_data import LAYOUTS, placed, restore_with_gaps
from local_broker import free_ports

READ = 19
VALUE_BYTES_MAX = 16_776_192


class SearchCase(BrowserCase):
    def start_with_kafka(self):
        self.kafka = f"127.0.0.1:{free_ports(1)[0]}"
        self.start(1, listen_kafka=self.kafka)

    def kcat(self, *arguments, given=""):
        settings = "security.protocol=SASL_PLAINTEXT", "sasl.mechanism=PLAIN", "sasl.username=test", f"sasl.password={ROOT_TOKEN}"
        command = ["kcat", "-q", "-b", self.kafka, *(f"-X{each}" for each in settings), *arguments]
        return subprocess.run(command, input=given, stdout=subprocess.PIPE, encoding="utf-8", check=True, timeout=120).stdout

    def status(self):
        return self.page.wait("((text) => text?.includes('searched') && text)(document.querySelector('.searching p')?.textContent)")

    def resume(self):
        self.page.click(".searching button", "Continue")
        return self.status()

    def search(self, topic="t", **terms):
        self.go(topic=topic, **{"from": "oldest", "view": "native"} | terms)
        self.assertIn("complete", self.status())
        return self.column("Position")

    def lose(self, op, what, skipped=0):
        self.page.evaluate(f"Object.assign(trap, {{ op: {op}, loses: '{what}', skipped: {skipped}, hasSprung: false }})")

    def reconnect(self):
        self.page.evaluate("trap.isHolding = false; trap.socket.close()")


class Search(SearchCase):
    def test_terms(self):
        self.start_with_kafka()
        self.client.create_topic("t", 1)
        self.client.publish("t", '{"city":"ZÜRICH","sum":"(1+1)"}', "k1", headers=[("h", "first"), ("h", "a=b"), ("other", "x")])
        self.client.publish("t", b"\0\xff\xe2" + "Zürich".encode() + b"\x80", b"\xfe\x01")
        self.client.publish("t", MARKUP, "k10")
        self.reject("t", 3)
        long_key = "k" * 300 + "end"
        self.kcat("-P", "-t", "t", "-K:", "-Z", "-Hnothing", "-Hh=one", "-Hh=two", given=f"k1:\n{long_key}:v\n:keyless\n")
        kafka = ["0:4", "0:5", "0:6"]
        self.sign_in()
        for terms, expected in (
            ({"key": "k1"}, ["0:1", kafka[0]]), ({"key": long_key}, [kafka[1]]), ({"text": "KEND"}, [kafka[1]]),
            ({"header": "h", "header_value": "first"}, ["0:1"]), ({"header_value": "a=b"}, ["0:1"]), ({"header": "h", "header_value": "x"}, []),
            ({"header": "nothing"}, kafka), ({"key": "k1", "text": "two"}, [kafka[0]]), ({"text": "null"}, []),
            ({"text": "(1+1)"}, ["0:1"]), ({"text": ".*"}, []), ({"text": "00 FFe2", "key": "fe01", "hex": 1}, ["0:2"]), ({"text": MARKUP}, ["0:3"]),
        ):
            self.assertEqual(self.search(**terms), expected, terms)
        self.assertEqual(self.search(key="k1", view="kafka"), ["0, offset 0", "0, offset 3"])
        self.search(text="city")
        self.page.fill(".controls", text="zürich")
        self.page.click(".controls input", "Search")
        self.page.says(".searching", "2 shown of 6 messages")
        self.assertEqual(self.page.texts(".match"), ["ZÜRICH", "Zürich"])
        self.page.click(".messages button", "0:1")
        self.expect_fit("search")
        self.assertEqual((self.search("t.dlq", text="city"), self.search("t.dlq", text="MMDL")), (["0:1"], []))
        for terms, problem in ({"key": "f f", "hex": 1}, "pairs of hex digits"), ({"text": "x" * 1001}, "limit is 1000"):
            self.go(topic="t", **terms)
            self.page.says(".console .bad", problem)

    def test_text_is_found_however_json_escapes_it(self):
        self.start(1)
        self.client.create_topic("t", 1)
        for value in json.dumps({"city": "Zürich 😀"}), r'"Z\u00FCRICH a\/b \"q\""', r'"Z\\u00fcrich"', r"\u12 \x \ud83d":
            self.client.publish("t", value)
        self.client.publish("t", "", json.dumps("Genève"), headers={"h": json.dumps("Köln")})
        self.sign_in()
        for text, expected in (("😀", [1]), ('a/b "q"', [2]), (r"\u00fc", [1, 2, 3]), (r"\u12", [4]), ("genève", [5]), ("köln", [5]), ("zürich", [1, 2])):
            self.assertEqual(self.search(text=text), [f"0:{sequence}" for sequence in expected], text)
        self.assertEqual(self.page.texts(".match"), ["Zürich", "ZüRICH"])
        self.shoot("search-escaped")
        self.assertEqual(self.search(text="c3bc", hex=1), [])

    def test_the_largest_values_are_searched_to_their_end_with_a_pause(self):
        self.start(1)
        self.client.create_topic("t", 1)
        for number in range(18):
            self.client.publish("t", (b"needle" if number in (0, 17) else b"").rjust(VALUE_BYTES_MAX, b"-"))
        self.sign_in()
        self.go(topic="t", text="needle")
        self.assertRegex(self.status(), "^1 shown.*pauses after reading 1,000,000 messages or 256 MiB")
        self.shoot("search-paused")
        self.assertEqual(self.resume(), "2 shown of 18 messages searched. The search is complete.")
        self.assertEqual((self.column("Position"), self.page.texts(".match")), (["0:18", "0:1"], ["needle"] * 2))

    def test_cancel_failover_and_purge_during_a_search(self):
        self.start(3)
        self.client.create_topic("t", 16)
        values = [f"{number}." for number in range(8000)]
        self.cli("produce", "t", given="\n".join(values) + "\n")
        self.sign_in()
        self.lose(READ, "response", skipped=5)
        self.go(topic="t", text="77.")
        self.page.wait("trap.hasSprung")
        self.assertTrue(0 < self.page.evaluate("document.querySelector('progress').value") < 1)
        self.shoot("search-running")
        self.page.click(".searching button", "Cancel")
        self.assertIn("cancelled", self.status())
        self.page.click(".searching button", "Continue")
        self.node.kill()
        self.cluster.leader()
        self.reconnect()
        while "complete" not in self.status():
            self.resume()
        self.assertIn("of 8,000 messages", self.status())
        self.assertCountEqual(self.column("Value"), [value for value in values if "77." in value])

        self.lose(READ, "request", skipped=5)
        self.go(topic="t", text="absent")
        self.page.wait("trap.hasSprung")
        self.client.purge_topic("t")
        self.reconnect()
        self.assertIn("complete. Retention has removed some meanwhile", self.status())

    def test_pages_and_searches_pass_stored_gaps(self):
        self.start(1)
        restore_with_gaps(self.cluster)
        self.sign_in()
        for topic, layout in LAYOUTS.items():
            expected = [f"0:{first + delta}" for first, part in placed(layout) for delta in part.deltas]
            for start, ordered in ("oldest", expected), ("newest", expected[::-1]):
                with self.subTest(topic=topic, start=start):
                    self.assertEqual(self.search(topic, text="m", **{"from": start}), ordered)
                    self.go(topic=topic, view="native", **{"from": start})
                    self.assertEqual(self.column("Position"), ordered)

    def test_gaps_and_1024_partitions_against_a_model(self):
        self.start(1)
        self.sign_in()
        self.assertEqual(self.page.evaluate(Path(__file__).with_name("pager_model.js").read_text()), [])


class Publish(SearchCase):
    def publish(self, **fields):
        self.go(topic="t")
        self.act("Publish…", "Publish", **fields)
        return self.outcome()

    def test_values_of_every_form(self):
        self.start_with_kafka()
        self.client.create_topic("t", 1)
        self.sign_in()
        self.assertIn("It is message 0:1.", self.publish(key=MARKUP, value=f" é\n{MARKUP}", headers="h=1\n\nh=a=b\n<img>="))
        self.publish(key="00ff", key_form="hex", value="80 00\nFe", value_form="hex")
        self.publish()
        self.publish(key="gone", value="ignored", value_form="null", headers="h=v")
        self.page.click(".console button", "Publish…")
        for fields, problem in (({"key": "é" * 128}, "256 bytes; the limit is 255"), ({"key": "", "headers": "x"}, "name=value"), ({"headers": "=x"}, "name of header 1"),
                                ({"headers": "", "value": "0x", "value_form": "hex"}, "hex digits")):
            self.page.fill("dialog", **fields)
            self.page.click("dialog button", "Review")
            self.page.says("dialog .bad", problem)
        self.expect_fit("publish")
        self.assertEqual(self.kcat("-C", "-t", "t", "-o2", "-c2", "-f", "%K %S %h;"), "-1 0 ;4 -1 h=v;")
        self.page.fill("dialog", value_form="file")
        for size, text in (VALUE_BYTES_MAX + 1, "limit is 16,776,192"), (VALUE_BYTES_MAX, "Value, 16 MiB"):
            self.page.evaluate(f"""{{ const chosen = new DataTransfer(); chosen.items.add(new File([new Uint8Array({size}).fill(200)], "value"));
                                      document.querySelector("dialog [name=file]").files = chosen.files; }}""")
            self.page.click("dialog button", "Review")
            self.page.says("dialog", text)
        self.page.click("dialog .danger", "Publish")
        self.assertIn("message 0:5", self.outcome())
        with self.client.read("t") as reader:
            *small, largest = reader
        self.assertEqual([(each.key, each.value) for each in small[:2]], [(MARKUP.encode(), f" é\n{MARKUP}".encode()), (b"\0\xff", b"\x80\0\xfe")])
        self.assertEqual(self.kcat("-C", "-t", "t", "-c1", "-f", "%h"), "h=1,h=a=b,<img>=")
        self.assertEqual(largest.value.count(200), VALUE_BYTES_MAX)

    def test_a_key_goes_where_each_client_puts_it(self):
        self.start_with_kafka()
        self.cli("topics", "create", "t", "--partitions", "7", "--set", "partitioner=any")
        keys = ["é" * count + tail for count in range(1, 9) for tail in ("", "x")]
        self.cli("produce", "t", "--from-json", given="".join(json.dumps({"key": key, "value": "native"}) + "\n" for key in keys))
        for name, options in ("java", ["-Xpartitioner=murmur2_random"]), ("librdkafka", []), ("sarama", ["-Xpartitioner=fnv1a_random"]):
            self.kcat("-P", "-t", "t", "-K:", *options, given="".join(f"{key}:{name}\n" for key in keys))
        with self.client.read("t") as reader:
            stored = {(each.value.decode(), each.key.decode()): each.partition for each in reader}
        self.assertEqual(len(stored), 4 * len(keys))
        self.sign_in()
        self.assertEqual(list(stored.values()), self.page.evaluate(f"""import("/assets/tools/console/partitioners.js").then(({{ PARTITIONERS }}) =>
            {json.dumps(list(stored))}.map(([name, key]) => PARTITIONERS.get(name).hash(new TextEncoder().encode(key)) % 7))"""))
        self.assertIn(f"in partition {stored['java', 'é']},", self.publish(key="é", partition="java"))
        self.assertIn("in partition 6,", self.publish(key="é", partition="6"))

    def test_a_key_follows_the_partitioner_of_its_topic(self):
        self.start_with_kafka()
        self.client.create_topic("t", 7)
        self.sign_in()
        self.go(topic="t")
        self.page.click(".console button", "Publish…")
        self.page.fill("dialog", key="cancelled")
        self.page.click("dialog button", "Review")
        self.page.says("dialog", "as in native clients")
        self.kcat("-P", "-t", "t", "-K:", "-Xpartitioner=murmur2_random", given="".join(f"k{number}:v\n" for number in range(20)))
        with self.client.read("t") as reader:
            stored = {each.key: each.partition for each in reader}
        self.page.click("dialog .danger", "Publish")
        self.assertIn("review the message again", self.outcome())
        self.assertIn(f"in partition {stored[b'k3']},", self.publish(key="k3"))

    def test_rights(self):
        self.start(1)
        self.client.create_topic("t", 1)
        self.sign_in(self.token("writer", "--publish", "t"))
        self.assertIn("was published", self.publish(value="secret"))
        self.go(topic="t", text="sec")
        self.page.says(".console .bad", "NOT_AUTHORIZED")
        self.sign_in(self.token("reader", "--consume", "t"))
        self.assertEqual(self.search(text="sec"), ["0:1"])
        self.act("Publish…", "Publish", key="order-7", value='{"total": 12.5}', headers="source=console")
        self.page.says("dialog .bad", "NOT_AUTHORIZED")
        self.page.click("dialog button", "Back")
        self.assertEqual((self.page.evaluate("document.querySelector('dialog [name=key]').value"), self.values("t")), ("order-7", [b"secret"]))

    def publish_until_timeout(self, value, loses):
        self.go(topic="t")
        self.lose(PUB, loses)
        self.act("Publish…", "Publish", value=value)
        self.page.wait("trap.hasSprung")
        self.page.evaluate("{ const now = performance.now.bind(performance); performance.now = () => now() + 60000; trap.socket.close(); }")
        self.page.says("dialog .warn", "The outcome is unknown")
        self.shoot("publish-unknown")

    def try_again(self):
        self.reconnect()
        self.page.click("dialog button", "Try again")
        return self.outcome()

    def test_an_unknown_outcome(self):
        self.start(3)
        self.client.create_topic("t", 1)
        self.sign_in(self.token("both", "--publish", "t", "--consume", "t"))
        self.publish_until_timeout("same", "request")
        self.assertIn("It is message 0:1.", self.try_again())
        self.publish_until_timeout("same", "response")
        self.node.kill()
        self.cluster.leader()
        self.assertIn("It is message 0:2.", self.try_again())
        self.publish_until_timeout("last", "response")
        self.cli("tokens", "revoke", "both", "--yes")
        self.assertRegex(self.try_again(), "(?s)outcome is unknown.*AUTH_FAILED")
        self.assertEqual(self.values("t"), [b"same", b"same", b"last"])


if __name__ == "__main__":
    unittest.main()
