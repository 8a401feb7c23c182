// usage: tokens_client.mjs ADDRESSES TOKEN. Prints what a restricted token may do, then consumes until it is revoked.
import { connect } from "../../../tools/js/mortarmq.js";

const client = await connect({ addresses: process.argv[2].split(","), token: process.argv[3] });
const outcome = (promise) => promise.then(() => "OK", (error) => error.name);
async function consume(topic, group) {
  for await (const message of client.consume(topic, group)) {
    console.log(message.text);
    message.ack();
  }
}
console.log(await outcome(client.publish("own", "x")), await outcome(client.publish("other", "x")),
  await outcome(client.deleteTopic("own")), await outcome(consume("own", "foreign")));
console.log(await outcome(consume("own", "mine.node")));
await client.close();
