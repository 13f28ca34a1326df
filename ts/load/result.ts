// The result of a load test, as `--json` prints it, and how it follows from the results of the machines.

import { array, boolean, count, number, object, oneOf, optional, pair, refine, type TypeOf, text } from '../rpc/schema.js';
import { type ClusterEvent, eventSchema, isOutage, longestStalls, stallSchema } from './faults.js';
import { addHistograms, encodeHistogram, type Histogram, percentileMs } from './histograms.js';
import { addCounts, findingsSchema, noFindings } from './records.js';
import { counted, countText, meanRate, readsLive, type Workload, workloadSchema } from './workload.js';

const encodedHistogram = refine(text, (encoded) => {
  try {
    return addHistograms([encoded]).totalCount >= 0;
  } catch {
    return false;
  }
});

/** Counts of records over the whole run, including the warm-up. */
const countsFields = {
  sent: count,
  acknowledged: count,
  /** Records that were due, but were never sent because the cluster did not keep up. */
  unsent: count,
  /** First deliveries, summed over the subscriptions. */
  delivered: count,
  /** Repeated deliveries of the same offset by a group or a queue, which at-least-once delivery allows. */
  redelivered: count,
};

/** What had become of the acknowledged records and their replies when the log was read back. The remaining ones are lost. */
const readBackSchema = object({
  found: count,
  /** Gone, as the topic's retention or compaction allowed. They could not be verified. */
  expired: count,
  /** In partitions that could not be read to their end. The test has then failed. */
  unchecked: count,
});

const generatorSchema = object({
  host: text,
  threads: count,
  /** The utilization of the busiest thread while records were written, and while a backlog was read. */
  threadBusy: number,
  catchUpBusy: number,
  /** The utilization of all cores of the machine, by any process. */
  machineBusy: number,
  /** The generator's CPU time per second. */
  cores: number,
  /** Acknowledged records per second of the generator's CPU time, which includes the consumers. */
  recordsPerCoreSecond: number,
});

const pagesSchema = object({
  /** The time until all pages were live: at the start, and when all returned at once at the end. */
  arrivalSeconds: number,
  returnSeconds: number,
  /** The longest time for which a page was stale in between, for example because its node restarted. */
  staleSeconds: number,
});

type Pages = TypeOf<typeof pagesSchema>;

export function slowestPages(all: readonly Pages[]): Pages | undefined {
  const max = (name: keyof Pages) => Math.max(...all.map((pages) => pages[name]));
  return (
    all[0] && { arrivalSeconds: max('arrivalSeconds'), returnSeconds: max('returnSeconds'), staleSeconds: max('staleSeconds') }
  );
}

const ratesFields = { second: number, acknowledgedRate: number, deliveredRate: number };

/** What one machine has measured in one run. Machines send it to each other, and its parts can be added. */
export const machineResultSchema = object({
  /** The reason why the run ended early. */
  failure: optional(text),
  counts: object(countsFields),
  findings: findingsSchema,
  readBack: readBackSchema,
  stalls: array(stallSchema),
  examples: array(text),
  notes: array(text),
  seconds: number,
  rate: number,
  deliveryRate: number,
  backlogRecords: count,
  backlogSeconds: number,
  pages: optional(pagesSchema),
  acknowledgement: encodedHistogram,
  endToEnd: encodedHistogram,
  sendDelay: encodedHistogram,
  points: array(object({ ...ratesFields, acknowledgement: encodedHistogram, endToEnd: encodedHistogram }), 1000),
  generator: generatorSchema,
});

export type MachineResult = TypeOf<typeof machineResultSchema>;

const latencySchema = object({
  count,
  meanMs: number,
  p50Ms: number,
  p90Ms: number,
  p99Ms: number,
  p999Ms: number,
  maxMs: number,
  /** All values in microseconds, in HdrHistogram's compressed base64 format. */
  histogram: encodedHistogram,
});

export type Latency = TypeOf<typeof latencySchema>;

