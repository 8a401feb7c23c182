// The terms of a search: their fields, and whether a message matches all of them. No character in a term has a special meaning.
import { decodeText, encodeText } from "../js/src/bytes.js";
import { checkbox, field, input } from "../../core/admin/page/dom.js";
import { headersOf, keyOf, unwrap } from "./message.js";
import { parseHex } from "./value.js";

const TERMS = [["text", "Contains", "any text"], ["key", "Key", "exact"], ["header", "Header", "name"], ["header_value", "Header value", "exact"]];
const TEXT_BYTES_MAX = 1000;
const LENGTH_BEFORE_MATCH = 16;
const LENGTH_AFTER_MATCH = 120;

/** @typedef {import("./cluster.js").Peeked} Peeked */
/** @typedef {Peeked & { context?: string[] }} Found `context` is the value's text before the match, the match, and the text after it */

// Gives each byte a character of its own.
const byteDecoder = new TextDecoder("latin1");

/** @type {(bytes: Uint8Array | null, wanted: Uint8Array) => boolean} */
const equals = (bytes, wanted) => bytes?.length === wanted.length && bytes.every((byte, index) => byte === wanted[index]);

// A JSON writer may escape any character, and many escape all but ASCII. The two halves of a surrogate pair join by themselves.
/** @param {string} text */
const withoutJsonEscapes = (text) => text.replace(/(?:\\u[0-9a-fA-F]{4}|\\["\\/bfnrt]){1,1024}/g, (escapes) => JSON.parse(`"${escapes}"`));

/** @param {RegExpExecArray} match */
function contextOf({ input: text, index, 0: matched }) {
  const [start, end] = [Math.max(0, index - LENGTH_BEFORE_MATCH), index + matched.length];
  const parts = [(start ? "…" : "") + text.slice(start, index), matched, text.slice(end, end + LENGTH_AFTER_MATCH) + (end + LENGTH_AFTER_MATCH < text.length ? "…" : "")];
  // Copies, because a slice would keep the whole text in memory.
  return parts.map((part) => decodeText(encodeText(part)));
}

/** @param {URLSearchParams} route */
export function filterFields(route) {
  const inputs = TERMS.map(([name, , placeholder]) => Object.assign(input(name, "search", route.get(name) ?? ""), { placeholder, spellcheck: false }));
  const [hex, hexField] = checkbox("hex", "Hex", route.has("hex"));
  hexField.title = "The terms, except the header's name, are bytes in hexadecimal";
  /** @returns {Record<string, string>} */
  const read = () => Object.fromEntries([...inputs.filter(({ value }) => value).map(({ name, value }) => [name, value]), ...(hex.checked ? [["hex", "1"]] : [])]);
  return { fields: [...inputs.map((each, index) => field(TERMS[index][1], each)), hexField], read };
}

/** @type {(topic: string, route: URLSearchParams) => Filter | null} */
export const filterOf = (topic, route) => (TERMS.some(([name]) => route.get(name)) ? new Filter(topic, route) : null);

export class Filter {
  #topic;
  #isHex;
  #key;
  #headerName;
  #headerValue;
  #pattern;

  /**
   * @param {string} topic
   * @param {URLSearchParams} route
   */
  constructor(topic, route) {
    this.#topic = topic;
    this.#isHex = route.has("hex");
    this.#key = this.#parse("the key", route.get("key"));
    this.#headerName = route.get("header");
    this.#headerValue = this.#parse("the header value", route.get("header_value"));
    const text = this.#parse("the text", route.get("text"));
    if (text && text.length > TEXT_BYTES_MAX) throw new Error(`the text has ${text.length} bytes; the limit is ${TEXT_BYTES_MAX}`);
    this.#pattern = text && new RegExp(this.#decode(text).replace(/[\\^$.*+?()[\]{}|]/g, "\\$&"), this.#isHex ? "" : "iu");
  }

  get needsValues() { return this.#pattern !== null; }

  /** @type {(message: Peeked) => Found | null} */
  match(message) {
    if (this.#key && !equals(keyOf(message), this.#key)) return null;
    if ((this.#headerName || this.#headerValue) && !headersOf(message).some((header) => this.#isWanted(header))) return null;
    if (!this.#pattern) return message;
    const inValue = this.#find(unwrap(this.#topic, message).value);
    if (inValue) return this.#isHex ? message : { ...message, context: contextOf(inValue) };
    return this.#find(keyOf(message)) || headersOf(message).some(([name, value]) => this.#find(encodeText(name)) || this.#find(value)) ? message : null;
  }

  /** @type {(what: string, term: string | null) => Uint8Array | null} */
  #parse(what, term) {
    if (!term) return null;
    return this.#isHex ? parseHex(what, term) : encodeText(term);
  }

  // Invalid UTF-8 does not hide the text around it, so the strings in Avro or Protobuf are found.
  /** @param {Uint8Array} bytes */
  #decode(bytes) { return this.#isHex ? byteDecoder.decode(bytes) : decodeText(bytes); }

  /** @param {Uint8Array | null} bytes */
  #find(bytes) {
    if (!bytes || !this.#pattern) return null;
    const text = this.#decode(bytes);
    return this.#pattern.exec(text) ?? (!this.#isHex && text.includes("\\") ? this.#pattern.exec(withoutJsonEscapes(text)) : null);
  }

  /** @param {import("./kafka_record.js").Header} header */
  #isWanted([name, value]) { return (!this.#headerName || name === this.#headerName) && (!this.#headerValue || equals(value, this.#headerValue)); }
}
