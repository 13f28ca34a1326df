import { unlessAborted } from '@millrace/common/async';
import type { GetRecordResponse } from '@millrace/protocol/proto/generated/messages';
import { aFunction, aSignal, checkArgument, checkOptions, checkTopicName, type Shape } from '../arguments.js';
import { type ConsumerRecord, checkCrc, decompressRecords, parseBatchHeader, StoredRecords } from '../consumer/batch.js';
import type { FetchOptions } from '../consumer/fetch.js';
import { aKey, bytesOf } from '../consumer/filter.js';
import { type Context, withRetries } from '../context.js';
import { deserializersOf } from '../serde.js';

export type GetOptions<Key, Value> = Pick<FetchOptions<Key, Value>, 'keyDeserializer' | 'valueDeserializer' | 'signal'>;

export const getShape: Shape<GetOptions<unknown, unknown>> = {
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  signal: aSignal,
};

/** Asks the node for the latest committed record with this key. Retries temporary errors until the timeout. */
export async function getRecord<Key, Value>(
  context: Context,
  { topic, key }: { readonly topic: string; readonly key: string | Uint8Array },
  options: GetOptions<Key, Value>,
): Promise<ConsumerRecord<Key, Value> | undefined> {
  checkTopicName('get', topic);
  checkArgument('get', 'the key', key, aKey);
  checkOptions('get', options, getShape);
  const reply = readKey(context, { topic, key: bytesOf(key) }, context.requestTimeoutMs, options.signal);
  return recordOf(context, topic, await unlessAborted(reply, options.signal), options);
}

export function readKey(
  context: Context,
  { topic, key, turnMs }: { readonly topic: string; readonly key: Uint8Array; readonly turnMs?: number },
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<GetRecordResponse> {
  const { connection, recentTopics, requestTimeoutMs } = context;
  return withRetries(context, timeoutMs, (ms) => {
    signal?.throwIfAborted();
    const body = { getRecord: { topic, key, turnMs } };
    return recentTopics.request(topic, () => connection.call(body, 'getRecord', Math.min(ms, requestTimeoutMs)));
  });
}

export async function recordOf<Key, Value>(
  context: Context,
  topic: string,
  { partition, batch }: GetRecordResponse,
  options: GetOptions<Key, Value>,
): Promise<ConsumerRecord<Key, Value> | undefined> {
  if (batch.length === 0) return undefined;
  const source = { topic, partition };
  const header = parseBatchHeader(batch, source);
  checkCrc(batch, header, source, context);
  const bytes = await decompressRecords(batch, header, source, context);
  const records = new StoredRecords(header, bytes, 0, Number.POSITIVE_INFINITY, source);
  const deserializers = deserializersOf(options);
  await records.prepare(deserializers, options.signal);
  const [record] = records.deserialized(deserializers);
  return record as ConsumerRecord<Key, Value> | undefined;
}
