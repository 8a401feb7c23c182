// Reads a topic without a group. It has its own connection, because a waiting READ delays later responses.
import { Link } from "./link.js";
import { StoredMessage } from "./message.js";
import { Queries } from "./queries.js";
import { now } from "./time.js";

const EMPTY_READ_PAUSE_MS = 20; // in case the broker does not wait

export class Reader {
  #settings;
  #topic;
  #ends;
  #onEnded;
  #returned;
  #unread; // the positions of the unfinished partitions, in the order in which the next READ names them
  /** @type {StoredMessage[]} */
  #queue = []; // the last comes first
  /** @type {Link | null} */
  #link = null;
  /** @type {Promise<void> | null} */
  #fetching = null;
  #isClosed = false;

  /**
   * @param {import("./options.js").ClientSettings} settings
   * @param {import("./queries.js").Located} located
   * @param {boolean} follows
   * @param {() => void} onEnded
   */
  constructor(settings, { topic, positions, ends }, follows, onEnded) {
    this.#settings = settings;
    this.#topic = topic;
    this.#ends = follows ? null : ends;
    this.#onEnded = onEnded;
    this.#returned = positions;
    this.#unread = new Map([...positions].filter(([partition, sequence]) => this.#isWanted(partition, sequence)));
  }

  get positions() { return Object.fromEntries(this.#returned); }

  [Symbol.asyncIterator]() {
    return {
      next: async () => {
        while (this.#queue.length === 0 && this.#unread.size > 0) await (this.#fetching ??= this.#fetch().finally(() => { this.#fetching = null; }));
        const message = this.#queue.pop();
        if (message) this.#returned.set(message.partition, message.sequence + 1);
        else await this.close();
        return message ? { value: message, done: false } : { value: undefined, done: true };
      },
      return: async () => {
        await this.close();
        return { value: undefined, done: true };
      },
    };
  }

  async close() {
    this.#isClosed = true;
    this.#queue = [];
    this.#unread.clear();
    this.#link?.close();
    this.#onEnded();
  }

  /** @type {(partition: number, sequence: number) => boolean} */
  #isWanted(partition, sequence) { return sequence <= (this.#ends?.get(partition) ?? Infinity); }

  async #fetch() {
    const link = (this.#link ??= new Link(this.#settings, { hasDownloads: true, onUp() {}, onDown() {}, onFatal() {} }));
    const startedAt = now();
    const frames = await new Queries(link, Infinity).read(this.#topic, this.#unread).catch(async (error) => {
      if (this.#isClosed) return [];
      await this.close();
      throw error;
    });
    if (this.#isClosed) return;
    for (const { partition, sequence } of frames) {
      this.#unread.delete(partition); // moving to the back keeps a busy partition from starving the others
      if (this.#isWanted(partition, sequence + 1)) this.#unread.set(partition, sequence + 1);
    }
    this.#queue = frames.filter(({ partition, sequence }) => this.#isWanted(partition, sequence)).map((frame) => new StoredMessage(frame)).reverse();
    if (this.#unread.size === 0) link.close();
    else if (frames.length === 0 && now() - startedAt < EMPTY_READ_PAUSE_MS) await link.connection?.pause(EMPTY_READ_PAUSE_MS);
  }
}
