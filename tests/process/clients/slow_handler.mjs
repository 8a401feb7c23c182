// A consumer for slow_handler_test.py. Its handler prints "start PARTITION SEQUENCE" and "end PARTITION SEQUENCE".
// usage: node slow_handler.mjs ADDRESS async|sync HANDLER_MS [REBALANCE_TIMEOUT_MS]
// With a HANDLER_MS of "stdin", handlers run until the standard input is closed.
import { once } from "node:events";
import { createRequire } from "node:module";
import { setTimeout } from "node:timers/promises";
import { connect } from "../../../tools/js/mortarmq.js";

const [address, style, handlerMs, rebalanceTimeoutMs] = process.argv.slice(2);
const WebSocket = createRequire(import.meta.url)("ws");
const released = once(process.stdin.resume(), "end");

function work() {
  if (handlerMs === "stdin") return released;
  if (style === "async") return setTimeout(Number(handlerMs));
  return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, Number(handlerMs));
}

const client = await connect({ addresses: address, WebSocket });
client.consume("t", "g", {
  rebalanceTimeoutMs: rebalanceTimeoutMs && Number(rebalanceTimeoutMs),
  async handler({ partition, sequence }) {
    console.log(`start ${partition} ${sequence}`);
    await work();
    console.log(`end ${partition} ${sequence}`);
  },
});
