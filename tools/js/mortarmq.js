// mortarmq: MortarMQ for browsers and Node, over WebSocket. One file, no dependencies; a broker serves it at /mortarmq.js.
//
//   import { connect } from "./mortarmq.js";
//   const client = await connect({ addresses: ["ws://127.0.0.1:7191"] });
//   const { partition, sequence } = await client.publish("orders", "two apples", { key: "customer-7" });
//   for await (const message of client.consume("orders", "billing")) {
//     console.log(message.text);
//     message.ack();
//   }
//
// mortarmq.d.ts says what each call promises. Here: a Link is one connection to the leader that heals itself; the client has one
// for all that it publishes, each consumer has its own. Numbers that may exceed 2^53 are BigInts, sequences are not.

// The registry of the protocol: code, name, what became of the request, whether this library sends it again by itself.
const ERRORS = [
  [0x0001, "BAD_LENGTH", "refused", false],
  [0x0002, "UNKNOWN_OP", "refused", false],
  [0x0003, "MALFORMED_PAYLOAD", "refused", false],
  [0x0004, "UNSUPPORTED_VERSION", "refused", false],
  [0x0005, "NOT_AUTHENTICATED", "refused", false],
  [0x0006, "AUTH_FAILED", "refused", false],
  [0x0007, "AUTH_TIMEOUT", "refused", false],
  [0x0008, "UNKNOWN_TOPIC", "refused", false],
  [0x0009, "UNKNOWN_PARTITION", "refused", false],
  [0x000a, "INTERNAL", "unknown", true],
  [0x000b, "INVALID_TOPIC", "refused", false],
  [0x0010, "SEQ_GAP", "refused", true],
  [0x0011, "SEQ_EXPIRED", "refused", false],
  [0x0012, "PRODUCER_EPOCH_STALE", "unknown", true],
  [0x0013, "PRODUCER_SEQ_INVALID", "refused", false],
  [0x0020, "STALE_GENERATION", "refused", false],
  [0x0021, "NOT_OWNER", "refused", false],
  [0x0022, "STALE_OWNER", "refused", false],
  [0x0023, "UNKNOWN_DELIVERY", "refused", false],
  [0x0024, "GROUP_MEMBER_LIMIT", "refused", false],
  [0x0025, "GROUP_ASSIGNMENT_LIMIT", "refused", false],
  [0x0026, "UNKNOWN_MEMBER", "refused", false],
  [0x0027, "MAX_WAITING_PULLS", "refused", false],
  [0x0030, "DLQ_PATH_OVERFLOW", "refused", false],
  [0x0031, "DLQ_UNAVAILABLE", "not_executed", false],
  [0x2001, "TOPIC_EXISTS_MISMATCH", "refused", false],
  [0x2002, "GROUP_EXISTS_MISMATCH", "refused", false],
  [0x2003, "METADATA_READ_ONLY", "not_executed", true],
  [0x2004, "METADATA_QUARANTINED", "not_executed", false],
  [0x2005, "UNKNOWN_GROUP", "refused", false],
  [0x2006, "MUTATION_FENCED", "unknown", true],
  [0x2007, "MUTATION_NOT_PACKABLE", "refused", false],
  [0x4001, "BACKPRESSURE", "not_executed", true],
  [0x4002, "QUOTA_EXCEEDED", "not_executed", false],
  [0x4003, "RATE_LIMITED", "not_executed", true],
  [0x4004, "STORAGE_HIGH_WATERMARK", "not_executed", true],
  [0x4005, "MESSAGE_EXCEEDS_CREDIT", "not_executed", false],
  [0x4006, "NO_CREDIT", "not_executed", false],
  [0x4007, "SLOW_CONSUMER", "not_executed", false],
  [0x6001, "QUORUM_LOST", "not_executed", true],
  [0x6002, "READ_ONLY_DEGRADED", "unknown", true],
  [0x6003, "IN_SYNC_REPLICAS_NOT_ENOUGH", "not_executed", true],
  [0x6004, "FOLLOWER_LAG", "not_executed", false],
  [0x6005, "STALE_LEADER_EPOCH", "not_executed", true],
  [0x6006, "LEASE_EXPIRED", "not_executed", true],
  [0x6007, "CATCHUP_REQUIRED", "not_executed", false],
  [0x6008, "LOG_GAP", "not_executed", false],
  [0x6009, "DIVERGENT_COMMITTED", "not_executed", false],
  [0x600a, "QUORUM_RECOVERED", "not_executed", false],
  [0x600b, "UNCLEAN_ELECTION_REJECTED", "not_executed", true],
  [0x600c, "ELECTION_TIMEOUT", "not_executed", true],
];

const Op = {
  CONNECT: 1, DECLARE: 2, PUB: 3, SUB: 4, ACK: 5, NACK: 6, PING: 7, ERR: 8, OK: 9, MSG: 10, PULL: 11, HEARTBEAT: 12, NOTICE: 13,
  CONTROL_ACK: 14, CREDIT: 15,
};
const WIRE_VERSION = 1;
const HEAD_BYTES = 5;
const PUB_FLAGS_AT = HEAD_BYTES + 20; // after topic, partition, producer id and number
const KEY_BYTES_MAX = 255;
const VALUE_BYTES_MAX = 16 * 1024 * 1024 - 1024;
const NAME_BYTES_MAX = 255;
const DECLARE_LOOKUP = 2;
const DECLARE_DELETE_GROUP = 5;
const ANY_PARTITION = 0xffff;

const TICK_MS = 500;
const CONNECT_MS = 5000;
const HURRIED_CONNECT_MS = 1000; // while another address may answer sooner
const SILENCE_MS = 4000; // every request is answered within 2 s, a waiting PULL aside
const STALL_MS = 3000; // what came while this page slept is read before anything counts as silence
const PING_AFTER_MS = 15000; // the broker closes after 45 s without a frame
const UNAVAILABLE_MS = 5000; // a leader that refuses everything for so long may not be the one that the others follow
const PROVEN_AFTER_MS = 5000;

const PARTITION_WINDOW = 1024;
const BUFFERED_COUNT_MAX = 16384;
const BUFFERED_BYTES_MAX = 64 * 1024 * 1024;

