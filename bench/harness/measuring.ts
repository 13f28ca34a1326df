// Runs the planned cases one at a time, shows progress and records how disturbed the machine was.

import { mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Measured, MeasurementConditions } from '../report/results.js';
import { runChild } from './child.js';
import { inEachMode } from './cores-awake.js';
import { readDurations, rememberDurations } from './durations.js';
import { judge } from './goals.js';
import { type Measurement, parseMeasurement } from './measurement.js';
import { disturbanceMeter, isDisturbedByHostAlone } from './meters/disturbance.js';
import { idleStealMeter } from './meters/idle-disk-steal.js';
import type { Options } from './options.js';
import { type PlannedCase, type PlannedProcess, planProcesses } from './plan.js';
import { expectedSeconds, formatDuration, progressLine, secondsLeft } from './progress.js';
import { syncFilesystem } from './sync-filesystem.js';

/** Paths of the programs and files that the harness uses. */
export interface BenchPaths {
  /** The Rust load generator, unless no case needs it. */
  readonly nativeProgram: string | undefined;
  /** Directory for peer software that was built or downloaded. */
  readonly cache: string;
  /** File with the most recent duration of each case. */
  readonly durations: string;
  readonly programOf: (name: string) => string;
}

/**
 * Runs the cases sequentially, so that they do not disturb each other. After each case `save` receives all rows so far, so
 * an interrupted session keeps its results.
 */
export async function measureAll(
  cases: readonly PlannedCase[],
  directory: string,
  options: Options,
  places: BenchPaths,
  save: (rows: readonly Measured[]) => void,
): Promise<readonly Measured[]> {
  const rows: Measured[] = [];
  const endMs = performance.now() + (options.budgetSeconds ?? Number.POSITIVE_INFINITY) * 1000;
  const runs = planProcesses(cases);
  for (const [index, planned] of runs.entries()) {
    const run = planned.whole;
    // Read again each time, to include the durations of the preceding cases.
    const durations = readDurations(places.durations);
    const seconds = runs.map((one) =>
      one.cases.reduce((sum, each) => sum + expectedSeconds(each, options.isQuick, durations), 0),
    );
    const startTime = performance.now();
    const position = () => ({ index, seconds, elapsed: (performance.now() - startTime) / 1000 });
    if (index > 0 && startTime + (seconds[index] ?? 0) * 1000 > endMs) {
      console.log(`earlier cases took longer than expected: skipping the remaining ${runs.length - index}`);
      break;
    }
    const title = `${index + 1}/${runs.length} ${run.scenario.name}, ${run.case}`;
    const stopShowing = showProgress(
      () => progressLine(run, position()),
      `${title}, about ${formatDuration(secondsLeft(position()))} left`,
    );
    const { measured, problems } = await measure(planned, join(directory, String(index)), options, places);
    stopShowing(title);
    console.log([outcomeOf(measured), ...problems].join('\n  '));
    rows.push(...measured);
    save(rows);
    // Record the date only after saving, because a budgeted session will not pick a recently measured case again for a long
    // time.
    rememberDurations(places.durations, measured, options.isQuick);
  }
  return rows;
}

const showIntervalMs = 1000;
const clearLine = '\r\x1b[K';

/** Prints a line above the progress line. */
function showLine(line: string): void {
  process.stdout.write(`${process.stdout.isTTY ? clearLine : ''}${line}\n`);
}

/**
 * Shows a live progress line on a terminal, or a static line otherwise. The returned function stops it and leaves the
 * cursor where the outcome can be appended.
 */
export function showProgress(lineNow: () => string, staticLine: string): (title: string) => void {
  const { stdout } = process;
  if (!stdout.isTTY) {
    stdout.write(`${staticLine}: `);
    return () => undefined;
  }
  const write = (line: string) => stdout.write(`${clearLine}${line.slice(0, stdout.columns - 1)}`);
  write(lineNow());
  const timer = setInterval(() => write(lineNow()), showIntervalMs);
  return (title) => {
    clearInterval(timer);
    write(`${title}: `);
  };
}

