#!/usr/bin/env python3
"""tools/compare with real brokers and short runs. It installs nothing: a peer that is not on this machine is skipped."""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import time
import unittest

ROOT, BIN = (pathlib.Path(sys.argv.pop(1)).resolve() for _ in range(2))
sys.dont_write_bytecode = True
sys.path.insert(0, str(ROOT / "tools/dev"))
from comparison import install, tables, targets
from comparison.shapes import SHAPES, Case

NATS_SERVER = shutil.which("nats-server", path=f"{os.environ['PATH']}:/usr/sbin:{install.CACHE}/nats-server-{install.NATS_VERSION}")
KAFKA_LIBS = install.CACHE / f"kafka-{install.KAFKA_VERSION}"


class Tables(unittest.TestCase):
    def test_a_cell_has_the_median_the_range_and_the_ratio_and_failures_are_named(self):
        case = Case(SHAPES["1x1"], 1)
        rates = {"a": [3000, 1000, 9000], "b": [2000, None]}
        text = tables.table(case, {peer: [tables.Run(peer, case, {"per_second": rate} if rate else {}) for rate in each]
                                   for peer, each in rates.items()})
        self.assertIn("| a | 3,000 (1,000 to 9,000) |\n| b | 2,000 x1.50 |\n\n- b: 1 of 2 runs failed.", text)

    def test_targets_are_met_missed_or_left_out(self):
        case = Case(SHAPES["events-lz4"], 16)
        text = targets.table([case], [tables.Run("listener", case, {"per_second": 140, "stored_bytes": 50, "java.per_second": 97}),
                                      tables.Run("kafka", case, {"per_second": 100, "stored_bytes": 50, "java.per_second": 100})])
        self.assertIn("| Rate / Kafka | 1.40 | at least 1.5 | **missed** |", text)
        self.assertIn("| Stored bytes / Kafka | 1.00 | at most 1.1 | met |", text)
        self.assertIn("| java consumer / Kafka | 0.97 | at least 1 | **missed** |", text)
        self.assertNotIn("release", text)
        self.assertNotIn("warming up", text)
        self.assertIn("warming up in events-lz4:16", targets.table([case], [tables.Run("kafka", case, {"java.compiler_percent": 20})]))


