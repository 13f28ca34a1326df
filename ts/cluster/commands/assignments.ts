import type { Failure } from '../../model/errors.js';
import type { Assignments } from '../../model/topic-changes.js';
import type { ClusterDefaults } from './decision.js';

/**
 * Validates a manual replica assignment and returns the failure, if any. Each partition must have exactly one replica, on
 * this node.
 */
export function assignmentsError(assignments: Assignments, { nodeId }: ClusterDefaults): Failure | undefined {
  for (const [partition, replicas] of assignments.entries()) {
    const unknown = replicas.find((node) => node !== nodeId);
    if (replicas.length === 0)
      return invalid(`The manual partition assignment includes an empty replica list for partition ${partition}.`);
    if (unknown !== undefined)
      return invalid(
        `The manual partition assignment includes broker ${unknown} for partition ${partition}, but no such broker is registered.`,
      );
    if (replicas.length > 1)
      return invalid(`The manual partition assignment includes the broker ${nodeId} more than once for partition ${partition}.`);
  }
  return undefined;
}

function invalid(message: string): Failure {
  return { error: 'invalid-assignment', message };
}
