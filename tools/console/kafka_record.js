// What a Kafka record has beyond its native form.

/** @typedef {[name: string, value: Uint8Array | null]} Header */

/** @type {(bytes: Uint8Array) => Header[]} */
function decodeHeaders(bytes) {
  let at = 0;
  // A zigzag varint.
  function readLength() {
    let value = 0;
    for (let factor = 1; ; factor *= 128) {
      value += (bytes[at] & 127) * factor;
      if (!(bytes[at++] & 128)) return value % 2 ? -(value + 1) / 2 : value / 2;
    }
  }
  function readBytes() {
    const length = readLength();
    return length < 0 ? null : bytes.subarray(at, (at += length));
  }
  return Array.from({ length: readLength() }, () => [new TextDecoder().decode(readBytes() ?? undefined), readBytes()]);
}

/**
 * `headers` is null if the native ones say the same.
 * @param {import("../js/src/bytes.js").FieldReader} result
 * @param {Uint8Array} nativeKey
 */
export function readKafkaFields(result, nativeKey) {
  const timestampMs = (result.skip(4).u32() | 0) * 2 ** 32 + result.u32();
  const flags = result.u8();
  const longKey = result.bytes(result.u16()).slice();
  const headers = result.bytes(result.u32()).slice();
  const key = longKey.length ? longKey : nativeKey.length || flags & 2 ? nativeKey : null;
  return { timestampMs, key, headers: headers.length ? decodeHeaders(headers) : null };
}
