// The `compare`, `report` and `keep` subcommands, which work on stored results and measure nothing.

import { existsSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { type Machine, profileOf } from '../harness/machine.js';
import { updateBaseline } from './baseline.js';
import { compareResults, differenceTable, nameOf } from './compare.js';
import { pageOf } from './html/page.js';
import { originsOf } from './origin.js';
import type { Results } from './results.js';
import { type ResultsValidator, readResults, writeResults } from './results-file.js';
import { tableOf } from './table.js';

/** Where results are stored, and how they are validated. */
export interface ResultStore {
  /** The results file of the latest session. */
  readonly latest: string;
  /** Directory with one baseline file per hardware profile. */
  readonly baselines: string;
  readonly check: ResultsValidator;
}

type Subcommand = (files: readonly string[], store: ResultStore) => number;

export const subcommands: Readonly<Record<string, Subcommand>> = { compare, report, keep };

/** Compares two sets of results. Returns exit code 1 if a metric got worse. */
function compare(args: readonly string[], store: ResultStore): number {
  const files = args.filter((arg) => arg !== '--json');
  const last = readResults(files.at(-1) ?? store.latest, store.check);
  if (typeof last === 'string') return failWith(last);
  const first = files.length > 1 ? readResults(files[0] ?? '', store.check) : baselineOf(last.machine, store);
  if (typeof first === 'string') return failWith(first);
  const differences = compareResults(first, last);
  if (typeof differences === 'string') return failWith(`not comparable: ${differences}`);
  if (args.includes('--json')) console.log(JSON.stringify(differences.map((one) => ({ ...one, figure: nameOf(one.figure) }))));
  else console.log(`before:\n${describeOrigins(first)}\nafter:\n${describeOrigins(last)}\n\n${differenceTable(differences)}`);
  return differences.some(({ verdict }) => verdict === 'worse') ? 1 : 0;
}

/** Returns the baseline for this hardware, or an error message if there is none. */
export function baselineOf(machine: Machine, store: ResultStore): Results | string {
  const file = baselineFile(machine, store);
  if (existsSync(file)) return readResults(file, store.check);
  return `no baseline for ${profileOf(machine)}: pass two files, or create one with "keep" (see bench/baselines/README.md)`;
}

/** Returns one line for each session that contributed to the results. */
function describeOrigins(results: Results): string {
  const lines = originsOf(results).map(({ origin: { date, commit, kernel, node }, count }) => {
    const figures = `${count} measurement${count === 1 ? '' : 's'}`;
    return `${date.slice(0, 16).replace('T', ' ')}  ${commit}, Linux ${kernel}, Node ${node}: ${figures}`;
  });
  return [...lines, ...(results.isQuick ? ['quick run: do not quote these numbers'] : [])].join('\n');
}

/** Regenerates the table and the HTML report from a results file. */
function report(files: readonly string[], store: ResultStore): number {
  const file = files[0] ?? store.latest;
  const results = readResults(file, store.check);
  if (typeof results === 'string') return failWith(results);
  console.log(`${tableOf(results.figures)}\n\n${writePage(file, results)}`);
  return 0;
}

/** Writes the HTML report next to the results file and returns its path. */
export function writePage(resultsFile: string, results: Results): string {
  const file = `${resultsFile.replace(/\.json$/, '')}.html`;
  writeFileSync(file, pageOf(results));
  return file;
}

/** Merges the acceptable measurements of a results file into the baseline. */
function keep(files: readonly string[], store: ResultStore): number {
  const results = readResults(files[0] ?? store.latest, store.check);
  if (typeof results === 'string') return failWith(results);
  const target = baselineFile(results.machine, store);
  const baseline = existsSync(target) ? readResults(target, store.check) : undefined;
  if (typeof baseline === 'string') return failWith(baseline);
  const update = updateBaseline(baseline, results);
  for (const [reason, names] of update.rejected) console.error(`not kept: ${names.join('; ')}\n  ${reason}`);
  if (update.accepted.length === 0) return failWith('nothing was kept');
  const schemaError = writeResults(target, update.results, store.check);
  if (schemaError !== undefined) return failWith(`the updated baseline does not match the results schema: ${schemaError}`);
  console.log(`kept: ${update.accepted.join('; ')}\n${basename(target)} now has ${update.results.figures.length} measurements`);
  return 0;
}

function baselineFile(machine: Machine, { baselines }: ResultStore): string {
  return join(baselines, `${profileOf(machine)}.json`);
}

function failWith(message: string): number {
  console.error(message);
  return 2;
}
