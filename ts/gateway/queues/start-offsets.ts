import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { NamedPartitions } from '../../model/groups/group-members.js';
import type { SharedPartition } from '../../model/groups/share-records.js';
import { groupFailure } from '../operations/group-routing.js';
import { partitionsPerRequestMax } from '../operations/groups.js';
import { type ListedOffsets, listOffsets } from '../operations/list-offsets.js';
import type { Operations } from '../operations/operations.js';
import type { Start } from '../partitions/start.js';
import { mapBoundedAsync } from '../requests/map-bounded.js';
import { configuredStart } from '../share/durable-state.js';

export interface EnsuredOffsets {
  /** The partitions that now have a start offset. */
  readonly ready: readonly SharedPartition[];
  /** Why some partitions still have no start offset. `undefined` if all have one. */
  readonly failure: Failure | undefined;
}

/**
 * Gives a share group a start offset in those of the partitions where it has none. A partition's leader would do that only at the
 * first fetch, and from the group's config.
 */
export async function ensureStartOffsets(
  { leaders, groupRouting, routing, clock }: Pick<Operations, 'leaders' | 'groupRouting' | 'routing' | 'clock'>,
  groupId: string,
  start: Start | undefined,
  topics: readonly NamedPartitions[],
): Promise<EnsuredOffsets> {
  const ready: SharedPartition[] = [];
  const config = routing.view.groupConfigOf(groupId);
  const failures = await mapBoundedAsync(
    topics.flatMap(split),
    async ({ topic, topicId, partitions }): Promise<Failure | undefined> => {
      const at = start ?? configuredStart(config, routing.topic(topic), clock.wallMs());
      const listed = await new Promise<Result<ListedOffsets, Failure>>((resolve) =>
        listOffsets(leaders, { topic, partitions, at, isolation: config.workerIsolationLevel }, resolve),
      );
      if (!listed.ok) return listed.error;
      if (listed.value.topicId !== topicId) return { error: 'stale-topic-id' };
      const found = listed.value.offsets;
      const offsets = found.flatMap(({ partition, result }) =>
        result.ok ? [{ topic, topicId, partition, startOffset: result.value.offset }] : [],
      );
      const [unlisted] = found.flatMap(({ result }) => (result.ok ? [] : [result.error]));
      return new Promise((resolve) =>
        groupRouting.forward('alterShareOffsets', { groupId, offsets, isOnlyMissing: true }, (stored) => {
          if (stored.ok) for (const { partition } of offsets) ready.push({ topicId, partition });
          resolve(stored.ok ? unlisted : groupFailure(stored.error));
        }),
      );
    },
  );
  return { ready, failure: failures.find((failure) => failure !== undefined) };
}

function split({ partitions, ...topic }: NamedPartitions): readonly NamedPartitions[] {
  return Array.from({ length: Math.ceil(partitions.length / partitionsPerRequestMax) }, (_, index) => ({
    ...topic,
    partitions: partitions.slice(index * partitionsPerRequestMax, (index + 1) * partitionsPerRequestMax),
  }));
}