const ACK_BATCH_COUNT = 32;
const ACK_BATCH_MS = 20;
const HEARTBEAT_AFTER_MS = 3000;
const SUB_RENEW = 1;
const REVOKE_GRACE_MS = 3000; // with a broker that ignores SUB_RENEW
const REVOKE_MARGIN_MS = 10000; // a REVOKE is confirmed so long before the broker stops waiting for that
const RENEWALS_PER_LEASE = 6;
const YIELD_AFTER_MS = 20;
const CLOSE_PATIENCE_MS = 3000;
const UNCONFIRMED_ACKS_MAX = 65536;
const CREDIT_BYTES_MIN = 17 * 1024 * 1024; // the largest message fits

const now = () => performance.now();
const encoder = new TextEncoder();
const decoder = new TextDecoder();

export class MortarError extends Error {
  constructor(name, text, outcome = "unknown", isRetryable = false) {
    super(text);
    this.name = name;
    this.outcome = outcome;
    this.isRetryable = isRetryable;
  }
}
const closed = (why) => new MortarError("CONNECTION_CLOSED", why);
const invalid = (why) => new MortarError("INVALID_ARGUMENT", why, "not_executed");

// ---- frames

const u8 = (value) => [1, value];
const u16 = (value) => [2, value];
const u32 = (value) => [4, value];
const u64 = (value) => [8, BigInt(value)];

// A whole frame: numbers as above, bytes as they are.
function frame(op, ...fields) {
  let size = HEAD_BYTES;
  for (const field of fields) size += field instanceof Uint8Array ? field.length : field[0];
  const bytes = new Uint8Array(size);
  const view = new DataView(bytes.buffer);
  view.setUint32(0, size - 4);
  view.setUint8(4, op);
  let at = HEAD_BYTES;
  for (const field of fields) {
    if (field instanceof Uint8Array) {
      bytes.set(field, at);
      at += field.length;
      continue;
    }
    const [width, value] = field;
    if (width === 1) view.setUint8(at, value);
    if (width === 2) view.setUint16(at, value);
    if (width === 4) view.setUint32(at, value);
    if (width === 8) view.setBigUint64(at, value);
    at += width;
  }
  return bytes;
}

