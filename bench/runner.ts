// npm run bench: builds the native half, runs the scenarios one after the other, judges and shows what they measured.
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { withinBudget } from './budget.js';
import { endChild, runChild } from './child.js';
import { checkCounters } from './counter-check.js';
import { readDurations } from './durations.js';
import { isFailure } from './gate.js';
import { baselineOf, type Shelf, verbs, writePage } from './kept.js';
import { beginNow, describeMachine } from './machine.js';
import { measureAll, type Places, percentOf } from './measuring.js';
import { help, type Options, parseOptions } from './options.js';
import { planRuns, type Run } from './plan.js';
import { tableOf } from './report.js';
import { type Measured, resultsOf } from './results.js';
import { checkBy, writeResults } from './results-file.js';
import { scenarios } from './scenarios/table.js';
import { openScratch, removeScratch } from './scratch.js';
import { soakRun } from './soak/run.js';

// Compiled, this file lies two folders below the root.
const root = fileURLToPath(new URL('../..', import.meta.url));
const manifest = join(root, 'bench/native/Cargo.toml');
// A folder of its own in any case: the core as a library of the bench and as the addon has the same file name.
const shared = process.env['CARGO_TARGET_DIR'];
const target = shared === undefined ? join(root, 'bench/native/target') : join(shared, 'bench');
const places: Places = {
  nativeProgram: join(target, 'release/millrace-bench'),
  // "target" is in no repository.
  cache: join(root, 'bench/native/target/peers'),
  durations: join(root, 'bench/results/durations.json'),
  programOf: (name) => fileURLToPath(new URL(name, import.meta.url)),
};
const shelf: Shelf = {
  latest: join(root, 'bench/results/latest.json'),
  baselines: join(root, 'bench/baselines'),
  check: checkBy(join(root, 'bench/results.schema.json')),
};
const buildSecondsMax = 1_200;

async function main(args: readonly string[]): Promise<number> {
  const [first = '', ...rest] = args;
  const verb = Object.hasOwn(verbs, first) ? verbs[first] : undefined;
  const isOption = (word: string) => word.startsWith('-') && !(first === 'compare' && word === '--json');
  if (verb !== undefined && !rest.some(isOption)) return verb(rest, shelf);
  const options = parseOptions(verb === undefined ? args : rest);
  if (typeof options === 'string') return complain(options);
  if (options.wantsHelp) {
    process.stdout.write(help);
    return 0;
  }
  if (verb !== undefined) return complain(`${first} takes files, and no such options`);
  const directory = openScratch(resolve(options.directory ?? join(root, 'bench/native/target/scratch')));
  endOnSignal(directory);
  try {
    return await work(options, directory);
  } finally {
    removeScratch(directory);
  }
}

async function work(options: Options, directory: string): Promise<number> {
  if (options.wantsCounterCheck) return checkCounters(places.programOf('scenarios/facade.js'), directory);
  const runs = options.soak === undefined ? chosenBy(options, directory) : [soakRun(options.soak)];
  if (typeof runs === 'string') return complain(runs);
  const failure = await build();
  if (failure !== undefined) {
    console.error(`the native half of the bench does not build: ${failure}`);
    return 1;
  }
  return runAll(runs, options, directory);
}

/** A sentence if there is nothing to do. */
function chosenBy(options: Options, directory: string): readonly Run[] | string {
  const runs = planRuns(scenarios, options);
  const { budgetSeconds, isQuick } = options;
  if (typeof runs === 'string' || budgetSeconds === undefined) return runs;
  const baseline = baselineOf(describeMachine(root, directory, beginNow()), shelf);
  const past = { durations: readDurations(places.durations), baseline: typeof baseline === 'string' ? undefined : baseline };
  const part = withinBudget(runs, budgetSeconds, isQuick, past);
  console.log(`${part.length} of ${runs.length} cases fit into ${budgetSeconds / 60} min`);
  return part.length > 0 ? part : 'no case is as short as that';
}

function complain(text: string): number {
  console.error(`${text}\n\n${help}`);
  return 2;
}

async function build(): Promise<string | undefined> {
  console.log('compiling the native half');
  const args = ['build', '--release', '--locked', '--quiet', '--manifest-path', manifest, '--target-dir', target];
  return runChild({ file: 'cargo', args, secondsMax: buildSecondsMax, onLine: console.log });
}

async function runAll(runs: readonly Run[], options: Options, directory: string): Promise<number> {
  const isSoak = options.soak !== undefined;
  const file = resolve(options.json ?? (isSoak ? join(root, 'bench/results/soak.json') : shelf.latest));
  const begin = beginNow();
  const save = (rows: readonly Measured[]) => {
    const results = resultsOf(rows, describeMachine(root, directory, begin), options.isQuick);
    return { results, complaint: writeResults(file, results, shelf.check) };
  };
  const rows = await measureAll(runs, directory, options, places, save);
  const { results, complaint } = save(rows);
  const { machine } = results;
  const { type, device } = machine.filesystem;
  console.log(
    `\n${machine.cores} cores, ${machine.kernel}, ${type} on ${device}, load ${machine.loadBefore} to ${machine.loadAfter}, ${percentOf(machine.stolenShare)} taken by the host`,
  );
  console.log(`${tableOf(results.figures)}\n`);
  if (complaint !== undefined) console.error(`the results break their own schema: ${complaint}`);
  else console.log(`With plots, for a browser: ${writePage(file, results)}`);
  const failed = rows.filter((row) => isFailure(row, options.isGate || isSoak));
  console.log(`${rows.length} run, ${failed.length} failed`);
  return failed.length === 0 && rows.length > 0 && complaint === undefined ? 0 : 1;
}

/** Children are in groups of their own: neither Ctrl-C nor the end of a terminal reaches them. */
function endOnSignal(directory: string): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      endChild();
      removeScratch(directory);
      process.exit(130);
    });
  }
}

process.exitCode = await main(process.argv.slice(2));
