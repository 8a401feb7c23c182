// The addresses of a cluster: those that the application gave, and those that nodes named as the leader's.
import { invalidArgument } from "./errors.js";

const DEFAULT_TCP_PORT = 7188;
const DEFAULT_WEBSOCKET_URL = "ws://127.0.0.1:7191";
const LEARNED_COUNT_MAX = 8;

/** @param {string} text */
function parseUrl(text) {
  try {
    return new URL(text);
  } catch {
    return null;
  }
}

// "tcp://host:port" for "host" or "host:port", and null for anything else.
/** @param {string} address */
function tcpUrl(address) {
  const url = parseUrl(`tcp://${address}`);
  if (!url?.hostname || url.username || url.pathname.length > 1 || url.search || url.hash || /[^\w.:[\]-]/.test(url.hostname)) return null;
  return `tcp://${url.hostname}:${url.port || DEFAULT_TCP_PORT}`;
}

/** @typedef {{ hasTcp: boolean, hasWebSocket: boolean, prefersWebSocket: boolean }} Transports */

// The URLs that an address may mean. One without a scheme can be either listener if the platform has both transports.
/** @type {(address: string, transports: Transports) => string[]} */
function interpretAddress(address, { hasTcp, hasWebSocket, prefersWebSocket }) {
  const [, scheme = "", rest] = /^(?:([a-z][a-z\d+.-]*):\/\/)?(.*)$/is.exec(address) ?? [];
  const kind = scheme.toLowerCase();
  if (kind === "tcp" && !hasTcp) throw invalidArgument(`${address}: TCP is available only in Node; use the ws:// address of listen_ws`);
  if ((kind === "ws" || kind === "wss") && !hasWebSocket)
    throw invalidArgument(`${address}: this Node has no WebSocket; use the tcp:// address of listen_client, or pass the option WebSocket`);
  const urls = [];
  if (hasWebSocket && ["", "ws", "wss"].includes(kind) && parseUrl(`ws://${rest}`)) urls.push(`${kind || "ws"}://${rest}`);
  const tcp = hasTcp && (kind === "tcp" || (kind === "" && !prefersWebSocket)) && tcpUrl(rest);
  if (tcp) urls.push(tcp);
  if (urls.length > 0) return urls;
  throw invalidArgument(`${JSON.stringify(address)} is not a broker address: write tcp://host:port, ws://host:port or wss://host:port`);
}

// Shared by all links of a client.
export class AddressBook {
  /** @type {string[][]} */
  #configured;
  /** @type {string[]} */
  #learned = [];
  /** @type {string | null} */
  leader = null;

  /**
   * @param {string | string[] | undefined} addresses
   * @param {Transports} transports
   */
  constructor(addresses, transports) {
    if (addresses === undefined) {
      const tcp = transports.prefersWebSocket ? [] : [`tcp://127.0.0.1:${DEFAULT_TCP_PORT}`];
      this.#configured = [[...(transports.hasWebSocket ? [DEFAULT_WEBSOCKET_URL] : []), ...(transports.hasTcp ? tcp : [])]];
    } else {
      const list = [addresses].flat();
      if (!list.every((each) => typeof each === "string")) throw invalidArgument("addresses must be a string or an array of strings");
      this.#configured = list.flatMap((each) => each.split(",")).map((each) => each.trim()).filter((each) => each !== "")
        .map((each) => interpretAddress(each, transports));
    }
    if (this.#configured.flat().length === 0) throw invalidArgument("addresses must name at least one broker");
  }

  // The last known leader comes first.
  get urls() { return [...new Set([...(this.leader ? [this.leader] : []), ...this.#configured.flat(), ...this.#learned])]; }

  /** @param {string} url */
  isConfigured(url) { return this.#configured.some((meanings) => meanings.includes(url)); }

  // A broker responded at `url`, which settles the meaning of an ambiguous address.
  /** @param {string} url */
  confirm(url) { this.#configured = this.#configured.map((meanings) => (meanings.includes(url) ? [url] : meanings)); }

  // Returns the URL of a hinted address, or null if it is malformed.
  /** @param {string} hint */
  learn(hint) {
    const url = tcpUrl(hint);
    if (url) this.#learned = [url, ...this.#learned.filter((each) => each !== url)].slice(0, LEARNED_COUNT_MAX);
    return url;
  }
}
