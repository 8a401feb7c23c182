#!/usr/bin/env python3
"""The TLS options of the Python and JavaScript clients, which the shared scenarios do not reach.

usage: tls_options_test.py BIN_DIRECTORY [TEST...]
"""

import asyncio
import copy
import os
import pathlib
import pickle
import ssl
import subprocess
import sys
import unittest
from unittest import mock

from python_api_test import HERE, World, mortarmq


class TlsTest(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        cls.world = cls.enterClassContext(World(sys.argv[1], None, tls=True))
        cls.world.start()
        cls.address, cls.ca_file = cls.world.nodes[0].address, cls.world.authority.file


class Python(TlsTest):
    def connect(self, address=None, **options):
        return self.enterContext(mortarmq.Client(address or self.address, **options))

    def test_every_way_to_trust_the_broker(self):
        old_protocol = ssl.create_default_context(cafile=self.ca_file)
        old_protocol.maximum_version = ssl.TLSVersion.TLSv1_2
        with mock.patch.dict(os.environ, SSL_CERT_FILE=self.ca_file):
            clients = [self.connect(tls=True)]
        clients += [self.connect(tls=old_protocol), self.connect(self.address.replace("127.0.0.1", "localhost"), ca_file=pathlib.Path(self.ca_file))]
        for client in clients:
            self.assertEqual(client.lookup_topic("t").partition_count, 1)
        self.assertRaisesRegex(mortarmq.TlsError, "certificate is not accepted", self.connect(tls=True).lookup_topic, "t")
        self.assertRaisesRegex(mortarmq.TlsError, "certificate is not accepted", self.connect(tls=True).consume("t", "g").receive)

    def test_bad_arguments_name_their_cause(self):
        for options, text in (({"tls": self.ca_file}, "belongs in ca_file"), ({"tls": 0}, "True, False"), ({"ca_file": ""}, "directory"),
                              ({"ca_file": self.ca_file + ".missing"}, "No such file"), ({"ca_file": __file__}, "PEM certificates"),
                              ({"tls": False, "ca_file": self.ca_file}, "combined")):
            self.assertRaisesRegex((TypeError, ValueError), text, mortarmq.Client, self.address, **options)

    def test_a_ca_file_in_another_form_names_its_cause(self):
        pem, path = pathlib.Path(self.ca_file).read_text(), self.world.authority.directory / "saved.pem"
        for contents, cause in ((b"", "empty"), (pem.encode("utf-16"), "UTF-16"), (pem.replace("\n", "\r").encode(), "CR alone"),
                                (ssl.PEM_cert_to_DER_cert(pem), "DER"), (pathlib.Path(self.world.authority.key).read_bytes(), "private key"),
                                (pem[:200].encode(), "incomplete")):
            path.write_bytes(contents)
            self.assertRaisesRegex(ValueError, f"saved.pem.*{cause}", mortarmq.Client, self.address, ca_file=path)
        path.write_bytes(pem.replace("\n", "\r\n").encode("utf-8-sig"))
        self.assertEqual(self.connect(ca_file=path).lookup_topic("t").partition_count, 1)

    def test_copies_keep_tls(self):
        own_context = self.connect(tls=ssl.create_default_context(cafile=self.ca_file))
        for client in (pickle.loads(pickle.dumps(self.connect(ca_file=self.ca_file))), copy.deepcopy(own_context)):
            with client:
                self.assertEqual(client.lookup_topic("t").partition_count, 1)
        self.assertRaisesRegex(TypeError, "SSLContext", pickle.dumps, own_context)

    def test_a_forked_child_leaves_the_session_of_its_parent_alone(self):
        proxy = self.world.proxy()
        client = self.connect(proxy.address, ca_file=self.ca_file)
        first = client.publish("t", "parent").sequence
        if not (child := os.fork()):
            try:
                client.publish("t", "child")
                client.close()
            finally:
                os._exit(0)
        os.waitpid(child, 0)
        self.assertEqual((client.publish("t", "parent").sequence, proxy.accepted), (first + 2, 2))

    def test_a_silent_handshake_keeps_the_deadline_of_a_call(self):
        proxy = self.world.proxy()
        proxy.black_hole()
        with self.assertRaises(mortarmq.TimedOut) as caught:
            self.connect(proxy.address, ca_file=self.ca_file, patience=0.2).publish("t", "a")
        self.assertEqual(caught.exception.outcome, "not_executed")

    def test_asyncio(self):
        async def round_trip():
            async with mortarmq.AsyncClient(self.address, ca_file=self.ca_file) as client:
                await client.publish("t", "x" * 100_000)
                return [message.text async for message in await client.read("t", last=1)]

        self.assertEqual(asyncio.run(round_trip()), ["x" * 100_000])


class JavaScript(TlsTest):
    def test_options(self):
        environment = {**os.environ, "TCP": self.address, "WS": self.world.nodes[0].websocket, "CA_FILE": self.ca_file}
        for name, address in (("RIGHT", "::1"), ("WRONG", "::2")):
            environment[f"{name}_CERTIFICATE"], environment[f"{name}_KEY"] = self.world.authority.issue(name, f"IP:{address}")
        subprocess.run(["node", HERE / "javascript_tls.mjs"], env=environment, check=True, timeout=500)


if __name__ == "__main__":
    unittest.main(argv=[sys.argv[0], *sys.argv[2:]])