function outcomeOf(measured: readonly Measured[]): string {
  const verdicts = measured.map(({ verdict }) => (verdict === 'no goal' ? 'done' : verdict)).join(', ');
  const seconds = (measured[0]?.conditions.seconds ?? 0) * new Set(measured.map(({ run }) => run)).size;
  const { stealShare = 0, idleDiskStealShare, otherProcessesShare = 0 } = measured[0]?.conditions ?? {};
  const whileIdle = idleDiskStealShare === undefined ? '' : `, ${percentOf(idleDiskStealShare)} with idle disks`;
  const shares = `${percentOf(stealShare)} steal time${whileIdle}, ${percentOf(otherProcessesShare)} used by other processes`;
  return `${verdicts} (${Math.round(seconds)} s, ${shares})`;
}

export function percentOf(share: number): string {
  return `${Math.round(share * 100)} %`;
}

async function measure({ whole: run, cases }: PlannedProcess, directory: string, options: Options, places: BenchPaths) {
  const measurements: Measurement[] = [];
  const problems: string[] = [];
  const finishTracking = startDisturbanceTracking(places.nativeProgram, options.isQuick);
  mkdirSync(directory, { recursive: true });
  const failure = await runChild({
    ...commandOf(run, directory, options, places),
    secondsMax: run.scenario.secondsMax,
    onLine: (line) => {
      const measurement = parseMeasurement(line);
      if (typeof measurement !== 'string') measurements.push(measurement);
      else if (run.scenario.showsLines === true) showLine(line);
      else problems.push(measurement);
    },
  });
  if (failure !== undefined) problems.push(failure);
  const tracked = await finishTracking();
  const conditions = { ...tracked, seconds: tracked.seconds / cases.length };
  rmSync(directory, { recursive: true, force: true });
  // Flush the disk work caused by the removal, so that it does not affect the next case.
  if (!options.isQuick) syncFilesystem(dirname(directory));
  const measured = cases
    .flatMap((one) => judge(one, measurements))
    .map(
      // If the child fails, even after printing its last measurement, none of its measurements can be trusted.
      (row): Measured => ({ ...row, ...(failure === undefined ? {} : { verdict: 'failed', misses: [failure] }), conditions }),
    );
  return { measured, problems };
}

const idleSecondsMax = 10;

/** Starts tracking duration and disturbance. The returned function stops tracking and returns the result. */
function startDisturbanceTracking(nativeProgram: string | undefined, isQuick: boolean): () => Promise<MeasurementConditions> {
  const [startTime, disturbance, idleSteal] = [performance.now(), disturbanceMeter(), idleStealMeter()];
  return async () => {
    const conditions = { seconds: (performance.now() - startTime) / 1000, ...disturbance() };
    // A case that wrote continuously does not show whether its steal time came from our disk I/O or from other VMs. Keeping
    // the cores busy afterwards, with idle disks, does.
    if (!isQuick && nativeProgram !== undefined && isDisturbedByHostAlone(conditions) && idleSteal.share() === undefined) {
      await inEachMode(nativeProgram, ['on'], async () => {
        for (let seconds = 0; seconds < idleSecondsMax && idleSteal.share() === undefined; seconds++) await sleep(1000);
      });
    }
    idleSteal.stop();
    const idleDiskStealShare = idleSteal.share();
    return idleDiskStealShare === undefined ? conditions : { ...conditions, idleDiskStealShare };
  };
}

function commandOf(run: PlannedCase, directory: string, options: Options, { nativeProgram, cache, programOf }: BenchPaths) {
  const { program, name } = run.scenario;
  const { isQuick, coresAwake, wantsSystemCalls, against, host } = options;
  const args = [
    programOf(`scenarios/${program}`),
    ...['--scenario', name, '--case', run.case, '--directory', directory, '--keep-cores-awake', coresAwake],
    ...['--native', nativeProgram ?? '', '--cache', cache],
    ...(isQuick ? ['--quick'] : []),
    ...(wantsSystemCalls ? ['--count-syscalls'] : []),
    ...(against === undefined ? [] : ['--against', against]),
    ...(host === undefined ? [] : ['--host', JSON.stringify(host)]),
  ];
  return { file: process.execPath, args };
}
