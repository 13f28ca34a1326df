import { mapBounded } from '../../operations/map-bounded.js';

/**
 * Calls `handle` for every partition of every topic in a request. When all calls have completed, passes the results to
 * `done`, grouped by topic and in request order.
 */
export function eachPartition<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  handle: (topic: T, partition: T['partitions'][number], report: (response: R) => void) => void,
  done: (responses: readonly (readonly R[])[]) => void,
): void {
  const items = topics.flatMap((topic) => topic.partitions.map((partition: T['partitions'][number]) => ({ topic, partition })));
  mapBounded<(typeof items)[number], R>(
    items,
    ({ topic, partition }, report) => handle(topic, partition, report),
    (results) => {
      let at = 0;
      done(
        topics.map(({ partitions }) => {
          at += partitions.length;
          return results.slice(at - partitions.length, at);
        }),
      );
    },
  );
}
