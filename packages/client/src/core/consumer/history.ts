// Reads a topic backwards, one page at a time, as a chat does when its user scrolls up. `readHistory` implements
// `client.history`. Streams (table/stream.ts) use `readPage` for older records, and consumers use `requestPage` to start at the
// last N records.
//
// The node merges the partitions by timestamp. A page is returned with a *token* for the next older page: the topic's ID and, for
// each partition, the offset below which to continue. Say the token is `ID.70.45`. The next page then has the newest records that
// are below offset 70 in partition 0, or below offset 45 in partition 1.

import { unlessAborted } from '@millrace/common/async';
import { isTopicId, type TopicId, topicIdBytes, topicIdOf } from '@millrace/protocol/ids';
import { isOffset } from '@millrace/protocol/offset';
import type { HistoryRequest, HistoryResponse } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { type BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { aCount, aFunction, aSignal, aString, checkedLater, checkOptions, checkTopicName, type Shape } from '../arguments.js';
import { type Context, withRetries } from '../context.js';
import { invalidArgument, type MillraceError, UnknownTopicError } from '../errors.js';
import { type Deserializers, deserializersOf, prepareFor } from '../serde.js';
import { type ConsumerRecord, checkCrc, parseBatchHeader, StoredRecords } from './batch.js';
import type { FetchOptions } from './fetch.js';
import { type EncodedFilter, encodeFilter, type RecordFilter } from './filter.js';

export interface HistoryOptions<Key, Value>
  extends Pick<FetchOptions<Key, Value>, 'keyDeserializer' | 'valueDeserializer' | 'onError' | 'signal'> {
  /** Only the records that match are counted and returned. */
  readonly filter?: RecordFilter | undefined;
  /**
   * How many records to read, from all partitions together. Records that cannot be deserialized count, although they are left
   * out, so a page can have fewer or none. Default: 100.
   */
  readonly limit?: number | undefined;
  /** The `before` of a page, to get the records that precede it. Without it, the page has the newest records. */
  readonly before?: string | undefined;
}

export interface HistoryPage<Key = Uint8Array | null, Value = Uint8Array | null> {
  /** The newest is last. The partitions are merged by timestamp, and each keeps its own order. */
  readonly records: ConsumerRecord<Key, Value>[];
  /** The token for the next older page, or undefined if there are no older records. */
  readonly before: string | undefined;
}

/** For each partition from 0 on, the offset below which a page is read. */
export interface HistoryPosition {
  readonly topicId: TopicId;
  readonly offsets: readonly number[];
}

interface HistoryQuery {
  readonly topic: string;
  readonly filter: EncodedFilter | undefined;
  readonly limit: number;
  readonly partitions?: number[] | undefined;
  readonly before?: HistoryPosition | undefined;
}

export interface HistoryBatch {
  readonly partition: number;
  readonly header: BatchHeader;
  readonly bytes: Uint8Array;
}

const historyShape: Shape<HistoryOptions<unknown, unknown>> = {
  filter: checkedLater,
  limit: aCount,
  before: aString,
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  onError: aFunction,
  signal: aSignal,
};

export async function readHistory<Key, Value>(
  context: Context,
  topic: string,
  options: HistoryOptions<Key, Value>,
): Promise<HistoryPage<Key, Value>> {
  checkTopicName('history', topic);
  checkOptions('history', options, historyShape);
  const { limit = 100, before: token, onError = context.errorLog.onInvalid, signal } = options;
  const filter = encodeFilter('history', options.filter);
  const deserializers = deserializersOf(options);
  const query = { topic, filter, limit, before: token === undefined ? undefined : parseToken(token) };
  const { batches, before } = await readPage(context, query, deserializers, signal);
  const records = batches.flatMap((batch) => [...batch.deserialized(deserializers, onError)]) as ConsumerRecord<Key, Value>[];
  return { records, before: before && [before.topicId, ...before.offsets].join('.') };
}

/** Parses a page's token. It needs no signature, because it is only a position and grants no access. */
function parseToken(token: string): HistoryPosition {
  const [topicId = '', ...numbers] = token.split('.');
  const offsets = numbers.map(Number);
  if (isTopicId(topicId) && /^\w+(\.\d+)+$/.test(token) && offsets.every(isOffset)) return { topicId, offsets };
  throw invalidArgument('history: before must be the token of an earlier page');
}

/** Returns the page's batches, oldest first and ready for the deserializers. Each request is retried until the timeout. */
export async function readPage(context: Context, query: HistoryQuery, deserializers: Deserializers, signal?: AbortSignal) {
  const { topic } = query;
  const send = (history: Draft<HistoryRequest>) => {
    const attempt = (ms: number) => {
      signal?.throwIfAborted();
      return context.recentTopics.request(topic, () => context.connection.call({ history }, 'history', ms).catch(failIfStale));
    };
    const failIfStale = (error: MillraceError) => {
      if (error.code !== 'stale-topic-id' || history.topicId === undefined) throw error;
      throw new UnknownTopicError(error.code, error.reason, false, 'start again with the newest page');
    };
    return unlessAborted(withRetries(context, context.requestTimeoutMs, attempt), signal);
  };
  const batches: StoredRecords[] = [];
  const { before } = await requestPage(context, query, send, ({ partition, header, bytes }) => {
    checkCrc(bytes, header, { topic, partition }, context);
    batches.push(new StoredRecords(header, recordsOf(bytes, header), 0, Number.POSITIVE_INFINITY, { topic, partition }));
  });
  for (const batch of batches.reverse()) await prepareFor(batch.raw(), deserializers, signal);
  return { batches, before };
}

/**
 * Requests one page, which can take several responses. It continues until the node has sent `limit` records and has seen an older
 * one that matches, or until nothing is left. So the result has a `before` only if there is an older page.
 *
 * `onBatch` gets the batches newest first. For a query without `before`, the result's `ends` has the offset in each partition
 * from which the page was read backwards.
 */
export async function requestPage(
  context: Context,
  query: HistoryQuery,
  send: (request: Draft<HistoryRequest>) => Promise<HistoryResponse>,
  onBatch: (batch: HistoryBatch) => void,
) {
  let { before, limit, ...selection } = query;
  for (let ends: readonly number[] | undefined; ;) {
    const position = before && { topicId: topicIdBytes(before.topicId), before: [...before.offsets] };
    const reply = await send({ ...selection, ...position, limit: Math.min(limit, 2 ** 32 - 1) });
    const topicId = topicIdOf(reply.topicId) as TopicId;
    let rest = reply.isCompressed ? await context.codecs.decompress('gzip', reply.batches) : reply.batches;
    const batches = reply.partitions.map((partition) => {
      const header = parseBatchHeader(rest, { topic: query.topic, partition });
      const bytes = rest.subarray(0, header.size);
      rest = rest.subarray(header.size);
      limit -= header.recordsCount;
      return { partition, header, bytes };
    });
    for (const batch of batches.reverse()) onBatch(batch);
    ends ??= reply.ends;
    before = reply.before.length === 0 ? undefined : { topicId, offsets: reply.before };
    if (before === undefined || (limit <= 0 && reply.hasOlder)) return { topicId, ends, before };
  }
}
