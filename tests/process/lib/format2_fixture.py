"""What tests/golden/data/format-2/one.tar.xz contains. tests/golden/freeze_format2.py made it.

Every topic has one partition, and message N of a topic has the sequence N.
"""

import pathlib
import subprocess

ARCHIVE = pathlib.Path(__file__).resolve().parents[2] / "golden/data/format-2/one.tar.xz"

# Topic 1. A purge has removed the first messages. The group `slow` had acknowledged some of them; the others expired.
TRIMMED_COUNT, TRIMMED_THROUGH, SLOW_ACKNOWLEDGED = 40, 28, 5
POLICY = {"max_age_ms": 100 * 365 * 86_400_000, "max_bytes": 1 << 30, "drops_unsettled": True}
# Topic 3. Its later messages, and the acknowledgements of the group `billing`, are only in the journal.
ORDERS_COUNT, ORDERS_IN_SEGMENTS, BILLING_ACKNOWLEDGED = 30, 20, 7
# Topic 5 is deleted, but still in the manifest. Topic 7 has no directory.
FRESH_COUNT = 4


def values(topic, first, last):
    padding = " " + "x" * 20_000 if topic == "trimmed" else ""
    return [f"{topic} {number}{padding}" for number in range(first, last + 1)]


def unpack(directory):
    directory.mkdir()
    subprocess.run(["tar", "--no-same-owner", "-xJf", ARCHIVE, "-C", directory], check=True)
