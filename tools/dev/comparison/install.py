"""Installs NATS and Kafka from their makers' packages, once, in the user's cache."""
import hashlib
import os
import re
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Callable
from pathlib import Path

from .commands import Failed, Missing, call

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache") / "mortarmq"
NATS_VERSION = "2.15.4"
KAFKA_VERSION = "4.4.0"
JAVA_VERSION_MIN = 25
COPY_DEPENDENCIES = "org.apache.maven.plugins:maven-dependency-plugin:3.11.0:copy-dependencies"
# Kafka leaves the choice of a logger to its user, and without one a node that fails does not say why.
# The logger comes first so that Maven takes its version of slf4j-api.
POM = """<project>
  <modelVersion>4.0.0</modelVersion>
  <groupId>mortarmq</groupId><artifactId>comparison</artifactId><version>1</version>
  <dependencies>
    <dependency><groupId>org.slf4j</groupId><artifactId>slf4j-simple</artifactId><version>2.0.20</version></dependency>
    <dependency><groupId>org.apache.kafka</groupId><artifactId>{artifact}</artifactId><version>{version}</version></dependency>
  </dependencies>
</project>
"""


def installed(name: str, installer: str, advice: str, install: Callable[[Path], object]) -> Path:
    """The directory that `install` fills. It appears only when it is complete."""
    directory = CACHE / name
    if directory.is_dir():
        return directory
    if not shutil.which(installer):
        raise Missing(f"{installer} is needed to install {name}: {advice}")
    print(f"installing {name} in {CACHE}", file=sys.stderr)
    CACHE.mkdir(parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=CACHE) as scratch:
        try:
            install(Path(scratch, name))
        except Failed as failure:
            raise Missing(f"cannot install {name}: {failure}\n{advice}") from failure
        Path(scratch, name).rename(directory)
    return directory


def nats_server() -> Path:
    """Debian 12 has only 2.9, which would not be a fair rival."""
    def build(into: Path) -> None:
        call("go", "install", f"github.com/nats-io/nats-server/v2@v{NATS_VERSION}", env={"GOBIN": str(into)})

    advice = "install Go 1.27, give --nats-server, or leave nats out of --peers"
    return installed(f"nats-server-{NATS_VERSION}", "go", advice, build) / "nats-server"


def kafka_libraries(artifact: str = "kafka_2.13", version: str = KAFKA_VERSION) -> Path:
    def download(into: Path) -> None:
        (into.parent / "pom.xml").write_text(POM.format(artifact=artifact, version=version), encoding="utf-8")
        call("mvn", "--batch-mode", "--quiet", COPY_DEPENDENCIES, "-DincludeScope=runtime", f"-DoutputDirectory={into}", cwd=into.parent)

    advice = "install Maven 3.10, give --kafka-libs, or leave kafka and kafka-sync out of --peers"
    return installed(f"{artifact.partition('_')[0]}-{version}", "mvn", advice, download)


def compiled(source: Path, libraries: Path) -> Path:
    """The directory of the Java program's classes."""
    name = f"{source.stem}-{hashlib.sha256(source.read_bytes()).hexdigest()[:12]}"
    return installed(name, "javac", f"install JDK {JAVA_VERSION_MIN}, or leave java out of --readers",
                     lambda into: call("javac", "-proc:none", "-cp", f"{libraries}/*", "-d", into, source))


def java_version() -> int:
    banner = subprocess.run(["java", "-version"], capture_output=True, check=False, text=True).stderr if shutil.which("java") else ""
    found = re.search(r'version "(\d+)', banner)
    if not found or int(found[1]) < JAVA_VERSION_MIN:
        raise Missing(f"the comparison runs Kafka on Java {JAVA_VERSION_MIN} or later: install it, or leave kafka and kafka-sync out of --peers")
    return int(found[1])
