// The message browser: the form that says where to start, and the list of messages.
import { replayDialog } from "./actions.js";
import { Origin, nullOn } from "./cluster.js";
import { failure } from "./dialog.js";
import { button, field, hashOf, input, make, notice, row, select, table } from "../../core/admin/page/dom.js";
import { causeOf, groupOf, messagePanel, unwrap } from "./message.js";
import { Pager } from "./pager.js";
import { startFields } from "./start.js";
import { isDeadLetterTopic, many, moment, size } from "../../core/admin/page/text.js";
import { excerpt, nullMark } from "./value.js";

const EXCERPT_BYTES = 160;
const ROW_COUNT_MAX = 1000;

/** @typedef {import("./message.js").Source} Source */
/** @typedef {import("./cluster.js").Peeked & { isSettled?: boolean }} Listed */

/** @type {(source: Source, route: URLSearchParams) => Promise<import("./pager.js").Range[]>} */
async function rangesOf({ cluster, topic }, route) {
  const [from, at, chosen] = [route.get("from"), Number(route.get("at")), route.get("partition")];
  const ranges = topic.partitions.filter(({ partition, isAvailable }) => (chosen ? `${partition}` === chosen : isAvailable));
  if (chosen && ranges.length === 0) throw new Error(`the topic has ${many(topic.partitions.length, "partition")}, numbered from 0`);
  if (!Number.isSafeInteger(at) || at < 0) throw new Error("the position must be a whole number");
  /** @type {(starts: number[]) => import("./pager.js").Range[]} */
  const startingAt = (starts) => ranges.map((range, index) => ({ ...range, first: Math.max(range.first, starts[index] ?? 0) }));
  if (from === "sequence") return startingAt(ranges.map(() => at));
  if (from === "offset") return startingAt(ranges.map(() => at + 1));
  if (from === "time") return startingAt((await cluster.locate(topic.id, ranges.map(({ partition }) => partition), Origin.TIME, at)).map(({ sequence }) => sequence));
  if (from !== "waiting") return ranges;
  const group = await cluster.queries.describeGroup(topic.name).catch(nullOn("UNKNOWN_GROUP", "NOT_AUTHORIZED"));
  return group?.topic === topic.name ? startingAt(ranges.map(({ partition }) => group.partitions[partition].nextSequence)) : ranges;
}

/** @type {(source: Source, route: URLSearchParams, refresh: () => void) => HTMLElement} */
function startForm({ topic }, route, refresh) {
  /** @type {[string, string][]} */
  const ends = [["newest", "Newest"], ["oldest", "Oldest"]];
  if (isDeadLetterTopic(topic.name)) ends.unshift(["waiting", "Oldest waiting"]);
  const start = startFields("Start at", ends, route);
  const indexes = topic.partitions.map(({ partition }) => /** @type {[string, string]} */ ([`${partition}`, `${partition}`]));
  const partition = select("partition", [["", "All"], ...indexes], route.get("partition") ?? "");
  const form = make("form", "controls", field("Partition", partition), ...start.fields, Object.assign(input("", "submit", "Show"), { className: "primary" }));
  form.onsubmit = (event) => {
    event.preventDefault();
    const { from, at } = start.read();
    const hash = hashOf({ topic: topic.name, partition: partition.value, from, ...(at === null ? {} : { at: `${at}` }) });
    if (hash === location.hash) refresh();
    else location.hash = hash;
  };
  return form;
}

/** @type {(source: Source, message: Listed) => HTMLElement} */
function opener(source, message) {
  const detail = make("tr", "detail");
  const toggle = button(message.kafka ? `${message.partition}, offset ${message.sequence - 1}` : `${message.partition}:${message.sequence}`, async () => {
    const line = /** @type {HTMLTableRowElement} */ (toggle.closest("tr"));
    toggle.ariaExpanded = String(!detail.isConnected);
    if (detail.isConnected) return detail.remove();
    const cell = Object.assign(make("td", "", make("p", "", "Loading…")), { colSpan: line.cells.length });
    detail.replaceChildren(cell);
    line.after(detail);
    cell.replaceChildren(await messagePanel(source, message).catch((error) => failure("The message cannot be shown", error)));
  }, message.kafka ? "offset" : "");
  toggle.ariaExpanded = "false";
  return toggle;
}

