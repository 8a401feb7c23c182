// A consumer for slow_handler_test.py. It holds sequence 2, so that its heartbeats go on, and rejects sequence 1 in a way that
// the broker refuses. It prints the sequence of every message.
// usage: node refused_reject.mjs ADDRESS
import { createRequire } from "node:module";
import { connect } from "../../../tools/js/mortarmq.js";

const NACK = 0x06;
const REJECT = 1;

// Gives a NACK REJECT a topic_id that is not the subscription's.
class WebSocket extends createRequire(import.meta.url)("ws") {
  send(frame) {
    if (frame[4] === NACK && frame[35] === REJECT) frame[7] = 0x7f;
    super.send(frame);
  }
}

const client = await connect({ addresses: process.argv[2], WebSocket });
for await (const message of client.consume("t", "g")) {
  console.log(String(message.sequence));
  if (message.sequence === 1) message.nack("reject");
}
