import { existsSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { grow } from './baseline.js';
import { compareResults, differenceTable, nameOf } from './compare.js';
import { pageOf } from './html/page.js';
import { type Machine, profileOf } from './machine.js';
import { originsOf } from './origin.js';
import { tableOf } from './report.js';
import type { Results } from './results.js';
import { type Check, readResults, writeResults } from './results-file.js';

/** What can be done with results that are there. */
export interface Shelf {
  /** Of the last run. */
  readonly latest: string;
  /** Holds a file for each hardware profile. */
  readonly baselines: string;
  readonly check: Check;
}

type Verb = (files: readonly string[], shelf: Shelf) => number;

export const verbs: Readonly<Record<string, Verb>> = { compare, report, keep };

/** Exit code 1: something got worse. */
function compare(words: readonly string[], shelf: Shelf): number {
  const files = words.filter((word) => word !== '--json');
  const last = readResults(files.at(-1) ?? shelf.latest, shelf.check);
  if (typeof last === 'string') return refuse(last);
  const first = files.length > 1 ? readResults(files[0] ?? '', shelf.check) : baselineOf(last.machine, shelf);
  if (typeof first === 'string') return refuse(first);
  const differences = compareResults(first, last);
  if (typeof differences === 'string') return refuse(`not comparable: ${differences}`);
  if (words.includes('--json')) console.log(JSON.stringify(differences.map((one) => ({ ...one, figure: nameOf(one.figure) }))));
  else console.log(`before:\n${wordsOf(first)}\nafter:\n${wordsOf(last)}\n\n${differenceTable(differences)}`);
  return differences.some(({ verdict }) => verdict === 'worse') ? 1 : 0;
}

/** What is kept for this hardware; a sentence if there is nothing. */
export function baselineOf(machine: Machine, shelf: Shelf): Results | string {
  const file = baselineFile(machine, shelf);
  if (existsSync(file)) return readResults(file, shelf.check);
  return `nothing is kept for ${profileOf(machine)} to compare with: name two files, or keep one (bench/baselines/README.md)`;
}

/** A line for each run that they are from. */
function wordsOf(results: Results): string {
  const runs = originsOf(results).map(({ origin: { date, commit, kernel, node }, count }) => {
    const figures = `${count} figure${count === 1 ? '' : 's'}`;
    return `${date.slice(0, 16).replace('T', ' ')}  ${commit}, Linux ${kernel}, Node ${node}: ${figures}`;
  });
  return [...runs, ...(results.isQuick ? ['quick: not to be quoted'] : [])].join('\n');
}

/** The table and the page again, from the numbers. */
function report(files: readonly string[], shelf: Shelf): number {
  const file = files[0] ?? shelf.latest;
  const results = readResults(file, shelf.check);
  if (typeof results === 'string') return refuse(results);
  console.log(`${tableOf(results.figures)}\n\n${writePage(file, results)}`);
  return 0;
}

/** Beside the numbers; answers where. */
export function writePage(resultsFile: string, results: Results): string {
  const file = `${resultsFile.replace(/\.json$/, '')}.html`;
  writeFileSync(file, pageOf(results));
  return file;
}

/** What may be kept of a run, beside what is kept already. */
function keep(files: readonly string[], shelf: Shelf): number {
  const results = readResults(files[0] ?? shelf.latest, shelf.check);
  if (typeof results === 'string') return refuse(results);
  const target = baselineFile(results.machine, shelf);
  const kept = existsSync(target) ? readResults(target, shelf.check) : undefined;
  if (typeof kept === 'string') return refuse(kept);
  const grown = grow(kept, results);
  for (const [reason, names] of grown.refused) console.error(`not kept: ${names.join('; ')}\n  ${reason}`);
  if (grown.taken.length === 0) return refuse('nothing was kept');
  const complaint = writeResults(target, grown.results, shelf.check);
  if (complaint !== undefined) return refuse(`what was kept breaks the schema of results: ${complaint}`);
  console.log(`kept: ${grown.taken.join('; ')}\n${basename(target)} has ${grown.results.figures.length} figures now`);
  return 0;
}

function baselineFile(machine: Machine, { baselines }: Shelf): string {
  return join(baselines, `${profileOf(machine)}.json`);
}

function refuse(sentence: string): number {
  console.error(sentence);
  return 2;
}
