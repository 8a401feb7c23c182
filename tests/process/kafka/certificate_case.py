"""The base of tests whose Kafka clients log in with TLS certificates."""

import re
import ssl
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rights_case import RightsCase

# isort: split
from certificates import NEW_KEY, Authority, openssl, usage_extension
from connection import CLOSED, Connection
from local_cluster import Node
from tls_socket import TlsSocket


@dataclass
class Identity:
    certificate: str
    key: str


class CertificateCase(RightsCase):
    def setUp(self) -> None:
        super().setUp()
        self.node_authority, self.authority = Authority(self.root, "nodes"), Authority(self.root, "clients")
        certificate, key = self.node_authority.issue("node")
        self.node_identity = Identity(certificate, key)
        self.trusted = self.root / "trusted.pem"
        self.trust(self.authority)
        self.issued_count = 0
        # The other ports stay plain for the helpers.
        self.settings: dict[str, Any] = {
            "tls_cert_file": certificate, "tls_key_file": key, "tls_ca_file": self.node_authority.file, "tls_client": "off", "tls_admin": "off",
            "kafka_client_auth": "required", "kafka_client_ca_file": str(self.trusted), "kafka_initial_rebalance_delay_ms": 0}

    def start_with_certificates(self, count: int = 1, **settings: Any) -> None:
        self.start(count, **{"needs_token": True} | self.settings | settings)

    def trust(self, *authorities: Authority) -> None:
        self.trusted.write_text("".join(Path(each.file).read_text() for each in authorities))

    def issue(self, subject: str, authority: Authority | None = None, days: int = 30, starts_in_days: int = 0, usage: str = "clientAuth",
              string_mask: str = "utf8only") -> Identity:
        """The subject is written as for `openssl req -subj`. The mask chooses the ASN.1 types of its values."""
        self.issued_count += 1
        name = f"client{self.issued_count}"
        key, config = self.root / f"{name}.key", self.root / f"{name}.req"
        config.write_text(f"[req]\ndistinguished_name=none\nstring_mask={string_mask}\n[none]\n")
        request = openssl("req", "-config", config, *NEW_KEY, "-keyout", key, "-utf8", "-multivalue-rdn", "-subj", subject)
        return Identity((authority or self.authority).sign(name, request, usage_extension(usage), days, starts_in_days), str(key))

    def tls_context(self, identity: Identity | None) -> ssl.SSLContext:
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.sslsocket_class = TlsSocket
        context.load_verify_locations(self.node_authority.file)
        if identity:
            context.load_cert_chain(identity.certificate, identity.key)
        return context

    def as_holder(self, identity: Identity | None, node: Node | None = None) -> Connection:
        client: Connection = self.dial(node)
        client.socket = self.tls_context(identity).wrap_socket(client.socket, server_hostname="127.0.0.1")
        return client

    def user_of(self, client: Connection) -> str | None:
        """Takes the name from a denial. Returns "all rights" if there is none, and nothing if the connection is closed."""
        try:
            response = client.call("DescribeAcls", type=1, name=None, pattern=1, principal=None, host=None, operation=1, permission=1)
        except ssl.SSLError:
            return None
        if response == CLOSED:
            return None
        if response["error"] == "NONE":
            return "all rights"
        shown = response["message"].removeprefix("token ").removesuffix(" may not list ACLs")
        return re.sub(rb"\\x(..)", lambda escape: bytes.fromhex(escape[1].decode()), shown.encode()).decode()

    def check_refused(self, identity: Identity | None, cause: str) -> None:
        """The log drops lines in a burst, so the client tries again until its own is there."""
        def attempt() -> bool:
            self.assertIsNone(self.user_of(self.as_holder(identity)))
            return re.search(cause, self.cluster.logs()) is not None

        self.wait_until(attempt, cause)
