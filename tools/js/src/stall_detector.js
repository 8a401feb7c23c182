// Decides when a connection is dead: a request is pending and no byte has moved for too long.
//
// Two kinds of movement are invisible to JavaScript: a request on its way through the buffers of the kernel and of proxies, and
// a partly received message in a browser. The first gets an allowance by its size. If a timeout may have interrupted either,
// the next connection waits longer.
import { FRAME_TIME_LIMIT_MS } from "./protocol.js";
import { now } from "./time.js";

export const LARGE_FRAME_BYTES = 16 * 1024;

const SILENCE_MS = 5000; // the broker responds within 2 s
const ASSUMED_BYTES_PER_MS = (128 * 1024) / 1000;
const SEND_BUFFER_STEP_BYTES = 1536 * 1024; // a full socket accepts more after about a third of its 4 MiB has left
const SLOW_TRANSFER_MS = FRAME_TIME_LIMIT_MS + SILENCE_MS;
const SLOW_DOWNLOAD_MS_MAX = 8 * SLOW_TRANSFER_MS;
const PATIENT_AFTER_TIMEOUT_MS = 30000;
const PATIENT_AFTER_SLOW_TRANSFER_MS = 600000;

/** @typedef {{ size: number, endOffset: number, waitMs: number }} PendingFrame */

// Serves the successive connections of one link.
export class StallDetector {
  #hasDownloads;
  #silentMs = 0;
  #sentBytes = 0;
  /** @type {number | null} */
  #receivedBytes = null;
  #patienceMs = 0;
  #patientUntil = -Infinity;
  #hasTimedOut = false;
  #isOverdue = false;

  /** @param {boolean} hasDownloads whether the broker sends messages on these connections */
  constructor(hasDownloads) { this.#hasDownloads = hasDownloads; }

  onConnected() {
    if (this.#hasTimedOut) this.#patientUntil = Math.max(this.#patientUntil, now() + PATIENT_AFTER_TIMEOUT_MS);
    this.#hasTimedOut = this.#isOverdue = false;
    this.#silentMs = this.#sentBytes = 0;
  }

  onFrame() {
    if (this.#isOverdue) this.#patientUntil = now() + PATIENT_AFTER_SLOW_TRANSFER_MS;
    this.#isOverdue = false;
    this.#silentMs = 0;
  }

  /**
   * @param {number} elapsedMs since the previous call
   * @param {{ sentBytes: number, receivedBytes: number | null, hidesUpload?: boolean }} transport
   * @param {PendingFrame | undefined} oldest
   */
  isDead(elapsedMs, { sentBytes, receivedBytes, hidesUpload }, oldest) {
    // Later requests fit in the send buffer of a dead connection too, so only the bytes of the oldest one count.
    const hasMoved = !oldest || receivedBytes !== this.#receivedBytes || (sentBytes > this.#sentBytes && this.#sentBytes < oldest.endOffset);
    this.#sentBytes = sentBytes;
    this.#receivedBytes = receivedBytes;
    this.#silentMs = hasMoved ? 0 : this.#silentMs + elapsedMs;
    if (hasMoved) return false;

    const hiddenBytes = sentBytes < oldest.endOffset && !hidesUpload ? Math.min(oldest.size, SEND_BUFFER_STEP_BYTES) : oldest.size;
    if (this.#silentMs < Math.min(SILENCE_MS + oldest.waitMs + hiddenBytes / ASSUMED_BYTES_PER_MS, SLOW_TRANSFER_MS)) return false;
    const mayBeDownloading = this.#hasDownloads && receivedBytes === null;
    if (!mayBeDownloading && oldest.size < LARGE_FRAME_BYTES) return true;

    const isPatient = now() - this.#silentMs < this.#patientUntil;
    this.#isOverdue = isPatient && this.#silentMs < this.#patienceMs;
    if (this.#isOverdue) return false;
    this.#patienceMs = isPatient && mayBeDownloading ? Math.min(2 * this.#patienceMs, SLOW_DOWNLOAD_MS_MAX) : SLOW_TRANSFER_MS;
    this.#hasTimedOut = true;
    return true;
  }
}
