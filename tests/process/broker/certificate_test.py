#!/usr/bin/env python3
"""What --check-config, a start and a reload make of certificates. usage: certificate_test.py BIN [TEST...]"""

import calendar
import os
import shutil
import signal
import ssl
import subprocess
import time
import unittest
from pathlib import Path

from tls_test import BIN, Authority, Case, openssl, run


class Certificates(Case):
    """Every node reads its own copies of the files, which install replaces."""

    def make(self, count, host="127.0.0.1"):
        key = self.root / "peer.key"
        key.write_text(os.urandom(32).hex())
        key.chmod(0o600)
        for node in self.make_nodes(count):
            node.settings.update({f"tls_{kind}_file": str(self.root / f"{kind}{node.number}") for kind in ("cert", "key", "ca")})
            self.install(node, self.ca.issue("good"), self.ca.file)
            if count > 1:
                node.settings["peer_key_file"] = str(key)
                node.settings["peers"] = [{"node_id": each.number, "addr": each.peer.replace("127.0.0.1", host)} for each in self.nodes]
        return self.nodes[0]

    def install(self, node, identity, *trusted):
        shutil.copy(identity[0], node.settings["tls_cert_file"])
        shutil.copy(identity[1], node.settings["tls_key_file"])
        if trusted:
            Path(node.settings["tls_ca_file"]).write_text("".join(Path(each).read_text() for each in trusted))

    @staticmethod
    def chained(identity, *more):
        with open(identity[0], "a") as file:
            file.writelines(Path(each).read_text() for each in more)
        return identity

    def reload(self, node):
        """Returns the log line of the outcome."""
        before = node.log.read_text().count("reload")
        node.process.send_signal(signal.SIGHUP)
        node.wait_for("reload", before + 1)
        return [line for line in node.log.read_text().splitlines() if "reload" in line][-1]

    def assert_check(self, node, status, *words, **settings):
        seen, output = node.check(**settings)
        self.assertEqual(seen, status, output)
        for word in words:
            self.assertIn(word, output)
        return output

    def assert_no_start(self, node, cause):
        status, output = run(BIN / "mortarmqd", "--config", node.config)
        self.assertEqual(status, 2, output)
        self.assertIn(cause, output)

    @staticmethod
    def served(node):
        host, port = node.client.split(":")
        return ssl.get_server_certificate((host, int(port)))

    def assert_cluster_works(self):
        for node in self.nodes:
            node.start()
        for node in self.nodes:
            node.wait_for("peer_channel_up", 8)
        self.cli("topics", "create", "t")


