// The envelope that is the value of a dead letter (docs/file-formats.md).
import { FieldReader, decodeText } from "./bytes.js";
import { invalidArgument } from "./errors.js";

const HOP_BYTES_BY_VERSION = new Map([[1, 35], [2, 37]]);
/** @type {("failed" | "rejected")[]} */
const DEATH_REASONS = ["failed", "rejected"];

/** @type {(envelope: Uint8Array) => import("../mortarmq.js").DeadLetter} */
export function decodeDeadLetter(envelope) {
  const reader = new FieldReader(envelope);
  if (reader.left < 6 || decodeText(reader.bytes(4)) !== "MMDL") throw invalidArgument("this message is not a dead letter: those are in the topic NAME.dlq");
  const version = reader.u8();
  const count = reader.u8();
  const hopBytes = HOP_BYTES_BY_VERSION.get(version);
  if (!hopBytes) throw invalidArgument(`this dead letter has version ${version}, and the client knows only versions 1 and 2`);
  const deaths = Array.from({ length: reader.left < count * hopBytes ? 0 : count }, () => ({
    topicId: version === 1 ? reader.u16() : reader.u32(),
    partition: reader.u16(), sequence: reader.u64(), groupId: reader.u16(), failures: reader.u32(),
    firstFailure: new Date(reader.u64()), lastFailure: new Date(reader.u64()), reason: DEATH_REASONS[reader.u8()],
  }));
  if (deaths.length === 0 || deaths.some(({ reason }) => !reason)) throw invalidArgument("this dead letter's envelope is malformed");
  const value = reader.bytes(reader.left);
  return { value, deaths, get text() { return decodeText(value); } };
}
