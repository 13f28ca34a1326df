// A node's figures over a few seconds or a minute: how they are read from its metrics, and how several samples become one.
//
// node-history.ts keeps a day of these samples for charts. A sample has a fixed size limit, so it lists only the busiest topics
// and the groups with the most lag. Such a list is a *ranking*, and it is *cut* if some names did not fit. *Watched* names are
// those whose history was requested recently, and they get a place first.

import { addToCount } from '@millrace/common/collections';
import { type MetricsBuffer, valuesIn, wordsIn } from '@millrace/common/metrics/buffer';
import type { TopicId } from '@millrace/protocol/ids';
import { gatewayMetricDefinitions } from '../../gateway/metrics/definitions.js';
import type { DriveStatus } from '../../model/drives.js';
import type { TopicUsage } from '../../native/log.js';
import { array, boolean, count, number, object, optional, pair, type TypeOf, text } from '../../rpc/schema.js';
import type { GroupLagReport } from '../health/group-lags.js';

/** The fields that every sample and every step of a report has. */
export const figureFields = {
  /** The start of the interval, by the cluster's time. */
  timeMs: count,
  /** The time that the figures cover, by the monotonic clock. */
  durationMs: count,
  receivedRate: number,
  sentRate: number,
  /**
   * The produce requests in each bucket of `latencyBounds`. Counts can be added over time and over nodes, and percentiles cannot.
   */
  latencies: array(count),
  lagRecords: number,
  lagMs: number,
  /** Whether the lag leaves out some groups that the node coordinates. */
  isLagPartial: boolean,
};
const figures = object(figureFields);
export type Figures = TypeOf<typeof figures>;

/** The topics or groups with the highest values, highest first. Two arrays take far less memory than an array of pairs. */
const ranking = object({ names: array(text), values: array(number), isCut: optional(boolean) });
type Ranking = TypeOf<typeof ranking>;

export const sampleSchema = object({
  ...figureFields,
  /** The ID and the headroom of each open drive. */
  drives: array(pair(count)),
  /** Bytes per second appended to this node's replicas. Idle topics are left out. */
  topics: ranking,
  /** The lag in records of the groups that this node coordinates. */
  groups: ranking,
});
export type Sample = TypeOf<typeof sampleSchema>;

/** A ranking's share of a sample, in bytes of JSON. It holds about 50 names of 20 characters. */
const rankingSizeMax = 1500;
/** Threads report their topics every five seconds. An older report comes from a thread that has stalled. */
const usageAgeMaxMs = 10_000;
/** The lag of very many partitions is updated less often than that. */
const lagsAgeMaxMs = 30_000;

/** Keeps the highest values that fit. Up to half of the space goes first to the `watched` names, whatever their values. */
function rank(values: ReadonlyMap<string, number>, watched: ReadonlySet<string>, isCut = false): Ranking {
  const sorted = [...values].sort((a, b) => b[1] - a[1]);
  const kept = new Set<string>();
  let size = 0;
  const keep = (name: string, sizeMax: number) => {
    if (kept.has(name) || size + name.length > sizeMax) return;
    const added = Buffer.byteLength(JSON.stringify([name, values.get(name)]));
    if (size + added > sizeMax) return;
    size += added;
    kept.add(name);
  };
  for (const name of watched) if (values.has(name)) keep(name, rankingSizeMax / 2);
  for (const [name] of sorted.slice(0, rankingSizeMax / 8)) keep(name, rankingSizeMax);
  const entries = sorted.filter(([name]) => kept.has(name));
  return {
    names: entries.map(([name]) => name),
    values: entries.map(([, value]) => value),
    ...((isCut || kept.size < values.size) && { isCut: true }),
  };
}

/** The time-weighted mean over the samples that know the value, or `undefined` if none does. */
function meanOf<T extends Figures>(samples: readonly T[], select: (sample: T) => number | undefined): number | undefined {
  let sum = 0;
  let durationMs = 0;
  for (const sample of samples) {
    const value = select(sample);
    if (value === undefined) continue;
    sum += value * sample.durationMs;
    durationMs += sample.durationMs;
  }
  return durationMs === 0 ? undefined : Math.round(sum / durationMs);
}

/**
 * The mean of one name's values. A cut ranking that lacks the name counts with its lowest value, because a mean over only the
 * samples in which a topic was busy would overstate it. `unlisted` is the value of a name that a complete ranking lacks.
 */
