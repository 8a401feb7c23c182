#!/usr/bin/env python3
"""Runs tools/container without a container engine: the Containerfile in a chroot, and the compose services in namespaces.

An instruction or a service key that this file does not know fails the test. Exit 77 without root, debootstrap or docker-compose.
"""

import argparse
import dataclasses
import json
import os
import pathlib
import platform
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
from relay import Relay

SOURCE = pathlib.Path(__file__).resolve().parents[3]
CONTAINER = SOURCE / "tools/container"
SYSTEM_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
APPLIED_KEYS = {"image", "environment", "volumes", "entrypoint", "command", "ports", "read_only", "cap_drop", "security_opt"}
ENGINE_KEYS = {"restart", "stop_grace_period", "ulimits", "profiles"}
SKIPPED = 77


def run(*words: object, check: bool = True, **options: Any) -> subprocess.CompletedProcess[str]:
    done = subprocess.run([str(word) for word in words], capture_output=True, text=True, timeout=600, check=False, **options)
    assert done.returncode == 0 or not check, f"{words}: exit {done.returncode}: {done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done


def wait_until(what: str, condition: Callable[[], bool]) -> None:
    deadline = time.monotonic() + 60
    while not condition():
        assert time.monotonic() < deadline, f"timed out: {what}"
        time.sleep(0.2)


@dataclasses.dataclass
class Image:
    root: pathlib.Path
    environment: dict[str, str] = dataclasses.field(default_factory=lambda: {"PATH": SYSTEM_PATH})
    user: str = "0:0"
    volumes: list[str] = dataclasses.field(default_factory=list)
    health_check: str = ""
    command: list[str] = dataclasses.field(default_factory=list)


def build_image(root: pathlib.Path, context: pathlib.Path) -> Image:
    image = Image(root)
    lines = [line for line in (CONTAINER / "Containerfile").read_text().splitlines() if line and not line.startswith("#")]
    for line in "\n".join(lines).replace("\\\n", "").splitlines():
        instruction, rest = line.split(maxsplit=1)
        if instruction == "FROM":
            assert rest.endswith("/debian:12-slim"), line
            run("debootstrap", "--variant=minbase", "bookworm", root)
        elif instruction == "COPY":
            pattern, target = rest.split()
            (source,) = context.glob(pattern)
            shutil.copy(source, f"{root}{target}")
        elif instruction == "RUN":
            run("chroot", f"--userspec={image.user}", root, "sh", "-c", rest, env=image.environment)
        elif instruction == "ENV":
            image.environment.update(assignment.split("=", 1) for assignment in rest.split())
        elif instruction == "USER":
            image.user = rest
        elif instruction == "VOLUME":
            image.volumes.append(rest)
        elif instruction == "HEALTHCHECK":
            image.health_check = rest.split(" CMD ", 1)[1]
        elif instruction == "CMD":
            image.command = json.loads(rest)
        else:
            assert instruction == "EXPOSE", line
    return image


