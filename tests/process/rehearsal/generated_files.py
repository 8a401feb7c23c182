"""The certificates, the token and the client properties that `mortarmq cluster init --kafka` writes."""

import re
import subprocess
from pathlib import Path

MANUAL = Path(__file__).resolve().parents[3] / "docs/kafka.md"
PROPERTIES_FILES = {"java": "kafka.properties", "librdkafka": "librdkafka.properties"}
LOGIN_PREFIXES = ("security.", "sasl.", "ssl.")
USER = "token"


def franz_go_options() -> list[str]:
    """No file holds them, so they come from the manual."""
    return [f"{name}={count}s" for name, count in re.findall(r"kgo\.(\w+)\((\d+) ?\* ?time\.Second\)", MANUAL.read_text())]


class GeneratedFiles:
    def __init__(self, programs: Path, directory: Path) -> None:
        self.directory = directory
        subprocess.run([programs / "mortarmq", "cluster", "init", "127.0.0.1:7100,127.0.0.1:7200,127.0.0.1:7300", "--kafka",
                        "--dir", directory], check=True, capture_output=True)
        self.token = (directory / "client/token").read_text().strip()
        self.franz_go_login = {"SASL_MECHANISM": "PLAIN", "SASL_USER": USER, "SASL_PASSWORD": self.token,
                               "SSL_CERT_FILE": str(directory / "client/ca.pem")}

    def of_node(self, number: int) -> Path:
        return self.directory / f"node{number}"

    def client_settings(self, client: str, properties: str) -> list[str]:
        """With the default properties, a client gets only what it needs to log in."""
        if client == "franz-go":
            return franz_go_options() if properties == "generated" else []
        lines = (self.directory / "client" / PROPERTIES_FILES[client]).read_text().splitlines()
        if properties == "default":
            return [line for line in lines if line.startswith(LOGIN_PREFIXES)]
        return [line for line in lines if not line.startswith(("#", "bootstrap.servers="))]
