// What differs between browsers and Node.

/**
 * The parts of net.Socket that the client uses.
 * @typedef {object} NodeSocket
 * @property {(event: string, listener: (argument: any) => void) => void} on
 * @property {(bytes: Uint8Array, done: () => void) => void} write
 * @property {() => void} destroy
 * @property {() => void} [resetAndDestroy]
 * @property {number} bytesRead
 * @property {number} writableLength
 */
/** @typedef {{ net: { connect(options: object): NodeSocket } | null, crypto: Crypto }} Platform */

// The name is computed so that bundlers for browsers do not resolve it.
/** @type {(name: string) => Promise<any>} */
async function nodeModule(name) {
  const { process } = /** @type {any} */ (globalThis);
  if (!process?.versions?.node) return null;
  const id = ["node", name].join(":");
  return process.getBuiltinModule?.(id) ?? import(/* webpackIgnore: true */ /* @vite-ignore */ id).catch(() => null);
}

/** @returns {Promise<Platform>} */
export async function loadPlatform() {
  // Node 18 has no global crypto.
  return { net: await nodeModule("net"), crypto: globalThis.crypto ?? (await nodeModule("crypto")).webcrypto };
}
