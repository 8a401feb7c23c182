// Frames over a TCP or TLS socket of Node.
import { FieldReader, LENGTH_BYTES, NO_BYTES, decodeText } from "./bytes.js";
import { messageOf } from "./errors.js";
import { FRAME_BYTES_MAX } from "./protocol.js";
import { startTls, tlsRejection } from "./tls.js";

/**
 * @typedef {object} TransportEvents
 * @property {() => void} onOpen
 * @property {(frame: Uint8Array) => void} onFrame
 * @property {(reason: string) => void} onClose
 * @property {(reason: string) => void} onRejected the TLS handshake has failed
 */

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
  #tcp;
  #socket; // the same, or TLS on top of it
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
   * @param {import("./options.js").ClientSettings} settings
   * @param {string} url
   * @param {TransportEvents} events
   */
  constructor(net, settings, url, events) {
    const { protocol, hostname, port } = new URL(url);
    const host = hostname.replace(/^\[|\]$/g, "");
    this.#events = events;
    this.#socket = this.#tcp = net.connect({
      host, port: Number(port), noDelay: true,
      autoSelectFamily: true, autoSelectFamilyAttemptTimeout: NEXT_IP_ADDRESS_AFTER_MS,
    });
    this.#tcp.on("error", this.#onError);
    this.#tcp.on("connect", () => {
      if (protocol !== "tls:") return this.#open();
      try {
        this.#socket = startTls(settings, this.#tcp, host);
      } catch (error) {
        return events.onRejected(`the TLS handshake failed: ${messageOf(error)}`);
      }
      this.#socket.on("error", this.#onError);
      this.#socket.on("secureConnect", () => this.#open());
    });
  }

  get sentBytes() { return this.#writtenBytes - this.#socket.writableLength; }
  /** @returns {number | null} */
  get receivedBytes() { return this.#tcp.bytesRead; }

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
    if (isReset && this.#isOpen && !this.#tcp.destroyed) this.#tcp.resetAndDestroy();
    this.#socket.destroy();
    this.#isOpen = false;
  }

  #open() {
    this.#isOpen = true;
    this.#socket.on("data", (chunk) => this.#receive(new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length)));
    this.#socket.on("end", () => this.#events.onClose("the broker closed the connection"));
    this.#events.onOpen();
  }

  /** @param {Error & { code: string }} error */
  #onError = (error) => {
    const rejection = !this.#isOpen && tlsRejection(error);
    if (rejection) this.#events.onRejected(rejection);
    else this.#events.onClose(error.message || error.code);
  };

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
