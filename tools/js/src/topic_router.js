// Looks up one topic, and assigns its messages to partitions.
import { BoundTopic } from "./bound_topic.js";
import { PartitionQueue } from "./partition_queue.js";
import { Declare, declareFrame, readTopic } from "./protocol.js";

/** @param {Uint8Array} key */
export function hashKey(key) {
  let hash = 2166136261; // FNV-1a, as in every client
  for (let i = 0; i < key.length; ++i) hash = Math.imul(hash ^ key[i], 16777619);
  return hash >>> 0;
}

export class TopicRouter {
  #link;
  #owner;
  #name;
  /** @type {import("./producer.js").Publication[]} */
  #unrouted = [];
  /** @type {PartitionQueue[]} */
  #queues = [];
  /** @type {number | null} */
  topicId = null;
  #isLookingUp = false;
  #roundRobin = Math.floor(Math.random() * 1024); // short-lived producers must not all start with partition 0

  /**
   * @param {import("./link.js").Link} link
   * @param {import("./partition_queue.js").QueueOwner} owner
   * @param {Uint8Array} name
   */
  constructor(link, owner, name) {
    this.#link = link;
    this.#owner = owner;
    this.#name = name;
  }

  get isUnused() { return this.#queues.length === 0 && this.#unrouted.length === 0; }

  /** @param {import("./producer.js").Publication} publication */
  add(publication) {
    if (this.#queues.length === 0) {
      this.#unrouted.push(publication);
      if (!this.#isLookingUp) this.#lookUp();
      return;
    }
    publication.queue = this.#queues[(publication.keyHash ?? this.#nextTurn()) % this.#queues.length];
    publication.queue.add(publication);
  }

  dropExpired() {
    while (this.#unrouted[0]?.isSettled) this.#owner.release(/** @type {import("./producer.js").Publication} */ (this.#unrouted.shift()));
  }

  #nextTurn() {
    const count = this.#queues.length;
    for (let left = count; left > 0 && this.#queues[this.#roundRobin % count].isAvoided; --left) this.#roundRobin += 1;
    return this.#roundRobin++;
  }

  // Goes on for as long as a message waits.
  async #lookUp() {
    this.#isLookingUp = true;
    while (this.#unrouted.length > 0) {
      const { deadline } = this.#unrouted[this.#unrouted.length - 1];
      try {
        const { id, partitionCount } = await this.#link.request(declareFrame(this.#name, Declare.LOOKUP), readTopic, deadline);
        this.topicId = id;
        const topic = new BoundTopic(this.#name, id, this.#link.connection);
        this.#queues = Array.from({ length: Math.max(partitionCount, 1) }, (_, index) => new PartitionQueue(this.#owner, topic, index));
        for (const publication of this.#unrouted.splice(0)) this.add(publication);
      } catch (thrown) {
        const error = /** @type {import("./errors.js").MortarError} */ (thrown);
        if (error.name === "TIMED_OUT") error.message = `the topic could not be looked up in time; ${this.#link.status}`;
        const failed = this.#unrouted.filter((each) => error.name !== "TIMED_OUT" || each.deadline <= deadline);
        for (const publication of this.#unrouted.splice(0, failed.length)) {
          this.#owner.fail(publication, error);
          this.#owner.release(publication);
        }
      }
    }
    this.#isLookingUp = false;
  }
}
