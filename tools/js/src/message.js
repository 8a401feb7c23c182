// A message as the application sees it.
import { decodeText } from "./bytes.js";
import { invalidArgument } from "./errors.js";
import { NackReason } from "./protocol.js";

export class Message {
  #keyBytes;
  #settle;

  /**
   * @param {import("./protocol.js").MessageFrame} frame
   * @param {(nackReason: number | null) => Promise<boolean>} settle
   */
  constructor(frame, settle) {
    this.key = decodeText(frame.key);
    this.value = frame.value;
    this.partition = frame.partition;
    this.sequence = frame.sequence;
    this.attempt = frame.attempt;
    this.isLastAttempt = frame.isLastAttempt;
    this.isReplayed = frame.isReplayed;
    this.#keyBytes = frame.key;
    this.#settle = settle;
  }

  get keyBytes() { return this.#keyBytes; }
  get text() { return decodeText(this.value); }

  ack() { return this.#settle(null); }

  /** @param {keyof typeof NackReason} reason */
  nack(reason = "retry") {
    if (!Object.hasOwn(NackReason, reason)) throw invalidArgument(`the reason of a NACK must be one of ${Object.keys(NackReason).join(", ")}`);
    return this.#settle(NackReason[reason]);
  }
}
