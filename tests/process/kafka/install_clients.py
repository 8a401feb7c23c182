#!/usr/bin/env python3
"""Installs the Kafka clients, engines and broker that the tests use, at fixed versions, in the user's cache.

The tests have no network, so this program runs before them. A client whose installer is not on this machine is left out,
and its tests are skipped. A failed download or build is an error.
"""

import functools
import hashlib
import importlib.util
import re
import shutil
import sys
from pathlib import Path

HERE = Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[2] / "tools/dev"))
sys.path.append(str(HERE.parent / "lib"))
from comparison import install
from comparison.commands import Missing, call
from python_packages import CONFLUENT_KAFKA_VERSION, directory_with

DRIVERS = HERE / "clients"
EXAMPLES = HERE.parents[2] / "tools/kafka-examples"
JAVA_4_VERSION = install.KAFKA_VERSION
JAVA_3_VERSION = "3.9.2"
KAFKA_PYTHON_3_VERSION = "3.0.13"
KAFKA_PYTHON_2_VERSION = "2.0.2"
KAFKAJS_VERSION = "2.2.4"
# clients/go/go.mod has the versions of franz-go and sarama.
JAVA_ADVICE = "install JDK 25 and Maven 3.10"


class Unavailable(Exception):
    """A program that a client needs is not on this machine."""


def require(program, advice):
    if not shutil.which(program):
        raise Unavailable(f"{program} is missing: {advice}")


def fingerprint(files):
    return hashlib.sha256(b"".join(file.read_bytes() for file in sorted(files) if file.is_file())).hexdigest()[:12]


def cached(name, installer, advice, fill):
    if not (install.CACHE / name).is_dir():
        require(installer, advice)
    return install.installed(name, installer, advice, fill)


def jars(version, artifact):
    """Returns a class path with this artifact of Apache Kafka, its dependencies and a logger."""
    require("java", JAVA_ADVICE)
    require("mvn", JAVA_ADVICE)
    return f"{install.kafka_libraries(artifact, version)}/*"


def tools_class_path():
    return jars(JAVA_4_VERSION, "kafka-tools")


def example_class_path(name):
    """Builds a copy of the example as its README says."""
    source = EXAMPLES / name

    def build(into):
        shutil.copytree(source, into, ignore=shutil.ignore_patterns("target"))
        call("mvn", "--batch-mode", "--quiet", cwd=into)

    require("javac", JAVA_ADVICE)
    built = cached(f"kafka-example-{name}-{fingerprint([source / 'pom.xml', *source.glob('src/*')])}", "mvn", JAVA_ADVICE, build)
    return f"{built}/target/classes:{built}/target/dependency/*"


def broker_class_path():
    return jars(install.KAFKA_VERSION, "kafka_2.13")


def java_class_path(version, program="Driver"):
    source, libraries = DRIVERS / f"{program}.java", jars(version, "kafka-clients")
    classes = cached(f"kafka-java-driver-{version}-{fingerprint([source])}", "javac", JAVA_ADVICE,
                     lambda into: call("javac", "-cp", libraries, "-d", into, source))
    return f"{classes}:{libraries}"


def python_path(package, version):
    if not importlib.util.find_spec("pip"):
        raise Unavailable("pip is missing: run python3 -m ensurepip")
    return directory_with({package: version})


def node_path():
    return cached(f"kafkajs-{KAFKAJS_VERSION}", "npm", "install Node.js 26 with npm",
                  lambda into: call("npm", "install", "--ignore-scripts", "--no-audit", "--no-fund", "--prefix", into,
                                    f"kafkajs@{KAFKAJS_VERSION}")) / "node_modules"


def go_programs():
    source = DRIVERS / "go"
    needed = re.search(r"^go 1\.(\d+)", (source / "go.mod").read_text(), re.MULTILINE)[1]
    advice = f"install Go 1.{needed} or later"

    def build(into):
        if int(re.search(r"go1\.(\d+)", call("go", "version"))[1]) < int(needed):
            raise Unavailable(f"go is too old: {advice}")
        call("go", "build", "-buildvcs=false", "-o", f"{into}/", "./...", cwd=source, env={"CGO_ENABLED": "0"})

    return cached(f"kafka-go-drivers-{fingerprint(source.rglob('*'))}", "go", advice, build)


def java(class_path, *properties):
    """The options make a short run cheap."""
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-XX:-UsePerfData", "-Xshare:auto", "-Xmx256m",
            "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn", *properties, "-cp", class_path]


def python(driver, package, version, interpreter=sys.executable):
    return ["env", f"PYTHONPATH={python_path(package, version)}", interpreter, "-B", DRIVERS / driver]


# Each function returns the command of a driver. clients/README.md describes their interface.
DRIVER_COMMANDS = {
    "java4": lambda: [*java(java_class_path(JAVA_4_VERSION)), "Driver"],
    "java3": lambda: [*java(java_class_path(JAVA_3_VERSION)), "Driver"],
    "java_share": lambda: [*java(java_class_path(JAVA_4_VERSION, "ShareDriver")), "ShareDriver"],
    "confluent_share": lambda: python("confluent_share_driver.py", "confluent-kafka", CONFLUENT_KAFKA_VERSION),
    "kcat": lambda: [sys.executable, "-B", DRIVERS / "kcat_driver.py"],
    "confluent_kafka": lambda: python("confluent_kafka_driver.py", "confluent-kafka", CONFLUENT_KAFKA_VERSION),
    "kafka_python3": lambda: python("kafka_python_driver.py", "kafka-python", KAFKA_PYTHON_3_VERSION),
    # This release is old on purpose. Python 3.12 and later cannot import it, so it runs with Debian's.
    "kafka_python2": lambda: python("kafka_python_driver.py", "kafka-python", KAFKA_PYTHON_2_VERSION, "/usr/bin/python3"),
    "kafkajs": lambda: ["env", f"NODE_PATH={node_path()}", "node", DRIVERS / "kafkajs_driver.cjs"],
    "franz_go": lambda: [go_programs() / "franz"],
    "sarama": lambda: [go_programs() / "sarama"],
}


def main():
    status = 0
    examples = {name: functools.partial(example_class_path, name) for name in ("connect", "flink", "spark", "streams")}
    for name, prepare in {**DRIVER_COMMANDS, "tools": tools_class_path, "broker": broker_class_path, **examples}.items():
        try:
            prepare()
        except Unavailable as reason:
            print(f"{name} is left out: {reason}")
        except Missing as failure:
            print(f"{name}: {failure}")
            status = 1
    return status


if __name__ == "__main__":
    sys.exit(main())
