// The public names. mortarmq.d.ts documents them.
export { Client, connect } from "./client.js";
export { Consumer } from "./consumer.js";
export { MortarError } from "./errors.js";
export { Message } from "./message.js";
