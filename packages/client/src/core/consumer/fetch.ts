import { unlessAborted } from '@millrace/common/async';
import { topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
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
import { type Context, withRetries } from '../context.js';
import { CorruptDataError, invalidArgument, ProtocolError } from '../errors.js';
import { type Deserializer, deserializersOf } from '../serde.js';
import { type ConsumerRecord, checkCrc, decompressRecords, hasNoRecords, parseBatchHeader, StoredRecords } from './batch.js';
import type { ConsumerEvent } from './events.js';
import { type IsolationOption, isolationShape, wireIsolation } from './isolation.js';
import { checkPosition, isPosition, type Position } from './positions.js';

export interface FetchOptions<Key = Uint8Array | null, Value = Uint8Array | null, T = string> extends IsolationOption {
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
  const position: Partial<Position> & { readonly offset: number } = typeof at === 'number' ? { offset: at } : at;
  if (!isOffset(position.offset)) throw invalidArgument(`invalid offset: ${position.offset}`);
  const waitMs = checkRange('maxWaitMs', options.maxWaitMs ?? 0, 0, waitMsMax);
  const fetch = {
    topic,
    partition,
    offset: position.offset,
    maxBytes: checkRange('maxBytes', options.maxBytes ?? 1024 * 1024, 1, 2 ** 31),
    minBytes: checkRange('minBytes', options.minBytes ?? 0, 0, 2 ** 31),
    maxWaitMs: waitMs,
    leaderEpoch: position.leaderEpoch,
    topicId: position.topicId === undefined ? new Uint8Array(0) : topicIdBytes(position.topicId),
    isolation: wireIsolation(options),
  };
  signal?.throwIfAborted();
  const promise = withRetries(context, context.requestTimeoutMs + waitMs, (ms) => {
    signal?.throwIfAborted();
    return context.recentTopics.request(topic, () => context.connection.call({ fetch }, 'fetch', ms));
  });
  const reply = await unlessAborted(promise, signal);
  return new FetchDecoder(context, options, position.offset, reply).decode();
}

/** Converts a fetch response to the result returned to the application. */
class FetchDecoder<Key, Value> {
  readonly #context: Context;
  readonly #options: FetchOptions<Key, Value>;
  readonly #from: number;
  readonly #reply: FetchResponse;
  readonly #topicId: Position['topicId'];

  constructor(context: Context, options: FetchOptions<Key, Value>, from: number, reply: FetchResponse) {
    const topicId = topicIdOf(reply.topicId);
    if (topicId === undefined) throw new ProtocolError('unexpected-reply', 'the fetch response has no topic id');
    this.#context = context;
    this.#options = options;
    this.#from = from;
    this.#reply = reply;
    this.#topicId = topicId;
  }

  async decode(): Promise<FetchResult<Key, Value>> {
    const { logStartOffset, highWatermark, lastStableOffset, nextOffset: offset, leaderEpoch } = this.#reply;
    const topicId = this.#topicId;
    const event = this.#event();
    if (event !== undefined || this.#reply.batches.length === 0) {
      // A position's epoch comes from the last batch read. None was read here, so keep the previous epoch unless the log has
      // diverged.
      const at = this.#options.offset;
      const epoch = event === undefined && typeof at === 'object' ? at.leaderEpoch : undefined;
      return {
        records: [],
        next: { topicId, offset, leaderEpoch: epoch },
        logStartOffset,
        highWatermark,
        lastStableOffset,
        event,
      };
    }
    const batches = await this.#batches();
    const last = batches.at(-1);
    const next = last === undefined ? { topicId, offset, leaderEpoch } : { topicId, ...last.end };
    const records = { [Symbol.iterator]: () => this.#recordsOf(batches) };
    return { records, next, logStartOffset, highWatermark, lastStableOffset, event };
  }

  /** Decodes batches up to the first corrupt one. The corruption is thrown only if it is in the first batch. */
  async #batches(): Promise<readonly DecodedBatch[]> {
    const { topic, partition } = this.#options;
    const topicPartition = { topic, partition };
    const batches: DecodedBatch[] = [];
    // All batches stay in memory until they are read, so leave the rest to the next fetch once they reach the limit.
    let size = 0;
    try {
      for (let rest = this.#reply.batches; rest.length > 0 && size < this.#context.codecs.decompressedSizeMax; ) {
        const header = parseBatchHeader(rest, topicPartition);
        const batch = rest.subarray(0, header.size);
        rest = rest.subarray(header.size);
        checkCrc(batch, header, topicPartition, this.#context);
        const end = { offset: header.lastOffset + 1, leaderEpoch: header.leaderEpoch };
        const recordBytes = hasNoRecords(header)
          ? undefined
          : await decompressRecords(batch, header, topicPartition, this.#context);
        size += recordBytes?.length ?? 0;
        const from = this.#from;
        const records = recordBytes && new StoredRecords(header, recordBytes, from, Number.POSITIVE_INFINITY, topicPartition);
        await records?.prepare(deserializersOf(this.#options), this.#options.signal);
        batches.push({ end, records });
      }
    } catch (error) {
      if (batches.length === 0 || !(error instanceof CorruptDataError)) throw error;
    }
    return batches;
  }

  *#recordsOf(batches: readonly DecodedBatch[]): Generator<ConsumerRecord<Key, Value>, void> {
    for (const { records } of batches) {
      if (records !== undefined)
        yield* records.deserialized(deserializersOf(this.#options)) as Iterable<ConsumerRecord<Key, Value>>;
    }
  }

  #event(): FetchResult['event'] {
    const { topic, partition } = this.#options;
    const reply = this.#reply;
    switch (reply.diverged) {
      case 'offsetOutOfRange': {
        const { requestedOffset, offset } = reply.offsetOutOfRange;
        return { type: 'offset-out-of-range', topic, partition, requestedOffset: requestedOffset, offset };
      }
      case 'truncated': {
        const { requestedOffset, offset } = reply.truncated;
        return { type: 'truncated', topic, partition, requestedOffset: requestedOffset, offset };
      }
      case 'recreated':
        return { type: 'topic-recreated', topic, partition, topicId: this.#topicId, offset: reply.recreated.offset };
      default:
        return undefined;
    }
  }
}

interface DecodedBatch {
  readonly end: { readonly offset: number; readonly leaderEpoch: number };
  readonly records: StoredRecords | undefined;
}
