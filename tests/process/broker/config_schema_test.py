#!/usr/bin/python3
"""config_schema: tools/config.schema.json and mortarmqd --check-config give the same verdict on one key at a time, and both take
what mortarmqd prints. It runs with Debian's interpreter, which has Debian's jsonschema."""
import json
import pathlib
import subprocess
import sys
import tempfile

import jsonschema

if len(sys.argv) != 3:
    sys.exit("usage: config_schema_test.py MORTARMQD SCHEMA")
mortarmqd, schema_path = sys.argv[1:]
schema = json.loads(pathlib.Path(schema_path).read_text())
jsonschema.Draft7Validator.check_schema(schema)
validator = jsonschema.Draft7Validator(schema)
folder = tempfile.TemporaryDirectory()
failures = 0


def run(*arguments):
    return subprocess.run([mortarmqd, *arguments], capture_output=True, text=True, timeout=20)


def expect(is_good, config):
    """Both judges say so."""
    global failures
    file = pathlib.Path(folder.name, "broker.json")
    # On loopback the broker needs no tokens.
    file.write_text(json.dumps({"listen_client": "127.0.0.1:7188", "data_dir": folder.name + "/data"} | config))
    broker = run("--config", str(file), "--check-config")
    if validator.is_valid(config) != is_good or (broker.returncode == 0) != is_good:
        failures += 1
        print(f"{config} is {'good' if is_good else 'bad'}; schema: {validator.is_valid(config)}, broker: {broker.returncode} {broker.stderr}")


for arguments in (["--print-default-config"], ["--dev", "--data-dir", folder.name + "/data", "--check-config"]):
    validator.validate(json.loads(run(*arguments).stdout))

numbers = 0
for key, about in schema["properties"].items():
    if "integer" in about.get("type", ""):
        numbers += 1
        for value in about["minimum"], about["maximum"]:
            expect(True, {key: value})
        for value in about["minimum"] - 1, about["maximum"] + 1, "one", 1.5, None:
            expect(False, {key: value})
    for value in about.get("anyOf", [{}])[0].get("enum", []):
        expect(True, {key: value})
assert numbers == 22, numbers

peer = {"node_id": 0, "addr": "a.example:7189"}
five_peers = [{"node_id": number, "addr": f"127.0.0.1:{7189 + 10 * number}"} for number in range(5)]
peer_key = pathlib.Path(folder.name, "peer.key")
peer_key.touch(mode=0o600)
peer_key.write_text("ab" * 32)
for config in (
    {},
    {"_comment": ["anything", 1]},
    {"_comment": "a string", "$schema": "config.schema.json"},
    {"delivery_lease_ms": "30s", "segment_max_bytes": "64MiB", "log_level": "INFO"},
    {"listen_client": "[::1]:7188"},
    {"listen_peer": "localhost:0"},
    {"listen_ws": "off"},
    {"listen_ws": "127.0.0.1:7191"},
    {"metrics_enabled": False},
    {"object_store": "file://" + folder.name},
    {"kafka_client_auth": "none", "kafka_principal_mapping_rules": "DEFAULT", "kafka_super_users": "User:a;User:CN=b,O=c"},
    {"ws_origins": []},
    {"ws_origins": ["https://example.org", "http://localhost:*"]},
    {"peers": [peer], "leader_priority": [0]},
    {"peers": five_peers, "leader_priority": [4, 3, 2, 1, 0], "peer_key_file": str(peer_key)},
    {"peers": [peer | {"client_addr": "b.example:7188"}]},
):
    expect(True, config)
for config in (
    {"listen_clinet": "127.0.0.1:7188"},
    {"_comment": 1},
    {"node_id": "1"},
    {"peer_key_file": ""},
    {"listen_client": "7188"},
    {"listen_admin": "a b:1"},
    {"listen_ws": "on"},
    {"data_dir": ""},
    {"log_level": "loud"},
    {"metrics_enabled": 1},
    {"kafka_client_auth": "require"},
    {"kafka_principal_mapping_rules": ""},
    {"object_store": "bucket/prefix"},
    {"object_store": "s3://b", "object_store_endpoint": "127.0.0.1:1"},
    {"object_store": "s3://b", "object_store_endpoint": "http://127.0.0.1:1/b"},
    {"kafka_super_users": ["User:a"]},
    {"ws_origins": "https://example.org"},
    {"ws_origins": ["example.org"]},
    {"leader_priority": []},
    {"peers": []},
    {"join": True, "peers": [{"node_id": number, "addr": f"n{number}.example:7189"} for number in range(9)]},
    {"peers": [{"node_id": 0}]},
    {"peers": [peer | {"adr": "b.example:7189"}]},
):
    expect(False, config)
sys.exit(failures != 0)
