"""What mortarmqd refuses: it says what is wrong and what to do, ends with the right code, and leaves the disk as it was.

usage: refusals_test.py BIN [TEST...]
"""
# covers contract 1 (exit codes), 4, 7 (future versions), 8 (full disk)

import contextlib
import hashlib
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import unittest
from pathlib import Path

sys.path.insert(0, str(Path(__file__).resolve().parents[1] / "lib"))
from broker_case import ANY_PORTS, BrokerCase, poke
from cluster_case import BIN
from local_broker import Node, wait_until
from loop_volume import use_own_mounts
from raw_client import MIB, PING, ack, pub

EXIT_CONFIG, EXIT_ENVIRONMENT, EXIT_DATA = 2, 3, 4
NOBODY = {"user": 65534, "group": 65534, "extra_groups": []}


def listing(folder):
    """LOCK is left out, because taking the lock writes it."""
    return {path: (path.lstat().st_mode, path.is_dir() or hashlib.sha256(path.read_bytes()).hexdigest())
            for path in folder.rglob("*") if path.name != "LOCK"}


class RefusalCase(BrokerCase):
    def setUp(self):
        super().setUp()
        self.root.chmod(0o755)
        self.config, self.compared = self.root / "config.json", self.root

    def config_text(self, **settings):
        return json.dumps({"data_dir": str(self.data)} | ANY_PORTS | settings)

    def configured(self, text=None, **settings):
        """Returns the arguments that name the configuration."""
        self.config.write_text(text or self.config_text(**settings))
        return ["--config", self.config]

    def expect_exit(self, arguments, code, *words, program=BIN / "mortarmqd", **options):
        before = listing(self.compared)
        ran = subprocess.run([program, *arguments], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                             timeout=30, check=False, cwd=self.root, **options)
        self.assertEqual(ran.returncode, code, ran.stdout)
        for word in words:
            self.assertIn(str(word), ran.stdout)
        self.assertEqual(listing(self.compared), before, ran.stdout)

    def expect_refused(self, arguments, code, *words, **options):
        self.expect_exit(arguments, code, "mortarmqd: ", *words, **options)

    def expect_start_and_check_refused(self, arguments, code, *words):
        self.expect_refused(arguments, code, *words)
        self.expect_refused([*arguments, "--check-config"], code, *words)

    @contextlib.contextmanager
    def data_restored_afterwards(self):
        sound = shutil.copytree(self.data, self.root / "sound")
        yield
        shutil.rmtree(self.data)
        sound.rename(self.data)


