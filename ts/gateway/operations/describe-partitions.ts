import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { PartitionDescription } from '../../model/ports.js';
import type { RoutedPartition } from '../routing.js';
import { mapBounded } from './map-bounded.js';

/** Describes the partitions and returns the results in the same order. `done` is called once, possibly before this returns. */
export function describePartitions(
  partitions: readonly RoutedPartition[],
  done: (results: readonly Result<PartitionDescription, Failure>[]) => void,
): void {
  mapBounded<RoutedPartition, Result<PartitionDescription, Failure>>(
    partitions,
    ({ calls, route }, onResult) => calls.call((port, callback) => port.describe(route.handle, callback), onResult),
    done,
  );
}
