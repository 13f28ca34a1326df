// `@millrace/client/low-level`: reads for tools and frameworks that manage offsets or memory themselves. They are functions and not
// methods, so that a page which does not import them does not download them. A node also serves this as /sdk-low-level.js.

import type { Client } from '../core/client.js';
import { type ConsumerRecord, RawBatch } from '../core/consumer/batch.js';
import type { Consumer } from '../core/consumer/consumer.js';
import { type FetchOptions, type FetchResult, fetchOnce } from '../core/consumer/fetch.js';
import { type RangeOptions, readPartition } from '../core/consumer/range.js';
import { resolveTopics } from '../core/declaration.js';
import type { GroupConsumer } from '../core/group/group-consumer.js';
import type { KeyOf, Topic, ValueOf } from '../core/topic.js';

export type { FetchOptions, FetchResult, RangeOptions, RawBatch };

/** Fetches records from one partition with a single request, without subscribing. */
export function fetch<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
  client: Client,
  options: FetchOptions<Key, Value, T>,
): Promise<FetchResult<KeyOf<T, Key>, ValueOf<T, Value>>> {
  return fetchOnce(client.context, resolveTopics(options));
}

/** Iterates over a range of one partition. The iteration ends at `endOffset`, or by default at the current end of the log. */
export function read<Key = Uint8Array | null, Value = Uint8Array | null, T extends Topic = string>(
  client: Client,
  options: RangeOptions<Key, Value, T>,
): AsyncIterableIterator<ConsumerRecord<KeyOf<T, Key>, ValueOf<T, Value>>> {
  return readPartition(client.context, resolveTopics(options));
}

/** Like `consumer.batches()`, but records are read in place. At very high record rates, this saves allocating an object for each. */
export function rawBatches<Key, Value>(
  consumer: Consumer<Key, Value> | GroupConsumer<Key, Value>,
): AsyncIterableIterator<RawBatch> {
  return consumer.batchesAs(
    ({ partition, records, end, highWatermark }) => new RawBatch(partition, records, end.offset, highWatermark),
  );
}
