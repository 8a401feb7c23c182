// Scenarios for producer_identity_test.py, which checks what they stored.
// usage: node producer_identity.mjs ADDRESS SCENARIO [VALUE]
import assert from "node:assert/strict";
import { createRequire } from "node:module";
import { connect } from "../../../tools/js/mortarmq.js";

const [address, scenario, value] = process.argv.slice(2);
const WebSocket = createRequire(import.meta.url)("ws");

async function publishOnce(text) {
  const client = await connect({ addresses: address, WebSocket });
  await client.publish("t", text);
  await client.close();
}

async function evictProducers() {
  for (let round = 0; round < 11; ++round) await Promise.all(Array.from({ length: 100 }, () => publishOnce("")));
}

const scenarios = {
  publish: () => publishOnce(value),

  // More messages than the window, so that some are in flight and some are queued at the refusal.
  async idle() {
    const client = await connect({ addresses: address, WebSocket });
    await client.publish("t", "a");
    await evictProducers();
    await Promise.all(Array.from({ length: 1500 }, (_, i) => client.publish("t", String(i))));
    await client.close();
  },

  async lostResponse() {
    let losesResponse = false;
    let eviction = Promise.resolve();
    // Drops one response with its connection, and delays the next connection until the eviction is over.
    class LossyWebSocket extends WebSocket {
      emit(event, ...rest) {
        if (event === "open") return eviction.then(() => super.emit(event, ...rest));
        if (event !== "message" || !losesResponse) return super.emit(event, ...rest);
        losesResponse = false;
        eviction = evictProducers();
        return this.terminate();
      }
    }
    const client = await connect({ addresses: address, WebSocket: LossyWebSocket });
    await client.publish("t", "a");
    losesResponse = true;
    await assert.rejects(client.publish("t", "b"), { name: "SEQ_EXPIRED", outcome: "unknown" });
    await client.publish("t", "c");
    await client.close();
  },
};
await scenarios[scenario]();
