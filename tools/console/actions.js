// What each action on a topic asks, shows for confirmation, and reports.
import { alter, changedFields, mayHaveJump, messageCount, previewAlter, previewPurge, purge } from "./changes.js";
import { actionDialog, reasonOf } from "./dialog.js";
import { checkbox, facts, field, input, make, notice, select } from "../../core/admin/page/dom.js";
import { unwrap } from "./message.js";
import { replay } from "./replay.js";
import { AGE_UNITS, SIZE_UNITS, exactUnit, holdText, isDeadLetterTopic, many, number, policyText, size, visible } from "../../core/admin/page/text.js";
import { excerpt } from "./value.js";

const SEGMENT_BYTES_MIN = 64 * 1024;
const EXCERPT_BYTES = 200;

/** @typedef {import("./cluster.js").Cluster} Cluster */
/** @typedef {import("./cluster.js").Topic} Topic */

/** @param {string} text */
const paragraph = (text) => make("p", "", text);

/** @param {string} topic */
const unitOf = (topic) => (isDeadLetterTopic(topic) ? "dead letter" : "message");

/** @type {(topic: string, hold: NonNullable<Topic["hold"]>, dropsUnsettled: boolean) => string} */
const causeOfHold = (topic, { reason, group }, dropsUnsettled) =>
  (isDeadLetterTopic(topic) && group === topic && reason === "unsettled" ? "Each partition is kept from its first letter that waits for a replay." : holdText(reason, group, dropsUnsettled).cause);

/** @type {(topic: string, removal: import("./changes.js").Removal, dropsUnsettled: boolean) => (HTMLElement | "")[]} */
function removalSummary(topic, { removed, kept, hold, unsettled }, dropsUnsettled) {
  const needed = isDeadLetterTopic(topic) ? "still wait for a replay, or for another group" : "are unsettled or parked in a group";
  return [
    paragraph(`This removes ${many(removed, unitOf(topic))}.${removed ? " That cannot be undone." : ""}`),
    unsettled ? notice("warn", `Up to ${number(unsettled)} of them ${needed}`) : "",
    kept ? paragraph(`It keeps ${number(kept)} for as long as they are needed. ${hold ? causeOfHold(topic, hold, dropsUnsettled) : ""}`) : "",
  ];
}

// Empty means no limit, which is 0.
/** @type {(name: string, label: string, value: number, units: [string, number][], usual: string) => [() => number, HTMLElement]} */
function limitField(name, label, value, units, usual) {
  const [unit, factor] = exactUnit(value, units);
  const amount = Object.assign(input(name, "number", value ? `${value / factor}` : ""), { min: "1", placeholder: "no limit" });
  const choice = Object.assign(select(`${name}-unit`, units.map(([each]) => [each, each]), value ? unit : usual), { ariaLabel: `Unit of ${label}` });
  return [() => Number(amount.value) * units[choice.selectedIndex][1], field(label, amount, choice)];
}

/** @type {(cluster: Cluster, topic: Topic, refresh: () => void) => void} */
export function retentionDialog(cluster, topic, refresh) {
  const before = topic.retention;
  const [readAge, ageField] = limitField("age", "Maximum age", before.maxAgeMs, AGE_UNITS, "d");
  const [readSize, sizeField] = limitField("size", "Maximum size", before.maxBytes, SIZE_UNITS, "GiB");
  const [settled, settledField] = checkbox("settled", "Remove a message once every group has settled it", before.whenSettled);
  const isLetters = isDeadLetterTopic(topic.name);
  const [drops, dropsField] = checkbox("drops", "Let the limits remove unsettled messages", before.dropsUnsettled);
  const unspared = isLetters ? "dead letters that wait for a replay" : "records that a Kafka consumer group has not read";
  actionDialog(`Change the retention of ${visible(topic.name)}`, [ageField, sizeField, settledField, dropsField], async () => {
    const policy = { maxAgeMs: readAge(), maxBytes: readSize(), whenSettled: settled.checked, dropsUnsettled: drops.checked };
    const isChanged = (/** @type {"maxAgeMs" | "maxBytes"} */ name) => policy[name] !== before[name];
    if ((isChanged("maxAgeMs") && !Number.isSafeInteger(policy.maxAgeMs)) || (isChanged("maxBytes") && !Number.isSafeInteger(policy.maxBytes)))
      throw new Error("that limit is too large; leave the field empty for no limit");
    if (policy.dropsUnsettled && !policy.maxAgeMs && !policy.maxBytes) throw new Error("removing unsettled messages needs a maximum age or size");
    if (changedFields(before, policy) === 0) throw new Error("this is the current policy");
    const removal = await previewAlter(cluster, topic, policy);
    const floor = SEGMENT_BYTES_MIN * topic.partitions.length;
    return {
      verb: "Change retention",
      summary: [facts([["Now", policyText(before, topic.compacts)], ["After the change", policyText(policy, topic.compacts)]]),
        ...(removal ? removalSummary(topic.name, removal, policy.dropsUnsettled) : [paragraph("The policy applies to stored messages too. What it removes cannot be restored.")]),
        policy.maxAgeMs || policy.maxBytes ? paragraph(`The limits go on removing messages, including ${policy.dropsUnsettled ? "unsettled ones" : unspared}.`) : "",
        policy.maxBytes && policy.maxBytes < floor ? paragraph(`This size cannot be kept: the topic's partitions may need ${size(floor)}.`) : ""],
      run: async () => notice("good", "Retention was changed", `The policy is now: ${policyText(await alter(cluster, topic, policy), topic.compacts)}.`),
    };
  }, refresh);
}

