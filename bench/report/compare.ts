// Compares two sets of benchmark results and decides, for each metric, whether a change exceeds the noise.

import { profileOf } from '../harness/machine.js';
import { median } from '../harness/statistics.js';
import { peers } from '../harness/variants.js';
import { type Baseline, type Summary, summaryOf } from './baseline.js';
import { formatNumber, nameOf, type Result, type Results } from './results.js';
import { columnsOf } from './table.js';

/** One metric of one measurement, compared between two sets of results. */
export interface Difference {
  readonly measurement: Result;
  readonly metric: string;
  readonly before: number;
  /** NaN if the measurement failed. */
  readonly after: number;
  /** Relative change: `after / before - 1`. */
  readonly change: number;
  /** Changes up to this size in either direction may be noise. It is a fraction of the smaller of the two values. */
  readonly noise: number;
  readonly verdict: 'better' | 'worse' | 'within noise';
}

/** Assumed spread when there was only one run, so that the real spread is unknown. */
const singleRunSpread = 0.2;
/** Cap on the share of the machine attributed to other load. The benchmark did run, so the share was below 1. */
const foreignShareMax = 0.99;
/** Two measurements of the same build on an idle machine differ by this much. */
const noiseMin = 0.02;

/**
 * Compares every metric that both results have and whose better direction is known. Returns an explanation instead if the
 * results are not comparable.
 */
export function compareResults(before: Results | Baseline, after: Results): readonly Difference[] | string {
  const isBaseline = 'hardware' in before;
  const [was, is] = [profileOf(isBaseline ? before.hardware : before.machine), profileOf(after.machine)];
  if (was !== is)
    return `the results come from different machines (${was} and ${is}); only results from the same hardware can be compared`;
  if ((!isBaseline && before.isQuick) !== after.isQuick)
    return 'a quick run cannot be compared with a full run: they do different amounts of work';
  // A failed measurement may still have numbers, if the program printed them before it failed. They are meaningless.
  const summaries = isBaseline
    ? before.measurements
    : before.measurements.filter(({ verdict }) => verdict !== 'failed').map((result) => summaryOf(result, before.machine));
  const differences = after.measurements.flatMap((result) => {
    const earlier = summaries.find(({ name }) => name === nameOf(result));
    if (earlier === undefined) return [];
    return result.verdict === 'failed'
      ? failureOf(earlier, result)
      : differencesOf(earlier, summaryOf(result, after.machine), result);
  });
  return differences.length > 0 ? differences : 'the results have no measurement in common';
}

function differencesOf(before: Summary, after: Summary, measurement: Result): readonly Difference[] {
  return Object.entries(after.metrics).flatMap(([metric, [is]]) => {
    const was = before.metrics[metric]?.[0];
    const better = betterDirection(measurement, metric);
    if (was === undefined || better === undefined || !isComparable(was, is, measurement, metric)) return [];
    const noise = noiseOf(before, after, metric);
    const verdict = distance(was, is) <= noise ? 'within noise' : is > was === (better === 'more') ? 'better' : 'worse';
    return [{ measurement, metric, before: was, after: is, change: is / was - 1, noise, verdict }];
  });
}

function failureOf({ metrics }: Summary, measurement: Result): readonly Difference[] {
  const metric = measurement.headline.ours;
  const was = metrics[metric]?.[0];
  if (was === undefined) return [];
  return [{ measurement, metric, before: was, after: Number.NaN, change: Number.NaN, noise: 0, verdict: 'worse' }];
}

/** Returns the fraction by which the larger value exceeds the smaller, so that halving and doubling are equally far. */
function distance(a: number, b: number): number {
  return a === b ? 0 : Math.max(a, b) / Math.min(a, b) - 1;
}

/**
 * A relative change is undefined for values that can be negative, such as differences. A change from zero is compared only
 * if the goal is zero.
 */
function isComparable(was: number, is: number, { goals }: Result, metric: string): boolean {
  const staysZero = goals.some((goal) => goal.metric === metric && goal.value === 0);
  return was >= 0 && is >= 0 && (was > 0 || staysZero);
}

const costMetrics = /_(s|ms|us|kib|mib|per_(gb|million|thousand|mb|byte|batch))$/;

/**
 * Tail latencies depend on a few events. They can differ fourfold between two runs of the same build, and a single run does
 * not reveal that spread.
 */
