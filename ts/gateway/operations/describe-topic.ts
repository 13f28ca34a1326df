import { failed, ok, type Result } from '@millrace/common/result';
import type { ErrorName, Failure } from '@millrace/protocol/errors';
import { noNode } from '../../model/cluster.js';
import type { PartitionDescription, PartitionRoute, TieringState, TopicRoute } from '../../model/ports.js';
import { remoteReadPending } from '../../model/tiering.js';
import type { RoutedPartition } from '../partitions/routing.js';
import { leaderCallsMax, mapBounded } from '../requests/map-bounded.js';
import { onPartitions } from '../requests/queue.js';
import type { Operations } from './operations.js';

/** A partition's log, as its leader reports it. */
interface PartitionUsage
  extends Pick<
    PartitionDescription,
    'logStart' | 'lastStable' | 'highWatermark' | 'size' | 'segmentsCount' | 'compaction' | 'keyIndexSize'
  > {
  /** How many offsets each follower is behind the leader's log end. Followers that have not reported to it are omitted. */
  readonly followers: readonly { readonly nodeId: number; readonly lag: number }[];
  readonly tiering?: Omit<TieringState, 'isLogStartKnown'>;
}

export interface TopicUsage {
  readonly topic: TopicRoute;
  /** By partition number. A partition whose leader is missing or did not respond has no entry. */
  readonly usage: ReadonlyMap<number, PartitionUsage>;
}

type Done<T> = (result: Result<T, Failure>) => void;
type Ports = Pick<Operations, 'routing' | 'leaders' | 'clock'>;

/** How long to wait for leaders on other nodes. One of them may be frozen and not yet fenced. */
const remoteWaitMs = 2_000;

/** Errors that are expected while leadership moves, and so do not fail the whole description. */
const leaderErrors: ReadonlySet<ErrorName> = new Set([
  'not-leader',
  'leader-not-available',
  'leader-changed',
  'remote-read-pending',
]);

/** Describes a topic with the current offsets and sizes of its partitions. Fails if a partition on this node has an error. */
export function describeTopic(ports: Ports, name: string, done: Done<TopicUsage>): void {
  onPartitions(ports.routing.topic(name)?.partitions.length ?? 0, (onResult) => describeNow(ports, name, onResult), done);
}

function describeNow({ routing, leaders, clock }: Ports, name: string, done: Done<TopicUsage>): void {
  const topic = routing.topic(name);
  if (topic === undefined) {
    done(failed({ error: 'unknown-topic' }));
    return;
  }
  const usage = new Map<number, PartitionUsage>();
  const local = topic.partitions.filter(({ leader }) => leader === routing.view.nodeId);
  const pending = { local: new Set(local), all: new Set(topic.partitions) };
  let isLate = false;
  let isDone = false;
  const finish = (failure?: Failure) => {
    if (isDone || (failure === undefined && (isLate ? pending.local : pending.all).size > 0)) return;
    isDone = true;
    cancel();
    done(failure === undefined ? ok({ topic, usage }) : failed(failure));
  };
  const cancel = clock.after(remoteWaitMs, () => {
    isLate = true;
    finish();
  });
  const describeOne = (route: PartitionRoute, next: (_: undefined) => void) => {
    if (isDone) return next(undefined);
    const onResult = (result: Result<PartitionDescription, Failure>) => {
      const isLocal = pending.local.delete(route);
      pending.all.delete(route);
      if (result.ok) usage.set(route.partition, usageOf(result.value));
      finish(!result.ok && isLocal && !leaderErrors.has(result.error.error) ? result.error : undefined);
      next(undefined);
    };
    const request = { topic: name, partition: route.partition, waitMs: route.leader === noNode ? 0 : remoteWaitMs };
    leaders.withLeader(request, describePartition, onResult);
  };
  const remote = topic.partitions.filter((route) => !pending.local.has(route));
  mapBounded([...local, ...remote], describeOne, () => finish(), leaderCallsMax);
}

function describePartition({ calls, route }: RoutedPartition, done: Done<PartitionDescription>): void {
  calls.describe(route.handle, (result) =>
    done(result.ok && result.value.tiering?.isLogStartKnown === false ? failed(remoteReadPending) : result),
  );
}

function usageOf(log: PartitionDescription): PartitionUsage {
  const { logStart, lastStable, highWatermark, size, segmentsCount, replication, compaction, tiering, keyIndexSize } = log;
  const followers = replication?.followers.map(({ nodeId, end }) => ({ nodeId, lag: Math.max(0, replication.logEnd - end) }));
  return {
    logStart,
    lastStable,
    highWatermark,
    size,
    segmentsCount,
    followers: followers ?? [],
    ...(keyIndexSize !== undefined && { keyIndexSize }),
    ...(compaction && { compaction }),
    ...(tiering && { tiering: tieringUsageOf(tiering) }),
  };
}

function tieringUsageOf({ localStartOffset, remoteEndOffset, remoteSize, uploadLagSize }: TieringState) {
  return { localStartOffset, remoteEndOffset, remoteSize, uploadLagSize };
}

/** Describes the partitions and returns the results in the same order. `done` is called once, possibly before this returns. */
export function describePartitions(
  partitions: readonly RoutedPartition[],
  done: (results: readonly Result<PartitionDescription, Failure>[]) => void,
): void {
  mapBounded<RoutedPartition, Result<PartitionDescription, Failure>>(
    partitions,
    ({ calls, route }, onResult) => calls.describe(route.handle, onResult),
    done,
  );
}
