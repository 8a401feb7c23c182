// Frames over a TCP socket of Node.
import { FieldReader, LENGTH_BYTES, NO_BYTES, decodeText } from "./bytes.js";
import { FRAME_BYTES_MAX } from "./protocol.js";

/** @typedef {{ onOpen(): void, onFrame(frame: Uint8Array): void, onClose(reason: string): void }} TransportEvents */

// Node reports a write only when all of it is done, so a large frame is written in parts to make its progress visible.
const WRITE_BYTES_MAX = 256 * 1024;
const NEXT_IP_ADDRESS_AFTER_MS = 1000;

/** @type {(parts: Uint8Array[], whole: Uint8Array) => Uint8Array} */
function concatenate(parts, whole) {
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

export class TcpTransport {
  #socket;
  #events;
  #isOpen = false;
  #isFlushQueued = false;
  #writtenBytes = 0;
  #writeBuffer = NO_BYTES; // reused, because a write starts only when the previous one is done
  /** @type {Uint8Array[]} */
  #unwritten = [];
  /** @type {Uint8Array[]} */
  #unread = [];
  #unreadBytes = 0;
  #wantedBytes = LENGTH_BYTES;

  /**
   * @param {NonNullable<import("./platform.js").Platform["net"]>} net
   * @param {string} url
   * @param {TransportEvents} events
   */
  constructor(net, url, events) {
    const { hostname, port } = new URL(url);
    this.#events = events;
    this.#socket = net.connect({
      host: hostname.replace(/^\[|\]$/g, ""), port: Number(port), noDelay: true,
      autoSelectFamily: true, autoSelectFamilyAttemptTimeout: NEXT_IP_ADDRESS_AFTER_MS,
    });
    this.#socket.on("connect", () => {
      this.#isOpen = true;
      events.onOpen();
    });
    this.#socket.on("data", (chunk) => this.#receive(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)));
    this.#socket.on("error", (error) => events.onClose(error.message || error.code));
    this.#socket.on("end", () => events.onClose("the broker closed the connection"));
  }

  get sentBytes() { return this.#writtenBytes - this.#socket.writableLength; }
  /** @returns {number | null} */
  get receivedBytes() { return this.#socket.bytesRead; }

  // Frames that are sent in the same microtask share one system call.
  /** @param {Uint8Array} frame */
  send(frame) {
    this.#unwritten.push(frame);
    if (this.#isFlushQueued) return;
    this.#isFlushQueued = true;
    Promise.resolve().then(this.#flush);
  }

  // A reset discards what the kernel has not sent yet, which would otherwise compete with the next connection for a slow link.
  /** @param {boolean} isReset */
  close(isReset) {
    this.#flush();
    if (isReset && this.#isOpen && this.#socket.resetAndDestroy) this.#socket.resetAndDestroy();
    else this.#socket.destroy();
    this.#isOpen = false;
  }

  #flush = () => {
    this.#isFlushQueued = false;
    while (this.#isOpen && this.#unwritten.length > 0 && this.#socket.writableLength === 0) {
      const bytes = this.#takeUnwritten();
      this.#writtenBytes += bytes.length;
      this.#socket.write(bytes, this.#flush);
    }
  };

  #takeUnwritten() {
    const first = this.#unwritten[0];
    if (first.length > WRITE_BYTES_MAX) {
      this.#unwritten[0] = first.subarray(WRITE_BYTES_MAX);
      return first.subarray(0, WRITE_BYTES_MAX);
    }
    let count = 0;
    let size = 0;
    while (count < this.#unwritten.length && size + this.#unwritten[count].length <= WRITE_BYTES_MAX) size += this.#unwritten[count++].length;
    if (this.#writeBuffer.length < size) this.#writeBuffer = new Uint8Array(Math.min(2 * size, WRITE_BYTES_MAX));
    return concatenate(this.#unwritten.splice(0, count), this.#writeBuffer.subarray(0, size));
  }

  /** @param {Uint8Array} chunk */
  #receive(chunk) {
    this.#unread.push(chunk);
    this.#unreadBytes += chunk.length;
    if (this.#unreadBytes < this.#wantedBytes) return;
    let bytes = this.#unread.length === 1 ? chunk : concatenate(this.#unread, new Uint8Array(this.#unreadBytes));
    while (this.#isOpen) {
      this.#wantedBytes = LENGTH_BYTES + (bytes.length < LENGTH_BYTES ? 0 : new FieldReader(bytes).u32());
      if (this.#wantedBytes > FRAME_BYTES_MAX) {
        const isHttp = decodeText(bytes.subarray(0, LENGTH_BYTES)) === "HTTP";
        return this.#events.onClose(isHttp ? "this port speaks HTTP: use listen_client, or ws:// for listen_ws" : "this is not a MortarMQ broker");
      }
      if (bytes.length < this.#wantedBytes) break;
      this.#events.onFrame(bytes.subarray(0, this.#wantedBytes));
      bytes = bytes.subarray(this.#wantedBytes);
    }
    this.#unread = bytes.length > 0 ? [bytes] : [];
    this.#unreadBytes = bytes.length;
  }
}
