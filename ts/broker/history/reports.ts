// How a request for the history is answered: every node divides its samples into the same steps, and the node that got the
// request merges their reports.
//
// The *history* is the last day of throughput, latency, consumer lag and cluster events, which the nodes keep for charts
// (node-history.ts). A *sample* has one node's figures for five seconds or a minute. A *step* is one point of a chart: an hour in
// 120 points has steps of 30 s, each made of six samples from each node. A *gap* is a period for which a node's figures are
// missing. A drive's *headroom* is the space left before it rejects producers.

import { latencyBounds } from '@millrace/common/metrics/definitions';
import { quantile } from '@millrace/common/metrics/rates';
import { driveStates } from '@millrace/protocol/admin/cluster-status';
import {
  type ClusterHistory,
  type DriveForecast,
  type HistoryEvent,
  type HistoryGap,
  type HistoryPoint,
  historyDurationDefaultMs,
  historyPointsMax,
  nodeEventKinds,
} from '@millrace/protocol/admin/history';
import type { DriveStatus } from '../../model/drives.js';
import type { HistoryRequest } from '../../model/ports.js';
import { array, count, number, object, oneOf, optional, type TypeOf, text, typed } from '../../rpc/schema.js';
import { eventSchema, mergeEvents, type RecordedEvent } from './events.js';
import { addCounts, combineFigures, figureFields, meanGroupLag, meanTopicRate, type Sample } from './samples.js';

export const sampleMs = 5000;
export const minuteMs = 60_000;
/** Samples of five seconds are kept for this long, and samples of a minute for a day. */
export const recentMs = 62 * minuteMs;
/** The period from which the time until a drive is full is estimated, as in the alert MillraceDiskFullSoon. */
const trendMaxMs = 6 * 3_600_000;

/** Nodes see an event at different times, so a report includes the events that are this close to the period. */
const eventMarginMs = 10 * minuteMs;
/** A step may lack this much of a node's time without being a gap, because the newest sample is still being taken. */
const missingMaxMs = 3 * sampleMs;

const query = object({ fromMs: count, toMs: count, stepMs: count, topic: optional(text), group: optional(text) });
export type HistoryQuery = TypeOf<typeof query>;

/** `value` is the figure of the query's topic or group. It is absent if the node does not know it. */
const step = object({ ...figureFields, headroomSize: optional(count), value: optional(number) });
type Step = TypeOf<typeof step>;

const report = object({
  /** The steps in which the node has samples. */
  steps: array(step),
  oldestMs: optional(count),
  /** The events that `isNeededFor` selects. */
  events: array(eventSchema),
  eventsDroppedUntilMs: optional(count),
  worstGroup: optional(object({ groupId: text, lagRecords: number })),
  drives: array(
    typed<DriveForecast>({
      nodeId: count,
      path: text,
      state: oneOf(...driveStates),
      problem: optional(text),
      totalSize: count,
      freeSize: count,
      headroomSize: count,
      trendMs: count,
      fullInMs: optional(count),
    }),
  ),
});
export type HistoryReport = TypeOf<typeof report>;

export const historySchemas = { query, report };

export function isForCluster({ topic, group }: Pick<HistoryQuery, 'topic' | 'group'>): boolean {
  return topic === undefined && group === undefined;
}

/** Joins and removals are needed whenever they happened, because they tell which nodes the figures should include. */
export function isNeededFor(asked: HistoryQuery, { kind, isNew, timeMs, topic, groupId }: RecordedEvent): boolean {
  if (isNew || kind === 'node-removed') return true;
  if (timeMs < asked.fromMs - eventMarginMs || timeMs > asked.toMs + eventMarginMs) return false;
  return isForCluster(asked) || ((topic ?? asked.topic) === asked.topic && (groupId ?? asked.group) === asked.group);
}

/** Chooses steps that consist of whole samples, and that start at multiples of their length so that a chart does not jitter. */
export function queryOf(request: HistoryRequest, nowMs: number): HistoryQuery {
  const { durationMs = historyDurationDefaultMs, points = historyPointsMax, topic, group } = request;
  const toMs = Math.min(request.toMs ?? nowMs, nowMs);
  const startMs = Math.max(0, toMs - durationMs);
  const isFine = durationMs / points < minuteMs && startMs - minuteMs >= nowMs - recentMs;
  const unitMs = isFine ? sampleMs : minuteMs;
  const stepMs = unitMs * Math.ceil(durationMs / points / unitMs);
  return { fromMs: startMs - (startMs % stepMs), toMs, stepMs, topic, group };
}

