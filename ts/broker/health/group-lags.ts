// Consumer lag for /metrics. The node that coordinates a group has its committed offsets, and asks the partitions' leaders for
// the rest (log-lookups.ts). It needs no replica of its own.
//
// The lag in records needs each partition's high watermark, which all groups share. The lag in seconds needs the timestamp at
// each committed offset, which costs the leader a read. A timestamp is therefore kept until the group commits another offset, and
// groups that keep moving take turns.

import type { Clock } from '@millrace/common/clock';
import { gauge, valuesOf } from '@millrace/common/metrics/definitions';
import type { Collected } from '@millrace/common/metrics/registry';
import type { TopicId } from '@millrace/protocol/ids';
import { offsetsTopic } from '@millrace/protocol/internal-topics';
import { type GroupCommits, groupCommitsMax, type ReportedCommits } from '../../coordinator/groups/group-commits.js';
import { type GroupTopic, SeriesSelector, seriesKey } from '../../coordinator/groups/series-selector.js';
import { noNode } from '../../model/cluster.js';
import { isIsolated } from '../../model/cluster-health.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import { type LogLookup, type LookupResult, lookupsPerRequestMax, noRecord } from '../../model/log-lookup.js';
import type { ClusterView } from '../../model/ports.js';
import { type Backlog, GroupProgress, type Progress } from './group-progress.js';

export interface GroupLag extends Pick<GroupTopic, 'group' | 'topic'>, Progress {
  /** Undefined if a partition's end is unknown, because a sum over only some partitions would hide lag. */
  readonly records: number | undefined;
  readonly seconds: number | undefined;
  /** A partition that has records but no committed offset. The group may have started after them, or be stuck on the first. */
  readonly uncommittedPartition?: number | undefined;
}

export interface GroupLagReport {
  readonly lags: readonly GroupLag[];
  /** Pairs of group and topic that are beyond the limit on series. */
  readonly omittedCount: number;
  /** Whether groups are missing because a coordinator has not loaded its log. */
  readonly isLoading?: true;
  /** The subscribed topics in which a group has no offset at all, and therefore no lag. */
  readonly uncommitted?: readonly GroupLag[];
}

export interface GroupLagPorts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  topicOf(name: string): { readonly topicId: TopicId; readonly partitions: readonly { readonly leader: number }[] } | undefined;
  /** Resolves with one result for each lookup, or with none if the node does not respond. */
  lookUp(nodeId: number, lookups: readonly LogLookup[]): Promise<readonly LookupResult[]>;
  onReport(report: GroupLagReport): void;
}

/** Updates are skipped so that a node asks for no more high watermarks than this on average. */
const endsPerSecondMax = 4000;
/** An update starts no further group's reads after this many. */
const readsPerUpdateMax = 1000;
/** An update follows this many partitions without a committed offset, and then only one for each group and topic. */
const uncommittedMax = 50_000;
/** A group that waits for its turn keeps its previous lag in seconds for this long. */
const secondsKeptMs = 300_000;
/**
 * A record that a running group waits at is read again this often if its partition grows, because its transaction may have
 * aborted.
 */
const readAgainMs = 30_000;

/** The timestamp of the first record from `offset` on, which was looked up while the partition ended at `end`. */
interface FoundTime {
  readonly offset: number;
  readonly end: number;
  readonly timestampMs: number;
  readonly readAtMs: number;
}

/** What is remembered about one group and topic between updates. */
interface Series {
  readonly topicId: TopicId;
  /** By partition. */
  readonly times: Map<number, FoundTime>;
  /** Where each partition without a committed offset ended when it was first seen. The group must read whatever follows. */
  readonly firstEnds: Map<number, number>;
  lastTurnMs: number;
  progress?: GroupProgress;
  measured?: { readonly seconds: number; readonly atMs: number } | undefined;
}

/** One group and topic during an update. */
interface Measurement extends Pick<GroupLag, 'records' | 'uncommittedPartition'> {
  readonly commits: GroupCommits;
  readonly series: Series;
  readonly behind: readonly Backlog[];
}