const nodeSchema = object({
  nodeId: count,
  /** The node's CPU time per second. */
  cores: number,
  /** The duration of the journal's synced writes. Absent if there were none. */
  syncP50Ms: optional(number),
  syncP99Ms: optional(number),
  /** The resource that the node named as its bottleneck most often, and in what fraction of the samples. */
  bottleneck: optional(object({ resource: text, share: number })),
  /** A point without `cores` marks a time in which the node did not respond, or restarted. */
  timeline: array(object({ second: number, cores: optional(number), syncP99Ms: optional(number) })),
});

export type NodeResult = TypeOf<typeof nodeSchema>;

const clusterSchema = object({
  system: text,
  protocol: oneOf('websocket', 'kafka'),
  nodesCount: count,
  security: text,
  /** What an acknowledgement guaranteed, in words. */
  durability: text,
  /** Whether records were on stable storage when they were acknowledged. Absent if that is unknown. */
  isSynced: optional(boolean),
});

export type ClusterResult = TypeOf<typeof clusterSchema>;

const stepSchema = object({ targetRate: number, rate: number, p99Ms: number, isSustained: boolean });

export type Step = TypeOf<typeof stepSchema>;

export const resultSchema = object({
  format: oneOf(1),
  label: text,
  startedAt: text,
  cluster: clusterSchema,
  /** The workload of all machines together. */
  workload: workloadSchema,
  /** The length of the measured part of the run. */
  seconds: number,
  /** Acknowledged records per second. */
  rate: number,
  /** Deliveries per second, summed over the subscriptions. */
  deliveryRate: number,
  backlog: optional(object({ records: count, seconds: number, rate: number })),
  pages: optional(pagesSchema),
  latency: object({
    acknowledgement: optional(latencySchema),
    endToEnd: optional(latencySchema),
    sendDelay: optional(latencySchema),
  }),
  records: object(countsFields),
  findings: findingsSchema,
  readBack: readBackSchema,
  /** The stalls during which a node failed, and the other stalls. Both are sorted longest first. */
  outages: array(stallSchema),
  stalls: array(stallSchema),
  events: array(eventSchema),
  /** The positions of the first findings. */
  examples: array(text),
  /** The latencies of each point are its p50 and p99 in milliseconds. */
  timeline: array(object({ ...ratesFields, acknowledgement: optional(pair(number)), endToEnd: optional(pair(number)) })),
  generators: array(generatorSchema),
  /** Why the figures understate the cluster. Absent if the generator kept up. */
  generatorBottleneck: optional(text),
  nodes: array(nodeSchema),
  /** The rates that `--find-max` tried, and the highest that was sustained. The other figures belong to that rate. */
  search: optional(object({ p99MsMax: number, maxRate: number, steps: array(stepSchema) })),
  notes: array(text),
  /** The reason why the test ended early. */
  failure: optional(text),
  missedThresholds: array(text),
});

export type LoadResult = TypeOf<typeof resultSchema>;

/** The figures of a result that come from the machines. */
export type Figures = Omit<LoadResult, 'format' | 'label' | 'startedAt' | 'cluster' | 'nodes' | 'search' | 'missedThresholds'>;

