// Frames as bytes: big-endian integers and UTF-8 text.
import { invalidArgument } from "./errors.js";

export const LENGTH_BYTES = 4;
export const HEAD_BYTES = LENGTH_BYTES + 1;
export const NO_BYTES = new Uint8Array(0);
export const LONG_ID = 0xffff; // a topic id above 65535 is sent as this u16 and then a u32

/** @param {number} id */
export const idBytes = (id) => (id > LONG_ID ? 6 : 2);

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true }); // keeps a leading U+FEFF

/** @param {string} text */
export const encodeText = (text) => encoder.encode(text);
/** @param {Uint8Array} bytes */
export const decodeText = (bytes) => (bytes.length === 0 ? "" : decoder.decode(bytes));

// The result may share memory with `data` or with `scratch`, which saves short strings an allocation.
/** @type {(what: string, data: unknown, scratch: Uint8Array) => Uint8Array} */
export function toBytes(what, data, scratch) {
  if (data === "") return NO_BYTES;
  if (typeof data === "string") return 3 * data.length > scratch.length ? encodeText(data) : scratch.subarray(0, encoder.encodeInto(data, scratch).written);
  if (data instanceof Uint8Array) return data;
  if (data instanceof ArrayBuffer) return new Uint8Array(data);
  if (ArrayBuffer.isView(data)) return new Uint8Array(data.buffer, data.byteOffset, data.byteLength);
  throw invalidArgument(`the ${what} must be a string or bytes, not ${data === null ? "null" : typeof data}`);
}

// Builds one frame, whose payload size is known in advance.
export class FrameWriter {
  #at = 0;

  /**
   * @param {number} op
   * @param {number} payloadBytes
   */
  constructor(op, payloadBytes) {
    this.frame = new Uint8Array(HEAD_BYTES + payloadBytes);
    this.u32(1 + payloadBytes).u8(op);
  }

  /** @param {number} value */
  u8(value) {
    this.frame[this.#at++] = value;
    return this;
  }
  /** @param {number} value */
  u16(value) { return this.u8(value >>> 8).u8(value); }
  /** @param {number} value */
  u32(value) { return this.u16(value >>> 16).u16(value); }
  /** @param {number} value a safe integer */
  u64(value) { return this.u32(value / 2 ** 32).u32(value); }
  /** @param {number} value the id of a topic or a group; only a topic's can be long */
  id(value) { return value > LONG_ID ? this.u16(LONG_ID).u32(value) : this.u16(value); }
  /** @param {Uint8Array} bytes */
  bytes(bytes) {
    this.frame.set(bytes, this.#at);
    this.#at += bytes.length;
    return this;
  }
  /** @param {number} offset from the start of the payload */
  seek(offset) {
    this.#at = HEAD_BYTES + offset;
    return this;
  }
}

// Throws a RangeError for a field beyond the end of the bytes.
export class FieldReader {
  #bytes;
  #at = 0;

  /** @param {Uint8Array} bytes */
  constructor(bytes) { this.#bytes = bytes; }

  get left() { return this.#bytes.length - this.#at; }

  /** @param {number} count */
  skip(count) {
    if (count > this.left) throw new RangeError("a frame is too short");
    this.#at += count;
    return this;
  }
  u8() { return this.#bytes[this.skip(1).#at - 1]; }
  u16() { return this.u8() * 2 ** 8 + this.u8(); }
  u32() { return this.u16() * 2 ** 16 + this.u16(); }
  // For counters only. Ids and epochs may exceed 2^53, so they are kept as bytes.
  u64() { return this.u32() * 2 ** 32 + this.u32(); }
  topicId() {
    const id = this.u16();
    return id === LONG_ID ? this.u32() : id;
  }
  /** @param {number} offset of a topic id, from the next field */
  isLongIdAt(offset) { return this.#bytes[this.#at + offset] === 0xff && this.#bytes[this.#at + offset + 1] === 0xff; }
  /** @param {number} count */
  bytes(count) { return this.#bytes.subarray(this.#at, this.skip(count).#at); }
}
