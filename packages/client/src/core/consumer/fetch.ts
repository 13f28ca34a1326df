import { topicIdOf } from '@millrace/protocol/ids';
import { isOffset } from '@millrace/protocol/offset';
import type { FetchResponse } from '@millrace/protocol/proto/generated/messages';
import {
  aCount,
  aFunction,
  aNumber,
  aSignal,
  aString,
  checkOptions,
  checkRange,
  required,
  rule,
  type Shape,
} from '../arguments.js';
import type { Context } from '../context.js';
import { invalidArgument, ProtocolError } from '../errors.js';
import type { OnErrorOption } from '../invalid-records.js';
import { type Deserializer, deserializersOf, prepareFor } from '../serde.js';
import type { ConsumerRecord } from './batch.js';
import type { ConsumerEvent } from './events.js';
import { type FetchedBatch, fetchBatches } from './fetch-batches.js';
import { type IsolationOption, isolationShape } from './isolation.js';
import { checkPosition, isPosition, type Position } from './positions.js';

export interface FetchOptions<Key = Uint8Array | null, Value = Uint8Array | null, T = string>
  extends IsolationOption,
    OnErrorOption {
  readonly topic: T;
  readonly partition: number;
  /**
   * The offset or position to fetch from. Passing the previous fetch's `next` position also detects log truncation and
   * topic recreation.
   */
  readonly offset: number | Position;
  /**
   * Maximum size of the stored batches to return, in bytes. The first batch is returned even if it is larger. Default: 1
   * MiB, capped at the server's limit.
   */
  readonly maxBytes?: number;
  /** Waits until this many bytes are available, for at most `maxWaitMs`. Default: 0 (no wait). */
  readonly minBytes?: number;
  readonly maxWaitMs?: number;
  readonly keyDeserializer?: Deserializer<Key>;
  readonly valueDeserializer?: Deserializer<Value>;
  /** Aborting rejects the fetch with the signal's reason. */
  readonly signal?: AbortSignal;
}

export interface FetchResult<Key = Uint8Array | null, Value = Uint8Array | null> {
  /** The fetched records, decoded lazily from the response. */
  readonly records: Iterable<ConsumerRecord<Key, Value>>;
  /** The position to pass to the next fetch. */
  readonly next: Position;
  readonly logStartOffset: number;
  readonly highWatermark: number;
  /** Where the oldest open transaction begins, or else the high watermark. */
  readonly lastStableOffset: number;
  /**
   * Compaction may have left a record out because one below this offset replaces it. To have the latest record of each key, read
   * at least to here.
   */
  readonly replacedBelow: number;
  /** Set if the requested position is not in the log. `records` is then empty, and `next` is the position to resume from. */
  readonly event: Extract<ConsumerEvent, { readonly type: 'offset-out-of-range' | 'truncated' | 'topic-recreated' }> | undefined;
}

/** The options that `fetch` and `read` share. */
export const partitionReadShape = {
  topic: required(aString),
  partition: required(aCount),
  maxBytes: aNumber,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  onError: aFunction,
  signal: aSignal,
  ...isolationShape,
};

const fetchShape: Shape<FetchOptions> = {
  ...partitionReadShape,
  offset: required(rule('an offset or a position', (value) => typeof value === 'number' || isPosition(value as Position))),
  minBytes: aNumber,
  maxWaitMs: aNumber,
};

const waitMsMax = 60_000;

/** Fetches records from one offset with a single request, retrying on retriable errors. */
export async function fetchOnce<Key, Value>(
  context: Context,
  options: FetchOptions<Key, Value>,
): Promise<FetchResult<Key, Value>> {
  checkOptions('fetch', options, fetchShape);
  const { topic, partition, offset: at, signal } = options;
  if (typeof at === 'object') checkPosition('fetch', at);
  const position = typeof at === 'number' ? { offset: at } : at;
  if (!isOffset(position.offset)) throw invalidArgument(`invalid offset: ${position.offset}`);
  const limits = {
    maxWaitMs: checkRange('maxWaitMs', options.maxWaitMs ?? 0, 0, waitMsMax),
    maxBytes: checkRange('maxBytes', options.maxBytes ?? 1024 * 1024, 1, 2 ** 31),
    minBytes: checkRange('minBytes', options.minBytes ?? 0, 0, 2 ** 31),
  };
  const query = { topic, partition, ...limits, isolation: options.isolation };
  const { reply, batches } = await fetchBatches(context, query, position, signal, (records) =>
    prepareFor(records.raw(), deserializersOf(options), signal),
  );
  const topicId = topicIdOf(reply.topicId);
  if (topicId === undefined) throw new ProtocolError('unexpected-reply', 'the fetch response has no topic id');
  const { logStartOffset, highWatermark, lastStableOffset, replacedBelow, nextOffset: offset } = reply;
  const event = eventOf(reply, options, topicId);
  const status = { logStartOffset, highWatermark, lastStableOffset, replacedBelow, event };
  const last = batches.at(-1);
  if (last === undefined) {
    // A position's epoch comes from the last batch read. None was read here, so keep the previous epoch unless the log has
    // diverged.
    const epoch = event === undefined && typeof options.offset === 'object' ? options.offset.leaderEpoch : undefined;
    return { records: [], next: { topicId, offset, leaderEpoch: epoch }, ...status };
  }
  const records = { [Symbol.iterator]: () => recordsIn(context, batches, options) };
  return { records, next: { topicId, ...last.end }, ...status };
}

type AnyOptions = FetchOptions<unknown, unknown>;

function* recordsIn<Key, Value>(context: Context, batches: readonly FetchedBatch[], options: FetchOptions<Key, Value>) {
  const { onError = context.errorLog.onInvalid } = options;
  for (const { records } of batches)
    if (records !== undefined)
      yield* records.deserialized(deserializersOf(options), onError) as Iterable<ConsumerRecord<Key, Value>>;
}

function eventOf(reply: FetchResponse, { topic, partition }: AnyOptions, topicId: Position['topicId']): FetchResult['event'] {
  switch (reply.diverged) {
    case 'offsetOutOfRange': {
      const { requestedOffset, offset } = reply.offsetOutOfRange;
      return { type: 'offset-out-of-range', topic, partition, requestedOffset, offset };
    }
    case 'truncated': {
      const { requestedOffset, offset } = reply.truncated;
      return { type: 'truncated', topic, partition, requestedOffset, offset };
    }
    case 'recreated':
      return { type: 'topic-recreated', topic, partition, topicId, offset: reply.recreated.offset };
    default:
      return undefined;
  }
}
