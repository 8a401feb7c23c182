// What each action on a topic asks, shows for confirmation, and reports.
import { alter, changedFields, mayHaveJump, messageCount, purge } from "./changes.js";
import { actionDialog, reasonOf } from "./dialog.js";
import { checkbox, facts, field, input, make, notice, select } from "../../core/admin/page/dom.js";
import { unwrap } from "./message.js";
import { replay } from "./replay.js";
import { AGE_UNITS, SIZE_UNITS, exactUnit, holdText, many, number, policyText, size, visible } from "../../core/admin/page/text.js";
import { excerpt } from "./value.js";

const SEGMENT_BYTES_MIN = 64 * 1024;
const EXCERPT_BYTES = 200;

/** @typedef {import("./cluster.js").Cluster} Cluster */
/** @typedef {import("./cluster.js").Topic} Topic */

/** @param {string} text */
const paragraph = (text) => make("p", "", text);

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
  const [drops, dropsField] = checkbox("drops", "Let the limits remove unsettled messages", before.dropsUnsettled);
  actionDialog(`Change the retention of ${visible(topic.name)}`, [ageField, sizeField, settledField, dropsField], async () => {
    const policy = { maxAgeMs: readAge(), maxBytes: readSize(), whenSettled: settled.checked, dropsUnsettled: drops.checked };
    const isChanged = (/** @type {"maxAgeMs" | "maxBytes"} */ name) => policy[name] !== before[name];
    if ((isChanged("maxAgeMs") && !Number.isSafeInteger(policy.maxAgeMs)) || (isChanged("maxBytes") && !Number.isSafeInteger(policy.maxBytes)))
      throw new Error("that limit is too large; leave the field empty for no limit");
    if (policy.dropsUnsettled && !policy.maxAgeMs && !policy.maxBytes) throw new Error("removing unsettled messages needs a maximum age or size");
    if (changedFields(before, policy) === 0) throw new Error("this is the current policy");
    const floor = SEGMENT_BYTES_MIN * topic.partitions.length;
    return {
      verb: "Change retention",
      summary: [facts([["Now", policyText(before, topic.compacts)], ["After the change", policyText(policy, topic.compacts)]]),
        paragraph("The policy applies to stored messages too. What it removes cannot be restored."),
        policy.maxBytes && policy.maxBytes < floor ? paragraph(`This size cannot be kept: the topic's partitions may need ${size(floor)}.`) : ""],
      run: async () => notice("good", "Retention was changed", `The policy is now: ${policyText(await alter(cluster, topic, policy), topic.compacts)}.`),
    };
  }, refresh);
}

/** @type {(cluster: Cluster, name: string, refresh: () => void) => void} */
export function purgeDialog(cluster, name, refresh) {
  const [drops, dropsField] = checkbox("drops", "Also remove unsettled and parked messages");
  actionDialog(`Purge ${visible(name)}`, [paragraph("A purge removes the messages that every group has settled, or all if there is no group."), dropsField], async () => {
    const topic = await cluster.describeTopic(name);
    const dropsUnsettled = drops.checked;
    if (messageCount(topic) === 0) throw new Error("the topic has no messages");
    const extent = mayHaveJump(topic) ? "all messages" : `up to ${many(messageCount(topic), "message")}`;
    return {
      verb: "Purge",
      summary: [paragraph(`This removes ${extent}, ${dropsUnsettled ? "including" : "except"} those that a group has not settled. They cannot be restored.`),
        paragraph("Messages that are published from now on stay.")],
      async run() {
        const { removed, kept, hold } = await purge(cluster, topic, dropsUnsettled);
        const why = hold ? holdText(hold.reason, hold.group, dropsUnsettled).cause : "";
        const expired = dropsUnsettled ? " Except where they are in flight, they have expired for every group." : "";
        return notice(kept ? "warn" : "good", `${many(removed, "message")} removed`, kept ? `${number(kept)} kept. ${why}${expired}` : "");
      },
    };
  }, refresh);
}

/** @type {(source: import("./message.js").Source, message: import("./cluster.js").Peeked, onSettled: () => void) => void} */
export function replayDialog(source, message, onSettled) {
  const target = visible(source.topic.name.slice(0, -".dlq".length));
  const { value, wholeBytes } = unwrap(source.topic.name, message);
  actionDialog(`Replay dead letter ${message.partition}:${message.sequence}`, [], async () => ({
    verb: "Replay",
    summary: [make("p", "", excerpt(value, EXCERPT_BYTES, wholeBytes)), paragraph(`This publishes the message to ${target} again, where every group receives it.`)],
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