/** Adds up the machines' results. `workload` is that of one machine. */
export function combine(workload: Workload, machines: readonly MachineResult[], events: readonly ClusterEvent[]): Figures {
  const sum = (pick: (machine: MachineResult) => number) => machines.reduce((all, machine) => all + pick(machine), 0);
  const latencyOfAll = (name: keyof Figures['latency']) => latencyOf(addHistograms(machines.map((machine) => machine[name])));
  const latency = {
    acknowledgement: latencyOfAll('acknowledgement'),
    endToEnd: latencyOfAll('endToEnd'),
    sendDelay: latencyOfAll('sendDelay'),
  };
  const backlogRecords = sum((each) => each.backlogRecords);
  const backlogSeconds = Math.max(...machines.map((each) => each.backlogSeconds));
  const generators = machines.map(({ generator }) => generator);
  const stalls = longestStalls(machines.flatMap((machine) => machine.stalls));
  const noCounts = { sent: 0, acknowledged: 0, unsent: 0, delivered: 0, redelivered: 0 };
  const times = (name: 'topics' | 'rate' | 'sizeMax' | 'backlogSize') => workload[name] * machines.length;
  return {
    workload: {
      ...workload,
      topics: times('topics'),
      rate: Math.round(times('rate')),
      rampFrom: workload.rampFrom && Math.round(workload.rampFrom * machines.length),
      sizeMax: times('sizeMax'),
      backlogSize: times('backlogSize'),
    },
    seconds: Math.max(...machines.map(({ seconds }) => seconds)),
    rate: sum(({ rate }) => rate),
    deliveryRate: sum(({ deliveryRate }) => deliveryRate),
    backlog:
      backlogSeconds > 0
        ? { records: backlogRecords, seconds: backlogSeconds, rate: backlogRecords / backlogSeconds }
        : undefined,
    pages: slowestPages(machines.flatMap(({ pages }) => pages ?? [])),
    latency,
    records: machines.reduce((sums, { counts }) => addCounts(sums, counts), noCounts),
    findings: machines.reduce((sums, { findings }) => addCounts(sums, findings), noFindings()),
    readBack: machines.reduce((sums, { readBack }) => addCounts(sums, readBack), { found: 0, expired: 0, unchecked: 0 }),
    examples: machines.flatMap(({ examples }) => examples),
    timeline: timelineOf(machines),
    generators,
    outages: stalls.filter((stall) => isOutage(stall, events)),
    stalls: stalls.filter((stall) => !isOutage(stall, events)),
    events,
    // In a run with a target rate, a stall (a long wait for acknowledgements) explains the figures. The generator is then busy
    // because it retries and catches up, so it is not reported as the bottleneck.
    generatorBottleneck: stalls.length > 0 && workload.rate > 0 ? undefined : generatorBottleneck(workload, generators, latency),
    notes: [...new Set([...workload.notes, ...machines.flatMap(({ notes }) => notes)])],
    failure: machines.find(({ failure }) => failure)?.failure,
  };
}

function latencyOf(histogram: Histogram): Latency | undefined {
  if (histogram.totalCount === 0) return undefined;
  const at = (percentile: number) => percentileMs(histogram, percentile);
  const percentiles = { p50Ms: at(50), p90Ms: at(90), p99Ms: at(99), p999Ms: at(99.9), maxMs: at(100) };
  return { count: histogram.totalCount, meanMs: histogram.mean / 1000, ...percentiles, histogram: encodeHistogram(histogram) };
}

/** Each point of the longest timeline is added to the point of every other machine that is nearest in time. */
function timelineOf(machines: readonly MachineResult[]): Figures['timeline'] {
  const longest = machines.map(({ points }) => points).reduce((one, other) => (other.length > one.length ? other : one));
  return longest.map(({ second }, index) => {
    const earliest = (second + (longest[index - 1]?.second ?? 0)) / 2;
    const points = machines.flatMap((machine) => machine.points.find((point) => point.second > earliest) ?? []);
    const percentiles = (name: 'acknowledgement' | 'endToEnd') => {
      const histogram = addHistograms(points.map((point) => point[name]));
      return histogram.totalCount === 0 ? undefined : ([percentileMs(histogram, 50), percentileMs(histogram, 99)] as const);
    };
    return {
      second,
      acknowledgedRate: points.reduce((sum, point) => sum + point.acknowledgedRate, 0),
      deliveredRate: points.reduce((sum, point) => sum + point.deliveredRate, 0),
      acknowledgement: percentiles('acknowledgement'),
      endToEnd: percentiles('endToEnd'),
    };
  });
}

/** The utilization from which a thread or a machine is a bottleneck. */
export const saturated = 0.9;
/** A send delay matters if it exceeds the linger time by this much, and also makes up this share of the latency. */
const delayLimits = { ms: 1, share: 0.5 };

