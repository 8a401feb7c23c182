// Timers, backoff and waiting.

export const now = () => performance.now();

const TIMER_MS_MAX = 2 ** 31 - 1; // setTimeout treats a longer delay as 1 ms

// Calls `action` at `deadline`, which may be Infinity. Returns a function that cancels the call.
/** @type {(deadline: number, action: () => void) => () => void} */
export function callAt(deadline, action) {
  const arm = () => setTimeout(check, Math.min(Math.max(Math.ceil(deadline - now()), 0), TIMER_MS_MAX));
  const check = () => {
    if (now() >= deadline) action();
    else timer = arm();
  };
  let timer = arm();
  return () => clearTimeout(timer);
}

// Like setInterval, but returns a function that stops it. In a page that has long been hidden, Chrome runs setInterval, and timers
// that are set by timers, once a minute. It runs a timer that is set by a message within a second.
/** @type {(periodMs: number, action: () => void) => () => void} */
export function repeat(periodMs, action) {
  let isStopped = false;
  const tick = () => {
    const dueAt = now() + periodMs;
    yieldToEventLoop().then(() => {
      if (!isStopped) cancel = callAt(dueAt, tick);
    });
    action();
  };
  let cancel = callAt(now() + periodMs, tick);
  return () => {
    isStopped = true;
    cancel();
  };
}

// Resolves with false if the deadline passes before the promise resolves.
/** @type {(promise: Promise<unknown>, deadline: number) => Promise<boolean>} */
export function resolvesBy(promise, deadline) {
  return new Promise((resolve, reject) => {
    const cancel = callAt(deadline, () => resolve(false));
    promise.finally(cancel).then(() => resolve(true), reject);
  });
}

// Exponential backoff with jitter. `failures` counts from 1.
/** @type {(failures: number, firstMs?: number, limitMs?: number) => number} */
export function backoffMs(failures, firstMs = 100, limitMs = 2000) {
  return Math.min(firstMs * 2 ** (failures - 1), limitMs) * (0.5 + Math.random() / 2);
}

// A condition variable. A notification also cancels the timers of the waiters, so none outlives a close.
export class Condition {
  /** @type {Set<() => void>} */
  #waiters = new Set();

  /** @returns {Promise<void>} */
  wait(deadline = Infinity) {
    return new Promise((resolve) => {
      const wake = () => {
        cancel?.();
        this.#waiters.delete(wake);
        resolve();
      };
      const cancel = deadline === Infinity ? null : callAt(deadline, wake);
      this.#waiters.add(wake);
    });
  }

  notifyAll() {
    for (const wake of this.#waiters) wake();
  }
}

// Lets timers and sockets run. Unlike setTimeout, this is not throttled in a background tab.
export function yieldToEventLoop() {
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    port1.onmessage = resolve;
    port2.postMessage(null);
  }).then(() => port1.close());
}
