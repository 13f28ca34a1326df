import type { ReplicaUsage } from '@millrace/protocol/admin/node-usage';
import type { LogStore } from '../native/log.js';
import type { Partition } from './partition.js';

/** The size of each replica, and for those that lead, how far their followers are behind. */
export function replicaUsages(store: Pick<LogStore, 'extent'>, partitions: Iterable<Partition>): readonly ReplicaUsage[] {
  return [...partitions].flatMap(({ handle, topicId, index: partition, isLeader }) => {
    const extent = store.extent(handle);
    if (extent === undefined) return [];
    const { size, logEnd, followers = [] } = extent;
    if (!isLeader) return { topicId, partition, size };
    const lags = Array.from({ length: followers.length / 2 }, (_, at) => {
      return [followers[2 * at] ?? 0, Math.max(0, logEnd - (followers[2 * at + 1] ?? 0))] as const;
    });
    return { topicId, partition, size, lags };
  });
}
