import { mapStepwise } from '@millrace/common/stepwise';
import { addingReplicas, removingReplicas } from '@millrace/protocol/admin/reassignment';
import { listPartitionReassignments } from '@millrace/protocol/kafka/schema/46-list-partition-reassignments';
import type { PartitionRoute, TopicRoute } from '../../../model/ports.js';
import { distinctPartitions } from './distinct.js';
import { apiHandler } from './handler.js';
import { routeIn } from './leadership.js';
import { succeeded } from './outcome.js';

/** As in Kafka, a partition that does not exist is left out, like one that is not being reassigned. */
export const listPartitionReassignmentsHandler = apiHandler(
  listPartitionReassignments,
  function* ({ operations }, { topics }, respond) {
    const { view } = operations.routing;
    const named =
      topics && (yield* distinctPartitions(topics, ({ name, partitionIndexes: partitions }) => ({ name, partitions })));
    const requested: Iterable<Pick<TopicRoute, 'name' | 'partitions'>> =
      named === null
        ? view.topics()
        : yield* mapStepwise(named, ({ name, partitions }) => {
            return { name, partitions: partitions.flatMap((partition) => routeIn(view, name, partition) ?? []) };
          });
    const listed = yield* mapStepwise(requested, ({ name, partitions }) => ({ name, partitions: partitions.flatMap(entryOf) }));
    respond({ ...succeeded, topics: listed.filter(({ partitions }) => partitions.length > 0) });
  },
);

function entryOf(route: PartitionRoute) {
  const { partition: partitionIndex, replicas, reassignment } = route;
  if (reassignment === undefined) return [];
  return [{ partitionIndex, replicas, addingReplicas: addingReplicas(route), removingReplicas: removingReplicas(route) }];
}
