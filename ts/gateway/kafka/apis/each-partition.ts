import { mapNested, mapStepwise, type Stepwise } from '@millrace/common/stepwise';
import type { Failure } from '@millrace/protocol/errors';
import { mapBounded } from '../../requests/map-bounded.js';
import { AuthorizedItems } from './authorized.js';

/**
 * Calls `handle` for every partition of every topic in a request. When all calls have completed, passes the results to
 * `done`, grouped by topic and in request order.
 */
export function* eachPartition<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  handle: (topic: T, partition: T['partitions'][number], report: (response: R) => void) => void,
  done: (responses: readonly (readonly R[])[]) => void,
): Stepwise {
  const items: { readonly topic: T; readonly partition: T['partitions'][number] }[] = [];
  yield* mapNested(topics, (topic) => mapStepwise(topic.partitions, (partition) => items.push({ topic, partition })));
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

/** Like `eachPartition`, but checks each topic first. The partitions of a denied topic get the response of `denied`. */
export function* eachAllowedPartition<T extends { readonly partitions: readonly unknown[] }, R>(
  topics: readonly T[],
  {
    denialOf,
    denied,
  }: { denialOf(topic: T): Failure | undefined; denied(partition: T['partitions'][number], denial: Failure): R },
  handle: (topic: T, partition: T['partitions'][number], report: (response: R) => void) => void,
  done: (responses: readonly (readonly R[])[]) => void,
): Stepwise {
  const items = yield* AuthorizedItems.check(topics, denialOf);
  yield* eachPartition(items.allowed, handle, (responses) =>
    done(items.merge(responses, ({ partitions }, denial) => partitions.map((partition) => denied(partition, denial)))),
  );
}