class Reader {
  constructor(bytes) {
    this.view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
    this.at = 0;
  }
  #skip(width) {
    this.at += width;
    return this.at - width;
  }
  get left() { return this.view.byteLength - this.at; }
  u8() { return this.view.getUint8(this.#skip(1)); }
  u16() { return this.view.getUint16(this.#skip(2)); }
  u32() { return this.view.getUint32(this.#skip(4)); }
  u64() { return this.view.getBigUint64(this.#skip(8)); }
  bytes(count) {
    return new Uint8Array(this.view.buffer, this.view.byteOffset + this.#skip(count), count);
  }
}

function readError(reader) {
  const code = reader.u16();
  const op = reader.u8();
  const text = decoder.decode(reader.bytes(reader.u16()));
  const known = ERRORS.find((row) => row[0] === code);
  const error = known
    ? new MortarError(known[1], text, known[2], known[3])
    : new MortarError("INTERNAL", `unknown code ${code}: ${text}`, "unknown", true);
  return { op, error };
}

function nameBytes(what, name) {
  const bytes = encoder.encode(name);
  if (bytes.length >= 1 && bytes.length <= NAME_BYTES_MAX) return bytes;
  throw invalid(`a ${what} name has 1 to ${NAME_BYTES_MAX} bytes, this one has ${bytes.length}`);
}

function declareFrame(name, partitionCount, flags) {
  const bytes = nameBytes("topic", name);
  return frame(Op.DECLARE, u16(bytes.length), bytes, u16(partitionCount), u16(flags));
}

function toBytes(value) {
  if (typeof value === "string") return encoder.encode(value);
  if (value instanceof ArrayBuffer) return new Uint8Array(value);
  if (ArrayBuffer.isView(value)) return new Uint8Array(value.buffer, value.byteOffset, value.byteLength);
  throw invalid("key and value are strings or bytes");
}

// ---- one connection

// Which address comes next, and after what pause. In a round each is tried once, one right after the other.
class Route {
  #next = 0;
  #left = 0;
  #round = 0;
  #elections = 0;
  #hasMetBroker = false;
  #shortSessions = 0;
  constructor(addresses) {
    this.addresses = addresses;
  }
  get isRoundOver() { return this.#left === 0; }
  get isHurried() { return this.addresses.length > 1 && this.#round <= 2; }
  next() {
    let pause = 0;
    if (this.#left === 0) {
      // A living broker without a leader: an election is under way, and soon over.
      if (this.#hasMetBroker && this.#elections < 4) {
        this.#elections += 1;
        this.#round = 1;
      }
      this.#hasMetBroker = false;
      pause = this.#round === 0
        ? Math.random() * 100
        : Math.min(500 * 2 ** (this.#round - 1) * (1 + Math.random() / 2), 30000);
      this.#round += 1;
      this.#left = this.addresses.length;
    }
    this.#left -= 1;
    const address = this.addresses[this.#next];
    this.#next = (this.#next + 1) % this.addresses.length;
    return { address, pause };
  }
  onNotLeader() { this.#hasMetBroker = true; }
  // A session with the leader is over. It may only have restarted: the same address again, unless it said that it does not lead.
  onSessionEnd(lasted, goesElsewhere) {
    this.#shortSessions = lasted ? 0 : this.#shortSessions + 1;
    this.#round = this.#shortSessions > 3 ? 1 : 0;
    this.#elections = 0;
    this.#left = 0;
    const count = this.addresses.length;
    if (!goesElsewhere) this.#next = (this.#next + count - 1) % count;
  }
}

const meansNotLeader = (error) =>
  ["STALE_LEADER_EPOCH", "LEASE_EXPIRED", "PRODUCER_EPOCH_STALE"].includes(error.name);
const meansUnavailable = (error) =>
  ["QUORUM_LOST", "READ_ONLY_DEGRADED", "IN_SYNC_REPLICAS_NOT_ENOUGH", "METADATA_READ_ONLY", "MUTATION_FENCED",
    "UNCLEAN_ELECTION_REJECTED", "ELECTION_TIMEOUT"].includes(error.name);
const meansHopeless = (error) => ["AUTH_FAILED", "UNSUPPORTED_VERSION"].includes(error.name);

// Is up while a leader answers. Requests are pipelined; their answers come in order. Nothing is sent again here: the end of a
// session answers what waits with CONNECTION_CLOSED, before onDown.
class Link {
  #options;
  #handler;
  #route;
  #socket = null;
  #end = null; // of the present session
  #pending = [];
  #waiters = [];
  #wakeUp = null;
  #isClosed = false;
  #ticker = null;
  #tickedAt = 0;
  #openBy = 0;
  #heardAt = 0;
  #sentAt = 0;
  #buffered = 0;
  #unavailableSince = null;
  address = null;
  isUp = false;
  fatal = null;
  lastError = closed("no broker was tried yet");

  constructor(options, handler) {
    this.#options = options;
    this.#handler = handler;
    this.#route = new Route(options.addresses);
    this.#tickedAt = now();
    this.#ticker = setInterval(() => this.#tick(), TICK_MS);
    this.#run();
  }

  get hasOthers() { return this.#options.addresses.length > 1; }
  get pendingCount() { return this.#pending.length; }

  async whenUp() {
    while (!this.isUp) {
      if (this.fatal) throw this.fatal;
      if (this.#isClosed) throw closed("the client was closed");
      await new Promise((resolve) => this.#waiters.push(resolve));
    }
  }

  // The result of its OK, as take makes it of the bytes before anything that stands behind them is looked at. extraMs: what the
  // answer may take longer than others.
  send(op, bytes, extraMs = 0, take = (result) => result) {
    if (!this.#socket) return Promise.reject(closed("not connected"));
    return new Promise((resolve, reject) => {
      this.#sentAt = now();
      this.#pending.push({ op, sentAt: this.#sentAt, extraMs, take, resolve, reject });
      this.#socket.send(bytes);
    });
  }

  // Until an answer that no repetition would change.
  async ask(op, bytes) {
    for (const until = now() + this.#options.timeoutMs; ;) {
      await within(this.whenUp(), until - now(), () => this.lastError);
      try {
        return await this.send(op, bytes);
      } catch (error) {
        if (!error.isRetryable && error.name !== "CONNECTION_CLOSED") throw error;
        if (now() >= until) throw error;
        await sleep(100);
      }
    }
  }

  restart(why) { this.#end?.(why); }

  close() {
    this.#isClosed = true;
    clearInterval(this.#ticker);
    this.#end?.(closed("the client was closed"));
    this.#wakeUp?.();
    this.#wake();
  }

  #wake() {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  async #run() {
    let hopeless = null;
    while (!this.#isClosed && !this.fatal) {
      const { address, pause } = this.#route.next();
      this.address = address;
      await new Promise((resolve) => {
        const timer = setTimeout(resolve, pause);
        this.#wakeUp = () => {
          clearTimeout(timer);
          resolve();
        };
      });
      if (this.#isClosed) return;
      const error = await this.#session(address);
      this.lastError = new MortarError(error.name, `${address}: ${error.message}`, error.outcome);
      // One node of several may not know a new token yet.
      if (meansHopeless(error)) hopeless = this.lastError;
      if (this.#route.isRoundOver) {
        this.fatal = hopeless;
        hopeless = null;
      }
    }
    clearInterval(this.#ticker);
    this.#wake();
    if (this.fatal) this.#handler.onFatal?.(this.fatal);
  }

  // Resolves with the reason of its end.
  #session(address) {
    return new Promise((resolve) => {
      let socket;
      try {
        socket = new this.#options.WebSocket(address);
      } catch (error) {
        return resolve(invalid(error.message)); // a page that came by https may not use ws
      }
      socket.binaryType = "arraybuffer";
      const began = now();
      this.#openBy = began + (this.#route.isHurried ? HURRIED_CONNECT_MS : CONNECT_MS);
      this.#heardAt = began;
      this.#unavailableSince = null;
      this.#end = (error) => {
        this.#end = null;
        this.#socket = null;
        socket.onopen = socket.onmessage = socket.onclose = null;
        socket.onerror = () => {};
        socket.close();
        const wasUp = this.isUp;
        this.isUp = false;
        for (const request of this.#pending.splice(0)) request.reject(closed(error.message));
        if (meansNotLeader(error)) this.#route.onNotLeader();
        if (wasUp) {
          const isSilent = error.name === "TIMED_OUT" && this.hasOthers;
          this.#route.onSessionEnd(now() - began >= PROVEN_AFTER_MS, isSilent || meansNotLeader(error));
          this.#handler.onDown?.(error);
        }
        resolve(error);
      };
      socket.onopen = () => {
        this.#socket = socket;
        this.#greet();
      };
      socket.onmessage = (event) => this.#receive(new Uint8Array(event.data));
      socket.onerror = () => {}; // onclose follows
      socket.onclose = (event) => this.#end(closed(event.reason || `the connection ended (${event.code})`));
    });
  }

  async #greet() {
    const { token } = this.#options;
    const end = this.#end;
    try {
      await this.send(Op.CONNECT, frame(Op.CONNECT, u8(WIRE_VERSION), u16(0), u16(token.length), token, u32(0)));
      // Any node takes a CONNECT. Only the leader knows whether there is a topic of this name.
      await this.send(Op.DECLARE, declareFrame("leader", 0, DECLARE_LOOKUP)).catch((error) => {
        if (error.name !== "UNKNOWN_TOPIC") throw error;
      });
    } catch (error) {
      // Unless it has ended already.
      if (end === this.#end) end?.(error);
      return;
    }
    this.isUp = true;
    this.#wake();
    this.#handler.onUp?.();
  }

  #receive(bytes) {
    this.#heardAt = now();
    const reader = new Reader(bytes);
    reader.u32();
    const op = reader.u8();
    if (op === Op.MSG) return this.#handler.onMessage?.(reader);
    if (op === Op.NOTICE) return this.#handler.onNotice?.(reader);
    if (op === Op.OK) {
      const request = this.#pending.shift();
      if (request?.op !== reader.u8()) return this.restart(closed("an answer out of turn"));
      this.#unavailableSince = null;
      return request.resolve(request.take(new Reader(reader.bytes(reader.u32()))));
    }
    if (op !== Op.ERR) return this.restart(closed(`the broker sent op ${op}: is it newer?`));
    const { op: requestOp, error } = readError(reader);
    // Not for a request: why the broker ends this connection.
    if (this.#pending[0]?.op !== requestOp) return this.restart(error);
    this.#pending.shift().reject(error);
    if (meansNotLeader(error)) return this.restart(error);
    if (!meansUnavailable(error)) return;
    this.#unavailableSince ??= now();
    if (this.hasOthers && now() - this.#unavailableSince >= UNAVAILABLE_MS)
      this.restart(new MortarError("STALE_LEADER_EPOCH", error.message));
  }

  // Ends a session that does not answer, keeps an idle one alive.
  #tick() {
    const at = now();
    if (at - this.#tickedAt >= STALL_MS) this.#heardAt = at;
    this.#tickedAt = at;
    if (!this.#end) return;
    if (!this.#socket) {
      if (at >= this.#openBy) this.restart(new MortarError("TIMED_OUT", "no connection in time"));
      return;
    }
    // What is large takes its time, as long as it moves.
    if (this.#socket.bufferedAmount < this.#buffered) this.#heardAt = at;
    this.#buffered = this.#socket.bufferedAmount;
    const front = this.#pending[0];
    if (front && at - Math.max(front.sentAt, this.#heardAt) >= SILENCE_MS + front.extraMs)
      return this.restart(new MortarError("TIMED_OUT", "the broker does not answer"));
    if (this.isUp && at - this.#sentAt >= PING_AFTER_MS) this.send(Op.PING, frame(Op.PING)).catch(() => {});
  }
}

const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

// The promise, or TIMED_OUT with the reason that is known then.
function within(promise, ms, reason) {
  let timer;
  const late = new Promise((_, reject) => {
    timer = setTimeout(() => reject(new MortarError("TIMED_OUT", String(reason()))), ms);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

// ---- publishing

// contract P1
// Lets timers and sockets run. Unlike setTimeout, this is not throttled in a background tab.
function yieldToEventLoop() {
  const { port1, port2 } = new MessageChannel();
  return new Promise((resolve) => {
    port1.onmessage = resolve;
    port2.postMessage(null);
  }).then(() => port1.close());
}

function fnv1a32(bytes) {
  let hash = 2166136261;
  for (const byte of bytes) hash = Math.imul(hash ^ byte, 16777619);
  return hash >>> 0;
}

// Not Math.random: it can be seeded or replaced, and the broker drops the messages of a repeated id as duplicates.
let randomSource = globalThis.crypto;
function newProducerId() {
  const id = randomSource.getRandomValues(new Uint8Array(8));
  id[0] |= 1; // never 0
  return id;
}

// Messages of one partition in order, each stored once: the broker knows a repetition by producer id and number.
class Partition {
  #link;
  #topicId;
  #producerId = newProducerId();
  #index;
  #onRefused;
  #queue = []; // not answered
  #next = 0; // of #queue: the first that was not sent in this round
  #underWay = 0;
  #number = 0;
  #failure = null; // nothing is sent until all that is under way is answered
  #failureCount = 0;
  #isPausing = false;

  constructor(link, topicId, index, onRefused) {
    this.#link = link;
    this.#index = index;
    this.#onRefused = onRefused;
    this.#topicId = topicId;
  }

  add(key, value, settle) {
    this.#enqueue([u16(0), u16(key.length), key, u32(value.length), value], settle);
    this.pump();
  }

  #enqueue(fields, settle) {
    this.#number += 1;
    const bytes = frame(Op.PUB, u16(this.#topicId), u16(this.#index), this.#producerId, u64(this.#number), ...fields);
    this.#queue.push({ bytes, number: this.#number, settle, isDone: false, maybeStored: false });
  }

  // Returns the messages that waited under the old id.
  #takeNewId() {
    this.#producerId = newProducerId();
    this.#number = 0;
    this.#next = 0;
    return this.#queue.splice(0);
  }

  pump() {
    if (this.#failure || this.#isPausing) return;
    while (this.#link.isUp && this.#next < Math.min(this.#queue.length, PARTITION_WINDOW)) {
      const entry = this.#queue[this.#next++];
      this.#underWay += 1;
      this.#link.send(Op.PUB, entry.bytes).then(
        (result) => this.#onStored(entry, result),
        (error) => this.#onFailed(entry, error),
      );
    }
  }

  #onStored(entry, result) {
    const sequence = Number(result.u64());
    result.bytes(1 + 8 + 8); // durability, leader epoch, commit sequence
    entry.isDone = true;
    this.#failureCount = 0;
    entry.settle(null, { partition: this.#index, sequence, isDuplicate: (result.u8() & 1) !== 0 });
    this.#onAnswer();
  }

  // The first failure tells; what stands behind it was refused because of it, and is judged again in its turn.
  #onFailed(entry, error) {
    this.#failure ??= error;
    if (error.outcome === "unknown") entry.maybeStored = true;
    this.#onAnswer();
  }

  #onAnswer() {
    this.#underWay -= 1;
    while (this.#queue[0]?.isDone) {
      this.#queue.shift();
      this.#next -= 1;
    }
    if (!this.#failure) return this.pump();
    if (this.#underWay > 0) return;
    const error = this.#failure;
    this.#failure = null;
    this.#queue = this.#queue.filter((entry) => !entry.isDone);
    this.#next = 0;
    // The broker evicted this producer. It stores numbers without gaps: if no attempt stored the first message, none
    // stored a later one, and a new id can neither duplicate nor reorder them.
    const first = this.#queue[0];
    if (error.name === "SEQ_EXPIRED" && first?.number > 1 && !first.maybeStored) {
      for (const { bytes, settle } of this.#takeNewId()) this.#enqueue([bytes.subarray(PUB_FLAGS_AT)], settle);
      return this.pump();
    }
    if (error.name === "UNKNOWN_TOPIC") return this.refuse(error);
    const isLost = error.name === "CONNECTION_CLOSED";
    // The topic is kept: later messages must not overtake those that wait in its other partitions.
    if (!isLost && (!error.isRetryable || error.name === "SEQ_GAP")) return this.#failAll(error);
    if (isLost || !this.#link.isUp) return this.pump();
    // 10 to 500 ms
    const pause = Math.min(20 * 2 ** this.#failureCount++, 500) * (0.5 + Math.random() / 2);
    this.#isPausing = true;
    setTimeout(() => {
      this.#isPausing = false;
      this.pump();
    }, pause);
  }

  refuse(error) {
    this.#failAll(error);
    this.#onRefused();
  }

  // Later messages begin with a new producer id.
  #failAll(error) {
    for (const entry of this.#takeNewId()) {
      const outcome = entry.maybeStored ? "unknown" : error.outcome;
      entry.settle(new MortarError(error.name, error.message, outcome));
    }
  }
}

class Topic {
  #next = Math.floor(Math.random() * 1024); // short-lived producers must not all begin with partition 0
  constructor(link, id, partitionCount, onRefused) {
    this.partitions = Array.from({ length: partitionCount }, (_, index) => new Partition(link, id, index, onRefused));
  }
  choose(key) {
    return this.partitions[(key.length > 0 ? fnv1a32(key) : this.#next++) % this.partitions.length];
  }
}

export class Client {
  #options;
  #link;
  #topics = new Map(); // name -> promise of a Topic
  #known = new Set(); // of them, those that are there
  #consumers = new Set();
  #bufferedCount = 0;
  #bufferedBytes = 0;

  constructor(options) {
    this.#options = options;
    this.#link = new Link(options, {
      onUp: () => {
        options.onConnected?.(this.#link.address);
        for (const partition of this.#partitions()) partition.pump();
      },
      onDown: (error) => options.onDisconnected?.(error),
      onFatal: (error) => this.#refuseAll(error),
    });
  }

  #partitions() {
    return [...this.#known].flatMap((topic) => topic.partitions);
  }
  #refuseAll(error) {
    for (const partition of this.#partitions()) partition.refuse(error);
  }

  async whenConnected() {
    await within(this.#link.whenUp(), this.#options.connectTimeoutMs, () => this.#link.lastError);
  }

  async publish(topicName, value, { key = "" } = {}) {
    const keyBytes = toBytes(key);
    // A copy: the caller may go on with his.
    const valueBytes = typeof value === "string" ? encoder.encode(value) : toBytes(value).slice();
    if (keyBytes.length > KEY_BYTES_MAX) throw invalid(`the key has ${keyBytes.length} bytes, at most ${KEY_BYTES_MAX} are possible`);
    if (valueBytes.length > VALUE_BYTES_MAX) throw invalid(`the value has ${valueBytes.length} bytes, at most ${VALUE_BYTES_MAX} are possible`);
    const size = keyBytes.length + valueBytes.length;
    if (this.#bufferedCount >= BUFFERED_COUNT_MAX || (this.#bufferedCount > 0 && this.#bufferedBytes + size > BUFFERED_BYTES_MAX))
      throw new MortarError("LIMIT_REACHED", `${this.#bufferedCount} messages wait for the broker: await some of them first`, "not_executed");
    this.#bufferedCount += 1;
    this.#bufferedBytes += size;
    try {
      const topic = await this.#topic(topicName);
      return await new Promise((resolve, reject) => {
        // It is sent on all the same, so that nothing overtakes it.
        const timer = setTimeout(
          () => reject(new MortarError("TIMED_OUT", `the broker did not confirm it (${this.#link.lastError.message}); it may be stored`)),
          this.#options.timeoutMs,
        );
        topic.choose(keyBytes).add(keyBytes, valueBytes, (error, receipt) => {
          clearTimeout(timer);
          if (error) reject(error);
          else resolve(receipt);
        });
      });
    } finally {
      this.#bufferedCount -= 1;
      this.#bufferedBytes -= size;
    }
  }

  // Answers with how many partitions it has. 0: as many as the broker finds right.
  async createTopic(name, partitionCount = 0) {
    const result = await this.#link.ask(Op.DECLARE, declareFrame(name, partitionCount, 0));
    result.u16();
    return { partitionCount: result.u16(), existed: result.u8() === 1 };
  }

  async deleteGroup(name) {
    nameBytes("group", name);
    await this.#link.ask(Op.DECLARE, declareFrame(name, 0, DECLARE_DELETE_GROUP)).catch((error) => {
      if (error.name !== "UNKNOWN_TOPIC") throw error;
    });
  }

  consume(topic, group, options = {}) {
    const consumer = new Consumer(this.#options, topic, group, options);
    this.#consumers.add(consumer);
    consumer.ended.then(() => this.#consumers.delete(consumer));
    return consumer;
  }

  async close() {
    await Promise.all([...this.#consumers].map((consumer) => consumer.close()));
    this.#link.close();
    this.#refuseAll(closed("the client was closed; it may be stored"));
  }

  #topic(name) {
    const known = this.#topics.get(name);
    if (known) return known;
    const found = this.#lookUp(name);
    this.#topics.set(name, found);
    found.catch(() => this.#topics.delete(name));
    return found;
  }

  async #lookUp(name) {
    const result = await this.#link.ask(Op.DECLARE, declareFrame(name, 0, DECLARE_LOOKUP));
    const id = result.u16();
    // What was refused for good may be another topic by now.
    const topic = new Topic(this.#link, id, result.u16(), () => {
      this.#known.delete(topic);
      this.#topics.delete(name);
    });
    this.#known.add(topic);
    return topic;
  }
}

// ---- consuming

const endsConsumer = (error) => ["UNKNOWN_TOPIC", "GROUP_EXISTS_MISMATCH"].includes(error.name);
const NackReason = { retry: 0, reject: 1, requeue: 2 };

export class Message {
  #settle;
  constructor(fields, settle) {
    Object.assign(this, fields);
    this.#settle = settle;
  }
  get text() { return decoder.decode(this.value); }
  ack() { return this.#settle(null); }
  nack(reason = "retry") {
    if (!(reason in NackReason)) throw invalid(`a NACK has the reason ${Object.keys(NackReason).join(", ")}`);
    return this.#settle(reason);
  }
}

// A member of a group. One subscription a session: after a reconnect all is negotiated anew.
export class Consumer {
  #options;
  #link;
  #topicName;
  #group;
  #topicId = null;
  #sub = null; // of this session; its own object, so that what is late knows it
  #queue = [];
  #waiters = [];
  #unconfirmed = new Set(); // acked messages that may come again, to be acked again
  #handling = Promise.resolve(); // the message that the handler has
  #hasJoined = false;
  #isClosing = false;
  #fatal = null;
  #ticker;
  #yieldedAt = now();
  #resolveEnded;

  constructor(clientOptions, topic, group, {
    start = "earliest", credit = 256, leaseMs = 30000, rebalanceTimeoutMs = 60000, handler, onError,
  } = {}) {
    if (!(rebalanceTimeoutMs >= 0)) throw invalid(`rebalanceTimeoutMs must be 0 or more, not ${rebalanceTimeoutMs}`);
    this.#options = { isLatest: start === "latest", credit, creditBytes: CREDIT_BYTES_MIN, leaseMs, rebalanceTimeoutMs, onError };
    this.#topicName = topic;
    this.#group = nameBytes("group", group);
    nameBytes("topic", topic);
    this.ended = new Promise((resolve) => { this.#resolveEnded = resolve; });
    this.#link = new Link(clientOptions, {
      onUp: () => this.#join(),
      onDown: () => this.#leaveSession(),
      onMessage: (reader) => this.#onMessage(reader),
      onNotice: (reader) => this.#onNotice(reader),
      onFatal: (error) => this.#fail(error),
    });
    this.#ticker = setInterval(() => this.#tick(), TICK_MS);
    if (handler) this.#handle(handler);
  }

  [Symbol.asyncIterator]() {
    return {
      next: () => this.#nextMessage(),
      return: async () => {
        await this.close();
        return { value: undefined, done: true };
      },
    };
  }

  async whenJoined() {
    while (!this.#hasJoined) {
      if (this.#isClosing) throw this.#fatal ?? closed("the consumer was closed");
      await new Promise((resolve) => this.#waiters.push(resolve));
    }
  }

  async close() {
    if (this.#isClosing) return this.ended;
    this.#isClosing = true;
    this.#wake();
    await within(this.#handling, Math.max(CLOSE_PATIENCE_MS, this.#sub?.rebalanceTimeoutMs ?? 0), () => "").catch(() => {});
    const sub = this.#sub;
    if (sub) {
      this.#flushAcks();
      // Refused or lost: the end of the connection ends the membership all the same.
      const goodbye = Promise.allSettled([...sub.settling]).then(() => {
        sub.isRenewed = false; // a heartbeat behind the LEAVE would be refused
        return this.#link.send(Op.HEARTBEAT, this.#heartbeat(1));
      });
      await within(goodbye, CLOSE_PATIENCE_MS, () => "").catch(() => {});
    }
    this.#finish();
    return this.ended;
  }

  #finish() {
    clearInterval(this.#ticker);
    this.#link.close();
    this.#resolveEnded(this.#fatal ?? undefined);
    this.#wake();
  }

  #fail(error) {
    if (this.#isClosing) return;
    this.#isClosing = true;
    this.#fatal = error;
    this.#finish();
  }

  #wake() {
    for (const resolve of this.#waiters.splice(0)) resolve();
  }

  async #nextMessage() {
    while (!this.#isClosing) {
      // Synchronous handlers would otherwise work off the whole queue without a heartbeat or an ACK being sent.
      if (this.#queue.length > 0 && now() - this.#yieldedAt >= YIELD_AFTER_MS) {
        await yieldToEventLoop();
        this.#yieldedAt = now();
        if (this.#isClosing) break;
      }
      const delivery = this.#queue.shift();
      if (delivery) {
        delivery.isInHand = true;
        if (delivery.sub.isRenewed) delivery.leasedAt = now();
        return { value: delivery.message, done: false };
      } else {
        this.#flushAcks();
        await new Promise((resolve) => this.#waiters.push(resolve));
      }
    }
    if (this.#fatal) throw this.#fatal;
    return { value: undefined, done: true };
  }

  async #handle(handler) {
    try {
      for await (const message of this) {
        this.#handling = this.#judge(handler, message);
        await this.#handling;
      }
    } catch {
      // `ended` says why.
    }
  }

  async #judge(handler, message) {
    try {
      await handler(message);
      message.ack();
    } catch (error) {
      message.nack();
      if (this.#options.onError) this.#options.onError(error, message);
      else console.error(error);
    }
  }

  // ---- membership

  async #join() {
    let failureCount = 0;
    while (this.#link.isUp && !this.#isClosing) {
      try {
        if (this.#topicId === null) {
          const found = await this.#link.send(Op.DECLARE, declareFrame(this.#topicName, 0, DECLARE_LOOKUP));
          this.#topicId = found.u16();
        }
        const { isLatest, credit, creditBytes } = this.#options;
        const sub = frame(Op.SUB, u16(this.#group.length), this.#group, u16(this.#topicId), u16(ANY_PARTITION),
          u8(isLatest ? 1 : 0), u16(credit), u32(creditBytes), u16(SUB_RENEW));
        // NOTICEs may stand right behind the answer.
        await this.#link.send(Op.SUB, sub, 0, (result) => {
          this.#hasJoined = true;
          this.#sub = {
            id: result.u16(), member: result.u64(), membership: result.u32(), assignment: result.u32(),
            owned: new Set(), revoking: new Map(), held: new Map(), acks: [], settling: new Set(), ackTimer: null,
            unsettled: new Map(), abandoned: [], isPulling: false, aliveAt: now(), renewedAt: now(), failureCount: 0,
            ...this.#readTerms(result),
          };
          if (this.#isClosing) return;
          clearInterval(this.#ticker);
          this.#ticker = setInterval(() => this.#tick(), Math.min(TICK_MS, this.#sub.leaseMs / RENEWALS_PER_LEASE));
        });
        this.#wake();
        return this.#pull();
      } catch (error) {
        if (error.name === "CONNECTION_CLOSED") return;
        // Who was in the group goes on trying: the broker may keep a member a while whose connection died unnoticed.
        if (endsConsumer(error) || !(error.isRetryable || this.#hasJoined)) return this.#fail(error);
        failureCount += 1;
        await sleep(Math.min(100 * 2 ** failureCount, 2000));
      }
    }
  }

  // The end of SUB's result, which a 0.1.0 broker does not send.
  #readTerms(result) {
    const isRenewed = result.left >= 8;
    const leaseMs = isRenewed ? result.u32() : this.#options.leaseMs;
    const limitMs = isRenewed ? result.u32() - REVOKE_MARGIN_MS : REVOKE_GRACE_MS;
    return { isRenewed, leaseMs, rebalanceTimeoutMs: Math.min(this.#options.rebalanceTimeoutMs, limitMs) };
  }

  #leaveSession() {
    const sub = this.#sub;
    this.#sub = null;
    this.#queue = [];
    if (!sub) return;
    clearTimeout(sub.ackTimer);
    for (const { resolve } of sub.acks) resolve(false);
  }

  #heartbeat(state) {
    const { id, member, membership, assignment } = this.#sub;
    return frame(Op.HEARTBEAT, u16(id), u64(member), u32(membership), u32(assignment), u8(state));
  }

  #onNotice(reader) {
    const sub = this.#sub;
    const told = reader.bytes(27); // CONTROL_ACK repeats them
    const notice = new Reader(told);
    notice.u64();
    const isRevoke = notice.u8() === 1;
    notice.u16();
    const membership = notice.u32();
    const assignment = notice.u32();
    reader.u16();
    const partition = reader.u16();
    const confirm = (result) => {
      this.#link.send(Op.CONTROL_ACK, frame(Op.CONTROL_ACK, told, u8(result))).catch((error) => this.#onRefused(sub, error));
    };
    if (!sub || reader.u64() !== sub.member) return confirm(1);
    sub.membership = Math.max(sub.membership, membership);
    sub.assignment = Math.max(sub.assignment, assignment);
    if (!isRevoke) {
      sub.revoking.delete(partition);
      sub.owned.add(partition);
      confirm(0);
      return this.#pull();
    }
    if (!sub.owned.has(partition)) return confirm(1);
    // What no handler saw goes to the next owner; what one has may be settled for a while.
    this.#queue = this.#queue.filter((delivery) => delivery.partition !== partition);
    sub.revoking.set(partition, { until: now() + sub.rebalanceTimeoutMs, confirm });
    this.#finishRevokes(sub);
  }

  #finishRevokes(sub) {
    for (const [partition, { until, confirm }] of sub.revoking) {
      const isBusy = [...sub.held.values()].some((each) => each.partition === partition && each.isInHand);
      if (isBusy && now() < until) continue;
      this.#flushAcks(); // they count before the confirmation, not after it
      for (const delivery of sub.held.values()) {
        if (delivery.partition !== partition) continue;
        sub.held.delete(delivery.id);
        sub.unsettled.delete(delivery.name);
      }
      sub.owned.delete(partition);
      sub.revoking.delete(partition);
      confirm(0);
    }
  }

  // Of anything but the settlement of a message.
  #onRefused(sub, error) {
    if (sub !== this.#sub || error.name === "CONNECTION_CLOSED") return;
    if (endsConsumer(error)) return this.#fail(error);
    // The broker knows another thing than this side: all is negotiated anew.
    if (!error.isRetryable && error.name !== "STALE_GENERATION") this.#link.restart(error);
  }

  #tick() {
    const sub = this.#sub;
    if (!sub) return;
    const at = now();
    this.#finishRevokes(sub);
    // Renewed: what a handler has, and the lowest of each partition, whose end would count as a failure though nobody saw it.
    const seen = new Set();
    for (const delivery of sub.held.values()) {
      if (delivery.isSettling) continue;
      const isLowest = !seen.has(delivery.partition);
      seen.add(delivery.partition);
      const age = at - delivery.leasedAt;
      if ((!delivery.isInHand && !isLowest) || age < sub.leaseMs / 3 || age >= sub.leaseMs) continue;
      const before = delivery.leasedAt;
      delivery.leasedAt = at;
      this.#link.send(Op.ACK, frame(Op.ACK, ...this.#place(delivery), u16(1))).catch(() => { delivery.leasedAt = before; });
      sub.aliveAt = at;
    }
    this.#releaseAbandoned(sub, at);
    // A heartbeat renews the leases of all that is held.
    const isRenewalDue = sub.isRenewed && sub.held.size > 0
      && at - sub.renewedAt >= Math.min(sub.leaseMs / RENEWALS_PER_LEASE, HEARTBEAT_AFTER_MS);
    if (!isRenewalDue && (sub.isPulling || at - sub.aliveAt < HEARTBEAT_AFTER_MS)) return;
    sub.aliveAt = at;
    sub.renewedAt = at;
    this.#link.send(Op.HEARTBEAT, this.#heartbeat(0)).catch((error) => this.#onRefused(sub, error));
    this.#pull();
  }

  // A delivery whose settlement was refused for good is NACKed after one lease, because heartbeats would renew it for ever.
  #releaseAbandoned(sub, at) {
    while (sub.abandoned[0]?.until <= at) {
      const { delivery } = sub.abandoned.shift();
      this.#link.send(Op.NACK, frame(Op.NACK, ...this.#place(delivery), u8(NackReason.retry), u16(0))).catch((error) => {
        if (error.isRetryable) sub.abandoned.push({ delivery, until: now() + sub.leaseMs });
      });
    }
  }

  // ---- messages

  async #pull() {
    const sub = this.#sub;
    // What is being settled holds no credit: the broker frees it when it reads the ACK.
    if (!sub || sub.isPulling || this.#isClosing || sub.held.size - sub.settling.size >= this.#options.credit) return;
    sub.isPulling = true;
    // Shorter while another broker may take over: silence is noticed sooner.
    const waitMs = this.#link.hasOthers ? 2000 : 5000;
    const began = now();
    const heldBefore = sub.held.size;
    let pause = 0;
    try {
      await this.#link.send(Op.PULL, frame(Op.PULL, u16(sub.id), u64(sub.member), u32(sub.membership), u32(sub.assignment),
        u16(0), u16(0), u32(0), u16(waitMs), u32(1)), waitMs);
      sub.failureCount = 0;
      // Whatever stands behind a PULL ends it early; else a broker that does not wait must not be asked in a hot loop.
      if (sub.held.size === heldBefore && this.#link.pendingCount === 0 && now() - began < 50) pause = 50;
    } catch (error) {
      if (sub !== this.#sub) return;
      sub.failureCount += 1;
      pause = Math.min(100 * 2 ** sub.failureCount, 2000);
      if (error.name !== "NO_CREDIT") this.#onRefused(sub, error);
    }
    sub.aliveAt = now();
    if (pause > 0) await sleep(pause);
    sub.isPulling = false;
    if (sub === this.#sub) this.#pull();
  }

  #onMessage(reader) {
    const sub = this.#sub;
    if (reader.u16() !== sub?.id) return;
    reader.u16();
    const partition = reader.u16();
    const sequence = reader.u64();
    const id = reader.u64();
    const attempt = reader.u16();
    const ownership = reader.u64();
    reader.bytes(16); // producer id and number
    const flags = reader.u16();
    const key = decoder.decode(reader.bytes(reader.u16()));
    const value = reader.bytes(reader.u32());
    if (sub.revoking.has(partition)) return;
    const name = `${partition}/${sequence}`;
    // A lease can end in spite of renewals, if this process or the network stalls. The message keeps its place in the queue.
    const original = sub.unsettled.get(name);
    if (original) {
      original.latestId = id;
      original.leasedAt = now();
      return;
    }
    const delivery = { sub, id, latestId: id, name, partition, sequence, ownership, leasedAt: now(), isInHand: false, isSettling: false };
    delivery.message = new Message(
      {
        key, value, partition, sequence: Number(sequence), attempt, isLastAttempt: (flags & 1) !== 0, isReplayed: (flags & 2) !== 0,
      },
      (reason) => this.#settle(delivery, reason),
    );
    sub.held.set(id, delivery);
    sub.unsettled.set(name, delivery);
    if (this.#unconfirmed.has(name)) {
      this.#settle(delivery, null);
      return;
    }
    this.#queue.push(delivery);
    this.#wake();
  }

  #place({ sub, partition, sequence, latestId, ownership }) {
    return [u16(sub.id), u16(this.#topicId), u16(partition), u64(sequence), u64(latestId), u64(ownership)];
  }

  // True once the broker promised it; false: the delivery ended before, and the message may come again.
  #settle(delivery, reason) {
    const { sub, name } = delivery;
    if (reason === null) {
      this.#unconfirmed.add(name);
      if (this.#unconfirmed.size > UNCONFIRMED_ACKS_MAX) this.#unconfirmed.delete(this.#unconfirmed.values().next().value);
    }
    if (delivery.isSettling) return delivery.settled;
    if (sub !== this.#sub || !sub.held.has(delivery.id)) return Promise.resolve(false);
    delivery.isSettling = true;
    sub.unsettled.delete(name);
    delivery.settled = new Promise((resolve) => {
      sub.acks.push({ delivery, reason, name, resolve });
    });
    if (reason !== null || this.#waiters.length > 0 || sub.acks.length >= Math.min(ACK_BATCH_COUNT, this.#options.credit / 2)) {
      this.#flushAcks();
    } else {
      sub.ackTimer ??= setTimeout(() => this.#flushAcks(), ACK_BATCH_MS);
    }
    return delivery.settled;
  }

  #flushAcks() {
    const sub = this.#sub;
    if (!sub) return;
    clearTimeout(sub.ackTimer);
    sub.ackTimer = null;
    for (const { delivery, reason, name, resolve } of sub.acks.splice(0)) {
      const settled = this.#sendSettlement(delivery, reason).then((isSettled) => {
        if (isSettled) this.#unconfirmed.delete(name);
        sub.held.delete(delivery.id);
        sub.settling.delete(settled);
        resolve(isSettled);
        if (sub !== this.#sub) return;
        this.#finishRevokes(sub);
        this.#pull();
      });
      sub.settling.add(settled);
    }
    this.#pull();
  }

  async #sendSettlement(delivery, reason) {
    const { sub } = delivery;
    const op = reason === null ? Op.ACK : Op.NACK;
    const tail = reason === null ? [u16(0)] : [u8(NackReason[reason]), u16(0)];
    const bytes = frame(op, ...this.#place(delivery), ...tail);
    for (let failureCount = 1; sub === this.#sub; ++failureCount) {
      sub.aliveAt = now();
      try {
        await this.#link.send(op, bytes);
        return true;
      } catch (error) {
        if (error.name === "UNKNOWN_DELIVERY") return true;
        if (error.name === "UNKNOWN_MEMBER") this.#link.restart(error);
        if (!error.isRetryable) {
          if (sub.isRenewed) sub.abandoned.push({ delivery, until: now() + sub.leaseMs });
          return false;
        }
        await sleep(Math.min(100 * 2 ** failureCount, 2000));
      }
    }
    return false;
  }
}

// ---- the way in

export async function connect({
  addresses = ["ws://127.0.0.1:7191"], token = "", timeoutMs = 120000, connectTimeoutMs = 10000,
  WebSocket = globalThis.WebSocket, onConnected, onDisconnected,
} = {}) {
  if (!WebSocket) throw invalid("there is no WebSocket here: give one as the option WebSocket, or take Node 22");
  const urls = [addresses].flat().flatMap((each) => each.split(",")).map((each) => each.trim()).filter((each) => each !== "")
    .map((each) => (/^wss?:\/\//.test(each) ? each : `ws://${each}`));
  if (urls.length === 0 || !urls.every((url) => URL.canParse(url))) throw invalid(`not the addresses of brokers: ${addresses}`);
  // Node 18 has no global crypto. The name is a variable so that bundlers for browsers do not resolve it.
  const nodeCrypto = "node:crypto";
  randomSource ??= (await import(/* webpackIgnore: true */ /* @vite-ignore */ nodeCrypto)).webcrypto;
  const client = new Client({
    addresses: [...new Set(urls)], token: encoder.encode(token), timeoutMs, connectTimeoutMs, WebSocket, onConnected, onDisconnected,
  });
  try {
    await client.whenConnected();
  } catch (error) {
    await client.close();
    throw error;
  }
  return client;
}
