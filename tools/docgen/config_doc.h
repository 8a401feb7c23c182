// config_doc: docs/configuration.md and tools/config.schema.json as text, from the one table of keys.
// Source: contract 4.
#pragma once

#include <fmt/format.h>

#include <string>

#include "core/base/json.h"
#include "core/node/config.h"

namespace mortar {

inline std::string render_config_schema() {
    std::string text;
    JsonWriter writer(text, 2);
    writer.begin_object();
    writer.key("$schema").string("http://json-schema.org/draft-07/schema#");
    writer.key("title").string("configuration of mortarmqd");
    writer.key("type").string("object");
    writer.key("additionalProperties").boolean(false);
    writer.key("properties").begin_object();
    writer.key("_comment").begin_object().key("type").string("array").end_object();
    for (const ConfigKeyInfo& info : all_config_keys()) {
        writer.key(info.name).begin_object();
        writer.key("description").string(info.about);
        if (!info.default_value.empty())
            writer.key("default").value(parse_json(info.default_value).value());
        const JsonValue schema = parse_json(info.schema).value();
        for (std::size_t i = 0; i < schema.keys.size(); ++i)
            writer.key(schema.keys[i]).value(schema.items[i]);
        writer.end_object();
    }
    writer.end_object().end_object();
    return text + '\n';
}

inline std::string render_config_doc() {
    std::string text = R"DOC(# Configuration

Generated from the table in `core/node/config.cc` by `config_doc > docs/configuration.md`; do not edit.

`mortarmqd --config FILE` reads one JSON file at startup, and refuses to start if the file has an unknown key or an invalid value.
Omitted keys take their defaults. To change a setting, edit the file and restart the node. `--check-config` validates the
configuration and prints the effective values:

```console
$ mortarmqd --print-default-config > broker.json
$ mortarmqd --config broker.json --check-config
mortarmqd: listen_client "0.0.0.0:7188" can be reached by other machines, but clients need no token; make a token with `mortarmq-hash-token --new` and put its digest line into ./data/auth/client.sha256
$ mkdir -p data/auth
$ (umask 077; mortarmq-hash-token --new > new-token)
$ sed -n 's/^digest //p' new-token > data/auth/client.sha256
$ mortarmqd --config broker.json --check-config | grep partition_default_count
  "partition_default_count": 4,
$ sed -i 's/"partition_default_count"/"partition_defaul_count"/' broker.json
$ mortarmqd --config broker.json --check-config
mortarmqd: unknown key: partition_defaul_count (did you mean partition_default_count?)
```

| Key | Default | Meaning |
|---|---|---|
)DOC";
    for (const ConfigKeyInfo& info : all_config_keys()) {
        const std::string value =
            info.default_value.empty() ? std::string() : fmt::format("`{}`", info.default_value);
        text += fmt::format("| `{}` | {} | {} |\n", info.name, value, info.about);
    }
    text += R"DOC(
A top-level array named `_comment` is ignored. Addresses have the form `host:port`, with IPv6 hosts in brackets. Editors that support
JSON Schema can validate and complete the file with `tools/config.schema.json`. The schema checks each key on its own; only
`--check-config` finds conflicts between keys, such as colliding listeners or a `peers` list without this node.

With the Debian package, a `data_dir` outside `/var/lib/mortarmq` [must be allowed in the systemd unit](operations.md#use-another-data-directory).

## Tokens and keys

Secrets are kept in `data_dir/auth`, not in the configuration file.

| File | Contents |
|---|---|
| `client.sha256` | The SHA-256 digests of the accepted client tokens, one on each line; `#` starts a comment. Without this file, clients need no token, and the broker starts only if `listen_client` and `listen_ws` are loopback addresses. |
| `peer.key` | 64 hex digits, identical on all three nodes and readable only by the file's owner. A single node does not need it. |

`mortarmq-hash-token --new` generates a token and its digest. Clients present the token (`mortarmq --token-file`), and the broker
stores only the digest.

To rotate a token without downtime ([Operations](operations.md#rotate-a-client-token) has the commands):

1. Add the new digest to `client.sha256` on every node and do a rolling restart. Both tokens are now valid.
2. Give the new token to all clients.
3. Remove the old digest on every node and do another rolling restart. Clients with the old token now get AUTH_FAILED.
)DOC";
    return text;
}

}  // namespace mortar
