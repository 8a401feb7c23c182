// What differs between browsers and Node.

/**
 * The parts of net.Socket that the client uses.
 * @typedef {object} NodeSocket
 * @property {(event: string, listener: (argument: any) => void) => void} on
 * @property {(bytes: Uint8Array, done: () => void) => void} write
 * @property {() => void} destroy
 * @property {() => void} [resetAndDestroy]
 * @property {boolean} destroyed
 * @property {number} bytesRead
 * @property {number} writableLength
 * @property {number} localPort
 * @property {string} localAddress
 */
/** @typedef {Record<"subscribe" | "unsubscribe", (channel: string, listener: (message: any) => void) => void>} Diagnostics */
/** @typedef {(host: string, certificate: { raw: Uint8Array }) => Error | undefined} IdentityCheck */
/**
 * @typedef {object} Platform
 * @property {{ connect(options: object): NodeSocket, isIP(host: string): number } | null} net
 * @property {{ connect(options: object): NodeSocket, createSecureContext(options: object): unknown,
 *   checkServerIdentity: IdentityCheck } | null} tls
 * @property {(new (der: Uint8Array) => { checkIP(address: string): string | undefined }) | undefined} X509Certificate
 * @property {Diagnostics | null} diagnostics
 * @property {Crypto} crypto
 */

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
  return {
    net: await nodeModule("net"),
    tls: await nodeModule("tls"),
    X509Certificate: (await nodeModule("crypto"))?.X509Certificate,
    diagnostics: await nodeModule("diagnostics_channel"),
    crypto: globalThis.crypto ?? (await nodeModule("crypto")).webcrypto, // Node 18 has no global crypto
  };
}
