import { sessionTimeouts } from '@millrace/protocol/services';
import {
  aBoolean,
  aFunction,
  aName,
  aNumber,
  arrayOf,
  checkArgument,
  checkOptions,
  checkRange,
  checkTopicName,
  oneOf,
  partitionNumbers,
  requestTimeoutMsMax,
  required,
  rule,
  type Shape,
  timerMsMax,
} from '../arguments.js';
import type { ConsumerRecord, TopicPartition } from '../consumer/batch.js';
import { type ConsumerOptions, consumerShape } from '../consumer/options.js';
import { type StartPosition, startAt } from '../consumer/positions.js';
import { invalidArgument, type MillraceError } from '../errors.js';

type RebalanceListener = (partitions: readonly TopicPartition[]) => unknown;

interface GroupOptions<T = string | RegExp> {
  /** The group id. */
  readonly group: string;
  /**
   * Topic names, or regular expressions that also match topics created later. The server evaluates those, in RE2 syntax. They
   * never match internal topics such as `__consumer_offsets`.
   */
  readonly topics: readonly T[];
  /** The start position in a partition for which the group has no committed offset. Default: `end` (new records only). */
  readonly from?: StartPosition;
  /** Commits what has been processed: periodically, before a partition moves, and on close. Default: true. */
  readonly autoCommit?: boolean;
  /** Default: 5 s. */
  readonly autoCommitIntervalMs?: number;
  /** `at-most-once` commits each batch before any of its records is processed. Default: `at-least-once`. */
  readonly delivery?: 'at-least-once' | 'at-most-once';
  /** Makes the member static: if it returns within the session timeout, it gets its partitions back without a rebalance. */
  readonly groupInstanceId?: string;
  /** The server-side assignor that this member votes for. Default: the group's, or else `uniform`. */
  readonly assignor?: 'uniform' | 'range' | 'copartitioned';
  /** How long a revoked partition waits for records that are being processed. Default: 30 s. */
  readonly rebalanceTimeoutMs?: number;
  /**
   * The member loses its partitions if it is silent for this long, for example because it is frozen or blocks its event loop.
   * From 3 s up to the default, which is the group's `consumer.session.timeout.ms` of 45 s.
   */
  readonly sessionTimeoutMs?: number;
  /**
   * How long one record or batch may be processed. After that, the consumer leaves the group until the handler returns or the
   * loop continues. `Infinity` turns the limit off. Default: 5 minutes.
   */
  readonly maxPollIntervalMs?: number;
  /** Receives the added partitions. Their records wait until it has finished, so it can `seek`. */
  readonly onPartitionsAssigned?: RebalanceListener;
  /** Receives partitions that are about to move, once their records have been processed. It can still `commit`. */
  readonly onPartitionsRevoked?: RebalanceListener;
  /** Receives partitions that may already have another owner. It is not awaited. Default: `onPartitionsRevoked`. */
  readonly onPartitionsLost?: RebalanceListener;
  /**
   * Gets a `RecordError` for each record that a deserializer or a schema rejects, and the group goes on without that record. It
   * also gets the errors from which the consumer recovers by itself, such as a failed automatic commit or a lost membership. If it
   * throws, the consumer closes with that error, and does not commit the record. Without it, invalid records are logged.
   */
  readonly onError?: (error: MillraceError) => void;
}

export interface GroupConsumerOptions<Key, Value, T = string | RegExp>
  extends GroupOptions<T>,
    Omit<ConsumerOptions<Key, Value>, 'topics' | 'from' | 'resumeToken' | 'filter' | 'sampleMs' | 'onError'> {}

export interface RunOptions<Key, Value> {
  /**
   * Processes one record, which counts as processed once the returned promise resolves. `signal` aborts when the consumer no
   * longer owns the record's partition.
   */
  readonly eachMessage: (record: ConsumerRecord<Key, Value>, context: { readonly signal: AbortSignal }) => unknown;
  /** How many records are processed at once. Records with the same partition and key stay in order. Default: 1. */
  readonly concurrency?: number;
}

export const concurrencyMax = 1_000;

export const runShape: Shape<RunOptions<unknown, unknown>> = { eachMessage: required(aFunction), concurrency: aNumber };

