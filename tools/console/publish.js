// Publishes one message. Each confirmed message has a producer id of its own, so the broker drops a repetition of its PUB.
import { BoundTopic } from "../js/src/bound_topic.js";
import { FrameWriter, idBytes } from "../js/src/bytes.js";
import { Op, addressPub, draftPub, encodeName, readReceipt } from "../js/src/protocol.js";
import { now } from "../js/src/time.js";
import { CHANGE_MS } from "./changes.js";

const PUB_FLAGS_KAFKA = 6; // the properties and the Kafka fields follow the value
const KAFKA_FIELDS_BYTES = 15;
const KAFKA_FLAG_NULL_VALUE = 1;

/** @typedef {{ partition: number, key: Uint8Array, value: Uint8Array | null, headers: Uint8Array }} Outgoing a null value is a tombstone */

/** @type {(topicId: number, producerId: Uint8Array, message: Outgoing) => Uint8Array} */
function pubFrame(topicId, producerId, { partition, key, value, headers }) {
  if (value) return addressPub(draftPub(key, value, { headers, timestampMs: 0, isReplay: false }), topicId, partition, producerId, 1);
  return new FrameWriter(Op.PUB, 42 + idBytes(topicId) + key.length + headers.length + KAFKA_FIELDS_BYTES)
    .id(topicId).u16(partition).bytes(producerId).u64(1).u16(PUB_FLAGS_KAFKA).u16(key.length).bytes(key).u32(0)
    .u64(0).u32(headers.length).bytes(headers)
    .u32(KAFKA_FIELDS_BYTES).u64(Date.now()).u8(KAFKA_FLAG_NULL_VALUE).u16(0).u32(0).frame;
}

/**
 * Returns the function that sends the message. It can be called again if the outcome is unknown.
 * @param {import("./cluster.js").Cluster} cluster
 * @param {import("./cluster.js").Topic} topic
 * @param {Outgoing} message
 */
export function preparePublish({ link }, { id, name }, message) {
  const producerId = crypto.getRandomValues(new Uint8Array(8));
  producerId[7] |= 1; // 0 would turn deduplication off
  const frame = pubFrame(id, producerId, message);
  const topic = new BoundTopic(encodeName("topic", name), id, null);
  return () => link.request(frame, (result) => readReceipt(result, message.partition), now() + CHANGE_MS, { needsVersion2: true, effect: "change", topic });
}
