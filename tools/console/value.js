// Shows bytes as JSON, text or a hex dump. Control characters, and those that hide or reorder text, are spelled out.
import { make } from "../../core/admin/page/dom.js";
import { codePoint } from "../../core/admin/page/text.js";

const HIDDEN = /((?![\n\t])[\p{Cc}\p{Bidi_Control}\u200b\u2028\u2029\u2060\ufeff])/u;
const JSON_TOKEN = /"(?:[^"\\]|\\.)*"|[{[]\s*[}\]]|[{}[\],:]|[^\s{}[\],:"]+/g;
const INDENT_DEPTH_MAX = 16;
const HEX_ROW_BYTES = 16;

// Null for binary data. isPartial: the bytes may end inside a character.
/** @type {(bytes: Uint8Array, isPartial?: boolean) => string | null} */
export function textOf(bytes, isPartial = false) {
  if (bytes.includes(0)) return null;
  try {
    return new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isPartial });
  } catch {
    return null;
  }
}

/** @param {string} text */
export function isJson(text) {
  try {
    JSON.parse(text);
    return /^\s*[{[]/.test(text);
  } catch {
    return false;
  }
}

/** @param {Uint8Array} bytes */
const hex = (bytes) => Array.from(bytes, (byte) => byte.toString(16).padStart(2, "0")).join(" ");

// Reads what `hex` writes. Spaces between the bytes are optional.
/** @type {(what: string, text: string) => Uint8Array} */
export function parseHex(what, text) {
  const groups = text.split(/\s+/);
  if (groups.some((group) => group.length % 2 || /[^0-9a-f]/i.test(group))) throw new Error(`${what} must be pairs of hex digits, such as 00 ff 1a`);
  const digits = groups.join("");
  return Uint8Array.from({ length: digits.length / 2 }, (_, index) => parseInt(digits.slice(2 * index, 2 * index + 2), 16));
}

/** @param {string} text */
export function plainText(text) {
  const fragment = new DocumentFragment();
  text.split(HIDDEN).forEach((part, index) => fragment.append(index % 2 ? make("mark", "", codePoint(part)) : part));
  return fragment;
}

export const nullMark = () => make("code", "", make("mark", "", "null"));

// The start of the bytes, on one line.
/** @type {(bytes: Uint8Array, bytesMax: number, wholeBytes?: number) => HTMLElement} */
export function excerpt(bytes, bytesMax, wholeBytes = bytes.length) {
  const shown = bytes.subarray(0, bytesMax);
  const isPartial = shown.length < wholeBytes;
  const text = textOf(shown, isPartial);
  const content = text === null ? [make("mark", "", "hex"), ` ${hex(shown)}`] : [plainText(text.replaceAll("\n", "↵"))];
  return make("code", "", ...content, isPartial ? "…" : "");
}

// A match between the text before and after it, on one line. Control characters are dots, or they would push it out of sight.
/** @param {string[]} parts */
export function highlighted(parts) {
  const [before, match, after] = parts.map((part) => plainText(part.replaceAll("\n", "↵").replace(/[\p{Cc}\ufffd]/gu, "·")));
  return make("code", "", before, make("strong", "match", match), after);
}

// Indents the tokens as they were written: parsing would round large numbers, and drop or reorder keys.
/** @param {string} json */
export function indentedJson(json) {
  const fragment = new DocumentFragment();
  const tokens = json.match(JSON_TOKEN) ?? [];
  let depth = 0;
  const newLine = () => `\n${"  ".repeat(Math.min(depth, INDENT_DEPTH_MAX))}`;
  tokens.forEach((token, index) => {
    if (token === "{" || token === "[") {
      depth += 1;
      fragment.append(token + newLine());
    } else if (token === "}" || token === "]") {
      depth -= 1;
      fragment.append(newLine() + token);
    } else if (token === "," || token === ":") {
      fragment.append(token === "," ? `,${newLine()}` : ": ");
    } else if (/^[{[]/.test(token)) {
      fragment.append(token.replace(/\s/g, ""));
    } else {
      fragment.append(make("span", tokens[index + 1] === ":" ? "json-key" : token.startsWith('"') ? "json-string" : "json-literal", plainText(token)));
    }
  });
  return fragment;
}

/** @param {Uint8Array} bytes */
export function hexDump(bytes) {
  return Array.from({ length: Math.ceil(bytes.length / HEX_ROW_BYTES) }, (_, index) => {
    const part = bytes.subarray(index * HEX_ROW_BYTES, (index + 1) * HEX_ROW_BYTES);
    const letters = String.fromCharCode(...part).replace(/[^ -~]/g, ".");
    return `${(index * HEX_ROW_BYTES).toString(16).padStart(6, "0")}  ${hex(part).padEnd(3 * HEX_ROW_BYTES)} ${letters}`;
  }).join("\n");
}