/** @type {(cluster: Cluster, name: string, refresh: () => void) => void} */
export function purgeDialog(cluster, name, refresh) {
  const isLetters = isDeadLetterTopic(name);
  const [drops, dropsField] = checkbox("drops", isLetters ? "Also remove the letters that wait for a replay" : "Also remove unsettled and parked messages");
  const rule = isLetters ? "A purge removes the dead letters that were replayed or skipped." : "A purge removes the messages that every group has settled, or all if there is no group.";
  actionDialog(`Purge ${visible(name)}`, [paragraph(rule), dropsField], async () => {
    const topic = await cluster.describeTopic(name);
    const dropsUnsettled = drops.checked;
    if (messageCount(topic) === 0) throw new Error("the topic has no messages");
    const removal = await previewPurge(cluster, topic, dropsUnsettled);
    if (!removal && isLetters && !dropsUnsettled) throw new Error("the leader runs release 0.5.0, which would also remove the letters that wait for a replay");
    const extent = mayHaveJump(topic) ? "all messages" : `up to ${many(messageCount(topic), "message")}`;
    return {
      verb: "Purge",
      summary: [...(removal ? removalSummary(name, removal, dropsUnsettled)
        : [paragraph(`This removes ${extent}, ${dropsUnsettled ? "including" : "except"} those that a group has not settled. They cannot be restored.`)]),
      paragraph("Messages that are published from now on stay.")],
      async run() {
        const { removed, kept, hold } = await purge(cluster, topic, dropsUnsettled);
        const why = hold ? causeOfHold(name, hold, dropsUnsettled) : "";
        const expired = dropsUnsettled ? " Except where they are in flight, they have expired for every group." : "";
        return notice(kept ? "warn" : "good", `${many(removed, unitOf(name))} removed`, kept ? `${number(kept)} kept. ${why}${expired}` : "");
      },
    };
  }, refresh);
}

/** @type {(source: import("./message.js").Source, message: import("./cluster.js").Peeked, onSettled: () => void) => void} */
export function replayDialog(source, message, onSettled) {
  const target = visible(source.topic.name.slice(0, -".dlq".length));
  const { value, wholeBytes, deaths } = unwrap(source.topic.name, message);
  const groupName = source.groupNames.get(deaths.at(-1)?.groupId ?? 0)?.name;
  actionDialog(`Replay dead letter ${message.partition}:${message.sequence}`, [], async () => ({
    verb: "Replay",
    summary: [make("p", "", excerpt(value, EXCERPT_BYTES, wholeBytes)),
      paragraph(`This publishes the message again to the partition of ${target} that it came from, for ${groupName === undefined ? "the group in which it failed" : `group ${visible(groupName)}`}.`),
      paragraph("Other groups skip it, unless that group was deleted. Before storage format 6, Kafka consumer groups and all groups of a compacted topic receive it too.")],
    async run() {
      const { receipt, settleError } = await replay(source, message);
      if (!settleError) onSettled();
      if (!receipt) return notice("warn", "Nothing was changed", "This dead letter was replayed, skipped or removed before.");
      const stored = `It is message ${receipt.partition}:${receipt.sequence} of ${target}.`;
      if (!settleError) return notice("good", "The dead letter was replayed", stored);
      return notice("warn", "It was published, but may still be listed as waiting", `${stored} Replay it here again to settle it.`, reasonOf(settleError));
    },
  }));
}
