"""The sides of a comparison: a broker, how it is set up, and what runs beside the load."""
import contextlib
import dataclasses
import shutil
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

from . import install, operations
from .builds import RELEASE, RELEASE_COMMIT
from .clusters import Cluster, KafkaCluster, MortarCluster, NatsCluster
from .commands import Failed, call
from .shapes import Shape


@dataclasses.dataclass(frozen=True)
class Peer:
    name: str
    description: str
    protocol: str = "mortarmq"
    programs: Path = Path()  # of MortarMQ
    serves_kafka: bool = False  # whatever the shape
    settings: tuple[tuple[str, str], ...] = ()
    has_tls: bool = False
    syncs: bool = False  # only for Kafka
    # The commands of mortarmq that read a backlog during each turn.
    background: Callable[[], list[list[object]]] | None = None

    def runs(self, shape: Shape) -> bool:
        return self.protocol in shape.loads and (not self.has_tls or shape.uses_cli) and (shape.uses_cluster or not self.background)

    def version(self) -> str:
        if self.protocol == "mortarmq":
            return call(self.programs / "mortarmqd", "--version").strip()
        return f"Java {install.java_version()}" if self.protocol == "kafka" else call(install.nats_server(), "--version").strip()

    def new_cluster(self, directory: Path, shape: Shape) -> Cluster:
        if self.protocol == "kafka":
            return KafkaCluster(directory, install.kafka_libraries(), self.syncs)
        if self.protocol == "nats":
            return NatsCluster(directory, install.nats_server())
        tls_ports = {"client", "peer"} if self.has_tls else {"kafka"} if shape.has_tls else set()
        return MortarCluster(directory, self.programs, self.serves_kafka or shape.uses_kafka_client, tls_ports, **dict(self.settings))

    @contextlib.contextmanager
    def running(self, folder: Path, shape: Shape) -> Iterator[Cluster]:
        """Kafka's cluster is the same for all shapes."""
        with contextlib.ExitStack() as stack:
            directory = Path(tempfile.mkdtemp(dir=folder))
            stack.callback(shutil.rmtree, directory)
            cluster = self.new_cluster(directory, shape)
            stack.callback(cluster.kill)
            try:
                if shape.uses_cluster or self.protocol != "mortarmq":
                    cluster.start()
            except Failed as failure:
                raise Failed(f"{self.name}: {failure}\n{cluster.log_tails()}") from failure
            yield cluster


PEERS = {peer.name: peer for peer in (
    Peer("this", "this tree"),
    Peer("listener", "this tree with listen_kafka, even for native shapes", serves_kafka=True),
    Peer("spread", "this tree with kafka_fetch_from=spread", serves_kafka=True, settings=(("kafka_fetch_from", "spread"),)),
    Peer("tls", "this tree with TLS for clients and peers; it runs only the shapes of the command line", has_tls=True),
    Peer("drain", "this tree while four groups drain a backlog", background=operations.drain_commands),
    Peer("backup", "this tree while a backlog is backed up", background=lambda: [["backup", "-"]]),
    Peer("release", f"release {RELEASE} ({RELEASE_COMMIT}), which is built once from the git history into build/released/"),
    Peer("nats", f"NATS JetStream {install.NATS_VERSION} with one stream, whatever the partitions; it does not sync", "nats"),
    Peer("kafka", f"Apache Kafka {install.KAFKA_VERSION} with acks=all and min.insync.replicas=2; it does not sync", "kafka"),
    Peer("kafka-sync", f"Apache Kafka {install.KAFKA_VERSION} with a sync for each batch", "kafka", syncs=True),
)}
