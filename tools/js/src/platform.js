// What differs between browsers and Node.

/**
 * The parts of net.Socket that the client uses.
 * @typedef {object} NodeSocket
 * @property {(event: string, listener: (argument: any) => void) => void} on
 * @property {(bytes: Uint8Array, done: () => void) => void} write
 * @property {() => void} destroy
 * @property {() => void} resetAndDestroy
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
 */

// Bundlers for browsers would try to resolve an import.
/** @type {(name: string) => any} */
const nodeModule = (name) => /** @type {any} */ (globalThis).process?.getBuiltinModule?.(name) ?? null;

/** @returns {Platform} */
export function loadPlatform() {
  return {
    net: nodeModule("net"),
    tls: nodeModule("tls"),
    X509Certificate: nodeModule("crypto")?.X509Certificate,
    diagnostics: nodeModule("diagnostics_channel"),
  };
}
