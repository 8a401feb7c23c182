// A consumer as the application sees it: iteration or a handler, and its end.
import { connectionClosed } from "./errors.js";
import { GroupMember } from "./group_member.js";
import { closeSettings, consumerSettings } from "./options.js";
import { Condition, now, yieldToEventLoop } from "./time.js";

const YIELD_AFTER_MS = 20;
const LEAVE_RESERVE_MS = 1000; // of the close timeout, so that a handler that hangs does not cost the ACKs and the LEAVE

export const WHEN_SETTLED = Symbol("whenSettled"); // for Client.flush

/** @typedef {import("./message.js").Message} Received */

export class Consumer {
  #client;
  #description;
  #member;
  #hasHandler;
  #changed = new Condition();
  #yieldedAt = now();
  /** @type {Set<Received>} */
  #current = new Set(); // the messages that the handlers or the body of the loop are working on
  #waitingCount = 0; // of the handlers or loops, those that have found no message
  #isReporting = false; // a rebalance callback is running
  #isClosing = false;
  #isEnded = false;
  #isEndObserved = false;
  /** @type {import("./errors.js").MortarError | undefined} */
  #failure;
  /** @type {Promise<import("./errors.js").MortarError | undefined>} */
  #ended;
  #resolveEnded = () => {};

  /**
   * @param {import("./options.js").ClientSettings} client
   * @param {string} topic
   * @param {string} group
   * @param {import("../mortarmq.js").ConsumeOptions} options
   * @param {() => void} onEnded
   */
  constructor(client, topic, group, options, onEnded) {
    const settings = consumerSettings(client, options);
    this.#client = client;
    this.#description = `the consumer of ${JSON.stringify(topic)} in group ${JSON.stringify(group)}`;
    this.#hasHandler = Boolean(settings.handler);
    this.#ended = new Promise((resolve) => { this.#resolveEnded = () => resolve(this.#failure); });
    this.#ended.then(onEnded);
    this.#member = new GroupMember(client, topic, group, settings, {
      onChange: () => this.#changed.notifyAll(),
      onSettling: (message) => {
        if (!this.#hasHandler) this.#finish(message);
      },
      waitingCount: () => this.#waitingCount,
      isWorkingOn: ({ partition, sequence }) => [...this.#current].some((each) => each.partition === partition && each.sequence === sequence),
      onFatal: (error) => this.#fail(error),
      onWaiting: (error) => client.warn(`${this.#description} cannot join and keeps trying: ${error}`),
    });
    for (let left = settings.concurrency; settings.handler && left > 0; --left) this.#runHandler(settings.handler, settings.onError);
  }

  get ended() {
    this.#isEndObserved = true;
    return this.#ended;
  }

  [Symbol.asyncIterator]() {
    return {
      next: async () => {
        this.#finishAll();
        const message = await this.#next();
        if (!message && this.#failure) throw this.#failure;
        return message ? { value: message, done: false } : { value: undefined, done: true };
      },
      // JavaScript calls this for an exception and for break alike.
      return: async () => {
        if (!this.#isClosing) this.#member.failAllInHand();
        this.#finishAll();
        await this.close();
        return { value: undefined, done: true };
      },
    };
  }

  [WHEN_SETTLED]() { return this.#member.whenSettled(); }

  async whenJoined() {
    while (!this.#member.hasJoined) {
      if (this.#isClosing) {
        this.#isEndObserved = true;
        throw this.#failure ?? connectionClosed("the consumer was closed", "not_executed");
      }
      await this.#changed.wait();
    }
  }

  /** @param {import("../mortarmq.js").CloseOptions} [options] */
  async close(options) {
    const { timeoutMs, loopWaitMs } = closeSettings(this.#client, options);
    const deadline = now() + timeoutMs;
    if (!this.#isClosing) {
      this.#isClosing = true;
      this.#member.drain();
      this.#changed.notifyAll();
      const handlerDeadline = Math.min(deadline - Math.min(LEAVE_RESERVE_MS, timeoutMs / 4), this.#hasHandler ? Infinity : now() + loopWaitMs);
      while ((this.#current.size > 0 || this.#isReporting) && !this.#isEnded && now() < handlerDeadline) await this.#changed.wait(handlerDeadline);
      await this.#member.leave(deadline);
    } else {
      while (!this.#isEnded && now() < deadline) await this.#changed.wait(deadline);
    }
    this.#end();
    return this.#ended;
  }

  #end() {
    this.#isEnded = true;
    this.#member.disconnect();
    this.#resolveEnded();
    this.#changed.notifyAll();
  }

  /** @param {import("./errors.js").MortarError} error */
  #fail(error) {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#failure = error;
    this.#end();
  }

  /** @param {Received} message */
  #finish(message) {
    if (this.#current.delete(message) && this.#isClosing) this.#changed.notifyAll();
  }

  #finishAll() {
    for (const message of this.#current) this.#finish(message);
  }

  // Resolves with null at the end.
  async #next() {
    while (!this.#isClosing) {
      // Synchronous handlers would otherwise work off the whole queue without a heartbeat being sent.
      if (now() - this.#yieldedAt >= YIELD_AFTER_MS) {
        await yieldToEventLoop();
        this.#yieldedAt = now();
        continue;
      }
      if (!this.#isReporting && this.#member.hasUnreportedChange) {
        this.#isReporting = true;
        await this.#member.reportChange();
        this.#isReporting = false;
        this.#changed.notifyAll();
        continue;
      }
      const message = this.#isReporting ? null : this.#member.take();
      if (message) {
        this.#current.add(message);
        this.#member.pull();
        return message;
      }
      this.#waitingCount += 1;
      const changed = this.#changed.wait();
      this.#member.pull();
      await changed;
      this.#waitingCount -= 1;
      this.#yieldedAt = now();
    }
    return null;
  }

  /** @type {(handler: (message: any) => unknown, onError: (error: unknown, message: any) => void) => Promise<void>} */
  async #runHandler(handler, onError) {
    for (let message; (message = await this.#next());) {
      try {
        await handler(message);
        message.ack();
      } catch (error) {
        message.nack();
        onError(error, message);
      }
      this.#finish(message);
    }
    await yieldToEventLoop(); // a pending whenJoined reports the failure first
    if (this.#failure && !this.#isEndObserved) this.#client.warn(`${this.#description} has ended: ${this.#failure}`);
  }
}
