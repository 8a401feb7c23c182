// The MortarMQ client for Node and browsers. Calls fail with a MortarError. The manual is docs/javascript.md.

export interface ConnectOptions {
  /**
   * The nodes of the cluster, as an array or separated by commas: `tcp://host:port` for `listen_client` (Node only), `ws://` or
   * `wss://` for `listen_ws`, or `host:port` for either. Over WebSocket, list every node.
   */
  addresses?: string | string[];
  token?: string;
  /** The time limit of a publish or an administrative call, from the moment of the call. Default 120,000; may be Infinity. */
  timeoutMs?: number;
  /** How long `connect` waits for a leader. Afterwards the client reconnects without limit. Default 10,000. */
  connectTimeoutMs?: number;
  /** The default time limit of `close`. Default 30,000. */
  closeTimeoutMs?: number;
  /** The limit on the keys and values of unconfirmed messages. One message always fits. Default 64 MiB. */
  bufferBytes?: number;
  /** A WebSocket class to use instead of the global one. With it, `host:port` always means WebSocket. */
  WebSocket?: new (url: string) => unknown;
  /** The client has found the leader at this address. */
  onConnected?: (address: string) => void;
  onDisconnected?: (why: MortarError) => void;
  /** Reports unknown options, a full group, and the failure of a consumer that nobody observes. Default `console.warn`. */
  onWarning?: (text: string) => void;
}

/** Resolves once the leader responds. Fails with TIMED_OUT, AUTH_FAILED, UNSUPPORTED_VERSION or INVALID_ARGUMENT. */
export function connect(options?: ConnectOptions | string | string[]): Promise<Client>;

export interface PublishOptions {
  /** At most 255 bytes. Messages with the same key go to the same partition. */
  key?: string | ArrayBuffer | ArrayBufferView;
}

export interface Receipt {
  partition: number;
  /** The position in the partition, from 1. */
  sequence: number;
  /** An earlier attempt had already stored the message. */
  isDuplicate: boolean;
}

export interface ConsumeOptions {
  /** Where the group starts, if this consumer creates it. Default `earliest`. */
  start?: "earliest" | "latest";
  /** How many unsettled messages the consumer may hold, including prefetched ones. Default 256. */
  credit?: number;
  /** Needed only with a 0.1.0 broker: its delivery_lease_ms. Later brokers report their lease. */
  leaseMs?: number;
  /**
   * How long a partition that moves to another member waits for a message that is being handled. The default is 60,000.
   * At most an hour, and at most 3 s with a 0.1.0 broker.
   */
  rebalanceTimeoutMs?: number;
  /** Called for one message at a time, instead of a loop. A return acknowledges the message, and an exception NACKs it. */
  handler?: (message: Message) => unknown;
  /** Receives what the handler threw. Default `console.error`. */
  onError?: (error: unknown, message: Message) => void;
}

export interface CloseOptions {
  /** Replaces `closeTimeoutMs` for this call. 0 closes at once. */
  timeoutMs?: number;
}

export class Client {
  private constructor();
  /**
   * Resolves once the message is committed. It is resent until then, and stored once. A partition stores messages in the order
   * of the calls. The key and the value are copied. After an error, `outcome` is `unknown` if the message may be stored.
   * Fails with LIMIT_REACHED while 16,384 messages or `bufferBytes` are unconfirmed.
   */
  publish(topic: string, value: string | ArrayBuffer | ArrayBufferView, options?: PublishOptions): Promise<Receipt>;
  /** Resolves once every earlier publish, ack and nack has its result, which only the promise of that call reports. */
  flush(): Promise<void>;
  /** 0 partitions means the broker's default. Fails with TOPIC_EXISTS_MISMATCH if the topic exists with another count. */
  createTopic(name: string, partitionCount?: number): Promise<{ partitionCount: number; existed: boolean }>;
  /** Resolves with null if there is no such topic. */
  lookupTopic(name: string): Promise<{ partitionCount: number } | null>;
  /** Deletes a topic with its messages, dead letters and groups. Resolves with false if there was no such topic. */
  deleteTopic(name: string): Promise<boolean>;
  /** Deletes a group and its position, if it exists. Fails with GROUP_EXISTS_MISMATCH while it has members. */
  deleteGroup(name: string): Promise<void>;
  /** Joins a group. Delivery is at least once. */
  consume(topic: string, group: string, options?: ConsumeOptions): Consumer;
  /** Closes all consumers, flushes, and disconnects. Publishes that are unconfirmed at the time limit fail with CONNECTION_CLOSED. */
  close(options?: CloseOptions): Promise<void>;
}

/**
 * Iterate it once. Leaving the loop, by an exception or by `break`, NACKs the unsettled messages that it yielded and closes the
 * consumer. The loop throws the error that ends the consumer.
 */
export class Consumer implements AsyncIterable<Message> {
  private constructor();
  [Symbol.asyncIterator](): AsyncIterator<Message>;
  /** Resolves once the consumer is a member: with `start: "latest"` it receives what is published from then on. */
  whenJoined(): Promise<void>;
  /**
   * Waits for a running handler and for pending ACKs, then leaves the group. It counts no message as failed. A handler may call
   * it but must not await it.
   */
  close(options?: CloseOptions): Promise<MortarError | undefined>;
  /** Resolves when the consumer has ended, with the error unless it was closed. */
  readonly ended: Promise<MortarError | undefined>;
}

export class Message {
  private constructor();
  /** The key as UTF-8. Invalid bytes become U+FFFD. */
  readonly key: string;
  readonly keyBytes: Uint8Array;
  readonly value: Uint8Array;
  /** The value as UTF-8. Invalid bytes become U+FFFD. */
  readonly text: string;
  readonly partition: number;
  readonly sequence: number;
  /** 1 for the first delivery to this group. */
  readonly attempt: number;
  /** If this attempt fails, the message is dead-lettered. */
  readonly isLastAttempt: boolean;
  readonly isReplayed: boolean;
  /** Resolves with true once the group will not get the message again, and with false if it may. Never rejects. */
  ack(): Promise<boolean>;
  /** Redeliver after a backoff (`retry`, the default) or at once (`requeue`), or dead-letter (`reject`). The first ack or nack counts. */
  nack(reason?: "retry" | "reject" | "requeue"): Promise<boolean>;
}

export class MortarError extends Error {
  /** A name from docs/errors.md. */
  readonly name: string;
  /** `refused`: it had no effect and would be refused again. `not_executed`: it had no effect. `unknown`: it may have had one. */
  readonly outcome: "refused" | "not_executed" | "unknown";
  readonly isRetryable: boolean;
}
