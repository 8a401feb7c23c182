// What each action on a group asks, shows for confirmation, and reports.
import { field, make, notice, select, table } from "../../core/admin/page/dom.js";
import { isDeadLetterTopic, many, number, visible } from "../../core/admin/page/text.js";
import { MortarError } from "../js/src/errors.js";
import { seek } from "./changes.js";
import { Origin } from "./cluster.js";
import { actionDialog } from "./dialog.js";
import { Kind, deleteGroup, describeKafkaGroup, previewSeek, seekKafkaGroup } from "./directory.js";
import { startFields } from "./start.js";

/** @typedef {import("./cluster.js").Cluster} Cluster */

/** @type {(values: (string | number)[]) => [string, string][]} */
const choices = (values) => values.map((value) => [`${value}`, `${value}`]);

/** @param {number} memberCount */
function requireStopped(memberCount) {
  if (memberCount) throw new Error(`the group has ${many(memberCount, "member")}: stop its consumers first`);
}

/**
 * @param {Cluster} cluster
 * @param {number[]} indexes the partitions to offer
 * @param {boolean} isKafka whether it takes offsets and record timestamps
 */
function targetFields(cluster, indexes, isKafka) {
  const start = startFields("Move to", [["oldest", "Oldest message"], ["newest", "After the newest"]], isKafka);
  const chosen = select("partition", [["", "All"], ...choices(indexes)]);
  /** @param {import("./cluster.js").Topic} topic */
  function locate(topic) {
    const { from, at } = start.read();
    const partitions = chosen.value ? [Number(chosen.value)] : topic.partitions.map(({ partition }) => partition);
    const origin = { oldest: Origin.EARLIEST, newest: Origin.LATEST, time: Origin.TIME }[from] ?? Origin.SEQUENCE;
    const isOffset = from === "offset";
    if (origin === Origin.SEQUENCE && partitions.length > 1) throw new Error(`${isOffset ? "an offset" : "a sequence"} belongs to one partition, so choose it`);
    return cluster.locate(topic.id, partitions, origin, (at ?? 0) + Number(isOffset), isKafka).catch((error) => {
      // The broker's text counts in sequences.
      if (!isOffset || !(error instanceof MortarError) || error.name !== "OUT_OF_RANGE") throw error;
      const { partition, first, last } = topic.partitions[partitions[0]];
      throw new Error(`offset ${number(at)} is out of range: partition ${partition} takes offsets from ${number(first - 1)} to its end, which is ${number(last)}`);
    });
  }
  return { fields: [field("Partition", chosen), ...start.fields], locate };
}

/** @param {{ skipped: number, repeated: number }} effect */
const effectText = ({ skipped, repeated }) => [skipped && `skips ${number(skipped)}`, repeated && `repeats ${number(repeated)}`].filter(Boolean).join(", ") || "none";

/**
 * @param {string} unit
 * @param {{ partition: number, before: number | null, after: number }[]} moves
 * @param {import("./directory.js").SeekEffect[] | null} effects null if the leader cannot count them
 */
function movesSummary(unit, moves, effects) {
  const byPartition = new Map(effects?.map((effect) => [effect.partition, effectText(effect)]));
  const sum = (/** @type {"skipped" | "repeated"} */ name) => (effects ?? []).reduce((total, effect) => total + effect[name], 0);
  return [
    make("p", "", effects ? `This skips ${many(sum("skipped"), "message")} and repeats ${number(sum("repeated"))}.` : "The leader runs release 0.5.0, which cannot count the effect."),
    make("div", "scroll moves", table([
      ["Partition", "", ({ partition }) => `${partition}`],
      [`${unit} now`, "number", ({ before }) => number(before)],
      [`${unit} after`, "number", ({ after }) => number(after)],
      ["Effect", "number", ({ partition, before }) => byPartition.get(partition) ?? (before === null ? "first position" : "–")],
    ], moves, "")),
  ];
}

