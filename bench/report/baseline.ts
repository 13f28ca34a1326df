// A baseline holds a summary of the latest accepted measurement of each case on one kind of hardware.

import type { Hardware, Machine } from '../harness/machine.js';
import { boundClients } from '../harness/meters/client-bound.js';
import { disturbanceWarning } from '../harness/meters/disturbance.js';
import { spreadOf } from '../harness/statistics.js';
import { nameOf, type Result, type Results } from './results.js';

export interface Baseline {
  readonly hardware: Hardware;
  readonly measurements: readonly Summary[];
}

/** The spread is the largest deviation of a run from the median, as a share of it. A single run has none. */
type MetricSummary = readonly [median: number, spread?: number];

/** A measurement without its individual runs and histograms. */
export interface Summary {
  readonly name: string;
  readonly date: string;
  readonly commit: string;
  readonly software: string;
  /** Share of the machine lost to steal time and to other processes. */
  readonly otherLoad: number;
  /** What an acknowledgement from Millrace guaranteed. */
  readonly ack?: string;
  /** The peers, and what their acknowledgements guaranteed. */
  readonly peer?: string;
  /** Why a peer could not be measured. */
  readonly unavailable?: string;
  /** The variants for which the client was the bottleneck. */
  readonly clientBound?: string;
  readonly metrics: Readonly<Record<string, MetricSummary>>;
}

/** Summarizes every metric of a measurement at full precision. */
export function summaryOf(result: Result, { date, commit, kernel, node }: Machine): Summary {
  const { numbers, runs, conditions } = result;
  const { ack, peer, unavailable } = result.texts;
  const clientBound = boundClients(numbers).join('; ');
  const metrics = Object.entries(numbers).map(([metric, median]) => {
    const spread = spreadOf(runs[metric] ?? []);
    return [metric, spread === undefined ? [median] : [median, spread]];
  });
  return {
    name: nameOf(result),
    ...{ date, commit, software: `Linux ${kernel}, Node ${node}` },
    otherLoad: conditions.stealShare + conditions.otherProcessesShare,
    ...Object.fromEntries(Object.entries({ ack, peer, unavailable, clientBound }).filter(([, text]) => text)),
    metrics: Object.fromEntries(metrics),
  };
}

/** Ratios, and each variant's rates, CPU costs, latencies and failures. Diagnostic metrics stay in the results file. */
const mainMetrics =
  /^\w+_ratio$|^(?:[a-z]+_)?(?:read_|fresh_|resume_)?(?:krecords_per_s|mb_per_s|cpu_per_million|cpu_per_gb|cpu_us|p50_ms|p99_ms|first_ack_s|kib|kib_each)$|^ours_resident_mib$|_device_|_peak_mib$|_resume_ms$|_gap_ms$|_failed$|_repeated$|_core_percent$/;

/** Reduces a measurement to what a baseline stores: its main metrics, to seven significant digits. */
function baselineEntryOf(result: Result, machine: Machine): Summary {
  const summary = summaryOf(result, machine);
  const { headline, goals } = result;
  const required = [headline.ours, headline.peer, ...goals.map(({ metric }) => metric)];
  const roundShare = (share: number) => Number(share.toFixed(2));
  const metrics = Object.entries(summary.metrics)
    .filter(([metric]) => required.includes(metric) || mainMetrics.test(metric))
    .map(([metric, [median, spread]]) => [
      metric,
      [Number(median.toPrecision(7)), ...(spread === undefined ? [] : [roundShare(spread)])],
    ]);
  return {
    ...summary,
    commit: summary.commit.slice(0, 8),
    otherLoad: roundShare(summary.otherLoad),
    metrics: Object.fromEntries(metrics),
  };
}

/** The updated baseline, and which of the new measurements were accepted or rejected. */
interface BaselineUpdate {
  readonly baseline: Baseline;
  readonly accepted: readonly string[];
  /** Names of the measurements that are unfit for the baseline, grouped by reason. */
  readonly rejected: ReadonlyMap<string, readonly string[]>;
}

/**
 * Merges new measurements into the baseline: each replaces the entry of the same name or is added. The full suite takes
 * hours, so a baseline can be built from several partial runs.
 */
export function updateBaseline(before: Baseline | undefined, results: Results): BaselineUpdate {
  const entries = new Map(before?.measurements.map((summary) => [summary.name, summary]));
  const [accepted, rejected] = [[] as string[], new Map<string, string[]>()];
  for (const result of results.measurements) {
    const name = nameOf(result);
    const reason = rejectionReason(result, results, entries.get(name));
    if (reason === undefined) {
      entries.set(name, baselineEntryOf(result, results.machine));
      accepted.push(name);
    } else rejected.set(reason, [...(rejected.get(reason) ?? []), name]);
  }
  const { cores, processor, memoryGib, filesystem } = results.machine;
  const hardware = { cores, processor, memoryGib, filesystem: { type: filesystem.type } };
  const measurements = [...entries.values()].toSorted((a, b) => a.name.localeCompare(b.name, 'en', { numeric: true }));
  return { baseline: { hardware, measurements }, accepted, rejected };
}

function rejectionReason(result: Result, { isQuick, machine }: Results, before: Summary | undefined): string | undefined {
  if (isQuick) return 'a quick run is only a smoke test';
  if (result.scenario === 'builds') return 'it compares two builds, and the other build differs every time';
  if (result.verdict === 'failed') return 'the case produced no measurement';
  if (!/^[0-9a-f]{40}$/.test(machine.commit)) return 'not reproducible: it was measured with uncommitted changes';
  if (disturbanceWarning(result.conditions) !== undefined)
    return 'other load used more than 10 % of the machine during the measurement';
  const losesPeer = result.texts['unavailable'] !== undefined && before !== undefined && before.unavailable === undefined;
  return losesPeer ? 'it lacks the peer that the baseline entry has' : undefined;
}