class Refusals(Certificates):
    def test_the_node_and_its_clients_name_another_clusters_certificate(self):
        self.make(3)
        self.assert_cluster_works()
        leader = next(node for node in self.nodes if " leader leader_epoch" in node.log.read_text())
        self.install(leader, self.ca.issue("renewed"))
        self.reload(leader)
        self.assertNotIn("tls_certificate_problem", leader.log.read_text())
        other = Authority(self.root, "other")
        self.install(leader, other.issue("foreign"), other.file)
        leader.process.send_signal(signal.SIGHUP)
        leader.wait_for("its authority was not trusted before this reload")
        command = [BIN / "mortarmq", "--addr", ",".join(node.client for node in self.nodes), "--ca-file", self.ca.file]
        _, errors = run(*command, "produce", "t", "--timeout", "4", given=b"x\n")
        self.assertRegex(errors, "waiting for .*TLS: the certificate of the broker is refused")
        self.assertNotIn("waiting for the cluster to elect", errors)

    def test_the_check_and_a_reload_refuse_what_the_other_nodes_would(self):
        node = self.make(3)
        node.start()
        before = self.served(node)
        middle, lapsed = self.ca.intermediate("middle"), self.ca.intermediate("lapsed", days=-1)
        limited = self.ca.intermediate("limited", usage="serverAuth")
        for identity, words, is_certain in [
            (self.ca.issue("server", usage="serverAuth"), ["CN=server", "(clientAuth)"], True),
            (self.ca.issue("client", usage="clientAuth"), ["CN=client", "(serverAuth)"], True),
            (self.chained(limited.issue("below"), limited.file), ["certificate 2", "CN=limited", "(clientAuth)"], True),
            (Authority(self.root, "other").issue("foreign"), ["CN=foreign", "CN=other", "is missing"], False),
            (middle.issue("alone"), ["CN=alone", "CN=middle", "append an intermediate"], False),
            (self.ca.issue("early", starts_in_days=1), ["CN=early", "not valid yet"], False),
            (self.ca.issue("old", days=-1), ["CN=old", "has expired"], True),
            (self.chained(lapsed.issue("young"), lapsed.file), ["certificate 2", "CN=lapsed", "has expired"], True),
            (self.ca.issue("127.0.0.1", names="email:a@example.org"), ["does not name 127.0.0.1"], True),
            (self.ca.issue("text", names="DNS:127.0.0.1"), ["does not name 127.0.0.1", "has DNS:127.0.0.1"], True),
        ]:
            with self.subTest(words[0]):
                self.install(node, identity)
                self.assert_check(node, 2, node.settings["tls_cert_file"], *words)
                outcome = self.reload(node)
                self.assertIn("reload_failed", outcome)
                self.assertIn(words[-1], outcome)
                self.assertEqual(self.served(node), before)
                if is_certain:
                    self.assert_no_start(node, words[-1])
        self.install(node, self.chained(middle.issue("complete", usage="serverAuth,clientAuth"), middle.file))
        self.assertNotIn("warning", self.assert_check(node, 0))
        self.assertIn("reloaded", self.reload(node))
        self.assertNotEqual(self.served(node), before)
        self.assert_cluster_works()

    def test_an_intermediate_certificate_is_no_root(self):
        node = self.make(3)
        middle = self.ca.intermediate("middle")
        self.install(node, middle.issue("node"), middle.file)
        self.assert_check(node, 2, node.settings["tls_ca_file"], "no root certificate")
        self.assert_no_start(node, "no root certificate")

    def test_every_advertised_host_must_be_named(self):
        node = self.make(3, host="localhost")
        for each in self.nodes:
            self.install(each, self.ca.issue("named", names="DNS:localhost"))
            each.settings["listen_peer"] = each.peer.replace("127.0.0.1", "localhost")
        self.assert_check(node, 2, "does not name 127.0.0.1", "redirected", "client_addr")
        self.assert_check(node, 0, tls_client="off")
        for peer, each in zip(node.settings["peers"], self.nodes, strict=True):
            peer["client_addr"] = "elsewhere.example:7188" if each is node else each.client
        self.assert_check(node, 2, "does not name elsewhere.example", "client_addr")
        for each in self.nodes:
            each.client = each.client.replace("127.0.0.1", "localhost")
        for each in self.nodes:
            for peer, other in zip(each.settings["peers"], self.nodes, strict=True):
                peer["client_addr"] = other.client
        self.assert_check(node, 0, "warning", "does not name 127.0.0.1", "listen_admin")
        self.assert_check(node, 2, "does not name 192.0.2.1", "listen_admin", listen_admin="192.0.2.1:7190")
        self.assert_cluster_works()
        for each in self.nodes:
            status, output = run(BIN / "mortarmq", "--addr", each.client, "--ca-file", self.ca.file, "--connect-timeout", "60s",
                                 "topics", "create", "t")
            self.assertEqual(status, 0, output)

    def test_a_single_node_keeps_its_chain_complete(self):
        node = self.make(1)
        del node.settings["tls_ca_file"]
        middle = self.ca.intermediate("middle")
        self.install(node, self.chained(middle.issue("first", usage="serverAuth"), middle.file))
        self.assertNotIn("warning", self.assert_check(node, 0))
        node.start()
        self.install(node, middle.issue("second"))
        self.assertRegex(self.reload(node), "reload_failed.*CN=middle")
        self.cli("topics", "create", "t")

    def test_an_unreadable_file_is_explained(self):
        node = self.make(1)
        request = openssl("req", "-new", "-key", self.ca.key, "-subj", "/CN=request")
        for kind, converter, other, holds in [("cert", "x509", self.ca.key, "a private key"), ("ca", "x509", self.ca.key, "a private key"),
                                              ("key", "pkey", self.ca.file, "a certificate")]:
            path = Path(node.settings[f"tls_{kind}_file"])
            good = path.read_bytes()
            lines = good.splitlines(keepends=True)
            for content, cause in [
                (b"", "the file is empty"),
                (b"\xef\xbb\xbf\r\n", "the file is empty"),
                (good.replace(b"\n", b"\r"), "lines end in CR alone"),
                (good.decode().encode("utf-16"), "UTF-16"),
                (good.decode().encode("utf-16-le"), "UTF-16"),
                (openssl(converter, "-outform", "DER", given=good), "binary (DER"),
                (good[:100], "truncated"),
                (good.replace(b"\n", b"\\n"), "line breaks are lost"),
                (b"".join(b"  " + line for line in lines), "indented"),
                (b"".join(lines[1:-1]), "no -----BEGIN line"),
                (b"".join(lines[:1] + lines[2:]), "corrupt"),
                (request, "a certificate request"),
                (Path(other).read_bytes(), f"holds {holds}"),
            ]:
                with self.subTest(kind=kind, cause=cause):
                    path.write_bytes(content)
                    self.assertNotIn(lines[2].decode().strip(), self.assert_check(node, 2, str(path), cause))
                    if kind == "ca":
                        self.assertIn(cause, self.refusal("--ca-file", path))
            path.write_bytes(b"\xef\xbb\xbf" + good.replace(b"\n", b"\r\n"))
            self.assert_check(node, 0)
        self.assert_check(node, 2, "it is a directory", tls_ca_file=str(self.root))

    def test_a_client_says_that_the_system_has_no_authorities(self):
        self.make(1).start()
        command = self.command("--tls", "--connect-timeout", "2s", "topics", "create", "t")
        for file, is_said in [(self.root / "absent", True), (Authority(self.root, "other").file, False)]:
            environment = {"SSL_CERT_FILE": str(file), "SSL_CERT_DIR": str(self.root / "absent")}
            done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=120, check=False)
            self.assertIn("the certificate of the broker is refused", done.stderr)
            self.assertEqual("install ca-certificates" in done.stderr, is_said, done.stderr)


