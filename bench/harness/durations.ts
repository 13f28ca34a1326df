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
    return JSON.parse(readFileSync(file, 'utf8')) as Durations;
  } catch {
    return {};
  }
}

export function rememberDurations(file: string, rows: readonly Measured[], isQuick: boolean): void {
  // A failed case may have stopped early, so its duration is not representative.
  const completed = rows.filter(({ verdict }) => verdict !== 'failed');
  const date = new Date().toISOString();
  const entries = completed.map(({ run, conditions: { seconds } }) => [
    durationKey(run, isQuick),
    { seconds: Math.round(seconds), date },
  ]);
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, `${JSON.stringify({ ...readDurations(file), ...Object.fromEntries(entries) }, undefined, 2)}\n`);
}
