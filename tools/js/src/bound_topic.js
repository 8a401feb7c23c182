// A topic that requests name by its id. After a restore another topic may have that id, so each connection must confirm it.
import { MortarError } from "./errors.js";
import { Declare, declareFrame, readTopic } from "./protocol.js";

export class BoundTopic {
  #name;
  #confirmedOn;
  /** @type {Promise<MortarError | null> | null} */
  #lookup = null;

  /**
   * @param {Uint8Array} name
   * @param {number} id
   * @param {import("./connection.js").Connection | null} connection on which it was looked up
   */
  constructor(name, id, connection) {
    this.#name = name;
    this.id = id;
    this.#confirmedOn = connection;
  }

  /** @param {import("./connection.js").Connection} connection */
  isConfirmedOn(connection) { return connection === this.#confirmedOn; }

  // One attempt, which concurrent callers share.
  /** @type {(connection: import("./connection.js").Connection) => Promise<MortarError | null>} */
  confirm(connection) {
    return (this.#lookup ??= new Promise((resolve) => connection.send(declareFrame(this.#name, Declare.LOOKUP), (error, result) => {
      this.#lookup = null;
      if (error) return resolve(error.outcome === "unknown" ? new MortarError(error.name, error.message, "not_executed", error.isRetryable) : error);
      if (readTopic(result).id !== this.id)
        return resolve(new MortarError("UNKNOWN_TOPIC", "the topic was deleted or lost in a restore, and another has its name", "refused"));
      this.#confirmedOn = connection;
      resolve(null);
    })));
  }
}
