#!/usr/bin/env python3
"""`--test` and `--allow-anonymous` of mortarmqd and `sim serve`. usage: test_mode_test.py BIN [TEST...]"""

import ctypes
import json
import os
import select
import signal
import subprocess
import urllib.request

from kafka_case import BIN, PATIENCE_S, KafkaCase, main

BROKER = BIN / "mortarmqd"


class TestModeCase(KafkaCase):
    def setUp(self):
        super().setUp()
        self.temporary = self.root / "tmp"
        self.temporary.mkdir()
        self.env = ["env", "-C", self.root, f"TMPDIR={self.temporary}"]
        self.sim = [BIN / "sim", "serve", "--nemesis", "none"]

    def serve(self, *command):
        program = self.background(f"server{len(self.programs)}", *self.env, *command)
        self.wait_until(lambda: len(program.lines()) >= 3, "the addresses")
        return program, dict(line.split("=", 1) for line in program.lines())

    def stop(self, program):
        program.process.terminate()
        self.assertEqual(program.finish(), 0, program.output.read_text())

    def check_keys_stay_in_order(self, printed, *prefix):
        # The native client waits for a leader, which kcat does not.
        self.run_program(*prefix, BIN / "mortarmq", "--addr", printed["MORTARMQ_ADDR"], "--connect-timeout", 60, "topics", "list")
        kcat = [*prefix, "kcat", "-b", printed["KAFKA_BOOTSTRAP_SERVERS"], "-K:"]
        records = "".join(f"key{number}:{number}\n" for number in range(20))
        self.run_program(*kcat, "-P", "-t", "orders", given=records)
        self.assertEqual(self.run_program(*kcat, "-G", "g", "-X", "auto.offset.reset=earliest", "-X", "fetch.wait.max.ms=10", "-c", 20,
                                          "orders"), records)

    def check_ends_with_parent(self, *command):
        parent, _ = self.serve("bash", "-c", '"$@" & echo $! >pid.new; mv pid.new pid; wait', "-", *command)
        self.wait_until((self.root / "pid").exists, "the process id")
        pid = int((self.root / "pid").read_text())
        child = ctypes.CDLL(None).pidfd_open(pid, 0)  # a Python that was built for old kernels lacks os.pidfd_open
        self.assertGreaterEqual(child, 0)
        self.addCleanup(os.close, child)
        parent.process.kill()
        if not select.select([child], [], [], PATIENCE_S)[0]:
            os.kill(pid, signal.SIGKILL)
            self.fail("the server outlived its parent")
        self.assertEqual(list(self.temporary.iterdir()), [])


class Broker(TestModeCase):
    def settings(self, *command):
        return json.loads(self.run_program(*self.env, *command, "--check-config"))

    def test_two_brokers_serve_side_by_side_and_leave_nothing(self):
        for program, printed in [self.serve(BROKER, "--test") for _ in range(2)]:
            self.check_keys_stay_in_order(printed)
            with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(printed["MORTARMQ_CONSOLE_URL"]) as page:
                self.assertIn(b"MortarMQ", page.read())
            self.assertNotEqual(list(self.temporary.iterdir()), [])
            self.stop(program)
        self.assertEqual(list(self.temporary.iterdir()), [])

    def test_it_ends_with_its_parent(self):
        self.check_ends_with_parent(BROKER, "--test")

    def test_a_kafka_client_on_the_native_port_is_logged(self):
        program, printed = self.serve(BROKER, "--test")
        self.background("kcat", "kcat", "-b", printed["MORTARMQ_ADDR"], "-L", "-m", 60)
        self.wait_until(lambda: "Kafka clients use listen_kafka" in program.errors.read_text(), "the warning")

    def test_only_the_option_chooses_a_directory_and_that_is_kept(self):
        self.stop(self.serve("MORTARMQ_DATA_DIR=other", BROKER, "--test")[0])
        self.stop(self.serve(BROKER, "--test", "--data-dir", "kept")[0])
        self.assertEqual([path.parent.name for path in self.root.glob("*/identity")], ["kept"])

    def test_variables_override_its_defaults_and_dev_keeps_its_own(self):
        for command, expected in (([BROKER, "--test"], [1, 250, True]), ([BROKER, "--dev", "--kafka"], [4, 3000, False]),
                                  (["MORTARMQ_PARTITION_DEFAULT_COUNT=3", BROKER, "--test"], [3, 250, True])):
            found = self.settings(*command)
            self.assertEqual([found[key] for key in ("partition_default_count", "kafka_initial_rebalance_delay_ms", "admin_console")], expected)

    def test_refusals_name_the_cause(self):
        for code, says, *command in (
                (2, "excludes", BROKER, "--test", "--config", "broker.json"),
                (2, "--port requires --dev or --test", BROKER, "--port", 0),
                (3, "cannot create a directory in missing", "TMPDIR=missing", BROKER, "--test"),
                (2, "contradicts client_digests_file", "MORTARMQ_CLIENT_DIGESTS_FILE=tokens", BROKER, "--test", "--allow-anonymous"),
                (2, "contradicts admin_requires_token", "MORTARMQ_ADMIN_REQUIRES_TOKEN=true", BROKER, "--test", "--allow-anonymous")):
            self.run_program(*self.env, *command, code=code, says=says)
        self.assertEqual(list(self.temporary.iterdir()), [])


