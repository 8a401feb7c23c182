// The TLS options of the JavaScript client. tls_options_test.py starts the broker, and sets the variables of the environment.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { pipeline } from "node:stream";
import { test } from "node:test";
import nodeTls from "node:tls";
import { connect } from "../../../tools/js/mortarmq.js";

const { TCP, WS, CA_FILE } = process.env;
const ca = readFileSync(CA_FILE);
const open = (options) => connect({ connectTimeoutMs: 90000, ...options });

test("an address means TLS with the option or the scheme", async () => {
  for (const [addresses, tls] of [
    [TCP, { ca }], [`tls://${TCP}`, { ca: [String(ca)], maxVersion: "TLSv1.2" }], [TCP.replace("127.0.0.1", "localhost"), { ca }],
  ]) {
    let url;
    const client = await open({ addresses, tls, onConnected: (address) => { url = address; } });
    await client.publish("t", "a");
    await client.close();
    assert.match(url, /^tls:/);
  }
});

test("certificates are verified by default", async () => {
  for (const options of [{ addresses: `tls://${TCP}` }, { addresses: TCP, tls: true }, { addresses: TCP, tls: { ca, servername: "elsewhere.example" } }])
    await assert.rejects(open(options), { name: "CONNECTION_REFUSED", message: /certificate is not accepted/ });
});

test("bad options name their cause", async () => {
  for (const [options, message] of [
    [{ tls: CA_FILE }, /such as \{ ca \}/], [{ tls: ca }, /such as \{ ca \}/], [{ tls: { ca: CA_FILE } }, /not its path/],
    [{ tls: { ca: Buffer.from(`\ufeff${ca}`, "utf16le") } }, /UTF-16/], [{ tls: { ca: String(ca).replaceAll("\n", "\r") } }, /CR alone/],
    [{ tls: { ca: new X509Certificate(ca).raw } }, /DER/],
    [{ tls: { ca: "" } }, /PEM/], [{ tls: { minVersion: "2" } }, /tls is invalid/],
    [{ addresses: `tcp://${TCP}`, tls: true }, /plain text/], [{ addresses: `ws://${WS}`, tls: true }, /plain text/],
    [{ addresses: `tls://${TCP},tcp://${TCP}` }, /plain text/],
  ]) await assert.rejects(open({ addresses: TCP, ...options }), { name: "INVALID_ARGUMENT", message });
});

test("an IPv6 address is verified although Node's own check matches none", async (t) => {
  t.mock.method(nodeTls, "checkServerIdentity", () => Object.assign(new Error("no name matches"), { code: "ERR_TLS_CERT_ALTNAME_INVALID" }));
  for (const name of ["RIGHT", "WRONG"]) {
    const identity = { cert: readFileSync(process.env[`${name}_CERTIFICATE`]), key: readFileSync(process.env[`${name}_KEY`]) };
    const server = nodeTls.createServer(identity, (socket) => {
      const [host, port] = TCP.split(":");
      pipeline(socket, nodeTls.connect({ socket: net.connect(port, host), ca, checkServerIdentity() {} }), socket, () => {});
    });
    t.after(() => server.close());
    if (await once(server.listen(0, "::1"), "listening").then(() => false, () => true)) return t.skip("this machine has no IPv6");
    const opening = open({ addresses: `tls://[::1]:${server.address().port}`, tls: { ca } });
    if (name === "RIGHT") await (await opening).close();
    else await assert.rejects(opening, { name: "CONNECTION_REFUSED", message: /certificate is not accepted/ });
  }
});

test("the WebSocket of Node trusts NODE_EXTRA_CA_CERTS, and refuses options that it would ignore", () => {
  const attempt = (tls, environment = {}) => spawnSync(process.execPath, ["--input-type=module", "-e", `
    import { connect } from "${new URL("../../../tools/js/mortarmq.js", import.meta.url)}";
    await connect({ addresses: "wss://${WS}", tls: ${JSON.stringify(tls)}, connectTimeoutMs: 90000 })
      .then((client) => client.close()).then(() => console.log("connected"), (error) => console.log(error.message));
  `], { env: { ...process.env, ...environment }, encoding: "utf8" }).stdout;
  assert.equal(attempt(true, { NODE_EXTRA_CA_CERTS: CA_FILE }), "connected\n");
  assert.match(attempt(true), /certificate is not accepted/);
  assert.match(attempt({ ca: String(ca) }), /takes no TLS options/);
});