class Compare(unittest.TestCase):
    def setUp(self):
        self.scratch = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory(dir=BIN.parent)))
        self.folder, self.lines = self.scratch / "data", self.scratch / "runs.jsonl"
        self.folder.mkdir()

    def tearDown(self):
        self.assertEqual(self.brokers(), [])
        self.assertEqual(list(self.folder.iterdir()), [])

    def brokers(self):
        found = []
        for path in pathlib.Path("/proc").glob("[0-9]*/cmdline"):
            with contextlib.suppress(OSError):
                if os.fsencode(self.folder) in (command := path.read_bytes()) and b"/settings-" in command:
                    found.append(path.parent.name)
        return found

    def command(self, *arguments):
        return [sys.executable, ROOT / "tools/compare", "--bin", BIN, "--folder", self.folder, "--json", self.lines, "--rounds", "1",
                "--seconds", "0.2", "--warm-up", "0.05", "--jvm-warm-up", "0.1", "--disk-gib", "0.25", *arguments]

    def compare(self, *arguments, exit_code=0, env=None):
        done = subprocess.run(self.command(*arguments), capture_output=True, text=True, check=False, env=env)
        self.assertEqual(done.returncode, exit_code, done.stderr)
        return done

    def runs(self):
        return [run for run in map(json.loads, self.lines.read_text().splitlines()) if "messages" in run]

    def check_peer(self, name, *arguments):
        done = self.compare("--peers", name, "--shapes", "16x16,consume,latency", "--partitions", "4", *arguments)
        runs = {run["shape"]: run for run in self.runs()}
        self.assertGreaterEqual(runs["16x16"]["messages"], 256)
        self.assertLessEqual(runs["consume"]["messages"], 10_000)
        self.assertTrue(runs["latency"]["messages"] == 1000 or runs["latency"]["abandoned"], runs)
        self.assertTrue(0 < runs["latency"]["p50_ms"] <= runs["latency"]["p99_ms"], runs)
        self.assertTrue(all(run["memory_mib"] > run["node_memory_mib"] > 0 for run in runs.values()), runs)
        self.assertEqual(done.stdout.count(f"\n| {name} | "), 3, done.stdout)

    def test_measures_mortarmq(self):
        self.check_peer("this")

    @unittest.skipUnless(NATS_SERVER, "needs nats-server")
    def test_measures_nats(self):
        self.check_peer("nats", "--nats-server", NATS_SERVER)

    @unittest.skipUnless(KAFKA_LIBS.is_dir() and shutil.which("java"), "needs the Kafka that tools/compare installs")
    def test_measures_kafka(self):
        self.check_peer("kafka-sync")

    def test_measures_librdkafka_and_resumes(self):
        arguments = ("--peers", "listener", "--readers", "librdkafka", "--read-seconds", "0.01", "--resume", "--shapes")
        self.compare(*arguments, "events-tls:2")
        done = self.compare(*arguments, "events-tls:2,events-live:2")
        tls, live = self.runs()
        self.assertEqual((tls["messages"], live["messages"]), (60_000, 60_000))
        self.assertEqual(tls["librdkafka.messages"] % 75_001, 0)
        self.assertGreater(min(tls["stored_bytes"], tls["librdkafka.fetched_bytes"]), 20)
        self.assertEqual(done.stdout.count("\n| listener | "), 3, done.stdout)

    def test_rounds_alternate_and_a_run_keeps_to_the_disk_limit(self):
        self.compare("--peers", "this", "--build", f"other={BIN}", "--shapes", "1x256", "--rounds", "2", "--disk-gib", "0.001")
        self.assertEqual([run["peer"] for run in self.runs()], ["this", "other", "other", "this"])
        for run in self.runs():
            self.assertLess(3 * 1024 * run["messages"], 0.001 * 2**30)

    def test_a_broker_that_does_not_start_is_reported_and_the_others_are_measured(self):
        broken = self.scratch / "mortarmqd"
        broken.write_text('#!/bin/sh\necho out of order\n[ "$1" = --version ]\n')
        broken.chmod(0o755)
        done = self.compare("--peers", "this", "--build", f"broken={self.scratch}", "--shapes", "1x1", exit_code=3)
        self.assertIn("out of order", done.stderr)
        self.assertIn("- broken: 1 of 1 runs failed.", done.stdout)
        self.assertEqual([run["peer"] for run in self.runs()], ["this"])

    def test_a_failed_load_is_reported_with_the_log_of_each_node(self):
        (self.scratch / "mortarmqd").symlink_to(BIN / "mortarmqd")
        bench = self.scratch / "mortarmq-bench"
        bench.write_text('#!/bin/sh\n[ "$1" = versus ] || exec "$REAL_BENCH" "$@"\necho no leader\nexit 3\n')
        bench.chmod(0o755)
        done = self.compare("--peers", "this", "--bin", self.scratch, "--shapes", "1x1", exit_code=3,
                            env=os.environ | {"REAL_BENCH": str(BIN / "mortarmq-bench")})
        self.assertIn("ended with 3: no leader", done.stderr)
        for node in range(3):
            self.assertRegex(done.stderr, rf"log of node {node}:\n.+")

    def test_names_what_is_missing(self):
        bare = {"PATH": str(self.scratch), "XDG_CACHE_HOME": str(self.scratch)}
        self.assertIn("go is needed", self.compare("--peers", "nats", exit_code=77, env=bare).stderr)
        self.assertIn("Java 25 or later", self.compare("--peers", "kafka", exit_code=77, env=bare).stderr)
        self.assertIn("GiB free", self.compare("--peers", "this", "--disk-gib", "1e9", exit_code=77).stderr)

    def test_a_signal_ends_the_brokers_and_removes_their_data(self):
        with subprocess.Popen(self.command("--peers", "this", "--shapes", "latency", "--warm-up", "600"), stderr=subprocess.PIPE) as script:
            while len(self.brokers()) < 3 and script.poll() is None:
                time.sleep(0.05)
            script.send_signal(signal.SIGTERM)
            self.assertEqual(script.wait(), 130)


if __name__ == "__main__":
    unittest.main()