class Unusual(Certificates):
    """Configurations that work, although a node cannot verify all of its own files."""

    def trust_all(self, files):
        Path(self.ca.file).write_text("".join(Path(each).read_text() for each in files))

    def test_nodes_that_trust_each_others_self_signed_certificates(self):
        self.make(3)
        own = [Authority(self.root, f"self{node.number}", names="IP:127.0.0.1") for node in self.nodes]
        for node, authority in zip(self.nodes, own, strict=True):
            self.install(node, (authority.file, authority.key), *(each.file for each in own if each is not authority))
            self.assertNotIn("warning", self.assert_check(node, 0))
        self.trust_all(each.file for each in own)
        self.assert_cluster_works()

    def test_nodes_that_trust_only_each_others_authorities(self):
        first = self.make(3)
        own = [Authority(self.root, f"own{node.number}") for node in self.nodes]
        for node, authority in zip(self.nodes, own, strict=True):
            self.install(node, authority.issue("node"), *(each.file for each in own if each is not authority))
        self.assert_check(first, 2, "add a root to tls_ca_file")
        self.trust_all(each.file for each in own)
        self.assert_cluster_works()
        first.wait_for("tls_certificate_problem")
        self.install(first, own[0].issue("renewed"))
        self.assertIn("reloaded", self.reload(first))

    def test_a_public_certificate_for_the_clients_only(self):
        node = self.make(3)
        self.install(node, self.ca.issue("public", usage="serverAuth"))
        self.assert_check(node, 0, tls_peer="off")
        self.assert_check(node, 2, "(clientAuth)", tls_peer="allow")
        for each in self.nodes:
            each.settings["tls_peer"] = "allow"
        self.assert_cluster_works()

    def test_a_clock_that_is_behind_does_not_prevent_the_start(self):
        node = self.make(1)
        self.install(node, self.ca.issue("early", starts_in_days=1))
        node.start()
        node.wait_for("not valid yet")

    def test_an_expired_cross_signature_that_nobody_needs(self):
        node = self.make(3)
        cross = Authority(self.root, "former").cross_sign(self.ca, days=-1)
        self.install(node, self.chained(self.ca.issue("node"), cross))
        self.assert_check(node, 0, "warning", "certificate 2", "CN=former", "has expired")
        self.assert_cluster_works()
        end = calendar.timegm(time.strptime(self.open(node.client).getpeercert()["notAfter"], "%b %d %H:%M:%S %Y GMT"))
        self.assertIn(f"mortarmq_tls_certificate_expiry_timestamp_seconds {end}\n", self.curl(f"https://{node.admin}/metrics"))
        # Without authorities to compare with, it may be needed.
        del node.settings["tls_ca_file"]
        self.assert_check(node, 2, "certificate 2", "CN=former", "has expired", tls_peer="off")


if __name__ == "__main__":
    unittest.main()