// The group may have been used or moved while the dialog was open.
/** @type {(shown: unknown, present: unknown) => void} */
function requireSameEffects(shown, present) {
  if (JSON.stringify(shown) !== JSON.stringify(present)) throw new MortarError("GROUP_EXISTS_MISMATCH", "the group has changed meanwhile: review the seek again", "not_executed");
}

const moved = () => notice("good", "The group was moved");

/** @type {(cluster: Cluster, shown: import("./cluster.js").Group, isKafka: boolean, refresh: () => void) => void} */
export function seekDialog(cluster, shown, isKafka, refresh) {
  const target = targetFields(cluster, shown.partitions.map(({ partition }) => partition), isKafka);
  const shift = Number(isKafka);
  actionDialog(`Seek group ${visible(shown.name)}`, target.fields, async () => {
    const [topic, group] = [await cluster.describeTopic(shown.topic), await cluster.queries.describeGroup(shown.name)];
    if (group.topic !== shown.topic) throw new Error("the group now reads another topic");
    requireStopped(group.memberCount);
    const positions = await target.locate(topic);
    const preview = () => previewSeek(cluster, Kind.NATIVE, group.name, topic.id, positions);
    const effects = await preview();
    return {
      verb: "Seek",
      summary: [...movesSummary(isKafka ? "Offset" : "Next", positions.map(({ partition, sequence }) =>
        ({ partition, before: group.partitions[partition].nextSequence - shift, after: sequence - shift })), effects),
        make("p", "", "The group receives every message from there on, settled or not. Its counters and its list of parked messages start again.")],
      async run() {
        requireSameEffects(effects, await preview());
        return seek(cluster, group, topic.id, positions).then(moved);
      },
    };
  }, refresh);
}

/** @type {(cluster: Cluster, shown: import("./directory.js").KafkaGroup, refresh: () => void) => void} */
export function kafkaSeekDialog(cluster, shown, refresh) {
  const chosen = select("topic", choices(shown.topics.map(({ topic }) => topic)));
  const target = targetFields(cluster, [...new Set(shown.partition_list.map(({ partition }) => partition))].sort((a, b) => a - b), true);
  actionDialog(`Seek Kafka group ${visible(shown.group)}`, [field("Topic", chosen), ...target.fields], async () => {
    const [topic, group] = [await cluster.describeTopic(chosen.value), await describeKafkaGroup(cluster, shown.group)];
    requireStopped(group.members);
    const positions = await target.locate(topic);
    const offsets = new Map(group.partition_list.filter((each) => each.topic === topic.name).map(({ partition, offset }) => [partition, offset]));
    const preview = () => previewSeek(cluster, Kind.KAFKA, group.group, topic.id, positions);
    const effects = await preview();
    return {
      verb: "Seek",
      summary: [...movesSummary("Offset", positions.map(({ partition, sequence }) => ({ partition, before: offsets.get(partition) ?? null, after: sequence - 1 })), effects),
        make("p", "", `The group receives every record of ${topic.name} from there on.`)],
      async run() {
        requireSameEffects(effects, await preview());
        return seekKafkaGroup(cluster, group.group, topic.id, positions).then(moved);
      },
    };
  }, refresh);
}

/** @type {(cluster: Cluster, kind: number, name: string) => void} */
export function deleteGroupDialog(cluster, kind, name) {
  const isKafka = kind === Kind.KAFKA;
  actionDialog(`Delete ${isKafka ? "Kafka " : ""}group ${visible(name)}`, [], async () => {
    const native = isKafka ? null : await cluster.queries.describeGroup(name);
    requireStopped(native ? native.memberCount : (await describeKafkaGroup(cluster, name)).members);
    const effect = native?.topic === name && isDeadLetterTopic(name)
      ? "It records which dead letters were replayed or skipped. Those that are still stored will wait for a replay again, so their messages can run twice."
      : "Retention and purges will no longer keep the messages that it has not read.";
    return {
      verb: "Delete",
      summary: [make("p", "", `Its positions cannot be restored. ${effect}`)],
      run: () => deleteGroup(cluster, kind, name).then(() => notice("good", "The group was deleted")),
    };
  }, () => { location.hash = "topics"; });
}
