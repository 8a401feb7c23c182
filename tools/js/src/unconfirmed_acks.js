// ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application.
import { hashKey } from "./topic_router.js";

const UNCONFIRMED_ACKS_MAX = 65536;

// Dead letters have no producer, and can share a timestamp.
/** @param {import("./protocol.js").MessageFrame} frame */
const fingerprintOf = ({ origin, content }) => (origin[0] || origin[1] ? origin : [0, 0, hashKey(content.key), hashKey(content.value)]);

export class UnconfirmedAcks {
  /** @type {Map<string, { fingerprint: number[], timestampMs: number | null }>} */
  #messages = new Map(); // by partition and sequence

  /** @param {import("./deliveries.js").Delivery} delivery */
  add({ name, frame }) {
    this.#messages.set(name, { fingerprint: fingerprintOf(frame), timestampMs: frame.content.timestampMs });
    if (this.#messages.size > UNCONFIRMED_ACKS_MAX) this.#messages.delete(this.#messages.keys().next().value);
  }

  // After a restore, another message can have the same sequence. Wire version 1 has no timestamps.
  /** @param {import("./deliveries.js").Delivery} delivery */
  has({ name, frame }) {
    const known = this.#messages.get(name);
    if (!known || fingerprintOf(frame).some((word, index) => word !== known.fingerprint[index])) return false;
    const { timestampMs } = frame.content;
    return timestampMs === null || known.timestampMs === null || timestampMs === known.timestampMs;
  }

  /** @param {import("./deliveries.js").Delivery} delivery */
  confirm({ name }) { this.#messages.delete(name); }

  clear() { this.#messages.clear(); }
}
