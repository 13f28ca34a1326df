// Checks measurements against the goals of their scenario and assigns a verdict to each.

import type { Goal } from '../scenarios/definition.js';
import type { CoresAwake, Measurement } from './measurement.js';
import { findMeasurement, type PlannedCase } from './plan.js';
import { formatSpread, spreadOf } from './statistics.js';

/**
 * `not shown`: the median is closer to the goal than the spread of the runs. `nearly met`: a goal was missed within its
 * tolerance. `failed`: an expected measurement is missing. `no peer`: the system to compare with is not available on this
 * machine.
 */
export type Verdict = 'met' | 'not shown' | 'nearly met' | 'missed' | 'failed' | 'no peer' | 'no goal';

export interface Judged {
  readonly run: PlannedCase;
  readonly coresAwake: CoresAwake;
  readonly measurement: Measurement | undefined;
  readonly verdict: Verdict;
  /** A description of each missed goal. */
  readonly misses: readonly string[];
}

/** Returns one row for each measurement that the case must produce, whether or not it did. */
export function judge(run: PlannedCase, measurements: readonly Measurement[]): readonly Judged[] {
  return run.coresAwake.map((coresAwake) => judgeOne(run, coresAwake, findMeasurement(run, coresAwake, measurements)));
}

function judgeOne(run: PlannedCase, coresAwake: CoresAwake, measurement: Measurement | undefined): Judged {
  const base = { run, coresAwake, measurement };
  const { goals } = run.scenario;
  if (measurement === undefined) return { ...base, verdict: 'failed', misses: ['no measurement'] };
  const { ours } = run.scenario.headline;
  const unavailable = measurement.texts['unavailable'];
  if (measurement.numbers[ours] === undefined && unavailable === undefined)
    return { ...base, verdict: 'failed', misses: [`no ${ours}`] };
  if (goals.length === 0) return { ...base, verdict: 'no goal', misses: [] };
  // If the scenario reports a missing dependency, only the metrics that it could not produce are waived.
  const judged = goals.filter(({ metric }) => unavailable === undefined || measurement.numbers[metric] !== undefined);
  const outcomes = judged.map((goal) => ({
    goal,
    outcome: outcomeOf(goal, measurement.numbers[goal.metric], spreadOf(measurement.runs[goal.metric] ?? [])),
  }));
  const misses = outcomes.filter(({ outcome }) => outcome !== 'met');
  const worst = worstOf(misses.map(({ outcome }) => outcome));
  const descriptions = misses.map(({ goal }) => describeMiss(goal, measurement));
  if (unavailable === undefined) return { ...base, verdict: worst, misses: descriptions };
  return { ...base, verdict: worst === 'met' ? 'no peer' : worst, misses: [...descriptions, unavailable] };
}

export function outcomeOf({ bound, value, tolerance = 0 }: Goal, number: number | undefined, spread = 0): Verdict {
  // NaN fails every comparison, so test that the bound holds instead of testing that it is violated.
  if (number === undefined || !Number.isFinite(number)) return 'failed';
  const holds = (margin: number) => (bound === 'at most' ? number <= value * (1 + margin) : number >= value * (1 - margin));
  // A bound of 0, such as for lost records, allows no doubt.
  if (value > 0 && Math.abs(number * spread) > Math.abs(value - number)) return 'not shown';
  if (holds(0)) return 'met';
  return holds(tolerance) ? 'nearly met' : 'missed';
}

function worstOf(outcomes: readonly Verdict[]): Verdict {
  return (['failed', 'missed', 'nearly met', 'not shown'] as const).find((verdict) => outcomes.includes(verdict)) ?? 'met';
}

function describeMiss({ metric, bound, value }: Goal, { numbers, runs }: Measurement): string {
  const number = numbers[metric];
  // Four significant digits, enough to show the size of the miss.
  const measured = number === undefined ? 'is missing' : Number(number.toPrecision(4));
  return `${metric} ${measured}${formatSpread(runs[metric])}, ${bound} ${Number(value.toPrecision(4))}`;
}

/** A missing measurement is always a failure. A missed goal is a failure only with `--fail-on-miss`. */
export function isFailure({ verdict }: Judged, failsOnMiss: boolean): boolean {
  return verdict === 'failed' || (failsOnMiss && verdict === 'missed');
}
