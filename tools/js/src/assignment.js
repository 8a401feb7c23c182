// Which changes of a member's partitions the application's rebalance callbacks have yet to see.

export class Assignment {
  #isObserved;
  #onChange;
  /** @type {Set<number>} */
  #owned = new Set();
  /** @type {Set<number>} */
  #known = new Set(); // what the application has been told that it owns
  /** @type {Set<number>} */
  #lost = new Set(); // of those, the ones that it has not released, even if they have come back

  /**
   * @param {boolean} isObserved
   * @param {() => void} onChange
   */
  constructor(isObserved, onChange) {
    this.#isObserved = isObserved;
    this.#onChange = onChange;
  }

  // Without lost partitions, all known ones are owned.
  get isReported() { return this.#lost.size === 0 && this.#owned.size === this.#known.size; }

  /** @param {number} partition */
  awaitsRelease(partition) { return this.#lost.has(partition); }

  /** @param {number} partition */
  assign(partition) {
    if (!this.#isObserved) return;
    this.#owned.add(partition);
    this.#onChange();
  }

  /** @param {number} partition */
  revoke(partition) {
    this.#owned.delete(partition);
    if (!this.#known.has(partition)) return;
    this.#lost.add(partition);
    this.#onChange();
  }

  revokeAll() {
    for (const partition of this.#owned) this.revoke(partition);
  }

  // Reports one change. The callbacks must not reject.
  /** @param {Record<"onAssigned" | "onRevoked", (partitions: number[]) => Promise<void>>} callbacks */
  async report({ onAssigned, onRevoked }) {
    const isRevoke = this.#lost.size > 0;
    const partitions = (isRevoke ? [...this.#lost] : [...this.#owned].filter((each) => !this.#known.has(each))).sort((a, b) => a - b);
    for (const partition of partitions) this.#known.add(partition);
    await (isRevoke ? onRevoked : onAssigned)([...partitions]);
    for (const partition of isRevoke ? partitions : []) {
      this.#known.delete(partition);
      this.#lost.delete(partition);
    }
  }
}