class Container:
    """A service of the compose file, with a read-only view of the image and an address on the bridge."""

    def __init__(self, image: Image, name: str, service: dict[str, Any], address: str) -> None:
        assert set(service) <= APPLIED_KEYS | ENGINE_KEYS and service["image"] == "mortarmq", service
        self.image, self.name, self.service = image, name, service
        self.root = image.root.with_name(name)
        self.root.mkdir()
        for mount in service.get("volumes", []):
            pathlib.Path(f"{image.root}{mount.split(':')[1]}").mkdir(parents=True, exist_ok=True)
        run("mount", "--bind", "-o", "ro", image.root, self.root)
        run("mount", "-t", "proc", "proc", self.root / "proc")
        if not service.get("read_only"):
            run("mount", "-t", "tmpfs", "tmpfs", self.root / "tmp")
        for device in ("null", "urandom"):
            run("mount", "--bind", f"/dev/{device}", self.root / "dev" / device)
        for mount in service.get("volumes", []):
            source, target, mode = mount.split(":")
            if not source.startswith("/"):
                # An engine fills a new volume from the image, with its owner.
                assert target in image.volumes, mount
                source = image.root.with_name(source)
                run("cp", "-a", f"{image.root}{target}", source)
            run("mount", "--bind", "-o", mode, source, f"{self.root}{target}")
        run("ip", "netns", "add", name)
        run("ip", "link", "add", name, "up", "master", "br0", "type", "veth", "peer", "name", "eth0", "netns", name)
        run("ip", "-n", name, "-batch", "-", input=f"link set lo up\nlink set eth0 up\naddr add {address}/24 dev eth0\n")
        with (image.root / "etc/hosts").open("a") as hosts:
            hosts.write(f"{address} {name}\n")
        for mapping in service.get("ports", []):
            host, published, target = mapping.removesuffix("/tcp").split(":")
            assert host == "127.0.0.1", mapping
            Relay(f"{address}:{target}", port=int(published))

    def words(self, *command: str, environment: dict[str, str] | None = None) -> list[str]:
        variables = self.image.environment | (self.service["environment"] if environment is None else environment)
        user, group = self.image.user.split(":")
        return ["nsenter", f"--net=/run/netns/{self.name}", "chroot", str(self.root), "setpriv", f"--reuid={user}", f"--regid={group}",
                "--clear-groups", "--no-new-privs", "--bounding-set=-all", "env", "-i",
                *(f"{name}={value}" for name, value in variables.items()), *command]

    def start(self, environment: dict[str, str] | None = None) -> subprocess.Popen[bytes]:
        return subprocess.Popen(self.words(*self.service.get("command", self.image.command), environment=environment))

    def is_healthy(self, environment: dict[str, str] | None = None) -> bool:
        return run(*self.words("sh", "-c", self.image.health_check, environment=environment), check=False).returncode == 0


def stop(*brokers: subprocess.Popen[bytes]) -> None:
    for broker in brokers:
        broker.send_signal(signal.SIGTERM)
        assert broker.wait(60) == 0


def check_kafka(client: Container, inside: str, published: str, *options: object) -> None:
    """A record goes from another container to the host, which cannot resolve the services' names."""
    run("nsenter", f"--net=/run/netns/{client.name}", "unshare", "--mount", "sh", "-c", 'mount --bind "$0" /etc/hosts && exec "$@"',
        client.root / "etc/hosts", "kcat", *options, "-b", inside, "-P", "-t", "events", input="seen\n")
    assert run("kcat", *options, "-b", published, "-C", "-t", "events", "-c", 1).stdout == "seen\n"


def run_services(image: Image, services: dict[str, Any]) -> None:
    run("mount", "-t", "tmpfs", "tmpfs", "/run")
    run("ip", "link", "add", "br0", "up", "type", "bridge")
    run("ip", "-batch", "-", input="link set lo up\naddr add 10.77.0.254/24 dev br0\n")
    containers = {name: Container(image, name, service, f"10.77.0.{number}") for number, (name, service) in enumerate(services.items(), 1)}
    cli, test_node = containers.pop("cli"), containers.pop("mq")
    nodes = list(containers.values())
    assert len(nodes) == 3

    def mortarmq(command: str, **options: Any) -> str:
        return run(*cli.words(*cli.service["entrypoint"], *command.split()), **options).stdout

    def start_cluster(brokers: list[subprocess.Popen[bytes]]) -> list[subprocess.Popen[bytes]]:
        brokers += [node.start() for node in nodes[len(brokers):]]
        wait_until("three healthy nodes", lambda: all(node.is_healthy() for node in nodes))
        return brokers

    for node in nodes:
        run(*node.words("mortarmqd", "--permit-founding"))
    first = nodes[0].start()
    wait_until("the admin port", lambda: run(*cli.words("mortarmq", "broker", "status"), check=False).returncode == 0)
    assert not nodes[0].is_healthy(), "a node without a leader passes the health check"
    assert pathlib.Path(f"/proc/{first.pid}").stat().st_uid != 0
    brokers = start_cluster([first])
    mortarmq("topics create orders")
    mortarmq("produce orders", input="kept\n")
    check_kafka(cli, "mq1:7192", "127.0.0.1:19093", "-F", cli.root / "run/secrets/mortarmq/librdkafka.properties")
    stop(*brokers)
    brokers = start_cluster([])
    assert mortarmq("consume orders --count 1") == "kept\n"
    stop(*brokers)
    assert not nodes[0].is_healthy()

    # The image's own defaults: a single node without TLS, which needs a token.
    single = {"MORTARMQ_DATA_DIR": f"{image.volumes[0]}/single", "MORTARMQ_LISTEN_ADMIN": "127.0.0.1:9000"}
    assert nodes[0].start(single).wait(60) == 2
    single["MORTARMQ_CLIENT_DIGESTS_FILE"] = nodes[0].service["environment"]["MORTARMQ_CLIENT_DIGESTS_FILE"]
    broker = nodes[0].start(single)
    wait_until("a healthy single node", lambda: nodes[0].is_healthy(single))
    stop(broker)

    broker = test_node.start()
    wait_until("a healthy node for tests", test_node.is_healthy)
    check_kafka(cli, "mq:7192", "127.0.0.1:9092")
    run("curl", "--fail", "--noproxy", "*", "http://localhost:7190/")
    stop(broker)


