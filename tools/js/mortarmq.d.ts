// MortarMQ for browsers and Node. Errors are thrown as MortarError; `name` is that of the protocol's registry (docs/errors.md).

export interface ConnectOptions {
  /** `ws://host:port`, the listen_ws of every node of the cluster: only these are tried, and one of them must lead. */
  addresses?: string | string[];
  token?: string;
  /** After so long a message that was not confirmed fails with TIMED_OUT. */
  timeoutMs?: number;
  /** How long connect waits for a leader. Afterwards the client reconnects by itself, for ever. */
  connectTimeoutMs?: number;
  /** For a Node without its own. */
  WebSocket?: new (url: string) => unknown;
  /** A leader was found, at this address. */
  onConnected?: (address: string) => void;
  onDisconnected?: (why: MortarError) => void;
}

/** Resolves once a leader answers. TIMED_OUT tells the last reason; AUTH_FAILED, UNSUPPORTED_VERSION. */
export function connect(options?: ConnectOptions): Promise<Client>;

export interface Receipt {
  partition: number;
  /** Its place in the partition, from 1. */
  sequence: number;
  /** An earlier try had stored it. */
  isDuplicate: boolean;
}

export interface ConsumeOptions {
  /** Where the group begins; counts when this consumer's coming creates it. */
  start?: "earliest" | "latest";
  /** How many messages may be here and not settled. */
  credit?: number;
  /** Needed only with a 0.1.0 broker: its delivery_lease_ms. Later brokers report their lease. */
  leaseMs?: number;
  /**
   * How long a partition that moves to another member, or `close`, waits for a message that is being handled. The default is
   * 60,000. At most an hour, and at most 3 s with a 0.1.0 broker.
   */
  rebalanceTimeoutMs?: number;
  /** Called for one message after the other instead of an iteration; acknowledges what it returns from, NACKs what it throws at. */
  handler?: (message: Message) => unknown;
  /** What the handler threw; without it the console is told. */
  onError?: (error: unknown, message: Message) => void;
}

export class Client {
  private constructor();
  /**
   * Resolves when the message is stored as the broker promises; it is sent again until then, and stored once. The same key
   * always leads to the same partition. In a partition the order of the calls is kept.
   * SEQ_EXPIRED: a response was lost and the broker has since evicted this producer; the error's `outcome` says whether this
   * message may be stored.
   */
  publish(topic: string, value: string | ArrayBuffer | ArrayBufferView, options?: { key?: string | ArrayBuffer | ArrayBufferView }): Promise<Receipt>;
  /** 0 partitions: the broker's default. TOPIC_EXISTS_MISMATCH when it exists with another count. */
  createTopic(name: string, partitionCount?: number): Promise<{ partitionCount: number; existed: boolean }>;
  /** Forgets what the group acknowledged; there need not be one. GROUP_EXISTS_MISMATCH while it has members. */
  deleteGroup(name: string): Promise<void>;
  /** Joins a group. Delivery is at least once. */
  consume(topic: string, group: string, options?: ConsumeOptions): Consumer;
  /** Ends all consumers and connections. What was not confirmed fails with CONNECTION_CLOSED: await it first. */
  close(): Promise<void>;
}

/** Iterate it once: leaving the loop closes it. Throws why it cannot go on. */
export class Consumer implements AsyncIterable<Message> {
  private constructor();
  [Symbol.asyncIterator](): AsyncIterator<Message>;
  /** A member of the group: with `start: "latest"` it gets what is published from now on. Throws why it cannot be. */
  whenJoined(): Promise<void>;
  /** Waits for a handler that runs (so not from there), settles what was acknowledged, leaves the group. */
  close(): Promise<MortarError | undefined>;
  /** Resolves at its end, with the reason unless it was closed. */
  readonly ended: Promise<MortarError | undefined>;
}

export class Message {
  private constructor();
  readonly key: string;
  readonly value: Uint8Array;
  /** value as UTF-8. */
  readonly text: string;
  readonly partition: number;
  readonly sequence: number;
  /** 1 for the first delivery to this group. */
  readonly attempt: number;
  /** If this one fails, the message goes to the dead letters. */
  readonly isLastAttempt: boolean;
  readonly isReplayed: boolean;
  /** Done. True: the group never gets it again. False: unknown, it may come again. */
  ack(): Promise<boolean>;
  /** Failed: again after a pause, or never (`reject`: to the dead letters), or again at once (`requeue`). */
  nack(reason?: "retry" | "reject" | "requeue"): Promise<boolean>;
}

export class MortarError extends Error {
  readonly name: string;
  /** What became of the request: `refused` and will be again, `not_executed`, or `unknown`. */
  readonly outcome: "refused" | "not_executed" | "unknown";
  readonly isRetryable: boolean;
}
