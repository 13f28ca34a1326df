// Implements `client.get`, which reads the latest record of one key from a topic. The node does the search
// (docs/internals/keys.md). It responds with a record batch that has only that record, or with no bytes if the key has no value.
//
// A read has three steps, which `client.update` (update.ts) also calls one by one: `readKey` sends the request, `recordOf` takes
// the record out of the batch, and `deserialized` applies the application's deserializers.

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
  /**
   * Called with the error if a deserializer or a schema rejects the key's record. The key then counts as having no value. Without
   * `onError`, the call rejects.
   */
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

/**
 * Sends the request, with retries. Only `update` sets `turnMs` and `hasConflicted`. They ask for a *turn*: a period in which the
 * node makes other clients' updates of the key wait.
 */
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

/**
 * Deserializes a record. If that fails and there is no `onError`, this rejects instead of reporting "no value". Otherwise
 * `update` would silently overwrite the values that were written before a change of their schema.
 */
export async function deserialized<Key, Value>(record: ConsumerRecord | undefined, options: GetOptions<Key, Value>) {
  if (record === undefined) return undefined;
  const deserializers = deserializersOf(options);
  await prepareFor([record], deserializers, options.signal);
  const deserialize = () => deserializeRaw(record, deserializers, invalidHint) as ConsumerRecord<Key, Value>;
  return unlessInvalid(deserialize, options.onError ?? rethrow);
}
