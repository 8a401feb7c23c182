// ACKs that the broker may not have stored. If such a message comes again, it is acknowledged without the application.

const UNCONFIRMED_ACKS_MAX = 65536;

export class UnconfirmedAcks {
  /** @type {Map<string, { origin: number[], timestampMs: number | null }>} */
  #messages = new Map(); // by partition and sequence

  /** @param {import("./deliveries.js").Delivery} delivery */
  add({ name, frame }) {
    this.#messages.set(name, { origin: frame.origin, timestampMs: frame.content.timestampMs });
    if (this.#messages.size > UNCONFIRMED_ACKS_MAX) this.#messages.delete(this.#messages.keys().next().value);
  }

  // After a restore, another message can have the same sequence. Wire version 1 has no timestamps.
  /** @param {import("./deliveries.js").Delivery} delivery */
  has({ name, frame }) {
    const known = this.#messages.get(name);
    if (!known || known.origin.some((word, index) => word !== frame.origin[index])) return false;
    const { timestampMs } = frame.content;
    return timestampMs === null || known.timestampMs === null || timestampMs === known.timestampMs;
  }

  /** @param {import("./deliveries.js").Delivery} delivery */
  confirm({ name }) { this.#messages.delete(name); }

  clear() { this.#messages.clear(); }
}
