"""Three nodes whose Kafka clients use the certificates, the token and the properties that `mortarmq cluster init --kafka` writes."""

import json
import re
import subprocess
from pathlib import Path
from typing import Any

from local_cluster import ROOT_TOKEN, LocalCluster
from slow_cluster import SlowCluster

MANUAL = Path(__file__).resolve().parents[3] / "docs/kafka.md"
PROPERTIES_FILES = {"java": "kafka.properties", "librdkafka": "librdkafka.properties"}
LOGIN_PREFIXES = ("security.", "sasl.", "ssl.")


def franz_go_options() -> list[str]:
    """No file holds them, so they come from the manual."""
    return [f"{name}={count}s" for name, count in re.findall(r"kgo\.(\w+)\((\d+) ?\* ?time\.Second\)", MANUAL.read_text())]


class GeneratedCluster(SlowCluster):
    def __init__(self, programs: Path, root: Path, sync_ms: float, round_trip_ms: float) -> None:
        super().__init__(programs, root, 3, sync_ms, round_trip_ms)
        self.generated = self.root / "generated"
        subprocess.run([programs / "mortarmq", "cluster", "init", "127.0.0.1:7100,127.0.0.1:7200,127.0.0.1:7300", "--kafka",
                        "--dir", self.generated], check=True, capture_output=True)
        token = (self.generated / "client/token").read_text().strip()
        self.set_file_tokens(ROOT_TOKEN, token)
        self.franz_go_login = {"SASL_MECHANISM": "PLAIN", "SASL_USER": "token", "SASL_PASSWORD": token,
                               "SSL_CERT_FILE": str(self.generated / "client/ca.pem")}
        for node in self.nodes:
            files = self.generated / f"node{node.number}"
            security = {"client_digests_file": str(self.digests), "tls_cert_file": str(files / "node.pem"),
                        "tls_key_file": str(files / "node.key"), "tls_ca_file": str(files / "ca.pem"),
                        "tls_client": "off", "tls_admin": "off", "tls_peer": "off"}
            node.config.write_text(json.dumps(json.loads(node.config.read_text()) | security))

    def popen(self, *arguments: object, **options: Any) -> "subprocess.Popen[bytes]":
        return LocalCluster.popen(self, *arguments, **options)

    def client_settings(self, client: str, properties: str) -> list[str]:
        """With the default properties, a client gets only what it needs to log in."""
        if client == "franz-go":
            return franz_go_options() if properties == "generated" else []
        lines = (self.generated / "client" / PROPERTIES_FILES[client]).read_text().splitlines()
        if properties == "default":
            return [line for line in lines if line.startswith(LOGIN_PREFIXES)]
        return [line for line in lines if not line.startswith(("#", "bootstrap.servers="))]
