import {
  aCount,
  aFunction,
  aNumber,
  anArray,
  aSignal,
  aString,
  checkArgument,
  checkedLater,
  checkOptions,
  checkRange,
  isPlainObject,
  required,
  rule,
  type Shape,
} from '../arguments.js';
import { invalidArgument } from '../errors.js';
import type { OnErrorOption } from '../invalid-records.js';
import { type Deserializer, deserializersOf } from '../serde.js';
import type { ConsumerEvent, Skip } from './events.js';
import { type EncodedFilter, encodeFilter, type RecordFilter } from './filter.js';
import { defaultMaxBufferedBytes } from './inbox.js';
import { type IsolationOption, isolationShape } from './isolation.js';
import { type ConsumerStart, checkedStart, decodeToken, type Position } from './positions.js';
import { Sampler } from './sampler.js';

export interface TopicSelection<T = string> {
  readonly topic: T;
  /** The partitions to read. Defaults to all, including partitions added later. */
  readonly partitions?: readonly (number | { readonly partition: number; readonly from: ConsumerStart })[];
  /** Start position for partitions that do not set their own. */
  readonly from?: ConsumerStart;
  /** Replaces the consumer's filter for this topic. */
  readonly filter?: RecordFilter | undefined;
}

export interface ConsumerOptions<Key, Value, T = string> extends IsolationOption, OnErrorOption {
  readonly topics: readonly (T | TopicSelection<T>)[];
  /** Start position for topics that do not set their own. Default: `end` (new records only). `last` counts in each topic. */
  readonly from?: ConsumerStart;
  /** A resume token from an earlier consumer. Topics that it does not cover start at `from`. */
  readonly resumeToken?: string;
  /** The node sends only the records that match. */
  readonly filter?: RecordFilter | undefined;
  /**
   * Thins out the history, which is what a partition holds when reading starts or after a seek. Only the first record of each key
   * in each interval of this many milliseconds is returned. Later records are all returned.
   */
  readonly sampleMs?: number | undefined;
  readonly keyDeserializer?: Deserializer<Key>;
  readonly valueDeserializer?: Deserializer<Value>;
  /** Maximum bytes of unread records to buffer before the server stops pushing. Default: 4 MiB. */
  readonly maxBufferedBytes?: number;
  readonly onEvent?: (event: ConsumerEvent) => void;
  /**
   * Called when a position moves past offsets that have no records for the application: transaction markers, aborted or invalid
   * records, or records that compaction removed. Code that waits to reach an offset needs it, because a partition can end with them.
   */
  readonly onSkip?: (skip: Skip) => void;
  /** Aborting closes the consumer without an error. */
  readonly signal?: AbortSignal;
}

export type AssignOptions = Pick<ConsumerOptions<unknown, unknown>, 'from' | 'resumeToken'>;

export const assignShape: Shape<AssignOptions> = { from: checkedLater, resumeToken: aString };

export const consumerShape: Shape<ConsumerOptions<unknown, unknown>> = {
  topics: required(anArray),
  ...assignShape,
  filter: checkedLater,
  sampleMs: aCount,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  maxBufferedBytes: aNumber,
  onEvent: aFunction,
  onSkip: aFunction,
  onError: aFunction,
  ...isolationShape,
  signal: aSignal,
};

const selectionShape: Shape<TopicSelection> = {
  topic: required(aString),
  partitions: anArray,
  from: checkedLater,
  filter: checkedLater,
};
const aTopic = rule('a name or { topic, partitions, from }', (value) => typeof value === 'string' || isPlainObject(value));

/** The partitions to read from one topic and their start positions, with defaults applied. */
export interface Selection {
  readonly topic: string;
  /** The start position of each selected partition. Undefined selects all partitions. */
  readonly partitions?: ReadonlyMap<number, ConsumerStart> | undefined;
  readonly from: ConsumerStart;
  /** Positions and unresolved seeks restored from the resume token. */
  readonly positions: ReadonlyMap<number, Position | ConsumerStart>;
  readonly filter?: EncodedFilter | undefined;
}

export interface ConsumerSettings extends IsolationOption {
  readonly key: Deserializer<unknown>;
  readonly value: Deserializer<unknown>;
  readonly maxBufferedBytes: number;
  readonly sampleMs?: number | undefined;
  /** With `sampleMs`, this creates the sampler for a partition whose history ends at `end`. */
  readonly createSampler?: ((end: number) => Sampler) | undefined;
  readonly onEvent: (event: ConsumerEvent) => void;
  readonly onSkip?: ((skip: Skip) => void) | undefined;
}

export function consumerSettings<Key, Value>(options: ConsumerOptions<Key, Value>): ConsumerSettings {
  checkOptions('consumer', options, consumerShape);
  const { sampleMs } = options;
  if (sampleMs !== undefined) checkRange('sampleMs', sampleMs, 1, 2 ** 32 - 1);
  return {
    ...deserializersOf(options),
    maxBufferedBytes: checkRange('maxBufferedBytes', options.maxBufferedBytes ?? defaultMaxBufferedBytes, 1, 2 ** 31),
    sampleMs,
    createSampler: sampleMs === undefined ? undefined : (end) => new Sampler(sampleMs, end),
    onEvent: options.onEvent ?? (() => undefined),
    onSkip: options.onSkip,
    isolation: options.isolation,
  };
}

export function selectionsOf(
  topics: readonly (string | TopicSelection)[],
  { from = 'end', resumeToken: token }: AssignOptions,
  filter: EncodedFilter | undefined,
): readonly Selection[] {
  checkArgument('consumer', 'topics', topics, anArray);
  const vector = token === undefined ? undefined : decodeToken(token);
  if (topics.length === 0) throw invalidArgument('a consumer needs at least one topic');
  const names = new Set<string>();
  return topics.map((entry) => {
    checkArgument('consumer', 'a topic', entry, aTopic);
    const requested = typeof entry === 'string' ? { topic: entry } : entry;
    checkOptions('consumer', requested, selectionShape);
    if (names.has(requested.topic)) throw invalidArgument(`topic '${requested.topic}' is listed more than once`);
    names.add(requested.topic);
    const fallback = checkedStart(requested.from ?? from);
    const partitions = requested.partitions?.map((item) => {
      const row = typeof item === 'object' ? item : { partition: item, from: fallback };
      checkOptions('consumer', row, { partition: required(aCount), from: required(checkedLater) });
      return [row.partition, row.from === fallback ? fallback : checkedStart(row.from)] as const;
    });
    return {
      topic: requested.topic,
      partitions: partitions === undefined ? undefined : new Map(partitions),
      from: fallback,
      positions: vector?.get(requested.topic) ?? new Map<number, Position | ConsumerStart>(),
      filter: requested.filter === undefined ? filter : encodeFilter('consumer', requested.filter),
    };
  });
}
