// Uses the cluster of `sim serve` until the file named by the argument exists, then verifies what it was told.
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../../tools/js/mortarmq.js";

const healed = process.argv[2];
const addresses = process.env.MORTARMQ_ADDR.split(",").map((address) => `tcp://${address}`);
const options = { token: process.env.MORTARMQ_TOKEN, connectTimeoutMs: 300_000, timeoutMs: 300_000 };

const client = await connect({ ...options, addresses });
await client.createTopic("node", 3);
const consumed = new Set();
client.consume("node", "node", { handler: (message) => void consumed.add(message.text) });

const acknowledged = new Map();
while (acknowledged.size === 0 || !existsSync(healed)) {
  const values = Array.from({ length: 5 }, (_, index) => String(acknowledged.size + index));
  const receipts = await Promise.all(values.map((value) => client.publish("node", value, { key: value })));
  receipts.forEach(({ partition, sequence }, index) => {
    assert(!acknowledged.has(`${partition}/${sequence}`));
    acknowledged.set(`${partition}/${sequence}`, values[index]);
  });
  await sleep(100);
}
for (let tries = 0; consumed.size < acknowledged.size && tries < 1200; ++tries) await sleep(100);
assert.deepEqual(consumed, new Set(acknowledged.values()));

const stored = new Map();
for await (const message of await client.read("node")) stored.set(`${message.partition}/${message.sequence}`, message.text);
assert.deepEqual(stored, acknowledged);
await client.close();

// Two of the three are followers, whose hints must name addresses that work from outside.
for (const address of addresses) {
  const guided = await connect({ ...options, addresses: [address] });
  await guided.publish("node", `through ${address}`);
  await guided.close();
}
console.log(`JavaScript: ${acknowledged.size} acknowledged messages are stored and were delivered`);
