// Numbers, times and names as the page shows them.

/** @typedef {number | null | undefined} Count */

const english = new Intl.NumberFormat("en");

/** @type {[string, number][]} */
export const AGE_UNITS = [["d", 86400e3], ["h", 3600e3], ["min", 60e3], ["s", 1e3], ["ms", 1]];
/** @type {[string, number][]} */
export const SIZE_UNITS = [["TiB", 2 ** 40], ["GiB", 2 ** 30], ["MiB", 2 ** 20], ["KiB", 2 ** 10], ["B", 1]];

/** @param {Count} value */
export const number = (value) => (value === null || value === undefined ? "–" : english.format(value));

/** @type {(count: number, word: string) => string} */
export const many = (count, word) => `${number(count)} ${word}${count === 1 ? "" : "s"}`;

/** @param {string} text */
export const capital = (text) => text.charAt(0).toUpperCase() + text.slice(1);

/** @param {number} seconds */
export function time(seconds) {
  const [days, hours, minutes] = [Math.floor(seconds / 86400), Math.floor(seconds / 3600) % 24, Math.floor(seconds / 60) % 60];
  return days ? `${days} d ${hours} h` : hours ? `${hours} h ${minutes} min` : minutes ? `${minutes} min` : `${Math.floor(seconds)} s`;
}

/** @param {Count} bytes */
export function size(bytes) {
  if (bytes === null || bytes === undefined) return "–";
  const [unit, factor] = SIZE_UNITS.find(([, one]) => bytes >= one) ?? ["B", 1];
  return `${number(Math.round(bytes / factor * 10) / 10)} ${unit}`;
}

// The largest unit that divides the value.
/** @type {(value: number, units: [string, number][]) => [string, number]} */
export const exactUnit = (value, units) => units.find(([, one]) => value % one === 0) ?? units[units.length - 1];

/** @param {number} ms */
function age(ms) {
  const [unit, factor] = exactUnit(ms, AGE_UNITS);
  return `${number(ms / factor)} ${unit}`;
}

// In the browser's time zone. 0 is what the broker stores for an unknown time.
/** @param {number} unixMs */
export function moment(unixMs) {
  const local = new Date(unixMs - new Date(unixMs).getTimezoneOffset() * 60e3);
  return unixMs && !Number.isNaN(local.getTime()) ? local.toISOString().slice(0, -1).replace("T", " ") : "unknown";
}

/** @param {string} character */
export const codePoint = (character) => `<U+${(character.codePointAt(0) ?? 0).toString(16).toUpperCase().padStart(4, "0")}>`;

// Names that differ only in invisible characters must not look the same.
/** @param {string} name */
export const visible = (name) => name.replace(/(?! )[\p{Z}\p{Cf}\p{Default_Ignorable_Code_Point}]/gu, codePoint);

/** @param {string} topic */
export const isDeadLetterTopic = (topic) => topic.endsWith(".dlq");

/** @param {{ maxAgeMs: number, maxBytes: number, whenSettled: boolean, dropsUnsettled: boolean }} policy */
export function policyText({ maxAgeMs, maxBytes, whenSettled, dropsUnsettled }, compacts = false) {
  const parts = [compacts && "compacted", maxAgeMs && age(maxAgeMs), maxBytes && size(maxBytes), whenSettled && "until settled", dropsUnsettled && "drops unsettled"];
  return parts.filter(Boolean).join(", ") || "keeps all";
}

/** @param {{ state: string, lag?: Count, cause?: string }} mirror */
export function mirrorText({ state, lag, cause }) {
  const behind = typeof lag === "number" ? `It lacks ${many(lag, "offset")} of its source, as last reported. ` : "";
  return behind + (cause ? `Its copy cannot continue: ${cause}.` : state === "idle" ? "No copy is running." : "It refuses producers until its promotion.");
}

/**
 * What keeps messages that retention or a purge would remove.
 * @param {string} reason as /stats names it
 * @param {string | null} group
 * @param {boolean} dropsUnsettled
 * @returns {{ label: string, cause: string, advice: string }}
 */
export function holdText(reason, group, dropsUnsettled) {
  const who = group ? `group ${visible(group)}` : "a group";
  const [label, cause, advice = ""] = {
    unsettled: [`held by ${who}`, `${capital(who)} has not settled them.`, dropsUnsettled
      ? "One is in flight: stop the consumer that holds it." : "Let the group catch up, delete it, or let the limits remove unsettled messages."],
    parked: [`held by ${who}`, `${capital(who)} has parked a message.`, "Seek or delete the group, or purge the unsettled messages too."],
    dead_letter: [`held by ${who}`, `${capital(who)} of the source topic is writing a dead letter.`],
    backup: ["held by a backup", "A running backup has yet to copy them."],
    transaction: ["held by a transaction", "A Kafka transaction is open, or may be open in a quarantined partition."],
    reader: ["held by a reader", "A client without a group is reading them or just was, or a new leader is waiting 5 s for such clients."],
    skipped: ["keeps skipped messages", "Every group started after them or was moved past them, so none has settled them.", "Consume them in a new group, or purge the topic."],
  }[reason] ?? ["held", "This page does not know the broker's reason."];
  return { label, cause, advice };
}