/** Divides one node's samples into the query's steps. Their times may be in any order, because the clock may have jumped. */
export function summarize(all: readonly Sample[], { fromMs, toMs, stepMs, topic, group }: HistoryQuery) {
  const samples = all.filter(({ timeMs }) => timeMs >= fromMs && timeMs < toMs);
  const steps = [...Map.groupBy(samples, ({ timeMs }) => timeMs - (timeMs % stepMs))].map(([timeMs, inStep]): Step => {
    const headrooms = inStep.flatMap(({ drives }) => drives.map(([, headroomSize]) => headroomSize));
    return {
      ...combineFigures(timeMs, inStep),
      ...(isForCluster({ topic, group }) ? { headroomSize: smallest(headrooms) } : { latencies: [] }),
      value: topic !== undefined ? meanTopicRate(inStep, topic) : group !== undefined ? meanGroupLag(inStep, group) : undefined,
    };
  });
  const worst = samples.map(({ groups }) => ({ groupId: groups.names[0] ?? '', lagRecords: groups.values[0] ?? 0 }));
  return { steps, worstGroup: worstOf(worst) };
}

function worstOf(groups: readonly HistoryReport['worstGroup'][]): HistoryReport['worstGroup'] {
  return groups.reduce((worst, each) => ((each?.lagRecords ?? 0) > (worst?.lagRecords ?? 0) ? each : worst), undefined);
}

function smallest(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce((least, each) => (each === undefined ? least : Math.min(least ?? each, each)), undefined);
}

function largest(values: readonly (number | undefined)[]): number | undefined {
  return values.reduce((most, each) => (each === undefined ? most : Math.max(most ?? each, each)), undefined);
}

/** Fits a line to the drive's recent headroom by least squares, so that the saw-tooth of retention does not count as growth. */
export function forecast(nodeId: number, drive: DriveStatus, samples: readonly Sample[], nowMs: number): DriveForecast {
  const { id, path, state, problem, totalSize, freeSize, headroomSize } = drive;
  const points = samples.flatMap(({ timeMs, drives }) => {
    const size = timeMs <= nowMs && nowMs - timeMs <= trendMaxMs ? drives.find(([each]) => each === id)?.[1] : undefined;
    return size === undefined ? [] : { ms: timeMs - nowMs, size };
  });
  const mean = (select: (point: (typeof points)[number]) => number) =>
    points.reduce((sum, point) => sum + select(point), 0) / points.length;
  const meanMs = mean(({ ms }) => ms);
  const meanSize = mean(({ size }) => size);
  const slope = mean(({ ms, size }) => (ms - meanMs) * (size - meanSize)) / mean(({ ms }) => (ms - meanMs) ** 2);
  const times = points.map(({ ms }) => ms);
  const trendMs = (largest(times) ?? 0) - (smallest(times) ?? 0);
  const fullInMs = Math.round(headroomSize / -slope);
  const isFilling = slope < 0 && Number.isSafeInteger(fullInMs);
  return { nodeId, path, state, problem, totalSize, freeSize, headroomSize, trendMs, ...(isFilling && { fullInMs }) };
}

/** `reports` has an entry for every registered node, which is `undefined` if the node did not respond. */
export function mergeReports(
  asked: HistoryQuery,
  reports: ReadonlyMap<number, HistoryReport | undefined>,
  nowMs: number,
  onlyNodeId?: number,
): ClusterHistory {
  const { fromMs, toMs, stepMs } = asked;
  const isChosen = (nodeId: number) => (onlyNodeId ?? nodeId) === nodeId;
  const all = [...reports.values()].filter((each) => each !== undefined);
  const chosen = [...reports].flatMap(([nodeId, each]) => (each && isChosen(nodeId) ? each : []));
  const events = mergeEvents(all.flatMap((each) => each.events));
  const oldestMs = smallest(all.map((each) => each.oldestMs));
  const byTime = Map.groupBy(
    chosen.flatMap(({ steps }) => steps),
    ({ timeMs }) => timeMs,
  );
  // Nodes do not take their newest sample in the same instant, so a step waits a little for all of them.
  const isPending = (timeMs: number) => nowMs - timeMs < 3 * sampleMs && (byTime.get(timeMs)?.length ?? 0) < chosen.length;
  const times = Array.from({ length: Math.ceil((toMs - fromMs) / stepMs) }, (_, at) => fromMs + at * stepMs);
  while (times.length > 0 && isPending(times.at(-1) ?? 0)) times.pop();
  const recordedTimes = times.filter((timeMs) => timeMs + stepMs > (oldestMs ?? nowMs));
  const removedIds = events.flatMap(({ kind, nodeId = 0 }) => (kind === 'node-removed' ? nodeId : []));
  const nodeIds = [...new Set([...reports.keys(), ...removedIds])].filter(isChosen).sort((a, b) => a - b);
  // Only a group's coordinator records its lag. If a node does not respond, the total lag is therefore unknown up to the time
  // when it left and its groups moved away. A sum without those groups could look like no lag at all.
  const leftAtMs = (nodeId: number) => {
    const last = events.findLast((event) => event.nodeId === nodeId && nodeEventKinds.some((kind) => kind === event.kind));
    return last === undefined || last.kind === 'node-started' || last.kind === 'node-returned' ? nowMs : last.timeMs;
  };
  const lagKnownFromMs = largest(nodeIds.filter((nodeId) => reports.get(nodeId) === undefined).map(leftAtMs)) ?? 0;
  const droppedUntilMs = largest(all.map((each) => each.eventsDroppedUntilMs)) ?? 0;
  return {
    fromMs,
    toMs,
    stepMs,
    oldestMs,
    points: times.map((timeMs) => pointOf(timeMs, byTime.get(timeMs) ?? [], asked, timeMs < lagKnownFromMs)),
    gaps: nodeIds.flatMap((nodeId) => gapsOf(nodeId, reports.get(nodeId), events, recordedTimes, oldestMs ?? 0, asked)),
    events: events.filter(({ timeMs }) => timeMs >= fromMs && timeMs <= toMs),
    ...(droppedUntilMs > fromMs && { eventsDroppedUntilMs: droppedUntilMs }),
    worstGroup: worstOf(chosen.map(({ worstGroup }) => worstGroup)),
    drives: chosen.flatMap(({ drives }) => drives),
  };
}

