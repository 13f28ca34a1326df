// Entry point of `npm run bench`: builds the load generator, runs the scenarios sequentially, checks their goals and
// prints the results.
import { join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { withinBudget } from './harness/budget.js';
import { killChild, runChild } from './harness/child.js';
import { readDurations } from './harness/durations.js';
import { isFailure } from './harness/goals.js';
import { describeMachine, startSession } from './harness/machine.js';
import { type BenchPaths, measureAll, percentOf } from './harness/measuring.js';
import { help, type Options, parseOptions } from './harness/options.js';
import { type PlannedCase, planCases } from './harness/plan.js';
import { openScratch, removeScratch } from './harness/scratch.js';
import { compareBuilds } from './report/builds.js';
import { type Measured, resultsOf } from './report/results.js';
import { writeResults } from './report/results-file.js';
import { baselineOf, type ResultStore, subcommands } from './report/subcommands.js';
import { tableOf } from './report/table.js';
import { buildComparison } from './scenarios/node-scenarios.js';
import { scenarios } from './scenarios/table.js';

// The compiled file is two directories below the repository root.
const root = fileURLToPath(new URL('../..', import.meta.url));
const manifest = join(root, 'bench/native/Cargo.toml');
const target = resolve(process.env['CARGO_TARGET_DIR'] ?? join(root, 'target'));
const paths: BenchPaths = {
  nativeProgram: join(target, 'release/millrace-bench'),
  cache: join(root, 'target/peers'),
  durations: join(root, 'bench/results/durations.json'),
  programOf: (name) => fileURLToPath(new URL(name, import.meta.url)),
};
const store: ResultStore = {
  latest: join(root, 'bench/results/latest.json'),
  baselines: join(root, 'bench/baselines'),
};
const buildSecondsMax = 1_200;

async function main(args: readonly string[]): Promise<number> {
  const [first = '', ...rest] = args;
  const subcommand = Object.hasOwn(subcommands, first) ? subcommands[first] : undefined;
  const isOption = (arg: string) => arg.startsWith('-') && !(first === 'compare' && arg === '--json');
  if (subcommand !== undefined && !rest.some(isOption)) return subcommand(rest, store);
  const options = parseOptions(subcommand === undefined ? args : rest);
  if (typeof options === 'string') return usageError(options);
  if (options.wantsHelp) {
    process.stdout.write(help);
    return 0;
  }
  if (subcommand !== undefined) return usageError(`${first} takes file arguments and does not accept these options`);
  const directory = openScratch(resolve(options.directory ?? join(root, 'target/scratch')));
  cleanUpOnSignal(directory);
  try {
    return await work(options, directory);
  } finally {
    removeScratch(directory);
  }
}

async function work(options: Options, directory: string): Promise<number> {
  const runs = selectCases(options, directory);
  if (typeof runs === 'string') return usageError(runs);
  const failure = await build();
  if (failure !== undefined) {
    console.error(`failed to build the load generator: ${failure}`);
    return 1;
  }
  return runAll(runs, options, directory);
}

/** Returns the cases to run, or an error message if there are none. */
function selectCases(options: Options, directory: string): readonly PlannedCase[] | string {
  const runs = planCases(options.against === undefined ? scenarios : buildComparison, options);
  const { budgetSeconds, isQuick } = options;
  if (typeof runs === 'string' || budgetSeconds === undefined) return runs;
  const baseline = baselineOf(describeMachine(root, directory, startSession()), store);
  const history = { durations: readDurations(paths.durations), baseline: typeof baseline === 'string' ? undefined : baseline };
  const selected = withinBudget(runs, budgetSeconds, isQuick, history);
  console.log(`${selected.length} of ${runs.length} cases fit into ${budgetSeconds / 60} min`);
  return selected.length > 0 ? selected : 'no case fits into the time budget';
}

function usageError(text: string): number {
  console.error(`${text}\nSee npm run bench -- --help`);
  return 2;
}

async function build(): Promise<string | undefined> {
  console.log('compiling the load generator');
  const args = ['build', '--release', '--locked', '--quiet', '--manifest-path', manifest, '--target-dir', target];
  return runChild({ file: 'cargo', args, secondsMax: buildSecondsMax, onLine: console.log });
}

async function runAll(runs: readonly PlannedCase[], options: Options, directory: string): Promise<number> {
  const file = resolve(options.json ?? store.latest);
  const sessionStart = startSession();
  const save = (rows: readonly Measured[]) => {
    const results = resultsOf(rows, describeMachine(root, directory, sessionStart), options.isQuick);
    return { results, schemaError: writeResults(file, results) };
  };
  const rows = await measureAll(runs, directory, options, paths, save);
  const { results, schemaError } = save(rows);
  const { machine } = results;
  const { type, device } = machine.filesystem;
  console.log(
    `\n${machine.cores} cores, ${machine.kernel}, ${type} on ${device}, load ${machine.loadBefore} to ${machine.loadAfter}, ${percentOf(machine.stealShare)} steal time`,
  );
  const comparison = compareBuilds(results);
  console.log(`${comparison?.text ?? tableOf(results.measurements)}\n`);
  if (schemaError !== undefined) console.error(`the results do not match their schema: ${schemaError}`);
  else console.log(`results: ${file}`);
  if (comparison !== undefined) return comparison.exitCode;
  const failed = rows.filter((row) => isFailure(row, options.failsOnMiss));
  console.log(`${rows.length} run, ${failed.length} failed`);
  return failed.length === 0 && rows.length > 0 && schemaError === undefined ? 0 : 1;
}

/** Children run in their own process groups, so neither Ctrl-C nor a terminal hangup reaches them directly. */
function cleanUpOnSignal(directory: string): void {
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
    process.on(signal, () => {
      killChild();
      removeScratch(directory);
      process.exit(130);
    });
  }
}

process.exitCode = await main(process.argv.slice(2));
