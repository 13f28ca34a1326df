import type { Baseline } from '../report/baseline.js';
import { nameOf } from '../report/results.js';
import { type Durations, durationKey } from './durations.js';
import type { PlannedCase } from './plan.js';
import { expectedSeconds } from './progress.js';

/** What is known about earlier benchmark sessions. */
export interface History {
  readonly durations: Durations;
  /** The baseline for this hardware, if there is one. */
  readonly baseline: Baseline | undefined;
}

/**
 * Selects the cases that fit into `seconds`: first those never measured, then those measured longest ago (locally or in the
 * baseline). Repeated budgeted sessions therefore cover every case, except those that exceed the budget on their own.
 */
export function withinBudget(
  runs: readonly PlannedCase[],
  seconds: number,
  isQuick: boolean,
  history: History,
): readonly PlannedCase[] {
  const dated = runs.map((run) => ({ run, date: lastMeasuredDate(run, isQuick, history) }));
  let secondsLeft = seconds;
  return dated
    .toSorted((a, b) => (a.date < b.date ? -1 : Number(a.date > b.date)))
    .flatMap(({ run }) => {
      const expected = expectedSeconds(run, isQuick, history.durations);
      if (expected > secondsLeft) return [];
      secondsLeft -= expected;
      return [run];
    });
}

/** Returns when the case was last measured, or an empty string if never. */
function lastMeasuredDate(run: PlannedCase, isQuick: boolean, { durations, baseline }: History): string {
  const local = durations[durationKey(run, isQuick)]?.date ?? '';
  const stored = baseline === undefined ? '' : baselineDate(run, baseline);
  return [local, stored].toSorted().at(-1) ?? '';
}

/** Returns the date of the oldest baseline measurement among those that this case must produce. */
function baselineDate(run: PlannedCase, { measurements }: Baseline): string {
  const names = run.coresAwake.map((coresAwake) => nameOf({ scenario: run.scenario.name, case: run.case, coresAwake }));
  return names.map((name) => measurements.find((summary) => summary.name === name)?.date ?? '').toSorted()[0] ?? '';
}
