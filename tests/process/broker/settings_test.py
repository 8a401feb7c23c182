#!/usr/bin/env python3
"""The broker's settings come from files as people save them, from variables and from options.

usage: settings_test.py BIN_DIRECTORY
"""

import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from local_broker import LocalBroker

PROGRAMS = pathlib.Path(sys.argv[1]).resolve()
LOCAL = {"listen_client": "127.0.0.1:7188"}
CHECK_FILE = ("--config", "broker.json", "--check-config")
DIGEST = "4d1566a1d7df42a8517456d60ea06ed284e535cfe4c956aa6ee172dbcdf945f7"  # of example-token


class Settings(unittest.TestCase):
    def setUp(self) -> None:
        directory = tempfile.TemporaryDirectory()
        self.addCleanup(directory.cleanup)
        self.root = pathlib.Path(directory.name)
        self.file = self.root / "broker.json"

    def run_broker(self, *arguments: str, **variables: str) -> subprocess.CompletedProcess[str]:
        environment = os.environ | {"HOME": str(self.root / "home")} | {f"MORTARMQ_{k}": v for k, v in variables.items()}
        command = [PROGRAMS / "mortarmqd", *arguments]
        return subprocess.run(command, cwd=self.root, env=environment, capture_output=True, text=True, timeout=60, check=False)

    def effective(self, *arguments: str, **variables: str) -> dict[str, object]:
        ran = self.run_broker(*arguments, **variables)
        self.assertEqual(ran.returncode, 0, ran.stderr)
        return json.loads(ran.stdout)

    def expect_refusal(self, cause: str, *arguments: str, **variables: str) -> None:
        ran = self.run_broker(*arguments, **variables)
        self.assertEqual(ran.returncode, 2, ran.stderr)
        self.assertRegex(ran.stderr, cause)

    def test_a_syntax_error_names_the_file_and_the_cause(self) -> None:
        for content, cause in (
            (b'{\n  "listen_client": "127.0.0.1:7188",\n}\n', "line 2.*trailing comma"),
            (b"// node 1\n{}\n", "line 1.*_comment"),
            ("{}".encode("utf-16"), "UTF-16"),
        ):
            self.file.write_bytes(content)
            self.expect_refusal(f"broker.json: .*{cause}", *CHECK_FILE)

    def test_a_tilde_is_the_home_directory_unless_data_was_stored_under_that_name(self) -> None:
        self.file.write_text(json.dumps(LOCAL | {"data_dir": "~/mq"}))
        self.assertEqual(self.effective(*CHECK_FILE)["data_dir"], f"{self.root}/home/mq")
        self.expect_refusal("no home directory is known for ~no-such-user", *CHECK_FILE, DATA_DIR="~no-such-user/mq")
        self.expect_refusal("variables are not expanded", *CHECK_FILE, DATA_DIR="$HOME/mq")
        (self.root / "~/mq").mkdir(parents=True)
        (self.root / "~/mq/identity").write_text(f"mortarmq identity 1\nnode_id 0\ncluster_id {'0' * 32}\nmode normal\n")
        self.assertEqual(self.effective(*CHECK_FILE)["data_dir"], "~/mq")

    def test_options_override_variables_which_override_the_file(self) -> None:
        self.file.write_text(json.dumps(LOCAL | {"log_level": "warn", "node_id": 5}))
        config = self.effective(*CHECK_FILE, LOG_LEVEL='"DEBUG"', NODE_ID="", ADDR="for the CLI")
        self.assertEqual((config["log_level"], config["node_id"]), ("debug", 5))
        config = self.effective("--dev", "--check-config", "--data-dir", "option", DATA_DIR="variable", LISTEN_WS="off")
        self.assertEqual((config["data_dir"], config["listen_ws"]), ("option", "off"))
        self.expect_refusal("MORTARMQ_DELIVERY_LEASE_MS: .*not a duration", *CHECK_FILE, DELIVERY_LEASE_MS="soon")
        self.assertIn("did you mean MORTARMQ_LOG_LEVEL?", self.run_broker(*CHECK_FILE, LOGLEVEL="debug").stderr)

    def test_a_cluster_node_needs_no_file_and_no_secret_in_its_data_directory(self) -> None:
        (self.root / "digests").write_text(f"digest {DIGEST}\n")
        key = self.root / "key"
        key.write_text("01" * 32 + "\n\n")
        variables = {"NODE_ID": "2", "PEERS": "1=a:1,2=b:1,3=c:1", "CLIENT_DIGESTS_FILE": "digests", "PEER_KEY_FILE": "key"}
        key.chmod(0o440)
        self.assertEqual(self.effective("--check-config", **variables)["peers"][1], {"node_id": 2, "addr": "b:1"})
        self.expect_refusal("single node", "--dev", "--check-config", **variables)
        key.chmod(0o444)
        self.expect_refusal("can be read or changed by others", "--check-config", **variables)
        self.expect_refusal("client_digests_file: cannot read absent", "--dev", "--check-config", CLIENT_DIGESTS_FILE="absent")

    def test_a_missing_file_with_a_relative_path_says_where_it_was_looked_for(self) -> None:
        cluster = {"NODE_ID": "1", "PEERS": "1=a:1,2=b:1,3=c:1"}
        self.file.write_text(json.dumps(LOCAL))
        for variables in (
            {"TLS_CERT_FILE": "node.pem", "TLS_KEY_FILE": "node.key"},
            {"CLIENT_DIGESTS_FILE": "client.sha256"},
            cluster | {"PEER_KEY_FILE": "peer.key"},
            cluster,
        ):
            self.expect_refusal(f"relative to the working directory, .*{self.root.name}", *CHECK_FILE, **variables)
        self.assertNotIn("relative", self.run_broker(*CHECK_FILE, CLIENT_DIGESTS_FILE=str(self.root / "absent")).stderr)

    def test_dev_takes_a_host_and_a_port(self) -> None:
        config = self.effective("--dev", "--host", "::1", "--port", "08188", "--check-config")
        self.assertEqual([config[f"listen_{name}"] for name in ("client", "admin", "ws")], ["[::1]:8188", "[::1]:8190", "[::1]:8191"])
        self.expect_refusal("clients need no token", "--dev", "--host", "0.0.0.0", "--check-config")
        self.expect_refusal("--port: '65533'", "--dev", "--port", "65533", "--check-config")
        self.expect_refusal("--host: .*without a port", "--dev", "--host", "localhost:1", "--check-config")

    def test_a_listen_address_that_the_machine_lacks_is_an_environment_error(self) -> None:
        ran = self.run_broker("--dev", LISTEN_CLIENT="192.0.2.1:0")
        self.assertEqual(ran.returncode, 3, ran.stderr)
        self.assertIn("ADDRESS_INVALID", ran.stderr)

    def test_hash_token_reads_token_files_as_they_are_saved(self) -> None:
        command = [PROGRAMS / "mortarmq-hash-token"]
        for text in ("example-token", "\ufeffexample-token \r\n", f"token  example-token\ndigest {DIGEST}\n"):
            self.assertEqual(subprocess.run(command, input=text.encode(), capture_output=True, check=True).stdout.decode(), DIGEST + "\n")
        empty = subprocess.run(command, input="", capture_output=True, text=True, check=False)
        self.assertEqual(empty.returncode, 2)
        self.assertIn("empty", empty.stderr)

    def test_a_stray_directory_with_two_dots_does_not_prevent_the_start(self) -> None:
        broker = LocalBroker(PROGRAMS)
        self.addCleanup(broker.close)
        broker.start()
        broker.cli("topics", "create", "t")
        broker.cli("produce", "t", stdin="kept\n")
        broker.stop()
        (broker.data / "topics/1..bak").mkdir(parents=True)
        broker.start()
        self.assertEqual(broker.cli("consume", "t", "--group", "g", "--count", "1").stdout, "kept\n")


if __name__ == "__main__":
    unittest.main(argv=sys.argv[:1])
