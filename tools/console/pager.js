// Pages through partitions, oldest or newest first, and merges them by time. It never passes the ends that it was made with.
import { nullOn } from "./cluster.js";

const PREVIEW_BYTES = 2048; // more than the largest envelope of a dead letter
export const PAGE_COUNT = 50;

/** @typedef {import("./cluster.js").Peeked} Peeked */
/** @typedef {{ partition: number, first: number, last: number }} Range */

export class Pager {
  #cluster;
  #topic;
  #isBackward;
  /** @type {(Range & { buffer: Peeked[] })[]} each range is what has not been read yet */
  #lanes;
  hasMissed = false; // retention removed messages before they were read

  /**
   * @param {import("./cluster.js").Cluster} cluster
   * @param {import("./cluster.js").Topic} topic
   * @param {Range[]} ranges
   * @param {boolean} isBackward
   */
  constructor(cluster, topic, ranges, isBackward) {
    this.#cluster = cluster;
    this.#topic = topic;
    this.#isBackward = isBackward;
    this.#lanes = ranges.map((range) => ({ ...range, buffer: [] }));
  }

  get hasMore() { return this.#lanes.some(({ first, last, buffer }) => first <= last || buffer.length > 0); }

  // Appends a page to `page`, which keeps what was read before an error.
  /** @param {Peeked[]} page */
  async next(page) {
    const sign = this.#isBackward ? -1 : 1;
    while (page.length < PAGE_COUNT) {
      for (const lane of this.#lanes) {
        while (lane.buffer.length === 0 && lane.first <= lane.last) await this.#fill(lane);
      }
      this.#lanes = this.#lanes.filter(({ buffer }) => buffer.length > 0);
      if (this.#lanes.length === 0) return;
      const { buffer } = this.#lanes.reduce((a, b) => (sign * ((b.buffer[0].timestampMs ?? 0) - (a.buffer[0].timestampMs ?? 0)) < 0 ? b : a));
      page.push(...buffer.splice(0, 1));
    }
  }

  /** @param {Range & { buffer: Peeked[] }} lane */
  async #fill(lane) {
    const { partition } = lane;
    const count = Math.min(Math.ceil(PAGE_COUNT / this.#lanes.length), lane.last - lane.first + 1);
    const from = this.#isBackward ? lane.last - count + 1 : lane.first;
    /** @type {Peeked[]} */
    const batch = [];
    while (batch.length < count) {
      const position = { partition, sequence: from + batch.length };
      const read = await this.#cluster.peek(this.#topic.id, position, count - batch.length, PREVIEW_BYTES).catch(nullOn("OUT_OF_RANGE"));
      if (!read?.length) return this.#skipRemoved(lane, position.sequence);
      batch.push(...read);
    }
    lane.buffer = this.#isBackward ? batch.reverse() : batch;
    if (this.#isBackward) lane.last -= count;
    else lane.first += count;
  }

  /** @type {(lane: Range, missing: number) => Promise<void>} */
  async #skipRemoved(lane, missing) {
    const { id, partitions } = await this.#cluster.describeTopic(this.#topic.name);
    if (id !== this.#topic.id || partitions[lane.partition].first <= missing) throw new Error(`message ${missing} of partition ${lane.partition} cannot be read`);
    lane.first = partitions[lane.partition].first;
    this.hasMissed = true;
  }
}