/** @type {(source: Source, message: Listed) => Node | string} */
function replayControl(source, message) {
  if (message.isSettled) return make("span", "soft", "settled");
  const control = button("Replay", () => replayDialog(source, message, () => control.replaceWith(make("span", "soft", "settled"))));
  return control;
}

/** @type {(source: Source) => import("../../core/admin/page/dom.js").Column<Listed>[]} */
function columnsOf(source) {
  /** @param {Listed} message */
  const contentOf = (message) => unwrap(source.topic.name, message);
  /** @type {import("../../core/admin/page/dom.js").Column<Listed>[]} */
  const common = [
    ["Position", "name", (message) => opener(source, message)],
    ["Published", "word moment", (message) => moment(message.timestampMs ?? 0)],
    ["Key", "word key", ({ key, kafka }) => (kafka?.key === null ? nullMark() : excerpt(key, EXCERPT_BYTES))],
    ["Value", "word excerpt", (message) => (message.kafka?.isTombstone ? nullMark() : excerpt(contentOf(message).value, EXCERPT_BYTES, contentOf(message).wholeBytes))],
  ];
  if (!isDeadLetterTopic(source.topic.name)) return [...common, ["Size", "number", (message) => size(message.valueBytes)]];
  return [...common,
    ["Cause", "word cause", (message) => make("span", "", ...contentOf(message).deaths.slice(-1).flatMap((death) => [`${causeOf(death)} in `, groupOf(source, death)]))],
    ["State", "number", (message) => replayControl(source, message)]];
}

/** @type {(source: Source, route: URLSearchParams) => Promise<HTMLElement>} */
async function messageList(source, route) {
  const { cluster, topic } = source;
  const pager = new Pager(cluster, topic, await rangesOf(source, route), route.get("from") === "newest");
  const columns = columnsOf(source);
  const list = table(columns, [], "rows messages");
  const note = make("div");
  const more = button("Show more", load, "more");
  let count = 0;
  async function load() {
    more.disabled = true;
    /** @type {Listed[]} */
    const page = [];
    const error = await pager.next(page).then(() => null, (thrown) => thrown);
    // Without the state a letter can still be shown. A replay checks it again.
    const settled = isDeadLetterTopic(topic.name) && page.length ? await cluster.areLettersSettled(topic.name, page).catch(() => []) : [];
    list.tBodies[0].append(...page.map((message, index) => row(columns, { ...message, isSettled: settled[index] })));
    count += page.length;
    const isFull = count >= ROW_COUNT_MAX && pager.hasMore;
    const remarks = [count ? `${many(count, "message")} shown.` : "No messages here.", pager.hasMissed ? "Retention has removed some meanwhile." : "",
      isFull ? "Start at a sequence or a time to see others." : ""];
    note.replaceChildren(error ? failure("Messages cannot be read", error) : make("p", "none", remarks.join(" ")));
    list.hidden = count === 0;
    more.hidden = isFull || !pager.hasMore || error?.name === "NOT_AUTHORIZED";
    more.disabled = false;
  }
  await load();
  return make("div", "", list, note, more);
}

/** @type {(source: Source, route: URLSearchParams, refresh: () => void) => HTMLElement} */
export function browser(source, route, refresh) {
  if (!route.has("from")) route.set("from", isDeadLetterTopic(source.topic.name) ? "waiting" : "newest");
  const closed = source.topic.partitions.filter(({ isAvailable }) => !isAvailable).length;
  const list = make("p", "none", "Loading…");
  messageList(source, route).catch((error) => failure("Messages cannot be read", error)).then((loaded) => list.replaceWith(loaded));
  return make("section", "", make("div", "top", make("h2", "", "Messages"), make("span"), startForm(source, route, refresh)),
    closed ? notice("warn", `${many(closed, "partition")} cannot be read at the moment`, "Their messages are left out.") : "", list);
}
