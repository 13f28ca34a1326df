import type { JsonObject } from '../api/records.js';
import type { SourceContext } from '../api/source.js';
import { isStruct } from './values.js';

export type StoredOffsets = SourceContext<unknown>['offsets'];

/** Identifies a source partition, whatever the order of its fields. */
export function sourcePartitionKey(partition: JsonObject): string {
  return JSON.stringify(partition, (_name, value: unknown) =>
    isStruct(value) ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1))) : value,
  );
}

export function offsetLookup(offsets: StoredOffsets): Pick<SourceContext<unknown>, 'offsets' | 'offsetOf'> {
  const byKey = new Map(offsets.map(({ partition, offset }) => [sourcePartitionKey(partition), offset]));
  return { offsets, offsetOf: (partition) => byKey.get(sourcePartitionKey(partition)) };
}
