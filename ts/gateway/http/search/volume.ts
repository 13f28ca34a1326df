// Counts a topic's records by time without reading them: the time index gives the offset at which each interval begins. A
// record therefore counts at the largest timestamp up to it in its partition, which is later than its own if it was written
// late.

import { ok, type Result } from '@millrace/common/result';
import type { TopicVolume } from '@millrace/protocol/admin/generated/api';
import type { Failure } from '@millrace/protocol/errors';
import type { FoundOffset, TopicRoute } from '../../../model/ports.js';
import { type ListedOffsets, resolveOffsets } from '../../operations/list-offsets.js';
import type { RouteContext } from '../route.js';
import { clockSkewMsMax } from './search.js';

const partitionsMax = 64;
/** A lookup in a tiered topic may download a chunk from the bucket, so such a topic gets fewer intervals. */
const intervalsCounts = { local: 48, tiered: 12 };
const durationMsMax = 20_000;

/** A partition that cannot be read, is too slow, or has a timestamp far in the future is left out of all intervals. */
export async function countVolume(
  { operations: { leaders, clock }, requests }: RouteContext,
  topic: TopicRoute,
  wanted: readonly number[],
): Promise<Result<TopicVolume, Failure>> {
  const deadlineMs = clock.monotonicMs() + durationMsMax;
  const isolation = 'read_committed';
  const find = (partition: number, timestampMs: number) =>
    new Promise<Result<FoundOffset | undefined, Failure>>((done) =>
      requests.runWhenScheduled(() =>
        leaders.withLeader(
          { topic: topic.name, partition },
          ({ calls, route }, onFound) => calls.find(route.handle, timestampMs, isolation, onFound),
          done,
        ),
      ),
    );
  const request = { topic: topic.name, partitions: wanted.slice(0, partitionsMax), at: { at: 'end' }, isolation } as const;
  const [ends, ...firsts] = await Promise.all([
    resolveOffsets(leaders, request),
    ...request.partitions.map((partition) => find(partition, 0)),
  ]);
  if (!ends.ok) return ends;
  const nowMs = Math.ceil(clock.wallMs());
  const oldestMs = Math.min(
    ...firsts.flatMap((first) => (first.ok && first.value?.timestampMs !== undefined ? first.value.timestampMs : [])),
  );
  const startMs = Math.min(oldestMs, nowMs - 1);
  const intervalMs = Math.max(1000, Math.ceil((nowMs - startMs) / intervalsCounts[topic.isTiered ? 'tiered' : 'local']));
  const length = Number.isFinite(oldestMs) ? Math.ceil((nowMs - startMs) / intervalMs) : 0;

  const countPartition = async ({ partition, result: end }: ListedOffsets['offsets'][number], index: number) => {
    let found: Result<FoundOffset | undefined, Failure> | undefined = firsts[index];
    if (!end.ok || !found?.ok) return undefined;
    const counts = new Array<number>(length).fill(0);
    // Each lookup finds the first record of a later interval, so empty intervals cost nothing.
    while (found.value !== undefined && found.value.offset < end.value.offset) {
      const { offset, timestampMs }: FoundOffset = found.value;
      const interval: number = Math.min(length - 1, Math.floor((timestampMs - startMs) / intervalMs));
      found = interval === length - 1 ? ok(undefined) : await find(partition, startMs + (interval + 1) * intervalMs);
      if (!found.ok || clock.monotonicMs() > deadlineMs) return undefined;
      // The time index cannot see past a timestamp far in the future, so the records after it would all count as new.
      if ((found.value?.timestampMs ?? 0) > nowMs + clockSkewMsMax && interval < length - 2) return undefined;
      counts[interval] = Math.min(found.value?.offset ?? end.value.offset, end.value.offset) - offset;
    }
    return counts;
  };
  const counted = (await Promise.all(ends.value.offsets.map(countPartition))).filter((each) => each !== undefined);
  const counts = Array.from({ length }, (_, interval) => counted.reduce((sum, each) => sum + (each[interval] ?? 0), 0));
  return ok({ startMs, intervalMs, counts, partitionsCount: wanted.length, countedPartitions: counted.length });
}
