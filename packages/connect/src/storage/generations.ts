// The rules for replacing and placing a connector's tasks.
//
// A "generation" is one set of a connector's tasks, with a random ID. A new configuration or a stop begins a new one. A source
// task of an earlier generation may still run on a frozen worker, so its transactional id stays in `unfencedIds` until it has
// been fenced.
//
// A task is placed by giving it a partition of the control topic. The workers consume that topic as one consumer group, and each
// runs the tasks of the partitions that it is assigned.

import { randomBytes } from 'node:crypto';
import type { ConnectorSummary, TaskPlacement } from '../control/status.js';
import type { StoredConnector } from './config-store.js';

/**
 * Returns a source task's transactional id. It contains the generation, so fencing an earlier one never affects the current one.
 */
export function transactionalIdOf(group: string, { name, generation }: ConnectorSummary, taskId: number): string {
  return `${group}-${name}-${generation}-${taskId}`;
}

export function sinkGroupOf(group: string, connectorName: string): string {
  return `${group}-${connectorName}`;
}

export function nextGeneration(
  group: string,
  current: StoredConnector | undefined,
): Pick<StoredConnector, 'generation' | 'unfencedIds'> {
  const mayHaveProducers = current?.type === 'source' && current.state !== 'STOPPED';
  const ids = mayHaveProducers ? current.tasks.map((_task, id) => transactionalIdOf(group, current, id)) : [];
  return { generation: randomBytes(6).toString('hex'), unfencedIds: [...(current?.unfencedIds ?? []), ...ids] };
}

/** Existing tasks keep their partitions of the control topic, and new ones take the lowest free partitions. */
export function placeTasks(
  count: number,
  existing: readonly TaskPlacement[],
  connectors: readonly ConnectorSummary[],
): readonly TaskPlacement[] {
  const taken = new Set(connectors.flatMap(({ tasks }) => tasks.map(({ partition }) => partition)));
  const tasks = existing.slice(0, count);
  for (let partition = 0; tasks.length < count; partition++) {
    if (!taken.has(partition)) tasks.push({ partition, restartCount: 0 });
  }
  return tasks;
}
