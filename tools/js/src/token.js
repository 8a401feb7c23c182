// The client's token, which may be given as the contents of a token file. The rules are those of core/base/token_file.cc.
import { encodeText } from "./bytes.js";
import { invalidArgument, messageOf } from "./errors.js";
import { TOKEN_BYTES_MAX } from "./protocol.js";

const OUTER_BLANKS = /^[ \t\v\f\u00a0\u200b\u202f\ufeff]+|[ \t\v\f\u00a0\u200b\u202f\ufeff]+$/g;
const DIGEST_LINE = /^digest[ \t]+[0-9a-fA-F]{64}$/;

// For text that was decoded as UTF-8.
/** @param {string} text */
export const isWideText = (text) => /^(\ufffd\ufffd)?((.\0){2}|(\0.){2})/s.test(text);

/** @param {string} text */
function parseTokenFile(text) {
  if (isWideText(text)) throw new Error("the text is UTF-16; save it as UTF-8");
  const all = text.split(/[\r\n]/).map((line) => line.replace(OUTER_BLANKS, "")).filter(Boolean);
  if (all.length === 0) throw new Error("the file is empty");
  const lines = all.length > 1 ? all.filter((line) => !line.startsWith("#")) : all; // a token may itself begin with #
  const tokens = lines.filter((line) => !DIGEST_LINE.test(line));
  if (tokens.length > 1) throw new Error("the file must hold one token, but has more lines");
  if (tokens.length === 0) throw new Error(lines.length > 0 ? "the file holds a digest, which is for the broker" : "the file holds only comments");
  return tokens[0].replace(lines.length > 1 ? /^token[ \t]/ : /^token {2}/, "").replace(OUTER_BLANKS, "");
}

// `forms` are tried in turn. A token may really contain what looks like the layout of a file, so the last is the one given.
export class Token {
  advice = "";

  /** @param {string} given */
  constructor(given) {
    const texts = [given];
    try {
      if (given) texts.unshift(parseTokenFile(given), given.replace(/[\r\n]+$/, ""));
    } catch (error) {
      this.advice = ` (if it comes from a file: ${messageOf(error)})`;
    }
    /** @type {Uint8Array[]} */
    this.forms = [...new Set(texts)].map(encodeText).filter(({ length }) => length <= TOKEN_BYTES_MAX);
    if (this.forms.length === 0) throw invalidArgument(`the token has ${encodeText(given).length} bytes; the limit is ${TOKEN_BYTES_MAX}`);
  }

  // A node has accepted this form.
  /** @param {Uint8Array} form */
  prefer(form) { this.forms = [form, ...this.forms.filter((each) => each !== form)]; }
}
