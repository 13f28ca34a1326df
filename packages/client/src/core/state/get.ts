// Reads one key. The node finds the record (docs/internals/keys.md), and returns a batch that has only that record, or no bytes
// if the key has no value. `update` uses the same steps: `readKey` requests, `recordOf` decodes, and `deserialized` deserializes.

import { unlessAborted } from '@millrace/common/async';
import type { GetRecordRequest, GetRecordResponse } from '@millrace/protocol/proto/generated/messages';
import type { Draft } from '@millrace/protocol/proto/messages';
import { aFunction, aSignal, checkArgument, checkOptions, checkTopicName, type Shape } from '../arguments.js';
import {
  type ConsumerRecord,
  checkCrc,
  decompressRecords,
  deserializeRaw,
  parseBatchHeader,
  StoredRecords,
} from '../consumer/batch.js';
import type { FetchOptions } from '../consumer/fetch.js';
import { aKey, bytesOf } from '../consumer/filter.js';
import { type Context, withRetries } from '../context.js';
import { type OnInvalid, rethrow, unlessInvalid } from '../invalid-records.js';
import { deserializersOf, prepareFor } from '../serde.js';

export interface GetOptions<Key, Value>
  extends Pick<FetchOptions<Key, Value>, 'keyDeserializer' | 'valueDeserializer' | 'signal'> {
  /** Gets the key's record if a deserializer or a schema rejects it, and the key then has no value. Without it, the call rejects. */
  readonly onError?: OnInvalid | undefined;
}

export const getShape: Shape<GetOptions<unknown, unknown>> = {
  keyDeserializer: aFunction,
  valueDeserializer: aFunction,
  onError: aFunction,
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
  return deserialized(await recordOf(context, topic, await unlessAborted(reply, options.signal)), options);
}

export function readKey(
  context: Context,
  { topic, key, turnMs, hasConflicted }: Draft<GetRecordRequest> & { readonly topic: string },
  timeoutMs: number,
  signal?: AbortSignal,
): Promise<GetRecordResponse> {
  const { connection, recentTopics, requestTimeoutMs } = context;
  return withRetries(context, timeoutMs, (ms) => {
    signal?.throwIfAborted();
    const body = { getRecord: { topic, key, turnMs, hasConflicted } };
    return recentTopics.request(topic, () => connection.call(body, 'getRecord', Math.min(ms, requestTimeoutMs)));
  });
}

export async function recordOf(context: Context, topic: string, { partition, batch }: GetRecordResponse) {
  if (batch.length === 0) return undefined;
  const source = { topic, partition };
  const header = parseBatchHeader(batch, source);
  checkCrc(batch, header, source, context);
  const bytes = await decompressRecords(batch, header, source, context);
  const [record] = new StoredRecords(header, bytes, 0, Number.POSITIVE_INFINITY, source).raw();
  return record;
}

const invalidHint =
  'with the option onError, get and update treat the key as having no value, so update can replace or delete it';

/** Rejects by default if the record is invalid. Otherwise `update` would overwrite old rows after a change of their schema. */
export async function deserialized<Key, Value>(record: ConsumerRecord | undefined, options: GetOptions<Key, Value>) {
  if (record === undefined) return undefined;
  const deserializers = deserializersOf(options);
  await prepareFor([record], deserializers, options.signal);
  const deserialize = () => deserializeRaw(record, deserializers, invalidHint) as ConsumerRecord<Key, Value>;
  return unlessInvalid(deserialize, options.onError ?? rethrow);
}
