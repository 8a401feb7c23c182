#!/usr/bin/env python3
"""A start on a large disk with little free space. usage: nearly_full_disk_test.py BIN FREE_SPACE_LIBRARY [TEST...]"""

import re
import sys

from kafka_case import main
from test_mode_test import BROKER, TestModeCase

LIBRARY = sys.argv.pop(1)


def with_free(mib: int) -> list[str]:
    return [f"LD_PRELOAD={LIBRARY}", f"MORTAR_FREE_MIB={mib}"]


class NearlyFullDisk(TestModeCase):
    def test_test_mode_works_with_less_than_a_nodes_reserve(self) -> None:
        for mib in 4096, 256:
            program, printed = self.serve(*with_free(mib), BROKER, "--test")
            self.check_keys_stay_in_order(printed)
            self.stop(program)

    def test_dev_mode_works_with_less_than_a_nodes_reserve(self) -> None:
        program = self.background("dev", *self.env, *with_free(4096), BROKER, "--dev", "--kafka", "--port", 0)
        kafka = self.wait_until(lambda: re.search(r"bootstrap=(\S+).* ready ", program.errors.read_text(), re.DOTALL), "the start")[1]
        self.run_program("kcat", "-b", kafka, "-P", "-t", "orders", given="a\n")
        self.assertNotIn("disk_", program.errors.read_text())

    def test_a_new_node_without_room_says_why_it_does_not_start(self) -> None:
        for mode in "--test", "--dev":
            self.run_program(*self.env, *with_free(255), BROKER, mode, code=3, says="only 255 MiB free, and a new node needs 256 MiB")
        self.assertEqual([*self.temporary.iterdir(), *self.root.glob("data")], [])

    def test_a_node_with_data_starts_and_says_that_it_refuses_producers(self) -> None:
        self.stop(self.serve(BROKER, "--test", "--data-dir", "kept")[0])
        program, _ = self.serve(*with_free(100), BROKER, "--test", "--data-dir", "kept")
        self.wait_until(lambda: re.search(f"reserved_bytes={128 << 20} .*refuses producers", program.errors.read_text()), "the warning")

    def test_a_normal_node_keeps_its_reserve_and_says_so(self) -> None:
        command = [*self.env, *with_free(4096), "MORTARMQ_LISTEN_CLIENT=127.0.0.1:0", "MORTARMQ_LISTEN_ADMIN=127.0.0.1:0", BROKER]
        self.run_program(*command, "--check-config", says="only 4096 MiB free, and this node refuses producers until its reserve of 5120 MiB")
        program = self.background("node", *command)
        self.wait_until(lambda: re.search(f"reserved_bytes={5 << 30} .*refuses producers", program.errors.read_text()), "the warning")


if __name__ == "__main__":
    main()
