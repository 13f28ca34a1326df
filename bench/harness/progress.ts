import { type Durations, durationKey } from './durations.js';
import type { PlannedCase } from './plan.js';

/** Default estimate for a case that has never run, as a share of its time limit. */
const defaultShare = { whole: 1 / 5, quick: 1 / 20 } as const;

/**
 * Estimates a case's duration in seconds from its last duration or, failing that, from its scenario's time limit. The
 * latter is lowered if all other cases of the scenario were shorter. It is never raised, or one long case would keep short
 * ones out of every budget.
 */
export function expectedSeconds(run: PlannedCase, isQuick: boolean, durations: Durations): number {
  const lastDuration = (name: string) => durations[durationKey({ ...run, case: name }, isQuick)]?.seconds;
  const others = run.scenario.cases.flatMap(({ name }) => lastDuration(name) ?? []);
  const defaultEstimate = run.scenario.secondsMax * defaultShare[isQuick ? 'quick' : 'whole'];
  return (
    run.scenario.seconds ??
    lastDuration(run.case) ??
    (others.length > 0 ? Math.min(defaultEstimate, Math.max(...others)) : defaultEstimate)
  );
}

export interface Progress {
  /** Index of the running case. */
  readonly index: number;
  /** Expected duration of each case. */
  readonly seconds: readonly number[];
  /** Seconds since the running case started. */
  readonly elapsed: number;
}

/** Estimates the total remaining time. A case that has overrun its estimate is assumed to be about to finish. */
export function secondsLeft({ index, seconds, elapsed }: Progress): number {
  const laterCases = seconds.slice(index + 1).reduce((sum, one) => sum + one, 0);
  return laterCases + Math.max((seconds[index] ?? 0) - elapsed, 0);
}

export function progressLine(run: PlannedCase, position: Progress): string {
  const { index, seconds, elapsed } = position;
  const title = `${index + 1}/${seconds.length} ${run.scenario.name}, ${run.case}`;
  const times = `${formatDuration(elapsed)} of about ${formatDuration(seconds[index] ?? 0)}`;
  return `${title}: ${times}; about ${formatDuration(secondsLeft(position))} left`;
}

/** Formats a duration in seconds, minutes or hours, switching units at 100. */
export function formatDuration(seconds: number): string {
  if (seconds < 100) return `${Math.round(seconds)} s`;
  return seconds < 100 * 60 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
