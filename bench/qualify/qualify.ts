// Entry point of `npm run qualify`, which docs/operating/qualify.md describes. It measures nothing itself:
//
// 1. It checks the options, the drives and Kafka's jars, so that nothing is found missing after a long step.
// 2. `millrace qualify` measures the host and writes a hardware profile.
// 3. Five cases of the bench compare Apache Kafka with a node that has this profile, on the same drives.
// 4. It writes the profile, the results and a report into the clone.

import { accessSync, constants, existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { availableParallelism } from 'node:os';
import { dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { cliMain, root } from '#paths';
import { runChild } from '../harness/child.js';
import type { HostSetup } from '../harness/host-setup.js';
import { describeMachine, profileOf, startSession } from '../harness/machine.js';
import { type BenchPaths, measureAll, showProgress } from '../harness/measuring.js';
import { seesKernelThreads } from '../harness/meters/processes.js';
import { parseOptions } from '../harness/options.js';
import { formatDuration } from '../harness/progress.js';
import { removeScratch } from '../harness/scratch.js';
import { syncFilesystem } from '../harness/sync-filesystem.js';
import { kafkaJars } from '../peers/kafka.js';
import { isAvailable } from '../peers/outcome.js';
import { type Measured, resultsOf, serializeResults } from '../report/results.js';
import { type Drive, GiB, type Plan, planFor, sizingFor } from './plan.js';
import {
  doubtsOf,
  filesOf,
  gitCommands,
  problemOf,
  type QualifiedProfile,
  type Report,
  reportText,
  setupDoubtsOf,
  withoutNames,
} from './report.js';
import { inspectDrive, openWorkspace } from './workspace.js';

/** A name becomes that of three files and of a branch. `millrace qualify` would take .json or .html for an extension. */
const validName = /^(?!.*\.(json|html|lock)$)[a-z0-9]+([.-][a-z0-9]+)*$/;
const cache = join(root, 'target/peers');
const qualifySecondsMax = 1200;

/** A run that has passed the checks. */
interface Run {
  readonly name: string;
  readonly isQuick: boolean;
  readonly drives: readonly Drive[];
  readonly plan: Plan;
  /** The directory to which `filesOf` is relative. */
  readonly output: string;
  readonly kafkaVersion: string;
}

async function main(args: readonly string[]): Promise<number> {
  const run = check(args);
  if (!('plan' in run)) {
    console.error(`${run.join('\n')}\nNothing was measured. See npm run qualify -- --help`);
    return 2;
  }
  const { name, isQuick, plan, kafkaVersion } = run;
  const session = startSession();
  const directories = openWorkspace(run.drives);
  const [home = ''] = directories;
  console.log(`This takes about ${formatDuration(plan.seconds)}, and saturates the drives and cores. Ctrl-C stops it and cleans up.
It writes at most ${Math.ceil(plan.writtenSizeMax / GiB)} GiB of records in all, after some seconds of disk measurements.
Millrace may write each of its records twice.
It uses at most half of a drive's free space, and only these new directories, which it deletes afterwards:
  ${directories.join('\n  ')}\n`);

  const lacksKernelCpu = !seesKernelThreads();
  warnOf(setupDoubtsOf(describeMachine(root, home, session).commit, lacksKernelCpu));
  // The kernel would otherwise write back the build's files meanwhile, which would count as another program's load.
  syncFilesystem(directories);
  const profileFile = await qualify(run, directories);
  if (profileFile === undefined) return 1;
  const profileText = readFileSync(profileFile, 'utf8');
  const profile = JSON.parse(profileText) as QualifiedProfile;
  warnOf(profile.measured.warnings);
  const setup: HostSetup = {
    directories: directories.map((directory) => join(directory, 'brokers')),
    profile: profileFile,
    ...sizingFor({ ...profile.measured, shards: Number(profile.settings.shards), drivesCount: directories.length }),
    runSeconds: plan.runSeconds,
    runSizeMax: plan.runSizeMax,
  };
  const rows = await compare(run, home, setup);
  const results = withoutNames(resultsOf(rows, describeMachine(root, home, session), isQuick));
  const report: Report = { profile, results, setup, kafkaVersion, lacksKernelCpu };

  const text = reportText(report);
  const files = filesOf(name);
  const contents = { [files.report]: text, [files.results]: serializeResults(results), [files.profile]: profileText };
  console.log(`\n${text}`);
  for (const [file, content] of Object.entries(contents)) {
    const path = join(run.output, file);
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, content, { flag: 'wx' });
    console.log(`Wrote ${path}`);
  }
  console.log(`\n${nextStep(report)}`);
  return results.measurements.some((result) => problemOf(result) !== undefined) ? 1 : 0;
}

/** Tells the user early, who can then stop the run and repeat it without losing half an hour. */
function warnOf(doubts: readonly string[]): void {
  for (const doubt of doubts) console.log(`The report will not be marked as verified: ${doubt}`);
}

/** Returns the run, or everything that prevents it. */
function check(args: readonly string[]): Run | readonly string[] {
  const options = parse(args);
  if (typeof options === 'string') return [options];
  const { data = '', quick: isQuick } = options;
  if (data.split(',').includes('')) return ['--data must name a directory on each drive, such as --data /mnt/nvme0,/mnt/nvme1'];
  // npm runs a script in the root of the clone, and INIT_CWD is where the user typed the command.
  const inspected = data.split(',').map((given) => inspectDrive(resolve(process.env['INIT_CWD'] ?? '', given)));
  const drives = inspected.filter((drive) => typeof drive !== 'string');
  if (drives.length < inspected.length) return inspected.filter((drive) => typeof drive === 'string');

  const name = options.name ?? defaultName(drives);
  // Git ignores bench/results, so a rehearsal neither takes the name of the full run nor leaves the clone with changes.
  const output = isQuick ? join(root, 'bench/results', `qualify-${new Date().toISOString().replace(/\D/g, '')}`) : root;
  const plan = planFor(drives, availableParallelism(), isQuick);
  const problems = [...outputProblems(name, output), ...('cases' in plan ? [] : plan)];
  if (problems.length > 0 || !('cases' in plan)) return problems;

  console.log("Checking Apache Kafka's jars, which Maven downloads on first use");
  const jars = kafkaJars(cache);
  if (!isAvailable(jars)) return [jars.unavailable];
  const [kafkaVersion = 'unknown'] = readdirSync(jars.value).flatMap((jar) => /^kafka_[\d.]+-(.+)\.jar$/.exec(jar)?.[1] ?? []);
  return { name, isQuick, drives, plan, output, kafkaVersion };
}

function parse(args: readonly string[]) {
  try {
    const options = { data: { type: 'string' }, name: { type: 'string' }, quick: { type: 'boolean', default: false } } as const;
    return parseArgs({ args: [...args], options }).values;
  } catch (error) {
    return error instanceof Error ? error.message : String(error);
  }
}

function defaultName(drives: readonly Drive[]): string {
  const hardware = profileOf(describeMachine(root, drives[0]?.path ?? '', startSession()));
  return `${hardware}-${drives.length}-${drives.length === 1 ? 'drive' : 'drives'}`.replace(/[.-]{2,}/g, '-');
}

function outputProblems(name: string, output: string): readonly string[] {
  if (!validName.test(name)) return [`--name must be lower-case words and numbers joined by "-", not "${name}"`];
  return Object.values(filesOf(name)).flatMap((file) => {
    if (existsSync(join(output, file))) return [`${file} exists: choose another --name, or delete that file`];
    try {
      accessSync(dirname(join(root, file)), constants.W_OK);
      return [];
    } catch {
      return [`${file} cannot be written by this user`];
    }
  });
}

/** Runs `millrace qualify`, and returns the path of its profile. If it fails, this prints why and returns undefined. */
async function qualify({ name, isQuick, plan }: Run, directories: readonly string[]): Promise<string | undefined> {
  const stem = join(directories[0] ?? '', name);
  const args = [cliMain, 'qualify', '--data', directories.join(','), '--output', stem, ...(isQuick ? ['--quick'] : [])];
  const startTime = performance.now();
  const progressLine = () => {
    const seconds = Math.min((performance.now() - startTime) / 1000, plan.qualifySeconds);
    return `millrace qualify, about ${formatDuration(plan.seconds - seconds)} left`;
  };
  const stopShowing = showProgress(progressLine, progressLine());
  const lines: string[] = [];
  const onLine = (line: string) => lines.push(line);
  const failure = await runChild({ file: process.execPath, args, secondsMax: qualifySecondsMax, onLine });
  stopShowing('millrace qualify');
  console.log(failure === undefined ? 'done' : 'failed');
  if (failure === undefined) return `${stem}.json`;
  console.error(
    [...lines, `millrace qualify ${failure}`, 'Without its profile there is no comparison and no report.'].join('\n'),
  );
  return undefined;
}

function compare({ isQuick, plan }: Run, home: string, host: HostSetup): Promise<readonly Measured[]> {
  const options = parseOptions(['--keep-cores-awake', 'off', ...(isQuick ? ['--quick'] : [])]);
  if (typeof options === 'string') throw new Error(options);
  const paths: BenchPaths = {
    nativeProgram: undefined,
    cache,
    durations: join(home, 'durations.json'),
    programOf: (name) => fileURLToPath(new URL(`../${name}`, import.meta.url)),
  };
  const emptyDirectories = () => {
    for (const directory of host.directories) {
      removeScratch(directory);
      mkdirSync(directory);
    }
  };
  emptyDirectories();
  // `measureAll` calls its last argument after each case.
  return measureAll(plan.cases, join(home, 'cases'), { ...options, host }, paths, emptyDirectories);
}

function nextStep(report: Report): string {
  if (report.results.isQuick) return 'This was a rehearsal. Run it without --quick for figures that you can send.';
  const doubt = doubtsOf(report).length === 0 ? '' : 'The report is not verified, and says why. It is still worth sending.\n';
  return `${doubt}Read the files. To send them, run this in ${root}, and open a pull request:\n\n${gitCommands(report.profile.name)}`;
}

process.exitCode = await main(process.argv.slice(2));
