// What each action on a group asks, shows for confirmation, and reports.
import { field, make, notice, select, table } from "../../core/admin/page/dom.js";
import { many, number, visible } from "../../core/admin/page/text.js";
import { seek } from "./changes.js";
import { Origin } from "./cluster.js";
import { actionDialog } from "./dialog.js";
import { Kind, deleteGroup, describeKafkaGroup, seekKafkaGroup } from "./directory.js";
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
    return cluster.locate(topic.id, partitions, origin, (at ?? 0) + Number(isOffset), isKafka);
  }
  return { fields: [field("Partition", chosen), ...start.fields], locate };
}

/** @param {number} step */
const effectOf = (step) => (step > 0 ? `skips ${number(step)}` : step < 0 ? `repeats ${number(-step)}` : "none");

/** @type {(unit: string, moves: { partition: number, before: number | null, after: number }[]) => HTMLElement} */
const movesTable = (unit, moves) => make("div", "scroll", table([
  ["Partition", "", ({ partition }) => `${partition}`],
  [`${unit} now`, "number", ({ before }) => number(before)],
  [`${unit} after`, "number", ({ after }) => number(after)],
  ["Effect", "number", ({ before, after }) => (before === null ? "–" : effectOf(after - before))],
], moves, ""));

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
    return {
      verb: "Seek",
      summary: [movesTable(isKafka ? "Offset" : "Next", positions.map(({ partition, sequence }) =>
        ({ partition, before: group.partitions[partition].nextSequence - shift, after: sequence - shift }))),
        make("p", "", "The group receives every message from there on, settled or not. Its counters and its list of parked messages start again.")],
      run: () => seek(cluster, group, topic.id, positions).then(moved),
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
    return {
      verb: "Seek",
      summary: [movesTable("Offset", positions.map(({ partition, sequence }) => ({ partition, before: offsets.get(partition) ?? null, after: sequence - 1 }))),
        make("p", "", `The group receives every record of ${topic.name} from there on.`)],
      run: () => seekKafkaGroup(cluster, group.group, topic.id, positions).then(moved),
    };
  }, refresh);
}

/** @type {(cluster: Cluster, kind: number, name: string) => void} */
export function deleteGroupDialog(cluster, kind, name) {
  const isKafka = kind === Kind.KAFKA;
  actionDialog(`Delete ${isKafka ? "Kafka " : ""}group ${visible(name)}`, [], async () => {
    requireStopped(isKafka ? (await describeKafkaGroup(cluster, name)).members : (await cluster.queries.describeGroup(name)).memberCount);
    return {
      verb: "Delete",
      summary: [make("p", "", "Its positions cannot be restored. Retention and purges will no longer keep the messages that it has not read.")],
      run: () => deleteGroup(cluster, kind, name).then(() => notice("good", "The group was deleted")),
    };
  }, () => { location.hash = "topics"; });
}
