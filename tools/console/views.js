// The console's views. Each shows the state at the moment it was opened.
import { purgeDialog, retentionDialog, seekDialog } from "./actions.js";
import { browser } from "./browser.js";
import { messageCount } from "./changes.js";
import { button, facts, link, linkTo, make, notice, searchable, table } from "../../core/admin/page/dom.js";
import { holdText, isDeadLetterTopic, number, policyText, size, time, visible } from "../../core/admin/page/text.js";

const LINKS_SHOWN_MAX = 8;
const NEEDS_MONITOR = "Hosts and names of clients need a token with the monitor permission.";

/** @typedef {import("../../core/admin/page/dom.js").Content} Content */
/** @typedef {import("./cluster.js").ClientConnection} ClientConnection */
/** @typedef {(cluster: import("./cluster.js").Cluster, route: URLSearchParams, refresh: () => void) => Promise<Content[]>} View */

/** @type {(kind: string, name: string, ...buttons: Content[]) => HTMLElement} */
const heading = (kind, name, ...buttons) => make("div", "heading", make("h2", "", make("small", "", kind), visible(name)), make("div", "buttons", ...buttons));

/** @param {string[]} names */
function groupLinks(names) {
  const links = names.slice(0, LINKS_SHOWN_MAX).flatMap((name, index) => [index ? ", " : "", linkTo("group", name)]);
  return make("span", "", ...links, names.length > LINKS_SHOWN_MAX ? ` and ${number(names.length - LINKS_SHOWN_MAX)} more` : names.length ? "" : "–");
}

/** @type {(a: { name: string }, b: { name: string }) => number} */
const byName = (a, b) => (a.name < b.name ? -1 : Number(a.name > b.name));

/** @type {import("../../core/admin/page/dom.js").Column<ClientConnection>[]} */
const CLIENT_COLUMNS = [
  ["Client", "name", ({ name }) => (name ? visible(name) : make("span", "soft", "unnamed"))],
  ["Host", "word host", ({ peer }) => peer],
  ["Token", "word", ({ token }) => (token === "file:none" ? "–" : token)],
  ["Connected", "number", ({ connected_s: seconds }) => time(seconds)],
];

/** @type {View} */
export async function topicsView({ queries }) {
  const [topics, groups] = [await queries.listTopics(), await queries.listGroups()];
  const names = new Set(topics.map(({ name }) => name));
  /** @type {Map<string, string[]>} */
  const readers = new Map(topics.map(({ name }) => [name, []]));
  for (const { name, topic } of groups) readers.get(topic)?.push(name);
  const shown = topics.filter(({ name }) => !isDeadLetterTopic(name) || !names.has(name.slice(0, -".dlq".length))).sort(byName);
  return [searchable("Topics", [
    ["Topic", "name", ({ name }) => linkTo("topic", name)],
    ["Partitions", "number", ({ partitionCount }) => number(partitionCount)],
    ["Groups", "word list", ({ name }) => groupLinks(readers.get(name) ?? [])],
    ["", "word", ({ name }) => (names.has(`${name}.dlq`) ? link("Dead letters", { topic: `${name}.dlq` }) : "")],
  ], shown, ({ name }) => `${name} ${visible(name)}`)];
}

/** @type {View} */
export async function topicView(cluster, route, refresh) {
  const topic = await cluster.describeTopic(route.get("topic") ?? "");
  const groups = await cluster.queries.listGroups();
  const { name, hold, partitions } = topic;
  const isLetters = isDeadLetterTopic(name);
  const held = hold && holdText(hold.reason, hold.group, topic.retention.dropsUnsettled);
  return [
    heading(isLetters ? "Dead letters" : "Topic", name, button("Refresh", refresh),
      button("Change retention…", () => retentionDialog(cluster, topic, refresh)), button("Purge…", () => purgeDialog(cluster, name, refresh))),
    facts([
      ["Messages", number(messageCount(topic))], ["Size", size(partitions.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0))],
      ["Partitions", number(partitions.length)], ["Retention", policyText(topic.retention)],
      ["Groups", groupLinks(groups.filter((group) => group.topic === name).map((group) => group.name))],
      isLetters ? ["Source", linkTo("topic", name.slice(0, -".dlq".length))] : ["Dead letters", linkTo("topic", `${name}.dlq`)],
    ]),
    held ? notice("warn", "Messages are held back from retention", `${held.cause} ${held.advice}`) : "",
    browser({ cluster, topic, groupNames: new Map(groups.map((group) => [group.id, group.name])) }, route, refresh),
  ];
}

/** @type {View} */
export async function groupView(cluster, route, refresh) {
  const group = await cluster.queries.describeGroup(route.get("group") ?? "");
  const clients = await cluster.clients(group.id);
  const members = new Map((clients ?? []).flatMap((client) =>
    client.members.filter((member) => member.group_id === group.id).map((member) => [`${member.member_id}`, { ...client, id: `${member.member_id}` }])));
  /** @param {string | null} owner */
  function ownerText(owner) {
    const member = owner === null ? undefined : members.get(owner);
    return member ? `${visible(member.name)} ${member.peer}`.trim() : owner === null ? "–" : `member ${owner}`;
  }
  /** @param {string} id */
  const partitionsOf = (id) => group.partitions.filter(({ owner }) => owner === id).map(({ partition }) => partition).join(", ") || "none, standing by";
  return [
    heading("Group", group.name, button("Refresh", refresh), button("Seek…", () => seekDialog(cluster, group, refresh))),
    facts([["Topic", linkTo("topic", group.topic)], ["Lag", number(group.lag)], ["Members", number(group.memberCount)]]),
    make("section", "", make("div", "top", make("h2", "", "Members")), members.size
      ? table([...CLIENT_COLUMNS, ["Partitions", "word list", (/** @type {ClientConnection & { id: string }} */ member) => partitionsOf(member.id)]], [...members.values()])
      : make("p", "none", clients || !group.memberCount ? "None." : NEEDS_MONITOR)),
    make("section", "", make("div", "top", make("h2", "", "Partitions")), table([
      ["Partition", "name", ({ partition }) => `${partition}`],
      ["Member", "word list", ({ owner }) => ownerText(owner)],
      ["Next", "number", ({ partition, nextSequence, lag }) =>
        (lag ? link(number(nextSequence), { topic: group.topic, partition: `${partition}`, from: "sequence", at: `${nextSequence}` }) : number(nextSequence))],
      ["Last", "number", ({ lastSequence }) => number(lastSequence)],
      ["Lag", "number", ({ lag }) => number(lag)],
      ["In flight", "number", ({ inFlight }) => number(inFlight)],
    ], group.partitions)),
  ];
}

/** @type {View} */
export async function clientsView(cluster) {
  const groups = await cluster.queries.listGroups();
  const clients = await cluster.clients();
  if (!clients) return [notice("warn", "Connections are not shown", NEEDS_MONITOR)];
  const names = new Map(groups.map(({ id, name }) => [id, name]));
  /** @param {ClientConnection} client */
  const groupsOf = ({ members }) => [...new Set(members.flatMap((member) => names.get(member.group_id) ?? []))];
  clients.sort((a, b) => Number(!a.name) - Number(!b.name) || byName(a, b) || a.peer.localeCompare(b.peer));
  return [searchable("Connections", [...CLIENT_COLUMNS, ["Member of", "word list", (client) => groupLinks(groupsOf(client))]], clients,
    (client) => [client.name, client.peer, client.token, ...groupsOf(client)].join(" "))];
}