/** A group's commits in a topic that exists, and the partitions that it should read but has no offset in. */
interface CurrentCommits extends GroupCommits {
  readonly topicId: TopicId;
  readonly uncommitted: readonly number[];
}

/** A lookup, with its topic's name and what to do with a result. */
interface PendingLookup {
  readonly topic: string;
  readonly lookup: LogLookup;
  onResult(value: number): void;
}

/** Computes the lag of the groups that this node coordinates. Runs on the cluster thread. */
export class GroupLags {
  readonly #ports: GroupLagPorts;
  readonly #selector = new SeriesSelector(groupCommitsMax);
  #series = new Map<string, Series>();
  #nextUpdateMs = Number.NEGATIVE_INFINITY;

  constructor(ports: GroupLagPorts) {
    this.#ports = ports;
  }

  /** Takes the commits that the shards have just reported. Does nothing while the previous update is running or too recent. */
  async update(reported: readonly ReportedCommits[]): Promise<void> {
    const { clock, topicOf, onReport } = this.#ports;
    const startMs = clock.monotonicMs();
    if (startMs < this.#nextUpdateMs) return;
    this.#nextUpdateMs = Number.POSITIVE_INFINITY;
    const chosen = this.#selector.choose(reported.flatMap(({ commits }) => commits));
    let uncommittedLeft = uncommittedMax;
    const commits = chosen.flatMap((each) => {
      const { topicId, partitions = [] } = topicOf(each.topic) ?? {};
      if (topicId === undefined || each.topicId !== topicId) return [];
      const isComplete = (each.isIdle && !each.isAbandoned) || each.offsets.length === 2 * partitions.length;
      const uncommitted = isComplete ? [] : partitionsWithoutOffset(each, partitions.length, Math.max(1, uncommittedLeft));
      uncommittedLeft -= uncommitted.length;
      return [{ ...each, topicId, uncommitted }];
    });
    const { ends, lookups } = endLookups(commits);
    await this.#lookUp(lookups);
    const previous = this.#series;
    this.#series = new Map();
    const measurements = commits.map((each) => {
      const known = previous.get(seriesKey(each));
      const series =
        known?.topicId === each.topicId
          ? known
          : { topicId: each.topicId, times: new Map(), firstEnds: new Map(), lastTurnMs: -1 };
      this.#series.set(seriesKey(each), series);
      return measure(each, series, ends.get(each.topicId));
    });
    await this.#lookUp(timeLookups(measurements, startMs));
    this.#nextUpdateMs = startMs + (1000 * lookups.length) / endsPerSecondMax;
    onReport({
      lags: measurements.filter((each) => each.commits.offsets.length > 0).map((each) => this.#lagOf(each)),
      uncommitted: measurements.filter((each) => each.commits.offsets.length === 0).map((each) => this.#lagOf(each)),
      omittedCount: reported.reduce((sum, { totalCount }) => sum + totalCount, 0) - chosen.length,
      ...(reported.some(({ isLoading }) => isLoading) && { isLoading: true }),
    });
  }

  /** Asks all leaders at once, with one request at a time for each. */
  async #lookUp(pending: readonly PendingLookup[]): Promise<void> {
    const byLeader = new Map<number, PendingLookup[]>();
    for (const each of pending) {
      const leader = this.#ports.topicOf(each.topic)?.partitions[each.lookup.partition]?.leader ?? noNode;
      if (leader !== noNode && byLeader.get(leader)?.push(each) === undefined) byLeader.set(leader, [each]);
    }
    const askLeader = async ([leader, all]: readonly [number, PendingLookup[]]) => {
      while (all.length > 0) {
        const part = all.splice(0, lookupsPerRequestMax);
        const results = await this.#ports.lookUp(
          leader,
          part.map(({ lookup }) => lookup),
        );
        if (results.length === 0) return;
        for (const [index, result] of results.entries()) if (result !== null) part[index]?.onResult(result);
      }
    };
    await Promise.all([...byLeader].map(askLeader));
  }

  #lagOf(measurement: Measurement): GroupLag {
    const { commits, series, records, behind, uncommittedPartition } = measurement;
    const lag = { group: commits.group, topic: commits.topic, records, seconds: this.#secondsOf(measurement) };
    if (records === undefined) return lag;
    const waiting = behind
      .map((each) => ({ ...each, timestampMs: timeAt(series, each) }))
      .filter(({ timestampMs, progress, end }) => timestampMs !== noRecord && progress < end);
    series.progress ??= new GroupProgress(this.#ports.clock);
    return { ...lag, uncommittedPartition, ...series.progress.update(waiting, !commits.isIdle, commits.isAbandoned === true) };
  }

  #secondsOf({ series, records, behind }: Measurement): number | undefined {
    const { clock } = this.#ports;
    const atMs = clock.monotonicMs();
    if (records === undefined) series.measured = undefined;
    else if (behind.every((each) => timeAt(series, each) !== undefined)) {
      const times = behind.map((each) => timeAt(series, each) ?? noRecord).filter((timeMs) => timeMs !== noRecord);
      const oldestMs = times.reduce((a, b) => Math.min(a, b), clock.wallMs());
      const seconds = Math.max(0, clock.wallMs() - oldestMs) / 1000;
      // That a group had no lag says nothing about the records that it has not consumed since.
      series.measured = times.length === 0 ? undefined : { seconds, atMs };
      return times.length === 0 ? 0 : seconds;
    }
    return series.measured !== undefined && atMs - series.measured.atMs < secondsKeptMs ? series.measured.seconds : undefined;
  }
}

const committedPartitions = ({ offsets }: GroupCommits) => offsets.filter((_, at) => at % 2 === 0);

function partitionsWithoutOffset(commits: GroupCommits, partitionsCount: number, countMax: number): readonly number[] {
  const committed = new Set(committedPartitions(commits));
  const found = [] as number[];
  for (let partition = 0; partition < partitionsCount && found.length < countMax; partition++)
    if (!committed.has(partition)) found.push(partition);
  return found;
}

/** One lookup for each partition that a group reads, and the table that their results fill. */
function endLookups(commits: readonly CurrentCommits[]) {
  const ends = new Map<TopicId, Map<number, number | undefined>>();
  const lookups: PendingLookup[] = [];
  for (const each of commits) {
    const { topic, topicId } = each;
    const known = ends.get(topicId) ?? new Map<number, number | undefined>();
    ends.set(topicId, known);
    for (const partition of [...committedPartitions(each), ...each.uncommitted]) {
      if (known.has(partition)) continue;
      known.set(partition, undefined);
      lookups.push({ topic, lookup: { topicId, partition }, onResult: (end) => known.set(partition, end) });
    }
  }
  return { ends, lookups };
}

function measure(
  commits: CurrentCommits,
  series: Series,
  ends: ReadonlyMap<number, number | undefined> | undefined,
): Measurement {
  const { offsets, startOffsets, postponedCounts } = commits;
  const behind = [];
  let records = 0;
  for (let at = 0; at < offsets.length; at += 2) {
    const partition = offsets[at] ?? 0;
    const offset = offsets[at + 1] ?? 0;
    const end = ends?.get(partition);
    if (end === undefined) return { commits, series, records: undefined, behind: [] };
    if (end <= offset) continue;
    records += end - offset;
    behind.push({
      partition,
      offset: startOffsets?.[at / 2] ?? offset,
      end,
      progress: offset + (postponedCounts?.[at / 2] ?? 0),
      committedAtMs: commits.committedAtMs?.[at / 2] ?? Infinity,
    });
  }
  if (commits.uncommitted.length === 0) series.firstEnds.clear();
  for (const partition of commits.uncommitted) {
    const end = ends?.get(partition);
    if (end === undefined) continue;
    const offset = series.firstEnds.get(partition) ?? end;
    series.firstEnds.set(partition, offset);
    if (end <= offset) continue;
    records += end - offset;
    behind.push({ partition, offset, end, progress: offset, committedAtMs: Infinity });
  }
  const uncommittedPartition = commits.uncommitted.find((partition) => ends?.get(partition) !== 0);
  return { commits, series, records, behind, uncommittedPartition };
}

/** The reads of the groups that have waited longest for their turn. */
function timeLookups(measurements: readonly Measurement[], nowMs: number): readonly PendingLookup[] {
  const lookups: PendingLookup[] = [];
  for (const { commits, series, behind } of measurements.toSorted((a, b) => a.series.lastTurnMs - b.series.lastTurnMs)) {
    if (lookups.length >= readsPerUpdateMax) break;
    for (const backlog of behind) {
      const { partition, offset, end } = backlog;
      const knownMs = timeAt(series, backlog);
      const found = series.times.get(partition);
      const mayHaveAborted = !commits.isIdle && found?.end !== end && nowMs - (found?.readAtMs ?? 0) >= readAgainMs;
      if (knownMs !== undefined && !mayHaveAborted) continue;
      series.lastTurnMs = nowMs;
      const onResult = (timestampMs: number) => {
        series.times.set(partition, { offset, end, timestampMs: Math.min(timestampMs, knownMs ?? Infinity), readAtMs: nowMs });
        // The groups that a leader had no time for go first in the next update.
        series.lastTurnMs = nowMs + 1;
      };
      lookups.push({ topic: commits.topic, lookup: { topicId: series.topicId, partition, offset }, onResult });
    }
  }
  return lookups;
}

/** The known timestamp at a group's offset. That no record follows it holds only until the partition grows. */
function timeAt({ times }: Series, { partition, offset, end }: Backlog): number | undefined {
  const found = times.get(partition);
  return found?.offset === offset && (found.timestampMs !== noRecord || found.end === end) ? found.timestampMs : undefined;
}

export const groupLagMetricDefinitions = {
  records: gauge(
    'group_lag_records',
    'none',
    "Consumer group lag in records, summed over the partitions of a topic in which the group has committed offsets. For a share group, the records that are not finished. Reported by the node that coordinates the group, and absent while a partition's leader does not respond. Updated every few seconds.",
  ),
  seconds: gauge(
    'group_lag',
    'seconds',
    "Age of the oldest record of a topic that a group has not committed or finished, by the timestamp of the record's batch. Reported like millrace_group_lag_records, but updated less often if the node's groups are moving through more than 1000 partitions.",
  ),
  missing: gauge(
    'group_lag_missing_series',
    'none',
    `Pairs of group and topic that this node coordinates, but whose lag it does not report: because a partition is offline or its leader did not respond (no-leader), or because they are beyond its limit of ${groupCommitsMax} pairs, which prefers groups that have members (limit).`,
    valuesOf('reason', ['no-leader', 'limit']),
  ),
} as const;

/**
 * Leaves out the groups that another node may have taken over since the report, so that only one node reports each. Returns
 * `undefined` on an isolated node, which cannot tell.
 */
export function ownLags(
  view: Parameters<typeof isIsolated>[0],
  offsets: ReturnType<GroupLagPorts['topicOf']>,
  lags: readonly GroupLag[],
): readonly GroupLag[] | undefined {
  if (isIsolated(view)) return undefined;
  const coordinators = offsets?.partitions ?? [];
  return lags.filter(({ group }) => coordinators[partitionOfGroup(group, coordinators.length || 1)]?.leader === view.nodeId);
}

export function groupLagMetrics(view: ClusterView, { lags, omittedCount }: GroupLagReport): readonly Collected[] {
  const { records, seconds, missing } = groupLagMetricDefinitions;
  const own = ownLags(view, view.topic(offsetsTopic), lags) ?? [];
  const samples = (unit: 'records' | 'seconds') =>
    own.flatMap(({ group, topic, [unit]: value }) => (value === undefined ? [] : [{ labels: { group, topic }, value }]));
  const known = samples('records');
  const counts = Object.entries({ 'no-leader': own.length - known.length, limit: omittedCount });
  return [
    { metric: records, samples: known },
    { metric: seconds, samples: samples('seconds') },
    { metric: missing, samples: counts.map(([reason, value]) => ({ labels: { reason }, value })) },
  ];
}