function meanOfRanked(samples: readonly Sample[], key: 'topics' | 'groups', name: string, unlisted?: number): number | undefined {
  const isEverListed = samples.some((sample) => sample[key].names.includes(name));
  if (!isEverListed && samples.some((sample) => sample[key].isCut)) return undefined;
  return meanOf(
    samples,
    ({ [key]: { names, values, isCut } }) => values[names.indexOf(name)] ?? (isCut ? values.at(-1) : unlisted),
  );
}

/** A topic that a complete ranking lacks was idle. */
export const meanTopicRate = (samples: readonly Sample[], name: string) => meanOfRanked(samples, 'topics', name, 0);

/** A group that a complete ranking lacks may be on another node, so its lag is unknown. */
export const meanGroupLag = (samples: readonly Sample[], name: string) => meanOfRanked(samples, 'groups', name);

export function addCounts(lists: readonly ArrayLike<number>[]): readonly number[] {
  const sums: number[] = [];
  for (const list of lists) for (let at = 0; at < list.length; at++) sums[at] = (sums[at] ?? 0) + (list[at] ?? 0);
  return sums;
}

/** Combines one node's figures over time. */
export function combineFigures(timeMs: number, samples: readonly Figures[]): Figures {
  const withWholeLag = samples.filter(({ isLagPartial }) => !isLagPartial);
  return {
    timeMs,
    durationMs: samples.reduce((sum, { durationMs }) => sum + durationMs, 0),
    receivedRate: meanOf(samples, ({ receivedRate }) => receivedRate) ?? 0,
    sentRate: meanOf(samples, ({ sentRate }) => sentRate) ?? 0,
    latencies: addCounts(samples.map(({ latencies }) => latencies)),
    lagRecords: meanOf(withWholeLag.length > 0 ? withWholeLag : samples, ({ lagRecords }) => lagRecords) ?? 0,
    lagMs: samples.reduce((most, { lagMs }) => Math.max(most, lagMs), 0),
    isLagPartial: samples.some(({ isLagPartial }) => isLagPartial),
  };
}

export function combineSamples(timeMs: number, samples: readonly Sample[], watched: ReadonlySet<string>): Sample {
  const combined = (key: 'topics' | 'groups', mean: typeof meanTopicRate) => {
    const names = new Set(samples.flatMap((sample) => sample[key].names));
    const isCut = samples.some((sample) => sample[key].isCut);
    return rank(new Map([...names].map((name) => [name, mean(samples, name) ?? 0])), watched, isCut);
  };
  return {
    ...combineFigures(timeMs, samples),
    drives: samples.at(-1)?.drives ?? [],
    topics: combined('topics', meanTopicRate),
    groups: combined('groups', meanGroupLag),
  };
}

export interface SamplerPorts {
  readonly metricsBuffers: readonly MetricsBuffer[];
  monotonicMs(): number;
  drives(): readonly DriveStatus[];
  topicName(topicId: TopicId): string | undefined;
  /** Leaves out the groups that this node no longer coordinates. Returns `undefined` if the node cannot tell which those are. */
  ownLags(report: GroupLagReport): GroupLagReport['lags'] | undefined;
}

interface ThreadRates {
  readonly atMs: number;
  /** The bytes appended since the node started, by topic ID. */
  readonly totals: ReadonlyMap<string, number>;
  /** Bytes per second since the thread's previous report, for the topics that have grown. */
  readonly rates: ReadonlyMap<string, number>;
}

/**
 * Takes samples from shared memory and from the reports that the cluster thread gets anyway, so data threads do nothing for it.
 */
export class Sampler {
  readonly #ports: SamplerPorts;
  readonly #threads = new Map<object, ThreadRates>();
  #lags: { readonly atMs: number; readonly report: GroupLagReport };
  #counters: ReturnType<typeof readCounters>;

  constructor(ports: SamplerPorts) {
    this.#ports = ports;
    this.#counters = readCounters(ports);
    this.#lags = { atMs: ports.monotonicMs(), report: { lags: [], omittedCount: 0, isLoading: true } };
  }