class Refusals(RefusalCase):
    def make_data(self, in_segments=False):
        """Leaves topics, messages, groups, and torn tails as SIGKILL does."""
        self.start()
        client = self.client()
        for name in ("first", "second"):
            topic = client.create_topic(name, 2)
            for partition in range(2):
                client.expect(pub(topic, b"v" * 3000, partition=partition))
            client.expect(ack(client.fetch(client.subscribe(name, topic, 2), 1)[0]))
        if in_segments:
            counts = {"topics/[13]/*/*.seg": 4, "topics/65535/1/*.seg": 1, "journal/*.jnl": 1}
            wait_until(lambda: all(len(list(self.data.glob(files))) == count for files, count in counts.items()),
                       "the write-back of four partitions and the ledger")
        self.broker.kill()

    def test_a_bad_config(self):
        text = self.config_text
        three = [{"node_id": node, "addr": f"127.0.0.1:{7189 + 10 * node}", "client_addr": f"127.0.0.1:{node + 1}"} for node in range(3)]
        for config, *words in (
            (text(segment_max_byte=1048576), "unknown key: segment_max_byte", "segment_max_bytes"),
            (text(node_id="one"), "node_id", "one"),
            (text(delivery_lease_ms=99), "delivery_lease_ms", "99", "100", "3600000"),
            (text(node_id=1)[:-1] + ', "node_id": 2}', "node_id", "twice"),
            (f'{{"data_dir": "{self.data}",', "line"),
            ("[]", "object"),
            (text(listen_client="127.0.0.1:7188", listen_admin="0.0.0.0:7188"), "listen_", "collides"),
            (text(peers=[{"node_id": 5, "addr": "127.0.0.1:7189"}]), "peers", "node_id 0"),
            (text(listen_client="nowhere"), "listen_client", "nowhere"),
            (text(listen_peer="127.0.0.1:7189", peers=three), "peer.key is missing", "chmod 600"),
        ):
            with self.subTest(config):
                self.expect_start_and_check_refused(self.configured(config), EXIT_CONFIG, *words)
                self.assertFalse(self.data.exists())

    def test_arguments(self):
        self.expect_refused([], EXIT_CONFIG, "--config", "--dev")
        self.expect_refused(["--config", self.root / "nothing.json"], EXIT_CONFIG, "nothing.json", "cannot read")
        for wrong in (["--no-such-option"], ["--dev", "--config", self.config], ["--data-dir", self.data], ["--config"]):
            self.expect_exit(wrong, EXIT_CONFIG, "--")

    def test_an_open_listener_without_tokens(self):
        self.expect_refused(self.configured(listen_client="0.0.0.0:0"), EXIT_CONFIG,
                            "listen_client", "mortarmq-hash-token --new", "auth/client.sha256")

    def test_a_bad_token_file(self):
        (self.data / "auth").mkdir(parents=True)
        for text, *words in (("# mine\nnot-a-digest\n", "line 2", "mortarmq-hash-token"), ("# nobody\n", "no digest")):
            (self.data / "auth/client.sha256").write_text(text)
            self.expect_refused(self.configured(), EXIT_CONFIG, "client.sha256", *words)

    @unittest.skipUnless(os.getuid() == 0, "needs root, to run the broker as somebody else")
    def test_a_folder_that_cannot_be_written(self):
        def expect_no_permission():
            self.expect_refused(self.configured(), EXIT_ENVIRONMENT, self.data, "ermission", program=program, **NOBODY)

        # The program itself must be readable for that user.
        programs = Path(self.enterContext(tempfile.TemporaryDirectory()))
        program = Path(shutil.copy(BIN / "mortarmqd", programs))
        for path in (programs, program):
            path.chmod(0o755)
        expect_no_permission()
        self.data.mkdir()
        expect_no_permission()
        self.data.rmdir()
        self.make_data()
        expect_no_permission()
        shutil.rmtree(self.data)
        self.data.write_text("a file")
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, self.data)

    def test_a_folder_that_another_broker_uses(self):
        # A stopped broker keeps its lock, but no longer writes spare files into the folder that is compared.
        first = self.start().process
        first.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, first.pid, os.WSTOPPED)
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, self.data, "another process uses it", "stop")
        first.send_signal(signal.SIGCONT)
        self.broker.expect_healthy()

    def test_a_busy_port(self):
        first = self.start(self.enterContext(tempfile.TemporaryDirectory()) + "/data")
        for name, address in (("listen_client", first.client), ("listen_admin", first.admin)):
            self.expect_refused(self.configured(**{name: address}), EXIT_ENVIRONMENT, address, "in use", "take another port")
        self.assertFalse(self.data.exists())

    def test_data_of_another_node(self):
        self.make_data()
        self.expect_refused(self.configured(node_id=4), EXIT_CONFIG,
                            "data_dir", "belongs to node 0", "this is node 4", "use another data_dir")

    def test_a_dev_folder_serves_one_node_with_or_without_dev(self):
        self.make_data()
        # This only checks, because the ports of --dev may be taken on this machine.
        self.expect_exit(["--dev", "--data-dir", self.data, "--check-config"], 0, self.data, "127.0.0.1:7188")
        identity = (self.data / "identity").read_text()
        (self.data / "identity").write_text(identity[:identity.index("mode normal")] + "mode dev\n")
        self.start().finish()

    def test_f3_f4_files_of_a_future_version(self):
        """Each kind of file is changed in the last place that is read. By then nothing may have been written."""
        self.make_data(in_segments=True)
        for pattern in ("*.seg", "*.mml", "replica/state"):
            with self.data_restored_afterwards():
                last = max(self.data.rglob(pattern), key=str)
                poke(last, 4, 77)
                self.expect_refused(self.configured(), EXIT_DATA, last.relative_to(self.data), "version 77", "upgrade")
        with self.data_restored_afterwards():
            (self.data / "identity").write_text("mortarmq identity 77\n")
            self.expect_refused(self.configured(), EXIT_DATA, "identity", "version 77", "upgrade")
        self.start().expect_healthy()

    def test_r2_a_rollback_and_what_it_cannot_undo(self):
        """After a newer program, an older one names everything that stands in its way."""
        self.make_data(in_segments=True)
        named = "metadata/log-1.mml", "topics/65535/1/00000000000000000001.seg", "topics/3/1/00000000000000000001.seg"
        for path in (*named, "topics/1/0/00000000000000000001.seg"):
            poke(self.data / path, 4, 2)
        self.expect_start_and_check_refused(self.configured(), EXIT_DATA, "what the newer one wrote cannot be undone",
                                            "topics and groups (1 file", "what groups acknowledged (1 file", "messages (2 files", *named)

    def test_data_without_an_identity(self):
        self.make_data()
        (self.data / "identity").unlink()
        self.expect_refused(self.configured(), EXIT_DATA, "identity", "missing")

    def use_small_disk(self, size):
        disk = self.root / "disk"
        disk.mkdir()
        if subprocess.run(["mount", "-t", "tmpfs", "-o", f"size={size}", "tmpfs", disk], check=False).returncode != 0:
            self.skipTest("no right to mount a small file system here")
        self.addCleanup(subprocess.run, ["umount", "--lazy", disk], check=True)
        self.data, self.ballast = disk / "data", disk / "ballast"

    def fill(self, size=None):
        """Without a size, it takes all the free space."""
        with self.ballast.open("wb") as file:
            os.posix_fallocate(file.fileno(), 0, size or shutil.disk_usage(self.ballast).free)

    def test_a_read_only_file_system(self) -> None:
        self.use_small_disk("300m")
        disk, words = self.data.parent, ("Read-only file system", "mount the file system for writing")
        subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, *words)
        subprocess.run(["mount", "-o", "remount,rw", disk], check=True)
        self.start().finish()
        subprocess.run(["mount", "-o", "remount,ro", disk], check=True)
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, *words)

    def test_a_disk_without_a_free_byte_at_start(self):
        self.use_small_disk("1m")
        self.data.mkdir()
        self.fill()
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, "o space left", "free some disk space")

    def test_a_disk_that_filled_up_while_the_broker_was_away(self):
        self.use_small_disk("300m")
        self.make_data()
        # A node can start on the space that it has set aside, and it may have begun to set some aside.
        (self.data / "journal/reserve").unlink(missing_ok=True)
        shutil.rmtree(self.data / "spare", ignore_errors=True)
        self.fill()
        self.compared = self.data  # The ballast is large.
        self.expect_refused(self.configured(), EXIT_ENVIRONMENT, "free some disk space")
        self.ballast.unlink()
        self.start().finish()

    def test_a_disk_that_fills_up_stops_publishing_only(self):
        self.use_small_disk("300m")
        client, topic = self.start_with_topic()
        for _ in range(3):
            client.expect(pub(topic))
        self.fill(64 * MIB)
        self.assertIn("space", client.repeat_until(pub(topic, b"y"), "STORAGE_HIGH_WATERMARK").text)
        self.assertIn('"soft"', self.broker.health())
        messages = client.fetch(client.subscribe("billing", topic), 3)
        self.assertEqual(len(messages), 3)
        client.settle(messages)
        self.assertTrue(self.broker.is_running())
        self.ballast.unlink()
        client.repeat_until(pub(topic, b"y"))
        self.broker.finish()

    def test_a_nearly_full_disk_at_start_serves_consumers(self):
        self.use_small_disk("300m")
        self.make_data()
        self.fill(64 * MIB)
        self.start()
        client = self.client()
        wait_until(lambda: '"soft"' in self.broker.health(), "the soft limit", 10)
        topic = client.create_topic("first", 2)
        client.expect(pub(topic), "STORAGE_HIGH_WATERMARK")
        self.assertTrue(client.fetch(client.subscribe("first", topic, 2), 2))


