import type { ReassignmentResult } from '@millrace/protocol/admin/reassignment';
import { alterPartitionReassignments } from '@millrace/protocol/kafka/schema/45-alter-partition-reassignments';
import { reassignPartitions } from '../../operations/reassignments.js';
import { apiHandler } from './handler.js';
import { type Outcome, outcomeOf, succeeded } from './outcome.js';

export const alterPartitionReassignmentsHandler = apiHandler(
  alterPartitionReassignments,
  ({ operations, access }, { topics, allowReplicationFactorChange }, respond) => {
    const partitions = topics.flatMap(({ name: topic, partitions }) =>
      partitions.map(({ partitionIndex: partition, replicas }) => ({ topic, partition, replicas: replicas ?? undefined })),
    );
    const request = { partitions, allowsReplicationFactorChange: allowReplicationFactorChange };
    return reassignPartitions(operations, access, request).then((result) =>
      respond({
        allowReplicationFactorChange,
        ...(result.ok ? succeeded : outcomeOf(result.error)),
        responses: result.ok ? byTopic(result.value) : [],
      }),
    );
  },
);

function byTopic(results: readonly ReassignmentResult[]) {
  const topics = new Map<string, (Outcome & { readonly partitionIndex: number })[]>();
  for (const { topic, partition, failure } of results) {
    const partitions = topics.get(topic) ?? [];
    partitions.push({ partitionIndex: partition, ...(failure === undefined ? succeeded : outcomeOf(failure)) });
    topics.set(topic, partitions);
  }
  return Array.from(topics, ([name, partitions]) => ({ name, partitions }));
}
