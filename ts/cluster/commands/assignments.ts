import type { Failure } from '@millrace/protocol/errors';
import type { Assignments } from '../../model/config/topic-changes.js';
import type { Image } from '../metadata/image.js';

/** Validates a manual assignment of replicas to `added` new partitions, and returns the failure, if any. */
export function assignmentsError(
  image: Image,
  assignments: Assignments,
  added: number,
  replicationFactor: number,
): Failure | undefined {
  const error = 'invalid-assignment';
  if (assignments.length !== added)
    return {
      error,
      message: `Attempted to add ${added} additional partition(s), but ${assignments.length} assignment(s) were specified.`,
    };
  for (const [partition, replicas] of assignments.entries()) {
    const problem = replicasProblem(image, partition, replicas, replicationFactor);
    if (problem !== undefined) return { error, message: `The manual partition assignment includes ${problem}.` };
  }
  return undefined;
}

function replicasProblem(
  { nodes }: Image,
  partition: number,
  replicas: readonly number[],
  replicationFactor: number,
): string | undefined {
  if (replicas.length === 0) return `an empty replica list for partition ${partition}`;
  const unknown = replicas.find((nodeId) => !nodes.has(nodeId));
  if (unknown !== undefined) return `broker ${unknown} for partition ${partition}, but no such broker is registered`;
  const leaving = replicas.find((nodeId) => nodes.get(nodeId)?.departure !== undefined);
  if (leaving !== undefined) return `broker ${leaving} for partition ${partition}, but that broker is leaving the cluster`;
  const repeated = replicas.find((nodeId, index) => replicas.indexOf(nodeId) < index);
  if (repeated !== undefined) return `the broker ${repeated} more than once for partition ${partition}`;
  if (replicas.length !== replicationFactor)
    return `${replicas.length} replica(s) for partition ${partition}, but the other partitions have ${replicationFactor}`;
  if (replicas.every((nodeId) => nodes.get(nodeId)?.state === 'fenced')) return `only fenced brokers for partition ${partition}`;
  return undefined;
}
