// One fetch request, and the batches of its response. A request server needs only this, and so a page can do without fetch.ts.

import { unlessAborted } from '@millrace/common/async';
import { topicIdBytes } from '@millrace/protocol/ids';
import { type Context, withRetries } from '../context.js';
import { CorruptDataError } from '../errors.js';
import { checkCrc, decompressRecords, hasNoRecords, parseBatchHeader, StoredRecords, type TopicPartition } from './batch.js';
import { type IsolationOption, wireIsolation } from './isolation.js';
import type { Position } from './positions.js';

interface FetchQuery extends TopicPartition, IsolationOption {
  readonly maxBytes: number;
  readonly minBytes?: number;
  readonly maxWaitMs?: number;
}

type Prepare = (records: StoredRecords) => Promise<void>;

export interface FetchedBatch {
  readonly end: { readonly offset: number; readonly leaderEpoch: number };
  readonly records: StoredRecords | undefined;
}

/** Retries on retriable errors. There are no batches if the position is not in the log, which `reply.diverged` then explains. */
export async function fetchBatches(
  context: Context,
  query: FetchQuery,
  { offset, leaderEpoch, topicId }: Partial<Position> & { readonly offset: number },
  signal?: AbortSignal,
  prepare?: Prepare,
) {
  const fetch = { ...query, offset, leaderEpoch, topicId: topicId && topicIdBytes(topicId), isolation: wireIsolation(query) };
  signal?.throwIfAborted();
  const promise = withRetries(context, context.requestTimeoutMs + (query.maxWaitMs ?? 0), (ms) => {
    signal?.throwIfAborted();
    return context.recentTopics.request(query.topic, () => context.connection.call({ fetch }, 'fetch', ms));
  });
  const reply = await unlessAborted(promise, signal);
  return { reply, batches: reply.diverged ? [] : await decodeBatches(context, query, offset, reply.batches, prepare) };
}

/** Decodes batches up to the first corrupt one. The corruption is thrown only if it is in the first batch. */
async function decodeBatches(context: Context, source: TopicPartition, from: number, bytes: Uint8Array, prepare?: Prepare) {
  const batches: FetchedBatch[] = [];
  // All batches stay in memory until they are read, so leave the rest to the next fetch once they reach the limit.
  let size = 0;
  try {
    for (let rest = bytes; rest.length > 0 && size < context.codecs.decompressedSizeMax;) {
      const header = parseBatchHeader(rest, source);
      const batch = rest.subarray(0, header.size);
      rest = rest.subarray(header.size);
      checkCrc(batch, header, source, context);
      const recordBytes = hasNoRecords(header) ? undefined : await decompressRecords(batch, header, source, context);
      size += recordBytes?.length ?? 0;
      const records = recordBytes && new StoredRecords(header, recordBytes, from, Number.POSITIVE_INFINITY, source);
      if (records !== undefined) await prepare?.(records);
      batches.push({ end: { offset: header.lastOffset + 1, leaderEpoch: header.leaderEpoch }, records });
    }
  } catch (error) {
    if (batches.length === 0 || !(error instanceof CorruptDataError)) throw error;
  }
  return batches;
}
