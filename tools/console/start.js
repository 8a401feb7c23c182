// The fields that choose a position in a topic: one of its ends, a sequence, a Kafka offset or a time.
import { field, input, select } from "../../core/admin/page/dom.js";
import { moment } from "../../core/admin/page/text.js";

const HOUR_MS = 3600e3;

/**
 * @param {string} label
 * @param {[string, string][]} ends
 * @param {boolean} isKafka whether a number is an offset
 * @param {URLSearchParams} initial `from` and `at`
 */
export function startFields(label, ends, isKafka, initial = new URLSearchParams()) {
  const [given, at] = [initial.get("from") ?? "", Number(initial.get("at"))];
  const from = select("from", [...ends, isKafka ? ["offset", "Kafka offset"] : ["sequence", "Sequence"], ["time", isKafka ? "Record timestamp" : "Time"]], given);
  const sequence = Object.assign(input("sequence", "number", given === "sequence" ? `${at}` : ""), { min: "1", max: `${Number.MAX_SAFE_INTEGER}`, required: true });
  const offset = Object.assign(input("offset", "number", given === "offset" ? `${at}` : ""), { min: "0", max: `${Number.MAX_SAFE_INTEGER - 1}`, required: true });
  const shownTime = moment(given === "time" ? at : Math.floor((Date.now() - HOUR_MS) / 1000) * 1000).replace(" ", "T");
  const time = Object.assign(input("time", "datetime-local", shownTime), { step: "any", min: "1970-01-02T00:00", required: true });
  const fields = [field(label, from), field("Sequence", sequence), field("Local time", time), field("Offset", offset)];
  const update = () => {
    fields[1].hidden = sequence.disabled = from.value !== "sequence";
    fields[2].hidden = time.disabled = from.value !== "time";
    fields[3].hidden = offset.disabled = from.value !== "offset";
  };
  from.onchange = update;
  update();
  const read = () => ({ from: from.value, at: { sequence: sequence.valueAsNumber, offset: offset.valueAsNumber, time: new Date(time.value).getTime() }[from.value] ?? null });
  return { fields, read };
}
