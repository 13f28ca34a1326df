import { unlessAborted } from '@millrace/common/async';
import { aFunction, aSignal, checkArgument, checkOptions, checkTopicName, type Shape } from '../arguments.js';
import { type Context, withRetries } from '../context.js';
import { deserializersOf } from '../serde.js';
import { type ConsumerRecord, checkCrc, decompressRecords, parseBatchHeader, StoredRecords } from './batch.js';
import type { FetchOptions } from './fetch.js';
import { aKey, bytesOf } from './filter.js';

export type GetOptions<Key, Value> = Pick<FetchOptions<Key, Value>, 'keyDeserializer' | 'valueDeserializer' | 'signal'>;

const getShape: Shape<GetOptions<unknown, unknown>> = {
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
  const { signal } = options;
  const body = { getRecord: { topic, key: bytesOf(key) } };
  const reply = withRetries(context, context.requestTimeoutMs, (ms) => {
    signal?.throwIfAborted();
    return context.recentTopics.request(topic, () => context.connection.call(body, 'getRecord', ms));
  });
  const { partition, batch } = await unlessAborted(reply, signal);
  if (batch.length === 0) return undefined;
  const source = { topic, partition };
  const header = parseBatchHeader(batch, source);
  checkCrc(batch, header, source, context);
  const bytes = await decompressRecords(batch, header, source, context);
  const records = new StoredRecords(header, bytes, 0, Number.POSITIVE_INFINITY, source);
  const deserializers = deserializersOf(options);
  await records.prepare(deserializers, signal);
  const [record] = records.deserialized(deserializers);
  return record as ConsumerRecord<Key, Value> | undefined;
}
