// A place in a range of one partition, which moves forward or backward. Sequences may have gaps of any size.
// The broker reads only forward, so going backward means finding a window at the end of the range that fits in one response.

const RESPONSE_BYTES_MAX = 2 ** 20;
const MESSAGE_OVERHEAD_BYTES = 64;

/** @typedef {import("./cluster.js").Peeked} Peeked */
/** @typedef {{ partition: number, first: number, last: number }} Range */

/** @type {(sum: number, header: import("./kafka_record.js").Header) => number} */
const addHeader = (sum, [name, value]) => sum + name.length + (value?.length ?? 0);

// About what the messages take in a response, with their whole values.
/** @param {Peeked[]} messages */
export const bytesOf = (messages) => messages.reduce((sum, { key, headers, kafka, valueBytes }) =>
  sum + MESSAGE_OVERHEAD_BYTES + (kafka?.key ?? key).length + headers.length + (kafka?.headers?.reduce(addHeader, 0) ?? 0) + valueBytes, 0);

export class Cursor {
  #first;
  #last;
  #isBackward;
  #window = 0; // in sequences; 0 before the first read

  /**
   * @param {Range} range
   * @param {boolean} isBackward
   */
  constructor({ partition, first, last }, isBackward) {
    this.partition = partition;
    this.#first = first;
    this.#last = last;
    this.#isBackward = isBackward;
  }

  get sequencesLeft() { return Math.max(0, this.#last - this.#first + 1); }

  /** @param {number} countMax */
  nextRead(countMax) {
    const width = this.#width(countMax);
    return { partition: this.partition, sequence: this.#last - width + 1, count: Math.min(width, countMax) };
  }

  // Takes the response to nextRead(countMax). Returns the messages that the cursor has passed, in its direction.
  /** @type {(response: Peeked[], countMax: number) => Peeked[]} */
  advance(response, countMax) {
    const messages = response.filter(({ sequence }) => sequence <= this.#last);
    const reached = response.at(-1)?.sequence ?? this.#last;
    if (!this.#isBackward) {
      this.#first = reached + 1;
      return messages;
    }
    const width = this.#width(countMax);
    if (reached < this.#last) {
      // The window was too wide. One that has grown in a gap is halved, to find where the gap starts.
      this.#window = Math.min(this.#last - reached, width > countMax ? Math.floor(width / 2) : response.length);
      return [];
    }
    const hasRoom = 2 * messages.length <= countMax && 2 * bytesOf(messages) <= RESPONSE_BYTES_MAX;
    this.#window = hasRoom ? 2 * width : width;
    this.#last -= width;
    return messages.reverse();
  }

  /** @param {number} first the oldest sequence that retention has left */
  trim(first) { this.#first = Math.max(this.#first, first); }

  /** @param {number} countMax */
  #width(countMax) { return this.#isBackward ? Math.min(this.#window || countMax, this.sequencesLeft) : this.sequencesLeft; }
}
