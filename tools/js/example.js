// Publishes ten orders a second and consumes them. Kill the leader while it runs: every order still arrives.
// usage: node example.js [ADDRESSES [COUNT]]
import { connect } from "./mortarmq.js"; // in your own program: "mortarmq"

const [addresses = "127.0.0.1:7188", count = "100"] = /** @type {any} */ (globalThis).process.argv.slice(2);
const client = await connect({ addresses, onConnected: (address) => console.log(`connected to ${address}`) });
try {
  await client.createTopic("example.orders", 4);
  // Delivery is at least once, so each order has an id by which a second copy is recognized.
  const run = Date.now();
  const missing = new Set(Array.from({ length: Number(count) }, (_, index) => `${run}-${index + 1}`));
  const consumer = client.consume("example.orders", "example.billing", {
    handler(message) {
      const { id } = JSON.parse(message.text);
      if (missing.delete(id)) console.log(`billed order ${id}`);
      if (missing.size === 0) consumer.close();
    },
  });

  for (const [index, id] of [...missing].entries()) {
    await client.publish("example.orders", JSON.stringify({ id }), { key: `customer-${index % 7}` });
    await new Promise((resolve) => setTimeout(resolve, 100));
  }
  const error = await consumer.ended;
  if (error) throw error;
  console.log(`all ${count} orders arrived`);
} finally {
  await client.close();
}