def services_in(compose_yaml: str) -> dict[str, Any]:
    """Parses with Debian's interpreter, which has the YAML library that docker-compose uses."""
    to_json = "import json, sys, yaml; json.dump(yaml.safe_load(sys.stdin), sys.stdout)"
    return dict(json.loads(run("/usr/bin/python3", "-c", to_json, input=compose_yaml).stdout)["services"])


def documented_services(build: pathlib.Path, work: pathlib.Path) -> dict[str, Any]:
    """Runs the documented commands that come before the engine's, and returns what compose makes of the files."""
    block = (SOURCE / "docs/containers.md").read_text().split("## Three nodes")[1].split("```sh\n")[1]
    commands = block[:block.rindex("\n", 0, block.index("docker compose")) + 1].replace("sudo ", "")
    (work / "tools").symlink_to(SOURCE / "tools")
    done = run("bash", "-ec", f"{{ {commands} }} >&2; docker-compose --profile cli config", cwd=work,
               env=os.environ | {"PATH": f"{build}/bin:{os.environ['PATH']}"})
    for_tests = run("docker-compose", "-f", CONTAINER / "compose.test.yaml", "config")
    return services_in(done.stdout) | services_in(for_tests.stdout)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("build", type=pathlib.Path)
    parser.add_argument("--work", type=pathlib.Path, help=argparse.SUPPRESS)
    arguments = parser.parse_args()
    build, work = arguments.build.resolve(), arguments.work
    os.environ["PATH"] += ":/usr/sbin:/sbin"
    if work:
        services = documented_services(build, work)
        run("cpack", "--config", build / "CPackConfig.cmake", "-B", work / "package", cwd=work)
        image = build_image(work / "image", work / "package")
        assert (image.root / "etc/ssl/certs/ca-certificates.crt").stat().st_size > 0, "--tls needs the system's authorities"
        # Building needed the machine's network, and the services must not touch it.
        os.unshare(os.CLONE_NEWNET)
        run_services(image, services)
        return 0
    has_tools = all(shutil.which(tool) for tool in ("debootstrap", "docker-compose", "dpkg-shlibdeps"))
    is_debian_12 = platform.freedesktop_os_release().get("VERSION_CODENAME") == "bookworm"
    if not has_tools or not is_debian_12 or run("unshare", "-nm", "ip", "link", "add", "type", "veth", check=False).returncode != 0:
        print("SKIPPED: this needs Debian 12, root, namespaces, debootstrap, dpkg-dev and docker-compose")
        return SKIPPED
    # Every mount and process ends with the namespaces, before the directory is removed.
    with tempfile.TemporaryDirectory() as directory:
        return subprocess.call(["unshare", "-mp", "--fork", "--kill-child", "--mount-proc", sys.executable, __file__, build,
                                "--work", directory])


if __name__ == "__main__":
    sys.exit(main())
