#!/usr/bin/env python3
"""What Mosquitto acknowledged arrives in a cluster of three, and the other way round, although leaders are killed and Mosquitto restarts.

usage: mqtt_bridge_test.py BIN [MESSAGE_COUNT]
"""

import json
import subprocess
import sys
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from local_cluster import LocalCluster
from mqtt_brokers_test import Scenario, numbered

BIN = Path(sys.argv[1]).resolve()
COUNT = int(sys.argv[2]) if len(sys.argv) > 2 else 20_000
PARTS = 10


class Failovers(Scenario):
    def start_persistent_mosquitto(self):
        # The default limits drop what an absent subscriber does not take in time.
        return self.start_mosquitto("persistence true", f"persistence_location {self.work}/", "autosave_interval 1", "max_queued_messages 0",
                                    "max_inflight_messages 100", "log_type none")

    def mosquitto(self, program, *arguments, given=b""):
        subprocess.run([program, "-p", str(self.mqtt_port), "-q", "1", *arguments], input=given, check=True)

    def background(self, process):
        self.addCleanup(self.kill, process)
        return process

    def passes(self, counter, number):
        self.wait_for(f"{counter} to pass {number}", lambda: self.metric(f"{counter}_total") > number)

    def start_all(self):
        self.broker = self.start_persistent_mosquitto()
        self.mosquitto("mosquitto_sub", "-i", "bridge", "-c", "-t", "former", "-E")  # a subscription of a rule that is gone
        self.mosquitto("mosquitto_sub", "-i", "device", "-c", "-t", "out/#", "-E")
        self.cluster = self.enterContext(LocalCluster(BIN, self.work / "cluster", token=None)).start()
        (self.work / "bridge.json").write_text(json.dumps({
            "mqtt": {"addresses": [f"127.0.0.1:{self.mqtt_port}"], "client_id": "bridge", "keepalive_s": 10},
            "mortarmq": {"addresses": [self.cluster.addresses]},
            "in": [{"filter": "in/#", "topic": "in"}],
            "out": [{"topic": "out", "group": "bridge", "mqtt_topic": "out/{partition}"}],
            "listen_admin": f"127.0.0.1:{self.health_port}"}))
        self.bridge = self.start("bridge", BIN / "mqtt-bridge", "--config", self.work / "bridge.json")
        with open(self.work / "device.log", "wb") as received:
            self.background(subprocess.Popen([BIN / "mqtt_sub", "-p", str(self.mqtt_port), "-t", "out/#", "-i", "device", "--keep-session"],
                                             stdout=received))
        self.wait_for("a healthy bridge", self.is_healthy)

    def check_the_fallback_topic(self):
        """What no rule can store goes there, and stops nothing behind it."""
        self.mosquitto("mosquitto_pub", "-t", "in/a", "-s", given=bytes(20 << 20))
        self.mosquitto("mosquitto_pub", "-t", "former", "-m", "x")
        for counter, number in ("in_too_large", 0), ("in_unmatched", 0), ("in_fallback_stored", 1):
            self.passes(counter, number)

    def publish_through_faults(self, inbound, outbound):
        """A part goes before each kill and one behind it, so that no fault meets a bridge that has nothing to do."""
        def feed(part):
            for process, lines in sources:
                process.stdin.write("".join(f"{line}\n" for line in lines[part * COUNT // PARTS:(part + 1) * COUNT // PARTS]).encode())
                process.stdin.flush()

        publisher = subprocess.Popen([BIN / "mqtt_pub", "-p", str(self.mqtt_port), "-t", "in/a", "-l"], stdin=subprocess.PIPE)
        producer = self.cluster.popen("--connect-timeout", 60, "produce", "out", stdin=subprocess.PIPE)
        sources = (self.background(publisher), inbound), (self.background(producer), outbound)
        for part in range(0, PARTS, 2):
            stored = self.metric("in_stored_total")
            feed(part)
            self.passes("in_stored", stored)
            (leader := self.cluster.leader()).kill()
            feed(part + 1)
            if part % 4 == 2:
                self.broker.terminate()
                self.broker.wait()
                self.broker = self.start_persistent_mosquitto()
            leader.start()
            self.cluster.wait_until_healthy()
        for process, _ in sources:
            process.communicate(timeout=120)
            self.assertEqual(process.returncode, 0)

    def test_nothing_is_lost_or_altered(self):
        inbound, outbound = numbered("in ", COUNT), numbered("out ", COUNT)
        self.start_all()
        self.check_the_fallback_topic()
        self.publish_through_faults(inbound, outbound)
        # Some may come twice.
        self.passes("in_stored", COUNT - 1)
        self.wait_for("all inbound messages", lambda: set(self.cluster.cli("consume", "in").splitlines()) == set(inbound))
        self.wait_for("all outbound messages", lambda: set(self.log("device").splitlines()) == set(outbound))
        self.wait_for("a healthy bridge", self.is_healthy)
        self.bridge.terminate()
        self.assertEqual(self.bridge.wait(), 0)


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1], defaultTest="Failovers")