class Arguments(RefusalCase):
    def test_paths_that_cannot_be_used(self):
        for path, word in ((self.root, "directory"), ("/dev/zero", "longer than"), (self.root / "no-such-file", "cannot read")):
            self.expect_refused(["--config", path], EXIT_CONFIG, word)
        (self.root / "file").touch()
        self.expect_start_and_check_refused(["--dev", "--data-dir", "file"], EXIT_ENVIRONMENT, "it is a file")

    def test_the_default_config(self):
        command = [BIN / "mortarmqd", "--print-default-config"]
        with Path("/dev/full").open("w") as full:
            self.assertEqual(subprocess.run(command, stdout=full, stderr=subprocess.DEVNULL, timeout=60, check=False).returncode, 3)
        default = subprocess.check_output(command, text=True)
        self.expect_start_and_check_refused(self.configured(default), EXIT_CONFIG, "clients need no token")

    def test_a_relative_data_dir_from_its_check_to_its_damage(self):
        self.enterContext(contextlib.chdir(self.root))
        self.expect_exit([*self.configured(data_dir="data"), "--check-config"], 0, '"data_dir"')
        broker = self.start("data")
        self.assertRegex(broker.log.read_text(), f" ready .*data={self.data}.* version=")
        self.assertEqual((self.data / "LOCK").read_text().rstrip("\n"), str(broker.process.pid))
        self.client(connects=False).expect(PING)
        broker.terminate()
        self.assertRegex(broker.log.read_text(), "stopping.* clients=1")

        lock = (self.data / "LOCK").read_bytes()
        self.expect_start_and_check_refused(self.configured(data_dir="data", node_id=3), EXIT_CONFIG, "belongs to node 0")
        self.assertEqual((self.data / "LOCK").read_bytes(), lock)
        # The byte is in the epoch, because one of the random cluster id may have this value already.
        for damage in (lambda: poke(self.data / "replica/state", 27, 0x63), lambda: (self.data / "identity").write_text("nonsense\n")):
            with self.data_restored_afterwards():
                damage()
                self.expect_refused(self.configured(data_dir="data"), EXIT_DATA, "backup")
                self.assertEqual((self.data / "LOCK").read_bytes(), lock)

        # Closed standard files do not become files of data.
        node = Node(BIN, self.root, 0)
        node.wrapper = "sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh"
        node.configure(**node.own_settings() | {"data_dir": "data"})
        node.monitor_token = ""
        node.start()
        self.addCleanup(node.kill)
        wait_until(lambda: node.status() or not node.is_running(), "the start without standard files")
        self.assertTrue(node.is_running())
        self.assertEqual([os.readlink(f"/proc/{node.process.pid}/fd/{number}") for number in range(3)], ["/dev/null"] * 3)


if __name__ == "__main__":
    use_own_mounts()
    unittest.main()
