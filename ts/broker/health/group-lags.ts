// Consumer lag for /metrics and the health report. The node that coordinates a group has its committed offsets, and asks the partitions' leaders for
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
import {
  type GroupCommits,
  groupCommitsMax,
  offsetIndex,
  partitionIndex,
  type ReportedCommits,
} from '../../coordinator/groups/group-commits.js';
import { type GroupTopic, SeriesSelector, seriesKey } from '../../coordinator/groups/series-selector.js';
import { noNode } from '../../model/cluster.js';
import { isIsolated } from '../../model/cluster-health.js';
import { partitionOfGroup } from '../../model/groups/partition-of-group.js';
import { type LogLookup, type LookupResult, lookupsPerRequestMax, noRecord } from '../../model/log-lookup.js';
import type { ClusterView } from '../../model/ports.js';

export interface GroupLag extends GroupTopic {
  /** Undefined if a partition's end is unknown, because a sum over only some partitions would hide lag. */
  readonly records: number | undefined;
  readonly seconds: number | undefined;
  /** Where the oldest record of the lag is, and when the group last committed there. */
  readonly oldest?: Pick<Backlog, 'partition' | 'offset' | 'committedAtMs' | 'hasNoCommit'> | undefined;
  readonly lost?: Loss | undefined;
}

/** Records that were deleted before the group had committed them. */
interface Loss {
  readonly count: number;
  /** When this node first and last saw the group's offset below the log start. */
  readonly firstMs: number;
  readonly lastMs: number;
  /** Whether a running group has since committed past the gap. One that never does may store its offsets elsewhere. */
  readonly isPassed: boolean;
}

/** A partition in which records wait for the group. */
interface Backlog {
  readonly partition: number;
  readonly offset: number;
  readonly end: number;
  readonly committedAtMs?: number | undefined;
  readonly hasNoCommit?: true;
}

export interface GroupLagReport {
  readonly lags: readonly GroupLag[];
  /** Pairs of group and topic that are beyond the limit on series. */
  readonly omittedCount: number;
  /** Whether groups are missing because a coordinator has not loaded its log. */
  readonly isLoading?: true;
  /** The subscribed topics in which a group has no offset at all, and therefore no lag metrics. */
  readonly uncommitted?: readonly GroupLag[];
}

export interface GroupLagPorts {
  readonly clock: Pick<Clock, 'monotonicMs' | 'wallMs'>;
  topicOf(name: string): { readonly topicId: TopicId; readonly partitions: readonly { readonly leader: number }[] } | undefined;
  /** Resolves with one result for each lookup, or with none if the node does not respond. */
  lookUp(nodeId: number, lookups: readonly LogLookup[]): Promise<readonly LookupResult[]>;
  onReport(report: GroupLagReport): void;
}

/** Updates are skipped so that a node asks for no more log starts and high watermarks than this on average. */
const endsPerSecondMax = 8000;
/** An update starts no further group's reads after this many, for groups with members and again for the others. */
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

/** A loss is remembered for this long after the group has moved past it. */
export const lossKeptMs = 3_600_000;

/** The number of values that `Series.times` has for each partition. */
const rowLength = 4;

/** What is remembered about one group and topic between updates. */
interface Series {
  readonly topicId: TopicId;
  /**
   * A cache with four values for each partition: the offset that was looked up, the timestamp of the first record from there on,
   * the partition's high watermark at that lookup, and the monotonic time of the lookup.
   */
  readonly times: number[];
  /** Where each partition without a committed offset ended when it was first seen. The group must read whatever follows. */
  firstEnds?: Map<number, number> | undefined;
  lastChosenMs: number;
  measuredAtMs: number;
  lag?: GroupLag;
}

/** One group and topic during an update. */
interface Measurement extends Pick<GroupLag, 'records'> {
  readonly commits: GroupCommits;
  readonly series: Series;
  readonly behind: readonly Backlog[];
  readonly lostCount: number;
}

/** By topic and partition. */
type Bounds = Map<TopicId, Map<number, number | undefined>>;

