#!/usr/bin/env python3
"""Every version of every API in core/kafka/protocol/apis.def, against Kafka's own message classes. usage: round_trip_test.py BIN KAFKA_MESSAGES"""

import sys
from pathlib import Path

import install_clients
from kafka_case import KafkaCase, main

KAFKA_MESSAGES = sys.argv.pop(1)
JAVA_SOURCE = Path(__file__).resolve().parent / "round_trip/RoundTrip.java"


class RoundTrip(KafkaCase):
    def filter(self, command, lines):
        return self.run_program(*command, given="".join(f"{line}\n" for line in lines)).splitlines()

    def check_with(self, release, samples):
        """Returns the samples whose versions this release of Kafka lacks."""
        java = install_clients.java(self.installed(install_clients.jars, release, "kafka-clients"))
        printed = [line.split(" ", 2) for line in self.filter([*java, JAVA_SOURCE], samples)]
        self.assertFalse({text for _, kind, text in printed if kind == "wrong"})
        recoded = self.filter([KAFKA_MESSAGES, "recode"], [message for _, _, message in printed])
        self.assertFalse({line for line in recoded if line.startswith("refused")})
        checked = {int(number): message for (number, kind, _), message in zip(printed, recoded, strict=True) if kind == "tagged"}
        self.assertTrue(checked)
        for number, message in checked.items():
            self.assertEqual(message.split(), samples[number].split()[:4])
        print(f"Kafka {release} agrees on {len({tuple(message.split()[:2]) for message in checked.values()})} versions")
        return [sample for number, sample in enumerate(samples) if number not in checked]

    def test_both_sides_read_the_same_fields_and_write_the_same_bytes(self):
        samples = self.filter([KAFKA_MESSAGES, "sample"], [])
        for release in (install_clients.JAVA_4_VERSION, install_clients.JAVA_3_VERSION):
            samples = self.check_with(release, samples)
        self.assertFalse({tuple(sample.split()[:2]) for sample in samples}, "Kafka lacks these API keys and versions")


if __name__ == "__main__":
    main()
