import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import type { Measured } from '../report/results.js';
import type { PlannedCase } from './plan.js';

/**
 * When each case was last measured and how long it took. This is stored separately because a results file covers only the
 * cases of one session.
 */
export type Durations = Readonly<Record<string, { readonly seconds: number; readonly date: string }>>;

export function durationKey(run: PlannedCase, isQuick: boolean): string {
  return `${isQuick ? 'quick ' : ''}${run.scenario.name}/${run.case}`;
}

/** Reads the stored durations. Returns an empty record on a machine that has not run any benchmark yet. */
export function readDurations(file: string): Durations {
  try {
    const entries = Object.entries(
      JSON.parse(readFileSync(file, 'utf8')) as Readonly<Record<string, Durations[string] | number>>,
    );
    // The older format stored only the seconds.
    return Object.fromEntries(entries.map(([key, last]) => [key, typeof last === 'number' ? { seconds: last, date: '' } : last]));
  } catch {
    return {};
  }
}

export function rememberDurations(file: string, rows: readonly Measured[], isQuick: boolean): void {
  // A failed case may have stopped early, so its duration is not representative.
  const completed = rows.filter(({ verdict }) => verdict !== 'absent');
  const date = new Date().toISOString();
  const taken = completed.map(({ run, taken: { seconds } }) => [
    durationKey(run, isQuick),
    { seconds: Math.round(seconds), date },
  ]);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${JSON.stringify({ ...readDurations(file), ...Object.fromEntries(taken) }, undefined, 2)}\n`);
}