/** A group's commits in a topic that exists, and the partitions that it should read but has no offset in. */
interface CurrentCommits extends GroupCommits {
  readonly topicId: TopicId;
  readonly uncommitted: readonly number[];
  readonly series: Series;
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
  /**
   * Log start offsets from earlier updates, which are older than the commits that they are compared with. Say a group's offset is
   * reported as 50, and it then commits 100 and deletes the records below. The current log start would suggest 50 lost records.
   */
  #starts: Bounds = new Map();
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
    const chosen = this.#selector.choose<GroupCommits | GroupTopic>(
      reported.flatMap(({ commits, waiting = [] }) => [...commits, ...waiting]),
    );
    const previous = this.#series;
    this.#series = new Map();
    let uncommittedLeft = uncommittedMax;
    const commits = chosen.flatMap((each) => {
      const { topicId, partitions = [] } = topicOf(each.topic) ?? {};
      if (topicId === undefined || ('topicId' in each && (each.topicId ?? topicId) !== topicId)) return [];
      const known = previous.get(seriesKey(each));
      const series = known?.topicId === topicId ? known : { topicId, times: [], lastChosenMs: -1, measuredAtMs: 0 };
      this.#series.set(seriesKey(each), series);
      if (!('offsets' in each)) return [];
      const isComplete = each.isIdle || each.offsets.length === 2 * partitions.length;
      const uncommitted = isComplete ? [] : partitionsWithoutOffset(each, partitions.length, Math.max(1, uncommittedLeft));
      uncommittedLeft -= uncommitted.length;
      return [{ ...each, topicId, uncommitted, series }];
    });
    const { starts, ends, lookups } = boundLookups(commits);
    await this.#lookUp(lookups);
    const measurements = commits.map((each) => measure(each, this.#starts.get(each.topicId), ends.get(each.topicId)));
    const topicIds = new Set(Array.from(this.#series.values(), ({ topicId }) => topicId));
    const merged = (topicId: TopicId) => new Map([...(this.#starts.get(topicId) ?? []), ...(starts.get(topicId) ?? [])]);
    this.#starts = new Map([...topicIds].map((topicId) => [topicId, merged(topicId)]));
    // Thousands of abandoned groups must not use up the reads of those that run.
    const ofGroups = (isIdle: boolean) =>
      timeLookups(
        measurements.filter(({ commits }) => commits.isIdle === isIdle),
        startMs,
      );
    await this.#lookUp([...ofGroups(false), ...ofGroups(true)]);
    this.#nextUpdateMs = startMs + (1000 * lookups.length) / endsPerSecondMax;
    for (const each of measurements) each.series.lag = this.#lagOf(each);
    const uncommitted = new Set(
      measurements.flatMap(({ commits, series }) => (commits.offsets.length > 0 ? [] : (series.lag ?? []))),
    );
    onReport({
      lags: [...this.#series.values()].flatMap(({ lag }) => (lag === undefined || uncommitted.has(lag) ? [] : lag)),
      uncommitted: [...uncommitted],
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
    const { commits, series, records, lostCount } = measurement;
    const nowMs = this.#ports.clock.wallMs();
    const known = series.lag?.lost !== undefined && nowMs - series.lag.lost.lastMs < lossKeptMs ? series.lag.lost : undefined;
    const isPassed = known !== undefined && (known.isPassed || (lostCount === 0 && !commits.isIdle));
    const lost =
      lostCount > 0
        ? { count: lostCount, firstMs: known?.firstMs ?? nowMs, lastMs: nowMs, isPassed }
        : known && { ...known, isPassed };
    return { group: commits.group, topic: commits.topic, isIdle: commits.isIdle, records, ...this.#ageOf(measurement), lost };
  }

  #ageOf({ series, records, behind }: Measurement): Pick<GroupLag, 'seconds' | 'oldest'> {
    const { clock } = this.#ports;
    if (records === undefined) return { seconds: undefined };
    const times = behind.map((each) => timeAt(series, each));
    if (!times.every((timeMs) => timeMs !== undefined)) {
      // Some timestamps are not known yet, so the previous age stands in for a while. An age of 0 does not, because the group has
      // fallen behind since.
      const { seconds, oldest } = series.lag ?? {};
      return oldest && clock.monotonicMs() - series.measuredAtMs < secondsKeptMs ? { seconds, oldest } : { seconds: undefined };
    }
    series.measuredAtMs = clock.monotonicMs();
    const oldestMs = times.reduce((min, timeMs) => (timeMs === noRecord ? min : Math.min(min, timeMs)), Infinity);
    return { seconds: Math.max(0, clock.wallMs() - oldestMs) / 1000, oldest: behind[times.indexOf(oldestMs)] };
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

/** The lookups of each partition that a group reads, and the tables that their results fill. */
function boundLookups(commits: readonly CurrentCommits[]) {
  const starts: Bounds = new Map();
  const ends: Bounds = new Map();
  const lookups: PendingLookup[] = [];
  for (const each of commits) {
    const { topic, topicId } = each;
    for (const bounds of [starts, ends]) {
      const known = bounds.getOrInsertComputed(topicId, () => new Map<number, number | undefined>());
      for (const partition of [...committedPartitions(each), ...each.uncommitted]) {
        if (known.has(partition)) continue;
        known.set(partition, undefined);
        const lookup = { topicId, partition, isStart: bounds === starts };
        lookups.push({ topic, lookup, onResult: (offset) => known.set(partition, offset) });
      }
    }
  }
  return { starts, ends, lookups };
}

type Offsets = ReadonlyMap<number, number | undefined> | undefined;

function measure(commits: CurrentCommits, starts: Offsets, ends: Offsets): Measurement {
  const { offsets, dueOffsets, series } = commits;
  const behind: Backlog[] = [];
  let records = 0;
  let lostCount = 0;
  for (let pair = 0; pair < offsets.length / 2; pair++) {
    const partition = offsets[partitionIndex(pair)] ?? 0;
    const offset = offsets[offsetIndex(pair)] ?? 0;
    const end = ends?.get(partition);
    if (end === undefined) return { commits, series, records: undefined, behind: [], lostCount: 0 };
    if (end <= offset) continue;
    records += end - offset;
    // Only a share group has `dueOffsets`. Its lost records are counted by the partitions' leaders instead.
    if (dueOffsets === undefined) lostCount += Math.max(0, (starts?.get(partition) ?? 0) - offset);
    behind.push({ partition, offset: dueOffsets?.[pair] ?? offset, end, committedAtMs: commits.committedAtMs?.[pair] });
  }
  series.firstEnds = commits.uncommitted.length === 0 ? undefined : (series.firstEnds ?? new Map());
  for (const partition of commits.uncommitted) {
    const end = ends?.get(partition);
    if (end === undefined) continue;
    const offset = series.firstEnds?.get(partition) ?? end;
    series.firstEnds?.set(partition, offset);
    if (end <= offset) continue;
    records += end - offset;
    behind.push({ partition, offset, end, hasNoCommit: true });
  }
  return { commits, series, records, behind, lostCount };
}

/** The reads of the groups that have waited longest for their turn. */
function timeLookups(measurements: readonly Measurement[], nowMs: number): readonly PendingLookup[] {
  const lookups: PendingLookup[] = [];
  for (const { commits, series, behind } of measurements.toSorted((a, b) => a.series.lastChosenMs - b.series.lastChosenMs)) {
    if (lookups.length >= readsPerUpdateMax) break;
    for (const backlog of behind) {
      const { partition, offset, end } = backlog;
      const knownMs = timeAt(series, backlog);
      const at = rowLength * partition;
      const mayHaveAborted =
        !commits.isIdle && series.times[at + 2] !== end && nowMs - (series.times[at + 3] ?? 0) >= readAgainMs;
      if (knownMs !== undefined && !mayHaveAborted) continue;
      series.lastChosenMs = nowMs;
      const onResult = (timestampMs: number) => {
        while (series.times.length < at) series.times.push(Number.NaN);
        series.times.splice(at, rowLength, offset, Math.min(timestampMs, knownMs ?? Infinity), end, nowMs);
        // The extra millisecond sorts this group after those whose lookups got no result, so that they go first in the next
        // update.
        series.lastChosenMs = nowMs + 1;
      };
      lookups.push({ topic: commits.topic, lookup: { topicId: series.topicId, partition, offset }, onResult });
    }
  }
  return lookups;
}

/** The known timestamp at a group's offset. That no record follows it holds only until the partition grows. */
function timeAt({ times }: Series, { partition, offset, end }: Backlog): number | undefined {
  const at = rowLength * partition;
  return times[at] === offset && (times[at + 1] !== noRecord || times[at + 2] === end) ? times[at + 1] : undefined;
}

export const groupLagMetricDefinitions = {
  records: gauge(
    'group_lag_records',
    "Consumer group lag in records, summed over the partitions of a topic in which the group has committed offsets. For a share group, the records that are not finished. Reported by the node that coordinates the group, and absent while a partition's leader does not respond. Updated every few seconds, or in turns if a shard has over 100 groups without members.",
  ),
  seconds: gauge(
    'group_lag_seconds',
    "Age of the oldest record of a topic that a group has not committed, or a queue has neither finished nor postponed, by the timestamp of the record's batch. Reported like millrace_group_lag_records, but updated less often if the node's groups are moving through more than 1000 partitions.",
  ),
  missing: gauge(
    'group_lag_missing_series',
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
