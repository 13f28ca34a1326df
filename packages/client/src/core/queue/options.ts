import { shareLimits } from '@millrace/protocol/shares';
import {
  aFunction,
  aName,
  aNumber,
  arrayOf,
  aSignal,
  checkedLater,
  checkOptions,
  checkRange,
  required,
  type Shape,
} from '../arguments.js';
import type { ConsumerRecord } from '../consumer/batch.js';
import { startAt } from '../consumer/positions.js';
import { invalidArgument } from '../errors.js';
import { checkMaxPollInterval, checkSessionTimeout } from '../group/options.js';
import type { Deserializer } from '../serde.js';
import type { Topic } from '../topic.js';

export interface QueueOptions<Key, Value, T = string> {
  /** The id of the share group. */
  readonly group: string;
  readonly topics: readonly T[];
  /**
   * The group's start position in a partition that it has never read. Default: the group's `share.auto.offset.reset`, or
   * else the beginning of a topic of the kind `jobs`, and the end of any other.
   */
  readonly from?: 'beginning' | 'end' | { readonly time: number | Date };
  /** How many records to acquire at once. Their locks run while they wait to be processed. Default: 1. */
  readonly prefetch?: number;
  /**
   * How long a record waits for its second attempt after `eachMessage` or a deserializer has thrown. Each further delay is five
   * times as long, up to a day. Default: 5 s, so a record's five deliveries span 13 minutes.
   */
  readonly retryDelayMs?: number;
  /**
   * The topic that gets the records that are rejected, reach the delivery limit or cannot be deserialized. Its name must start
   * with `dlq.`. It is created if necessary, and stays the dead-letter topic of the whole group. Without one, such records are
   * skipped.
   */
  readonly deadLetterTopic?: Topic;
  /**
   * How long a record may be renewed, and how long the queue stays in its group while the application asks for no further record.
   * `Infinity` turns both limits off. Default: 5 minutes.
   */
  readonly maxPollIntervalMs?: number;
  /**
   * Other workers get its records if this one is silent for this long, for example because it blocks its event loop. Default: 4
   * s.
   */
  readonly sessionTimeoutMs?: number;
  readonly keyDeserializer?: Deserializer<Key>;
  readonly valueDeserializer?: Deserializer<Value>;
  /**
   * Receives the errors of `eachMessage`, deserializers, partitions and acknowledgements, and the queue continues. An error about
   * one record is a `RecordError`. If it throws, the queue closes with that error. Without `onError`, a record that cannot be
   * deserialized is logged, and a failed handler or a corrupt batch makes `run` reject, or the loop throw.
   */
  readonly onError?: (error: unknown) => void;
  /** Aborting closes the queue without an error. */
  readonly signal?: AbortSignal;
}

/**
 * A record that is locked for this member. Each method resolves once the cluster has stored the outcome. If it rejects, the
 * record may be delivered again. Only the first of `acknowledge`, `release` and `reject` has an effect.
 */
export interface QueueRecord<Key = Uint8Array | null, Value = Uint8Array | null> extends ConsumerRecord<Key, Value> {
  /** 1 for the first delivery. */
  readonly deliveryCount: number;
  /** The record is done. */
  acknowledge(): Promise<void>;
  /**
   * Makes the record available again, at once or after `delayMs`, which may be up to a day. The cluster stores the delay. A
   * record that has reached the group's delivery limit goes to the dead-letter topic instead, or is skipped.
   */
  release(options?: ReleaseOptions): Promise<void>;
  /** The record cannot be processed. It goes to the group's dead-letter topic, with `error`, or is skipped. */
  reject(error?: unknown): Promise<void>;
  /** Restarts the lock timeout, which `run` does by itself. It fails once the record has been held for `maxPollIntervalMs`. */
  renew(): Promise<void>;
}

export interface ReleaseOptions {
  readonly delayMs?: number;
  /** Why the record failed. If this was its last delivery, its dead letter has the error's name and message. */
  readonly error?: unknown;
}

export const releaseShape: Shape<ReleaseOptions> = { delayMs: aNumber, error: checkedLater };

export interface QueueRunOptions<Key, Value> {
  /**
   * Processes one record. Returning acknowledges it and throwing releases it later, unless the function has settled it itself.
   * Its lock is renewed meanwhile, and `signal` aborts if the lock is lost.
   */
  readonly eachMessage: (record: QueueRecord<Key, Value>, context: { readonly signal: AbortSignal }) => unknown;
  /** How many records are processed at once, in no particular order. Default: 1. */
  readonly concurrency?: number;
}

const queueShape: Shape<QueueOptions<unknown, unknown>> = {
  group: required(aName),
  topics: required(arrayOf('topic names', aName)),
  from: checkedLater,
  prefetch: aNumber,
  retryDelayMs: aNumber,
  deadLetterTopic: aName,
  maxPollIntervalMs: aNumber,
  sessionTimeoutMs: aNumber,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  onError: aFunction,
  signal: aSignal,
};

/** With the group's default of five deliveries, the delays of 5, 25, 125 and 625 s outlast an outage of ten minutes. */
export const retryDelays = { firstMs: 5_000, factor: 5 };

/** The broker returns at most this many records per share fetch. */
export const recordsMax = 5_000;

const isolationHelp =
  "queue: a worker reads committed records; to change that for the whole group, call admin.alterGroupConfigs(group, { 'share.isolation.level': 'read_uncommitted' }) or run millrace group alter";

/** Checks the options, and applies their defaults. */
export function queueSettings<Key, Value>(options: QueueOptions<Key, Value>) {
  if ('isolation' in Object(options)) throw invalidArgument(isolationHelp);
  checkOptions('queue', options, queueShape);
  if (options.topics.length === 0) throw invalidArgument('a queue needs at least one topic');
  return {
    prefetch: checkRange('prefetch', options.prefetch ?? 1, 1, recordsMax),
    retryDelayMs: checkRange('retryDelayMs', options.retryDelayMs ?? retryDelays.firstMs, 0, shareLimits.delayMsMax),
    maxPollIntervalMs: checkMaxPollInterval(options.maxPollIntervalMs),
    sessionTimeoutMs: checkSessionTimeout(options.sessionTimeoutMs),
    start: options.from && startAt(options.from),
  };
}
