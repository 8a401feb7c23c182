// The addresses of a cluster: those that the application gave, and those that nodes named as the leader's.
import { invalidArgument } from "./errors.js";

const DEFAULT_TCP_PORT = 7188;
const DEFAULT_WEBSOCKET_PORT = 7191;
const LEARNED_COUNT_MAX = 8;

/** @param {string} text */
function parseUrl(text) {
  try {
    return new URL(text);
  } catch {
    return null;
  }
}

// "tcp://host:port" or "tls://host:port" for "host" or "host:port", and null for anything else.
/** @type {(address: string, isTls: boolean) => string | null} */
function tcpUrl(address, isTls) {
  const url = parseUrl(`tcp://${address}`);
  if (!url?.hostname || url.username || url.pathname.length > 1 || url.search || url.hash || /[^\w.:[\]-]/.test(url.hostname)) return null;
  return `${isTls ? "tls" : "tcp"}://${url.hostname}:${url.port || DEFAULT_TCP_PORT}`;
}

/**
 * @typedef {object} Transports
 * @property {boolean} hasTcp
 * @property {boolean} hasWebSocket
 * @property {boolean} prefersWebSocket
 * @property {boolean} requiresTls
 * @property {boolean} ignoresTlsOptions there are some, and the WebSocket class would not apply them
 */

// The URLs that an address may mean. One without a scheme can be either listener if the platform has both transports.
/** @type {(address: string, transports: Transports) => string[]} */
function interpretAddress(address, { hasTcp, hasWebSocket, prefersWebSocket, requiresTls, ignoresTlsOptions }) {
  const [, scheme = "", rest] = /^(?:([a-z][a-z\d+.-]*):\/\/)?(.*)$/is.exec(address) ?? [];
  const kind = scheme.toLowerCase();
  const isTcp = kind === "tcp" || kind === "tls";
  if (requiresTls && (kind === "tcp" || kind === "ws")) throw invalidArgument(`${address} is plain text, but this client uses TLS: write tls:// or wss://`);
  if (isTcp && !hasTcp) throw invalidArgument(`${address}: TCP is available only in Node; use the ws:// or wss:// address of listen_ws`);
  if ((kind === "ws" || kind === "wss") && !hasWebSocket)
    throw invalidArgument(`${address}: this Node has no WebSocket; use the tcp:// or tls:// address of listen_client, or pass the option WebSocket`);
  if (kind === "wss" && ignoresTlsOptions)
    throw invalidArgument(`${address}: the global WebSocket takes no TLS options; pass the package ws as the option WebSocket, or set NODE_EXTRA_CA_CERTS`);
  const urls = [];
  if (hasWebSocket && !ignoresTlsOptions && ["", "ws", "wss"].includes(kind) && parseUrl(`ws://${rest}`))
    urls.push(`${kind || (requiresTls ? "wss" : "ws")}://${rest}`);
  const tcp = hasTcp && (isTcp || (kind === "" && !prefersWebSocket)) && tcpUrl(rest, requiresTls);
  if (tcp) urls.push(tcp);
  if (urls.length > 0) return urls;
  throw invalidArgument(`${JSON.stringify(address)} is not a broker address: write tcp://host:port, or the same with tls, ws or wss`);
}

/** @param {Transports} transports */
function defaultUrls({ hasTcp, hasWebSocket, prefersWebSocket, requiresTls, ignoresTlsOptions }) {
  return [
    ...(hasWebSocket && !ignoresTlsOptions ? [`${requiresTls ? "wss" : "ws"}://127.0.0.1:${DEFAULT_WEBSOCKET_PORT}`] : []),
    ...(hasTcp && !prefersWebSocket ? [`${requiresTls ? "tls" : "tcp"}://127.0.0.1:${DEFAULT_TCP_PORT}`] : []),
  ];
}

/** @param {string} url */
export const isTcpUrl = (url) => /^(tcp|tls):/.test(url);

// Shared by all links of a client.
export class AddressBook {
  /** @type {string[][]} */
  #configured;
  /** @type {string[]} */
  #learned = [];
  /** @type {Map<string, boolean>} by URL, for every member so far: whether it still is one */
  #members = new Map();
  #requiresTls;
  /** @type {string | null} */
  leader = null;

  /**
   * @param {string | string[] | undefined} addresses
   * @param {Transports} transports
   */
  constructor(addresses, transports) {
    const list = [addresses === undefined ? [] : addresses].flat();
    if (!list.every((each) => typeof each === "string")) throw invalidArgument("addresses must be a string or an array of strings");
    const given = list.flatMap((each) => each.split(",")).map((each) => each.trim()).filter((each) => each !== "");
    // One tls:// address covers all, or a node that is reached in plain text could redirect the client to that one.
    const requiresTls = transports.requiresTls || given.some((each) => /^tls:\/\//i.test(each));
    this.#requiresTls = requiresTls;
    this.#configured = addresses === undefined ? [defaultUrls(transports)] : given.map((each) => interpretAddress(each, { ...transports, requiresTls }));
    if (this.#configured.flat().length === 0) throw invalidArgument("addresses must name at least one broker");
  }

  // The last known leader comes first.
  get urls() { return [...new Set([...(this.leader ? [this.leader] : []), ...this.#configured.flat(), ...this.#learned])]; }

  /** @param {string} url */
  isConfigured(url) { return this.#configured.some((meanings) => meanings.includes(url)); }

  // A broker responded at `url`, which settles the meaning of an ambiguous address.
  /** @param {string} url */
  confirm(url) { this.#configured = this.#configured.map((meanings) => (meanings.includes(url) ? [url] : meanings)); }

  // Returns false if the node at `url` is of another cluster, which empty nodes may have founded at the addresses of former members.
  /** @type {(url: string, addresses: string[]) => boolean} */
  learnMembers(url, addresses) {
    if (addresses.length === 0) return this.#members.get(url) !== false;
    for (const former of this.#members.keys()) this.#members.set(former, false);
    for (const member of addresses.map((each) => this.learn(each))) if (member) this.#members.set(member, true);
    return true;
  }

  // Returns the URL of a hinted address, or null if it is malformed.
  /** @param {string} hint */
  learn(hint) {
    const url = tcpUrl(hint, this.#requiresTls);
    if (url) this.#learned = [url, ...this.#learned.filter((each) => each !== url)].slice(0, LEARNED_COUNT_MAX);
    return url;
  }
}
