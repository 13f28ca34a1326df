// Checks measurements against the targets of their scenario and assigns a verdict to each.

import type { Target } from '../scenarios/definition.js';
import type { Measurement, Spinners } from './measurement.js';
import { findMeasurement, type PlannedCase } from './plan.js';
import { quotedTargets } from './quoted.js';
import { formatSpread } from './statistics.js';

/**
 * `slack`: an absolute target was missed by less than a factor of two. `absent`: an expected measurement is missing. `no
 * peer`: the system to compare with is not available on this machine.
 */
export type Verdict = 'met' | 'slack' | 'missed' | 'absent' | 'no peer' | 'no target';

export interface Judged {
  readonly run: PlannedCase;
  readonly spinners: Spinners;
  readonly figure: Measurement | undefined;
  /** The targets, with any override for this case applied. */
  readonly targets: readonly Target[];
  readonly verdict: Verdict;
  /** A description of each missed target. */
  readonly misses: readonly string[];
}

/** Returns one row for each measurement that the case must produce, whether or not it did. */
export function judge(run: PlannedCase, measurements: readonly Measurement[], isQuick: boolean): readonly Judged[] {
  const applicable = [...run.scenario.targets, ...quotedTargets(run)].filter(
    ({ isFullRunOnly }) => !(isQuick && isFullRunOnly === true),
  );
  const targets = applicable.map(({ of, ...target }) => (of?.case === run.case ? { ...target, value: of.value } : target));
  return run.spinners.map((spinners) => judgeOne(run, spinners, findMeasurement(run, spinners, measurements), targets));
}

function judgeOne(run: PlannedCase, spinners: Spinners, figure: Measurement | undefined, targets: readonly Target[]): Judged {
  const base = { run, spinners, figure, targets };
  if (figure === undefined) return { ...base, verdict: 'absent', misses: ['no measurement'] };
  const { ours } = run.scenario.shown;
  const lacks = figure.texts['lacks'];
  if (figure.numbers[ours] === undefined && lacks === undefined) return { ...base, verdict: 'absent', misses: [`no ${ours}`] };
  if (targets.length === 0) return { ...base, verdict: 'no target', misses: [] };
  // If the scenario reports a missing dependency, only the metrics that it could not produce are waived.
  const judged = targets.filter(({ metric }) => lacks === undefined || figure.numbers[metric] !== undefined);
  const outcomes = judged.map((target) => ({ target, outcome: outcomeOf(target, figure.numbers[target.metric]) }));
  const misses = outcomes.filter(({ outcome }) => outcome !== 'met');
  const worst = worstOf(misses.map(({ outcome }) => outcome));
  const descriptions = misses.map(({ target }) => describeMiss(target, figure));
  if (lacks === undefined) return { ...base, verdict: worst, misses: descriptions };
  return { ...base, verdict: worst === 'met' ? 'no peer' : worst, misses: [...descriptions, lacks] };
}

function outcomeOf({ bound, value, kind }: Target, number: number | undefined): Verdict {
  // NaN fails every comparison, so test that the bound holds instead of testing that it is violated.
  if (number === undefined || !Number.isFinite(number)) return 'absent';
  const holds = (limit: number, slack: number) => (bound === 'at most' ? number <= limit * slack : number >= limit / slack);
  if (holds(value, 1)) return 'met';
  return kind === 'absolute' && holds(value, 2) ? 'slack' : 'missed';
}

function worstOf(outcomes: readonly Verdict[]): Verdict {
  return (['absent', 'missed', 'slack'] as const).find((verdict) => outcomes.includes(verdict)) ?? 'met';
}

function describeMiss({ metric, bound, value }: Target, { numbers, laps }: Measurement): string {
  const number = numbers[metric];
  // Four significant digits, enough to show the size of the miss.
  const measured = number === undefined ? 'is absent' : Number(number.toPrecision(4));
  return `${metric} ${measured}${formatSpread(laps[metric])}, ${bound} ${Number(value.toPrecision(4))}`;
}

/** A missing measurement is always a failure. A missed target is a failure only with `--gate`. */
export function isFailure({ verdict }: Judged, isGate: boolean): boolean {
  return verdict === 'absent' || (isGate && verdict === 'missed');
}
