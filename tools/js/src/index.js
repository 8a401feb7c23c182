// The public names. mortarmq.d.ts documents them.
export { Client, connect } from "./client.js";
export { Consumer } from "./consumer.js";
export { MortarError } from "./errors.js";
export { MessageHeaders } from "./headers.js";
export { Message, StoredMessage } from "./message.js";
export { Reader } from "./reader.js";
