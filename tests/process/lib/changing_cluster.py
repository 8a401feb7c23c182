"""Adds nodes to a LocalCluster, and destroys them."""

import json
import shutil
from typing import Any

from local_broker import free_ports
from local_cluster import LocalCluster, Node


def edit_config(node: Node, **settings: Any) -> None:
    node.config.write_text(json.dumps(json.loads(node.config.read_text()) | settings))


def prepare_new_node(cluster: LocalCluster) -> Node:
    """Returns the next node, with the settings of the last one. It knows only its own address."""
    config = json.loads(cluster.nodes[-1].config.read_text())
    node = Node(cluster.programs, cluster.root, cluster.nodes[-1].number + 1)
    config |= {"node_id": node.number, "join": True, "peers": [{"node_id": node.number, "addr": node.peer}], "data_dir": str(node.data),
               "listen_client": node.client, "listen_peer": node.peer, "listen_admin": node.admin}
    if "listen_kafka" in config:
        config["listen_kafka"] = node.kafka = f"127.0.0.1:{free_ports(1)[0]}"
    node.config.write_text(json.dumps(config))
    cluster.nodes.append(node)
    cluster.addresses += f",{node.client}"
    return node


def start_new_node(cluster: LocalCluster) -> Node:
    node = prepare_new_node(cluster)
    node.start()
    return node


def destroy(nodes: list[Node]) -> None:
    for node in nodes:
        node.kill()
        shutil.rmtree(node.data)


def change_arguments(added: list[Node], removed: list[Node]) -> list[str]:
    return ["cluster", "change", *(f"--add={node.number}={node.peer}" for node in added), *(f"--remove={node.number}" for node in removed)]
