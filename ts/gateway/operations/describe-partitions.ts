import type { Failure, PartitionDescription } from '../../model/ports.js';
import type { Result } from '../../model/result.js';
import type { RoutedPartition } from '../routing.js';

/** Maximum concurrent calls, so that describing a whole node does not crowd out other requests. */
const inFlightMax = 64;

/** Describes the partitions and returns the results in the same order. `done` is called once, possibly before this returns. */
export function describePartitions(
  partitions: readonly RoutedPartition[],
  done: (results: readonly Result<PartitionDescription, Failure>[]) => void,
): void {
  const results = new Array<Result<PartitionDescription, Failure>>(partitions.length);
  let next = 0;
  let inFlight = 1;
  let isStarting = false;
  const onCallDone = () => {
    inFlight -= 1;
    if (inFlight === 0 && next === partitions.length) done(results);
    else if (!isStarting) startMore();
  };
  const startMore = () => {
    isStarting = true;
    for (let each = partitions[next]; each !== undefined && inFlight < inFlightMax; each = partitions[next]) {
      const [index, { calls, route }] = [next, each];
      next += 1;
      inFlight += 1;
      calls.call<PartitionDescription>(
        (port, callback) => port.describe(route.handle, callback),
        (result) => {
          results[index] = result;
          onCallDone();
        },
      );
    }
    isStarting = false;
  };
  startMore();
  onCallDone();
}