function pointOf(
  timeMs: number,
  steps: readonly Step[],
  { stepMs, topic, group }: HistoryQuery,
  lacksNode: boolean,
): HistoryPoint {
  if (steps.length === 0) return { timeMs };
  // A node that ran for a part of the step counts for that part, because the other nodes served its clients for the rest.
  const coveredMs = ({ durationMs }: Step) => Math.min(durationMs, stepMs);
  const longestMs = Math.max(1, ...steps.map(coveredMs));
  const total = (key: 'receivedRate' | 'sentRate' | 'lagRecords' | 'value') =>
    Math.round(steps.reduce((sum, each) => sum + (each[key] ?? 0) * coveredMs(each), 0) / longestMs);
  const values = steps.map(({ value }) => value);
  if (topic !== undefined) return { timeMs, appendedRate: values.includes(undefined) ? undefined : total('value') };
  if (group !== undefined) return { timeMs, lagRecords: largest(values) };
  const isLagUnknown = lacksNode || (total('lagRecords') === 0 && steps.some(({ isLagPartial }) => isLagPartial));
  const counts = addCounts(steps.map(({ latencies }) => latencies));
  const cumulative = new Map<number, number>();
  let requestsCount = 0;
  for (const [at, each] of counts.entries()) {
    requestsCount += each;
    cumulative.set(1000 * (latencyBounds[at] ?? Number.POSITIVE_INFINITY), requestsCount);
  }
  const percentile = (fraction: number) =>
    requestsCount === 0 ? undefined : Number(quantile(fraction, cumulative)?.toPrecision(3));
  return {
    timeMs,
    receivedRate: total('receivedRate'),
    sentRate: total('sentRate'),
    produceP50Ms: percentile(0.5),
    produceP99Ms: percentile(0.99),
    lagRecords: isLagUnknown ? undefined : total('lagRecords'),
    lagMs: isLagUnknown ? undefined : largest(steps.map(({ lagMs }) => lagMs)),
    headroomSize: smallest(steps.map(({ headroomSize }) => headroomSize)),
  };
}

/** The periods in which the node was a member of the cluster, and the figures lack all or some of its share. */
function gapsOf(
  nodeId: number,
  reported: HistoryReport | undefined,
  events: readonly HistoryEvent[],
  times: readonly number[],
  oldestMs: number,
  asked: HistoryQuery,
): readonly HistoryGap[] {
  const { toMs, stepMs } = asked;
  const own = events.filter((event) => event.nodeId === nodeId);
  const joinedMs = own.find(({ isNew }) => isNew)?.timeMs ?? 0;
  const removedMs = own.find(({ kind }) => kind === 'node-removed')?.timeMs;
  const steps = new Map(reported?.steps.map((each) => [each.timeMs, each]));
  const reasonAt = (timeMs: number): HistoryGap['reason'] | undefined => {
    const found = steps.get(timeMs);
    /** The part of the step in which the node was a member. */
    const expectedMs = Math.min(timeMs + stepMs, toMs) - Math.max(timeMs, joinedMs, oldestMs);
    if (found !== undefined) {
      if (expectedMs - found.durationMs > missingMaxMs) return 'partial-figures';
      return found.isLagPartial && isForCluster(asked) ? 'partial-lag' : undefined;
    }
    if (joinedMs > timeMs && expectedMs <= (reported === undefined ? 0 : missingMaxMs)) return undefined;
    if (removedMs !== undefined) return timeMs < removedMs ? 'removed' : undefined;
    return reported === undefined ? 'no-response' : 'no-figures';
  };
  const gaps: HistoryGap[] = [];
  for (const timeMs of times) {
    const reason = reasonAt(timeMs);
    const last = gaps.at(-1);
    if (reason === undefined) continue;
    const fromMs = last?.reason === reason && last.toMs === timeMs ? (gaps.pop()?.fromMs ?? timeMs) : timeMs;
    gaps.push({ nodeId, reason, fromMs, toMs: Math.min(timeMs + stepMs, toMs) });
  }
  // A node that does not respond is reported even if the period has no step yet, because its drives are missing too.
  const isSilent = reported === undefined && removedMs === undefined && gaps.length === 0 && joinedMs < toMs;
  return isSilent ? [{ nodeId, reason: 'no-response', fromMs: toMs - stepMs, toMs }] : gaps;
}
