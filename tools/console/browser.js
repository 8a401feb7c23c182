// The message browser: the form that says where to start and what to search for, above the list of messages.
import { Origin, nullOn } from "./cluster.js";
import { failure } from "./dialog.js";
import { field, hashOf, input, make, notice, select } from "../../core/admin/page/dom.js";
import { filterFields, filterOf } from "./filter.js";
import { MessageList } from "./message_list.js";
import { viewOf } from "./numbering.js";
import { Pager } from "./pager.js";
import { startFields } from "./start.js";
import { isDeadLetterTopic, many } from "../../core/admin/page/text.js";

/** @typedef {import("./message.js").Source} Source */

/** @type {(source: Source, route: URLSearchParams) => Promise<import("./cursor.js").Range[]>} */
async function rangesOf({ cluster, topic, isKafka }, route) {
  const [from, at, chosen] = [route.get("from"), Number(route.get("at")), route.get("partition")];
  const ranges = topic.partitions.filter(({ partition, isAvailable }) => (chosen ? `${partition}` === chosen : isAvailable));
  if (chosen && ranges.length === 0) throw new Error(`the topic has ${many(topic.partitions.length, "partition")}, numbered from 0`);
  if (!Number.isSafeInteger(at) || at < 0) throw new Error("the position must be a whole number");
  /** @type {(starts: number[]) => import("./cursor.js").Range[]} */
  const startingAt = (starts) => ranges.map((range, index) => ({ ...range, first: Math.max(range.first, starts[index] ?? 0) }));
  if (from === "sequence") return startingAt(ranges.map(() => at));
  if (from === "offset") return startingAt(ranges.map(() => at + 1));
  if (from === "time") return startingAt((await cluster.locate(topic.id, ranges.map(({ partition }) => partition), Origin.TIME, at, isKafka)).map(({ sequence }) => sequence));
  if (from !== "waiting") return ranges;
  const group = await cluster.queries.describeGroup(topic.name).catch(nullOn("UNKNOWN_GROUP", "NOT_AUTHORIZED"));
  return group?.topic === topic.name ? startingAt(ranges.map(({ partition }) => group.partitions[partition].nextSequence)) : ranges;
}

/** @type {(source: Source, route: URLSearchParams, refresh: () => void) => HTMLElement} */
function startForm({ topic, isKafka }, route, refresh) {
  /** @type {[string, string][]} */
  const ends = [["newest", "Newest"], ["oldest", "Oldest"]];
  if (isDeadLetterTopic(topic.name)) ends.unshift(["waiting", "Oldest waiting"]);
  const start = startFields("Start at", ends, isKafka, route);
  const indexes = topic.partitions.map(({ partition }) => /** @type {[string, string]} */ ([`${partition}`, `${partition}`]));
  const partition = select("partition", [["", "All"], ...indexes], route.get("partition") ?? "");
  const terms = filterFields(route);
  const submit = Object.assign(input("", "submit"), { className: "primary" });
  const form = make("form", "controls", make("h2", "", "Messages"), field("Partition", partition), ...start.fields, make("div", "terms", ...terms.fields, submit));
  const nameSubmit = () => { submit.value = Object.keys(terms.read()).length ? "Search" : "Show"; };
  form.addEventListener("input", nameSubmit, { capture: true });
  nameSubmit();
  form.onsubmit = (event) => {
    event.preventDefault();
    const { from, at } = start.read();
    const hash = hashOf({ topic: topic.name, ...viewOf(isKafka), partition: partition.value, from, ...(at === null ? {} : { at: `${at}` }), ...terms.read() });
    if (hash === location.hash) refresh();
    else location.hash = hash;
  };
  return form;
}

/** @type {(source: Source, route: URLSearchParams) => Promise<HTMLElement>} */
async function messageList(source, route) {
  const filter = filterOf(source.topic.name, route);
  return new MessageList(source, new Pager(source, await rangesOf(source, route), route.get("from") === "newest", filter)).element;
}

/** @type {(source: Source, route: URLSearchParams, refresh: () => void) => HTMLElement} */
export function browser(source, route, refresh) {
  if (!route.has("from")) route.set("from", isDeadLetterTopic(source.topic.name) ? "waiting" : "newest");
  const closed = source.topic.partitions.filter(({ isAvailable }) => !isAvailable).length;
  const list = make("p", "none", "Loading…");
  messageList(source, route).catch((error) => failure("Messages cannot be read", error)).then((loaded) => list.replaceWith(loaded));
  return make("section", "", make("div", "top", startForm(source, route, refresh)),
    closed ? notice("warn", `${many(closed, "partition")} cannot be read at the moment`, "Their messages are left out.") : "", list);
}