  setUsage(thread: object, usage: readonly TopicUsage[]): void {
    const atMs = this.#ports.monotonicMs();
    const before = this.#threads.get(thread);
    // Reports that were queued during a pause arrive together, and the time between them means nothing.
    if (before !== undefined && atMs - before.atMs < 1000) return;
    const totals = new Map<string, number>();
    const rates = new Map<string, number>();
    for (const { topicId, appendedSize } of usage) addToCount(totals, topicId, appendedSize);
    for (const [topicId, total] of before === undefined ? [] : totals) {
      // The total falls when a replica leaves the thread.
      const growth = total - (before?.totals.get(topicId) ?? 0);
      if (growth > 0) rates.set(topicId, Math.ceil((1000 * growth) / (atMs - (before?.atMs ?? 0))));
    }
    this.#threads.set(thread, { atMs, totals, rates });
  }

  setGroupLags(report: GroupLagReport): void {
    this.#lags = { atMs: this.#ports.monotonicMs(), report };
  }

  /** Returns the figures since the previous call. The counters start with the process, so they never fall. */
  take(timeMs: number, watched: ReadonlySet<string>): Sample {
    const before = this.#counters;
    const now = readCounters(this.#ports);
    this.#counters = now;
    const durationMs = Math.max(1, Math.round(now.atMs - before.atMs));
    const rateOf = (key: 'received' | 'sent') => Math.round((1000 * (now[key] - before[key])) / durationMs);
    const latencies = now.latencies.map((total, at) => total - (before.latencies[at] ?? 0));
    const openDrives = this.#ports.drives().filter(({ shardsCount, totalSize }) => shardsCount > 0 && totalSize > 0);
    return {
      timeMs,
      durationMs,
      receivedRate: rateOf('received'),
      sentRate: rateOf('sent'),
      latencies: latencies.slice(0, latencies.findLastIndex((each) => each > 0) + 1),
      drives: openDrives.map(({ id, headroomSize }) => [id, headroomSize]),
      topics: this.#rankTopics(now.atMs, watched),
      ...this.#lagFigures(now.atMs, watched),
    };
  }

  #rankTopics(nowMs: number, watched: ReadonlySet<string>): Ranking {
    const threads = [...this.#threads.values()];
    if (threads.some(({ atMs }) => nowMs - atMs > usageAgeMaxMs)) return rank(new Map(), watched, true);
    const rates = new Map<string, number>();
    for (const [topicId, rate] of threads.flatMap((thread) => [...thread.rates])) {
      const name = this.#ports.topicName(topicId as TopicId);
      if (name !== undefined) addToCount(rates, name, rate);
    }
    const ranked = rank(rates, watched);
    // A cut ranking must list a watched topic that is idle, whose rate would otherwise be unknown.
    return ranked.isCut ? rank(new Map([...[...watched].map((name) => [name, 0] as const), ...rates]), watched) : ranked;
  }

  #lagFigures(nowMs: number, watched: ReadonlySet<string>) {
    const { atMs, report } = this.#lags;
    const own = nowMs - atMs > lagsAgeMaxMs ? undefined : this.#ports.ownLags(report);
    const unknown = new Set(own?.filter(({ records }) => records === undefined).map(({ group }) => group));
    const byGroup = new Map<string, number>();
    let lagRecords = 0;
    let lagMs = 0;
    for (const { group, records = 0, seconds = 0 } of own ?? []) {
      if (!unknown.has(group)) byGroup.set(group, (byGroup.get(group) ?? 0) + records);
      lagRecords += records;
      lagMs = Math.max(lagMs, Math.round(1000 * seconds));
    }
    const isLagPartial = own === undefined || unknown.size > 0 || report.omittedCount > 0 || report.isLoading === true;
    return { lagRecords, lagMs, isLagPartial, groups: rank(byGroup, watched) };
  }
}

function readCounters({ metricsBuffers, monotonicMs }: SamplerPorts) {
  const total = (...keys: (keyof typeof gatewayMetricDefinitions)[]) =>
    keys.flatMap((key) => valuesIn(metricsBuffers, gatewayMetricDefinitions, key)).reduce((sum, value) => sum + value, 0);
  return {
    atMs: monotonicMs(),
    received: total('kafkaReceived', 'received'),
    sent: total('kafkaSent', 'sent'),
    // A histogram's last word is the sum of its observations.
    latencies: addCounts(wordsIn(metricsBuffers, gatewayMetricDefinitions, 'produceTime')).slice(0, -1),
  };
}