function generatorBottleneck(
  workload: Workload,
  generators: Figures['generators'],
  { sendDelay, acknowledgement }: Figures['latency'],
) {
  const remedy = 'Use more producers, consumers and threads, or more machines.';
  for (const { host, threadBusy, catchUpBusy, machineBusy } of generators) {
    if (machineBusy >= saturated)
      return `The cores of ${host} were ${percentText(machineBusy)} busy. Run the generator on a machine of its own, or on several.`;
    if (threadBusy >= saturated) return `A thread on ${host} was ${percentText(threadBusy)} busy. ${remedy}`;
    if (catchUpBusy >= saturated && workload.subscriptions > 0)
      return `A thread on ${host} was ${percentText(catchUpBusy)} busy while it read the backlog. ${remedy}`;
  }
  if (sendDelay === undefined || acknowledgement === undefined) return undefined;
  const lateMs = sendDelay.p99Ms - workload.lingerMs;
  if (lateMs < delayLimits.ms || lateMs < delayLimits.share * acknowledgement.p99Ms) return undefined;
  return `It sent 1 % of the records more than ${msText(lateMs)} late, which is most of the p99. Run it on a machine that is otherwise idle.`;
}

/**
 * The p99 that thresholds and `--find-max` apply to: the higher of acknowledgement and end to end. If consumers start late to
 * read a backlog, only acknowledgement counts.
 */
export function judgedP99Ms({ workload, latency }: Figures): number | undefined {
  const acknowledgement = latency.acknowledgement?.p99Ms;
  return acknowledgement && Math.max(acknowledgement, (readsLive(workload) && latency.endToEnd?.p99Ms) || 0);
}

/** The share of the target rate that must be acknowledged in time. */
const sustainedShare = 0.95;

export function isRateSustained({ workload, rate, records }: Figures): boolean {
  return records.unsent === 0 && rate >= sustainedShare * meanRate(workload);
}

/** The first node that named the same bottleneck in at least half of its samples, with that resource. */
export function saturatedNode({ nodes }: LoadResult): { readonly nodeId: number; readonly resource: string } | undefined {
  return nodes.flatMap(({ nodeId, bottleneck }) =>
    bottleneck !== undefined && bottleneck.share >= 0.5 ? { nodeId, resource: bottleneck.resource } : [],
  )[0];
}

/**
 * Whether the cluster fell behind because it had too much work. The evidence is a saturated node, or a rate that stays below
 * the target although no node failed, even without the longest time in which nothing at all was acknowledged.
 */
export function isOverloaded(result: LoadResult): boolean {
  const { workload, seconds, rate, timeline, stalls, outages } = result;
  if (result.generatorBottleneck !== undefined) return false;
  const resource = saturatedNode(result)?.resource;
  // The bottleneck "clients" means that consumers are slow to read.
  if (resource !== undefined && resource !== 'clients' && (stalls.length > 0 || !isRateSustained(result))) return true;
  const [first, last] = [workload.warmupSeconds, workload.warmupSeconds + seconds];
  const active = timeline.filter(({ second, acknowledgedRate }) => acknowledgedRate > 0 && second > first && second < last);
  const times = [first, ...active.map(({ second }) => second), last];
  const silentSeconds = Math.max(...times.map((time, index) => time - (times[index - 1] ?? time)));
  return outages.length === 0 && rate * seconds < sustainedShare * meanRate(workload) * (seconds - silentSeconds);
}

export interface Thresholds {
  readonly p99MsMax?: number | undefined;
  readonly rateMin?: number | undefined;
}

export function missedThresholds(figures: Figures, { p99MsMax, rateMin }: Thresholds): string[] {
  const { rate, records } = figures;
  const p99Ms = judgedP99Ms(figures);
  const missed: string[] = [];
  if (rateMin !== undefined && rate < rateMin)
    missed.push(`the rate of ${countText(rate)} records/s is below ${countText(rateMin)}`);
  if (p99MsMax === undefined) return missed;
  if (p99Ms === undefined) missed.push('no latency was measured');
  else if (p99Ms > p99MsMax) missed.push(`the p99 of ${msText(p99Ms)} is above ${p99MsMax} ms`);
  else if (records.unsent > 0) missed.push(`the p99 leaves out ${counted(records.unsent, 'record')} that could not be sent`);
  return missed;
}

export const hasFindings = ({ findings }: Figures) => Object.values(findings).some((found) => found > 0);

export const percentText = (share: number) => `${Math.round(share * 100)} %`;

export function msText(ms: number): string {
  return `${ms >= 100 ? countText(ms) : ms.toFixed(ms >= 10 ? 1 : 2)} ms`;
}
