// One client of the topic t, which prints what it gets and the error that ends it. usage: node restored_cluster.mjs ADDRESS ROLE
import { createInterface } from "node:readline";
import { connect } from "../../../tools/js/mortarmq.js";

const [address, role] = process.argv.slice(2);
const client = await connect({ addresses: `tcp://${address}`, connectTimeoutMs: 60000 });
try {
  if (role === "produce") {
    for await (const line of createInterface({ input: process.stdin })) await client.publish("t", line).then(() => console.log(line));
  } else {
    for await (const message of await (role === "read" ? client.read("t", { follow: true }) : client.consume("t", "javascript"))) {
      console.log(message.text);
      message.ack?.();
    }
  }
} catch (error) {
  console.error(error.name, error.message);
  process.exit(1);
}