class Simulator(TestModeCase):
    def test_it_serves_without_sasl(self):
        program, printed = self.serve(*self.sim, "--test")
        self.assertEqual(printed["MORTARMQ_TOKEN"], "")
        self.check_keys_stay_in_order(printed)
        self.stop(program)

    def test_its_repeat_command_quotes_the_advertised_host(self):
        program, _ = self.serve(*self.sim, "--test", "--advertise", "[::1]")
        program.process.terminate()
        program.finish()
        self.assertIn(" --advertise '[::1]'", program.output.read_text())

    def test_it_ends_with_its_parent(self):
        self.check_ends_with_parent(*self.sim, "--test")


class OffLoopback(TestModeCase):
    """The server and its clients are in two new network namespaces, which reach only each other."""

    HOST = "10.77.0.1"

    def setUp(self):
        super().setUp()
        if subprocess.run(["unshare", "--net", "ip", "link", "add", "type", "veth"], capture_output=True, check=False).returncode != 0:
            self.skipTest("this needs network namespaces")
        holders = [self.background(name, "unshare", "--net", "sh", "-c", "echo ready; exec cat") for name in ("host", "client")]
        self.wait_until(lambda: all(holder.lines() for holder in holders), "the namespaces")
        self.server, self.client = (["nsenter", "--net", "--target", holder.process.pid] for holder in holders)
        self.run_program(*self.server, "ip", "link", "add", "eth0", "type", "veth", "peer", "name", "eth0", "netns", holders[1].process.pid)
        for side, address in ((self.server, self.HOST), (self.client, "10.77.0.2")):
            self.run_program(*side, "ip", "-batch", "-", given=f"link set lo up\nlink set eth0 up\naddr add {address}/24 dev eth0\n")

    def check_needs_the_option(self, *command):
        self.run_program(*self.env, *self.server, *command, code=2, says="--allow-anonymous")
        return self.serve(*self.server, *command, "--allow-anonymous")

    def test_broker_on_one_address_also_after_a_reload(self):
        program, printed = self.check_needs_the_option(BROKER, "--test", "--host", self.HOST)
        program.process.send_signal(signal.SIGHUP)
        self.wait_until(lambda: " reloaded " in program.errors.read_text(), "the reload")
        self.assertIn("anonymous_clients", program.errors.read_text())
        self.check_keys_stay_in_order(printed, *self.client)

    def test_broker_on_all_addresses(self):
        _, printed = self.check_needs_the_option("env", f"MORTARMQ_ADVERTISE_KAFKA={self.HOST}:9092", BROKER, "--test", "--host", "0.0.0.0",
                                                 "--port", 9088)
        self.check_keys_stay_in_order(printed | {"MORTARMQ_ADDR": f"{self.HOST}:9088"}, *self.client)

    def test_simulator(self):
        for host, says in (("0.0.0.0", "give --advertise"), ("mq", "not an IPv4 address"), ("10.77.0.2", "--host: cannot listen")):
            self.run_program(*self.env, *self.server, *self.sim, "--allow-anonymous", "--host", host, code=2, says=says)
        program, printed = self.check_needs_the_option(*self.sim, "--test", "--host", "0.0.0.0", "--kafka-port", 9092, "--advertise", self.HOST)
        self.check_keys_stay_in_order(printed, *self.client)
        self.stop(program)


if __name__ == "__main__":
    main()
