// The `compare`, `report` and `save-baseline` subcommands, which work on stored results and measure nothing.

import { existsSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Machine, profileOf } from '../harness/machine.js';
import { type Baseline, updateBaseline } from './baseline.js';
import { compareBuilds } from './builds.js';
import { compareResults, differenceTable } from './compare.js';
import { nameOf, type Results } from './results.js';
import { readBaseline, readResults, writeBaseline } from './results-file.js';
import { tableOf } from './table.js';

/** Where results are stored. */
export interface ResultStore {
  /** The results file of the latest session. */
  readonly latest: string;
  /** Directory with one baseline file per hardware profile. */
  readonly baselines: string;
}

type Subcommand = (files: readonly string[], store: ResultStore) => number;

export const subcommands: Readonly<Record<string, Subcommand>> = { compare, report, 'save-baseline': saveBaseline };

/** Compares two sets of results. Returns exit code 1 if a metric got worse. */
function compare(args: readonly string[], store: ResultStore): number {
  const files = args.filter((arg) => arg !== '--json');
  const last = readResults(files.at(-1) ?? store.latest);
  if (typeof last === 'string') return failWith(last);
  const first = files.length > 1 ? readResults(files[0] ?? '') : baselineOf(last.machine, store);
  if (typeof first === 'string') return failWith(first);
  const differences = compareResults(first, last);
  if (typeof differences === 'string') return failWith(`not comparable: ${differences}`);
  if (args.includes('--json'))
    console.log(JSON.stringify(differences.map((one) => ({ ...one, measurement: nameOf(one.measurement) }))));
  else console.log(`before: ${describe(first)}\nafter: ${describe(last)}\n\n${differenceTable(differences)}`);
  return differences.some(({ verdict }) => verdict === 'worse') ? 1 : 0;
}

/** Returns the baseline for this hardware, or an error message if there is none. */
export function baselineOf(machine: Machine, store: ResultStore): Baseline | string {
  const file = baselineFile(machine, store);
  if (existsSync(file)) return readBaseline(file);
  return `no baseline for ${profileOf(machine)}: pass two files, or create one with "save-baseline" (see bench/baselines/README.md)`;
}

/** Says when and on which build the results were measured. */
function describe(results: Results | Baseline): string {
  if ('hardware' in results) {
    const days = results.measurements.map(({ date }) => date.slice(0, 10)).toSorted();
    return `the baseline ${profileOf(results.hardware)}, measured from ${days[0]} to ${days.at(-1)}`;
  }
  const { date, commit, kernel, node } = results.machine;
  const warning = results.isQuick ? ' (quick run: do not quote these numbers)' : '';
  return `${date.slice(0, 16).replace('T', ' ')}, ${commit}, Linux ${kernel}, Node ${node}${warning}`;
}

/** Prints the table of a results file. */
function report(files: readonly string[], store: ResultStore): number {
  const results = readResults(files[0] ?? store.latest);
  if (typeof results === 'string') return failWith(results);
  console.log(compareBuilds(results)?.text ?? tableOf(results.measurements));
  return 0;
}

/** Merges summaries of the acceptable measurements of a results file into the baseline. */
function saveBaseline(files: readonly string[], store: ResultStore): number {
  const results = readResults(files[0] ?? store.latest);
  if (typeof results === 'string') return failWith(results);
  const target = baselineFile(results.machine, store);
  const baseline = existsSync(target) ? readBaseline(target) : undefined;
  if (typeof baseline === 'string') return failWith(baseline);
  const update = updateBaseline(baseline, results);
  for (const [reason, names] of update.rejected) console.error(`not saved: ${names.join('; ')}\n  ${reason}`);
  if (update.accepted.length === 0) return failWith('nothing was saved');
  writeBaseline(target, update.baseline);
  console.log(
    `saved: ${update.accepted.join('; ')}\n${basename(target)} now has ${update.baseline.measurements.length} measurements`,
  );
  console.log('run "npm run generate" to update docs/BENCHMARKS.md');
  return 0;
}

function baselineFile(machine: Machine, { baselines }: ResultStore): string {
  return join(baselines, `${profileOf(machine)}.json`);
}

function failWith(message: string): number {
  console.error(message);
  return 2;
}
