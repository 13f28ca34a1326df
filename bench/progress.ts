import { type Durations, durationKey } from './durations.js';
import type { Run } from './plan.js';

/** Where a case has never run: of the time after which a case counts as failed. */
const usualShare = { whole: 1 / 5, quick: 1 / 20 } as const;

/**
 * What a case will take, in seconds: what it took the last time, or what its row in the table lets expect. Less, if all others of its scenario
 * took less; never more, or one long case would keep short ones out of every budget.
 */
export function expectedSeconds(run: Run, isQuick: boolean, durations: Durations): number {
  const taken = (name: string) => durations[durationKey({ ...run, case: name }, isQuick)]?.seconds;
  const others = run.scenario.cases.flatMap(({ name }) => taken(name) ?? []);
  const usual = run.scenario.secondsMax * usualShare[isQuick ? 'quick' : 'whole'];
  return run.scenario.seconds ?? taken(run.case) ?? (others.length > 0 ? Math.min(usual, Math.max(...others)) : usual);
}

export interface Position {
  /** Of the case that runs. */
  readonly index: number;
  /** Of all cases, as expected. */
  readonly seconds: readonly number[];
  /** Since this one began. */
  readonly elapsed: number;
}

/** What is left after all: a case that takes longer than expected is about to end. */
export function secondsLeft({ index, seconds, elapsed }: Position): number {
  const behind = seconds.slice(index + 1).reduce((sum, one) => sum + one, 0);
  return behind + Math.max((seconds[index] ?? 0) - elapsed, 0);
}

export function progressLine(run: Run, position: Position): string {
  const { index, seconds, elapsed } = position;
  const place = `${index + 1}/${seconds.length} ${run.scenario.name}, ${run.case}`;
  const times = `${wordsOf(elapsed)} of about ${wordsOf(seconds[index] ?? 0)}`;
  return `${place}: ${times}; about ${wordsOf(secondsLeft(position))} left`;
}

/** In the largest unit that leaves two digits. */
export function wordsOf(seconds: number): string {
  if (seconds < 100) return `${Math.round(seconds)} s`;
  return seconds < 100 * 60 ? `${Math.round(seconds / 60)} min` : `${(seconds / 3600).toFixed(1)} h`;
}
