// Starts partition reassignments, and reports the progress of those that are running. The controller carries them out. The Kafka
// handlers and the admin API call this.

import { failed, ok, type Result } from '@millrace/common/result';
import {
  addingReplicas,
  type PartitionTarget,
  type Reassignment,
  type ReassignmentProgress,
  type ReassignmentRequest,
  type ReassignmentResult,
  removingReplicas,
} from '@millrace/protocol/admin/reassignment';
import type { Failure } from '@millrace/protocol/errors';
import type { ClusterView, PartitionRoute } from '../../model/ports.js';
import type { Access } from '../authorization/access.js';
import { auditedCommands } from '../authorization/audited-commands.js';
import type { Operations } from './operations.js';

/** The request may be forwarded to the controller, so its size is bounded here. */
export const reassignedPartitionsMax = 10_000;
const replicasMax = 10 * reassignedPartitionsMax;

interface Running {
  readonly topic: string;
  readonly route: PartitionRoute;
  readonly reassignment: Reassignment;
}

export async function reassignPartitions(
  { commands, routing }: Operations,
  access: Access,
  request: ReassignmentRequest,
): Promise<Result<readonly ReassignmentResult[], Failure>> {
  const { partitions } = request;
  const replicasCount = partitions.reduce((sum, { replicas = [] }) => sum + replicas.length, 0);
  if (partitions.length > reassignedPartitionsMax || replicasCount > replicasMax) {
    const message = `a request may reassign at most ${reassignedPartitionsMax} partitions with ${replicasMax} replicas; split it`;
    return failed({ error: 'limit-exceeded', message });
  }
  // Names that a client makes up are not forwarded, because they can be of any length.
  const exists = ({ topic }: PartitionTarget) => routing.view.topic(topic) !== undefined;
  const failure: Failure = { error: 'unknown-topic' };
  const unknown = partitions.filter((each) => !exists(each)).map(({ topic, partition }) => ({ topic, partition, failure }));
  const result = await auditedCommands(commands, access).reassignPartitions({
    ...request,
    partitions: partitions.filter(exists),
  });
  return result.ok ? ok([...result.value, ...unknown]) : result;
}

/** The reassignments in progress, of one topic or of all, ordered by topic and partition. */
export function runningReassignments(view: ClusterView, only?: string): readonly Running[] {
  const running: Running[] = [];
  for (const { name: topic, partitions } of view.topics()) {
    if (topic !== (only ?? topic)) continue;
    for (const route of partitions)
      if (route.reassignment !== undefined) running.push({ topic, route, reassignment: route.reassignment });
  }
  return running.sort((a, b) => Number(a.topic > b.topic) - Number(a.topic < b.topic));
}

/** A replica whose node does not report its size in time counts as empty. */
export async function describeReassignments(
  { commands, routing }: Operations,
  only?: string,
): Promise<Result<readonly ReassignmentProgress[], Failure>> {
  const running = runningReassignments(routing.view, only);
  if (running.length === 0) return ok([]);
  const replicas = await commands.describeReassigningReplicas();
  if (!replicas.ok) return replicas;
  const sizes = new Map(
    replicas.value.map(({ topicId, partition, nodeId, size }) => [`${topicId} ${partition} ${nodeId}`, size]),
  );
  // Nodes report no size for a reassignment that has ended meanwhile, so the view is read again.
  return ok(
    runningReassignments(routing.view, only).map((each) =>
      progressOf(each, (nodeId) => sizes.get(`${each.route.topicId} ${each.route.partition} ${nodeId}`) ?? 0),
    ),
  );
}

function progressOf({ topic, route, reassignment }: Running, sizeOn: (nodeId: number) => number): ReassignmentProgress {
  const { partition, leader, isr } = route;
  const adding = addingReplicas(route);
  const size = sizeOn(leader);
  return {
    topic,
    partition,
    ...reassignment,
    adding,
    removing: removingReplicas(route),
    catchingUp: reassignment.target.filter((nodeId) => !isr.includes(nodeId)),
    totalBytes: size * adding.length,
    copiedBytes: adding.reduce((sum, nodeId) => sum + (isr.includes(nodeId) ? size : Math.min(size, sizeOn(nodeId))), 0),
  };
}
