"""The directory store on volumes that are missing, shared, full or hung."""

import os
import shutil
import subprocess
import time

from store_case import STORE_SENTINEL, StoreCase, directory_settings, get, page, put, remove

# isort: split
from kafka_case import main

THREADS = 16


class Volume(StoreCase):
    def setUp(self):
        super().setUp()
        self.path = self.root / "my store"
        self.settings = directory_settings(self.path)
        self.open(self.settings)

    def test_a_missing_directory_and_a_bare_mount_point_are_no_empty_store(self):
        self.store.do(put("a/b", b"kept"))
        self.path.rename(self.root / "away")
        for cause in ("does not exist", "is not marked as a store"):
            for request in (put("a/c", b"x"), get("a/b"), remove("a/b"), page()):
                self.assert_fails(request, "INVALID_CONFIG", cause, "mount its volume", f"mkdir -p '{self.path}/{STORE_SENTINEL}'")
            self.path.mkdir(exist_ok=True)
            self.assertEqual(list(self.path.iterdir()), [])
        (self.root / "away").rename(self.path)
        self.assertEqual(self.store.do(get("a/b"))["data"], b"kept")

    def test_a_put_removes_old_leftovers_and_nothing_else(self):
        for name, age_s in (("put-dead-1", 700), ("put-running-1", 60), ("notes", 700)):
            (self.path / STORE_SENTINEL / name).write_bytes(b"part")
            os.utime(self.path / STORE_SENTINEL / name, (time.time() - age_s,) * 2)
        self.assertEqual(self.store.names(), [])
        self.store.do(put("a", b"x"))
        self.assertEqual(sorted(os.listdir(self.path / STORE_SENTINEL)), ["notes", "put-running-1"])

    def test_a_failed_put_leaves_no_file(self):
        self.store.do(put("a/b", b"x"))
        self.assert_fails(put("a", b"x"), "STORE_UNAVAILABLE", "Is a directory")
        self.assertEqual(os.listdir(self.path / STORE_SENTINEL), [])

    def test_files_of_other_programs_are_not_listed(self):
        (self.path / "lost+found").mkdir()
        (self.path / "read me").touch()
        (self.path / "loop").symlink_to(".")
        self.store.do(put("a", b"x"))
        self.assertEqual(self.store.names(), ["a"])

    def test_removals_take_empty_directories_away_while_puts_need_them(self):
        for number in range(100):
            self.store.do(put(f"a/b/c/{number}", b"x"), remove(f"a/b/c/{number - 1}"), remove("a/b/c/absent"))
        self.store.do(remove("a/b/c/99"))
        self.assertEqual(os.listdir(self.path), [STORE_SENTINEL])

    def test_a_hung_volume_holds_up_neither_callers_nor_the_exit(self):
        self.store.do(put("good", b"x"))
        os.mkfifo(self.path / "hung")  # Opening it blocks.
        self.assert_fails(get("hung", deadline_ms=50), "STORE_UNAVAILABLE", "/hung: no answer within")
        self.assert_fails(get("hung", cancel_ms=50), "CANCELLED")
        self.store.do(get("good"))
        for _ in range(100):
            results = self.store.attempt(*[get("hung", deadline_ms=200)] * THREADS)
            if all(f"behind {THREADS} unfinished requests" in result["detail"] for result in results):
                break
        self.assert_fails(get("good", deadline_ms=50), "STORE_UNAVAILABLE", f"behind {THREADS} unfinished requests")
        self.assertLessEqual(len(os.listdir(f"/proc/{self.store.process.pid}/task")), THREADS + 3)

    def test_an_object_and_its_directories_are_synced_before_put_returns(self):
        if not shutil.which("strace"):
            self.skipTest("strace is missing")
        trace = self.root / "trace"
        with subprocess.Popen(["strace", "-f", "-y", "-e", "trace=fsync,/^rename,unlinkat", "-z", "-o", trace, "-p", str(self.store.process.pid)],
                              stderr=subprocess.PIPE, text=True) as strace:
            if "attached" not in strace.stderr.readline():
                self.skipTest("strace cannot attach")
            self.store.do(put("a/b/c", b"x"))
            self.store.do(remove("a/b/c"))
            strace.terminate()
        calls = [line.split(None, 1)[1] for line in trace.read_text().splitlines()]
        expected = [("fsync", f"{STORE_SENTINEL}/put-"), ("rename", '"a/b/c"'), ("fsync", "/a/b>"), ("fsync", "/a>"), ("fsync", "store>"),
                    ("unlinkat", '"a/b/c"'), ("fsync", "/a/b>")]
        self.assertGreaterEqual(len(calls), len(expected), calls)
        for call, (name, argument) in zip(calls, expected, strict=False):
            self.assertTrue(call.startswith(name) and argument in call, calls)


if __name__ == "__main__":
    main()