/** The options that only a member of a group has. */
const memberShape: Shape<Omit<GroupOptions, 'topics' | 'from' | 'onError'>> = {
  group: required(aName),
  autoCommit: aBoolean,
  autoCommitIntervalMs: aNumber,
  delivery: oneOf('at-least-once', 'at-most-once'),
  groupInstanceId: aName,
  assignor: aName,
  rebalanceTimeoutMs: aNumber,
  sessionTimeoutMs: aNumber,
  maxPollIntervalMs: aNumber,
  onPartitionsAssigned: aFunction,
  onPartitionsRevoked: aFunction,
  onPartitionsLost: aFunction,
};

const aTopic = rule('', (value) => aName.test(value) || value instanceof RegExp);

export interface GroupSettings extends Omit<GroupOptions, 'topics' | 'delivery'> {
  readonly topics: readonly string[];
  /** In RE2 syntax. Empty if there are only names. */
  readonly pattern: string;
  readonly from: StartPosition;
  readonly autoCommit: boolean;
  readonly autoCommitIntervalMs: number;
  readonly isAtMostOnce: boolean;
  /** If set, an expired lease only pauses new work. Request servers use this, because their handlers outlive a rebalance. */
  readonly outlivesLease?: boolean;
  readonly rebalanceTimeoutMs: number;
  readonly maxPollIntervalMs: number;
}

export function isMemberOption(name: string): boolean {
  return Object.hasOwn(memberShape, name);
}

/** Splits the options into those of the member and those of the consumer that reads its partitions. */
export function splitGroupOptions<Key, Value>(
  options: GroupConsumerOptions<Key, Value>,
): readonly [GroupSettings, ConsumerOptions<Key, Value>] {
  for (const name of ['filter', 'sampleMs']) {
    if (Reflect.get(options, name) === undefined) continue;
    const reason = 'the group would commit past the records that this member skips, and no other member would get them';
    throw invalidArgument(`consumer: ${name} cannot be combined with group, because ${reason}`);
  }
  const { resumeToken: _, ...shared } = consumerShape;
  checkOptions('consumer', options, {
    ...shared,
    ...memberShape,
    topics: required(arrayOf('names or regular expressions', aTopic)),
  });
  const { topics, from = 'end', autoCommit = true, autoCommitIntervalMs = 5_000, rebalanceTimeoutMs = 30_000 } = options;
  const maxPollIntervalMs = checkMaxPollInterval(options.maxPollIntervalMs);
  const isAtMostOnce = options.delivery === 'at-most-once';
  if (topics.length === 0) throw invalidArgument('a consumer needs at least one topic');
  if (isAtMostOnce && !autoCommit) throw invalidArgument("consumer: delivery 'at-most-once' needs autoCommit");
  startAt(from);
  checkSessionTimeout(options.sessionTimeoutMs);
  const settings = {
    ...options,
    topics: topics.filter((topic) => typeof topic === 'string'),
    pattern: topics.flatMap((topic) => (topic instanceof RegExp ? wholeNamePattern(topic) : [])).join('|'),
    from,
    autoCommit,
    autoCommitIntervalMs: checkRange('autoCommitIntervalMs', autoCommitIntervalMs, 1, requestTimeoutMsMax),
    isAtMostOnce,
    rebalanceTimeoutMs: checkRange('rebalanceTimeoutMs', rebalanceTimeoutMs, 0, requestTimeoutMsMax),
    maxPollIntervalMs,
  };
  const reading = Object.entries(options).filter(([name]) => name in shared && name !== 'signal');
  return [settings, { ...Object.fromEntries(reading), topics: [] }];
}

/** The server matches whole names, whereas a JavaScript expression may match any part of one. */
function wholeNamePattern({ source, ignoreCase }: RegExp): string {
  return `.*(?${ignoreCase ? 'i' : ''}:${source}).*`;
}

/** Applies the default of the option, and checks it. */
export function checkMaxPollInterval(ms = 300_000): number {
  return ms === Number.POSITIVE_INFINITY ? ms : checkRange('maxPollIntervalMs', ms, 1, timerMsMax);
}

/** Applies the default of servers and queues, and checks the option. */
export function checkSessionTimeout(ms: number = sessionTimeouts.defaultMs): number {
  return Math.ceil(checkRange('sessionTimeoutMs', ms, sessionTimeouts.minMs, sessionTimeouts.maxMs));
}

export function checkPause(
  method: string,
  { topics, pattern }: GroupSettings,
  topic: string,
  partitions?: readonly number[],
): void {
  checkTopicName(method, topic);
  checkArgument(method, 'partitions', partitions ?? [], partitionNumbers);
  if (pattern === '' && !topics.includes(topic))
    throw invalidArgument(`${method}: the consumer does not subscribe to '${topic}'`);
}