const tailMetrics = /_(p99|max)_/;

/**
 * Metrics about the harness itself: the clients' send delay and CPU cost, the number of runs, how many of them all variants
 * sustained, and how many the host paused.
 */
const harnessMetrics = /_send_delay_|_client_per_|^runs|_runs_(paused|too_short)$/;

/** Millrace's main results whose names do not begin with `ours_`. A regression in one is reported even if it has no goal. */
const mainCosts = /^(cpu|resume_cpu|idle_cpu|time|p50|p99)_ratio$|^(java|librdkafka)_gap_ms$/;
const mainRates = /^(rate|bandwidth)_ratio$/;

/**
 * Returns the direction that is an improvement: from the bound if the metric has a goal, otherwise from the name of a
 * Millrace metric. Peer and harness metrics get no verdict.
 */
function betterDirection({ goals, headline, runs }: Result, metric: string): 'more' | 'less' | undefined {
  if (harnessMetrics.test(metric) || peers.some((peer) => metric.startsWith(`${peer}_`))) return undefined;
  const goal = goals.find((one) => one.metric === metric);
  if (goal !== undefined) return goal.bound === 'at most' ? 'less' : 'more';
  if (mainCosts.test(metric)) return 'less';
  if (mainRates.test(metric)) return 'more';
  if (!metric.startsWith('ours_') && metric !== headline.ours) return undefined;
  if (tailMetrics.test(metric) && (runs[metric] ?? []).length < 2) return undefined;
  if (metric.endsWith('_per_s')) return 'more';
  return costMetrics.test(metric) ? 'less' : undefined;
}

/** Matches ratios between two variants measured together. */
const ratioMetrics = /_(ratio|to)(_|$)/;

/**
 * Estimates the noise of a metric: the spread of the runs around their median in both results, plus machine noise. Machine
 * noise is the larger of the other load on the machine and the change in the same metric of a peer, whose program was
 * identical both times. For a ratio, machine noise cancels out.
 */
function noiseOf(before: Summary, after: Summary, metric: string): number {
  const spreads = [before, after].map(({ metrics }) => metrics[metric]?.[1] ?? singleRunSpread);
  const machine = ratioMetrics.test(metric)
    ? 0
    : Math.max(disturbanceOf(before), disturbanceOf(after), peerDrift(before, after, metric));
  return noiseMin + spreads.reduce((sum, spread) => sum + spread, 0) + machine;
}

/** Returns how much higher a rate could have been without other load. With only half of the machine, the rate is halved. */
function disturbanceOf({ otherLoad }: Summary): number {
  const share = Math.min(otherLoad, foreignShareMax);
  return share / (1 - share);
}

function peerDrift(before: Summary, after: Summary, metric: string): number {
  const changes = peers.flatMap((peer) => {
    const name = `${peer}_${metric.replace(/^ours_/, '')}`;
    const [was, is] = [before.metrics[name]?.[0], after.metrics[name]?.[0]];
    return was === undefined || is === undefined || !(was > 0 && is > 0) ? [] : [distance(was, is)];
  });
  return changes.length === 0 ? 0 : median(changes);
}

const headers = ['measurement', 'metric', 'before', 'after', 'change', 'noise', 'verdict'];

/**
 * Formats the headline metric of each measurement and every metric that changed by more than the noise, followed by the
 * totals.
 */
export function differenceTable(differences: readonly Difference[]): string {
  const isListed = ({ metric, verdict, measurement }: Difference) =>
    verdict !== 'within noise' || metric === measurement.headline.ours;
  const count = (wanted: Difference['verdict']) => differences.filter(({ verdict }) => verdict === wanted).length;
  return [
    columnsOf([headers, ...differences.filter(isListed).map(cellsOf)]),
    '',
    `${count('better')} better, ${count('worse')} worse, ${count('within noise')} within noise`,
  ].join('\n');
}

function cellsOf({ measurement, metric, before, after, change, noise, verdict }: Difference): readonly string[] {
  const percent = (share: number) => `${(share * 100).toFixed(0)} %`;
  const signed = Number.isFinite(change) ? `${change > 0 ? '+' : ''}${percent(change)}` : '-';
  return [
    nameOf(measurement),
    metric,
    formatNumber(before),
    Number.isNaN(after) ? 'failed' : formatNumber(after),
    signed,
    percent(noise),
    verdict,
  ];
}
