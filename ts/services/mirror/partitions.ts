import type { Result } from '@millrace/common/result';
import { partitionKey, type TopicPartition } from '@millrace/protocol/ids';

/** A value or an error message for each partition, by `keyOf`. */
export type PartitionResults<T> = ReadonlyMap<string, Result<T, string>>;

/** Returns a partition's value, or throws its error. */
export function resultFor<T>(results: PartitionResults<T>, partition: TopicPartition): T {
  const result = results.get(partitionKey(partition));
  if (result?.ok) return result.value;
  throw new Error(result?.error ?? 'the response of the source omits the partition');
}
