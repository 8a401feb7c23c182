// The scenario driver for the JavaScript client. README.md describes the interface.
// usage: node node_driver.mjs [ws|browser]
// `ws` gives the client the WebSocket of that package, and `browser` one that hides its socket, as a browser's does.
import { createRequire } from "node:module";
import { createInterface } from "node:readline";
import { connect } from "../../../../tools/js/mortarmq.js";

const flavor = process.argv[2];
const PackageWebSocket = flavor && createRequire(import.meta.url)("ws");

class BrowserWebSocket {
  #inner;
  constructor(url) {
    this.#inner = new PackageWebSocket(url);
    this.#inner.binaryType = "arraybuffer";
    for (const name of ["onopen", "onmessage", "onerror", "onclose"]) this.#inner[name] = (event) => this[name]?.(event);
  }
  get bufferedAmount() { return this.#inner.bufferedAmount; }
  send(bytes) { this.#inner.send(bytes); }
  close() { this.#inner.terminate(); }
}

const emit = (fields) => process.stdout.write(`${JSON.stringify(fields)}\n`);
const describe = (error) => (error ? { name: error.name, outcome: error.outcome, message: error.message } : null);

let options;
let client;
let release;
const released = new Promise((resolve) => { release = resolve; });
const crowd = [];
const unconfirmed = new Set();

// Resolves once the client has accepted the message.
async function startPublish(topic, value, key, size) {
  for (;;) {
    let isRefused = false;
    const done = client.publish(topic, value.padEnd(size, "."), { key }).then(
      ({ partition, sequence }) => emit({ event: "published", value, partition, sequence }),
      (error) => {
        isRefused = error.name === "LIMIT_REACHED" && unconfirmed.size > 1;
        if (!isRefused) emit({ event: "failed", value, error: describe(error) });
      },
    );
    const earlier = unconfirmed.values().next().value;
    unconfirmed.add(done);
    done.then(() => unconfirmed.delete(done));
    await undefined; // a refusal is immediate
    if (!isRefused) return { done };
    await earlier;
  }
}

async function handle(message) {
  const end = message.value.findLastIndex((byte) => byte !== ".".charCodeAt(0)) + 1;
  const value = Buffer.from(message.value.subarray(0, end)).toString();
  const { partition, sequence, attempt } = message;
  emit({ event: "message", value, size: message.value.length, partition, sequence, attempt });
  if (value === "throw") throw Object.assign(new Error("thrown by the handler"), { name: "HANDLER", outcome: "refused" });
  if (value === "die") process.kill(process.pid, "SIGKILL");
  if (value === "hold") await released;
  return value;
}

async function loop(consumer) {
  for await (const message of consumer) {
    if ((await handle(message)) === "close") {
      await consumer.close();
      break;
    }
    message.ack();
  }
}

const commands = {
  async open({ addresses, timeout_ms, close_timeout_ms, buffer_bytes }) {
    const WebSocket = flavor === "browser" ? BrowserWebSocket : PackageWebSocket;
    options = { addresses, WebSocket, timeoutMs: timeout_ms, closeTimeoutMs: close_timeout_ms, bufferBytes: buffer_bytes, connectTimeoutMs: 90000 };
    client = await connect(options);
  },

  async publish({ topic, values, key = "", size = 0, threads = 0 }) {
    const rest = values.values();
    await Promise.all(Array.from({ length: threads || 1 }, async () => {
      for (const value of rest) {
        const { done } = await startPublish(topic, value, key, size);
        if (threads) await done;
      }
    }));
  },

  consume({ topic, group, style }) {
    const ended = style === "handler"
      ? client.consume(topic, group, { handler: handle, onError() {} }).ended
      : loop(client.consume(topic, group)).catch((error) => error);
    ended.then((error) => emit({ event: "ended", error: describe(error) }));
  },

  async crowd({ topic, count }) {
    if (crowd.length === 0) crowd.push(...await Promise.all(Array.from({ length: count }, () => connect(options))));
    await Promise.all(crowd.map((each) => each.publish(topic, "crowd")));
  },

  release: () => release(),
  flush: () => client.flush(),
  close: () => client.close(),
};

async function execute({ id, op, ...fields }) {
  try {
    await commands[op](fields);
    emit({ id });
  } catch (error) {
    emit({ id, error: describe(error) });
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const command = JSON.parse(line);
  const done = execute(command);
  if (command.op !== "close") await done;
}
