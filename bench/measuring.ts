import { mkdirSync, rmSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { runChild } from './child.js';
import { restMeter } from './disks-at-rest.js';
import { disturbanceMeter, isDisturbedByHostAlone } from './disturbance.js';
import { readDurations, rememberDurations } from './durations.js';
import { type Figure, parseFigure } from './figure.js';
import { judge } from './gate.js';
import type { Options } from './options.js';
import type { Run } from './plan.js';
import { expectedSeconds, progressLine, secondsLeft, wordsOf } from './progress.js';
import type { Measured, Taken } from './results.js';
import { settle } from './settle.js';
import { inEachMode } from './spinners.js';

/** Where what the bench is made of lies. */
export interface Places {
  readonly nativeProgram: string;
  /** What was built or fetched for peers. */
  readonly cache: string;
  /** What cases took the last time. */
  readonly durations: string;
  readonly programOf: (name: string) => string;
}

/** All cases one after the other: figures are taken alone. `save` is given all that there are, after each case: whoever ends it keeps them. */
export async function measureAll(
  runs: readonly Run[],
  directory: string,
  options: Options,
  places: Places,
  save: (rows: readonly Measured[]) => void,
): Promise<readonly Measured[]> {
  const rows: Measured[] = [];
  const endMs = performance.now() + (options.budgetSeconds ?? Number.POSITIVE_INFINITY) * 1000;
  for (const [index, run] of runs.entries()) {
    // With what the cases before it have told.
    const durations = readDurations(places.durations);
    const seconds = runs.map((one) => expectedSeconds(one, options.isQuick, durations));
    const begin = performance.now();
    const position = () => ({ index, seconds, elapsed: (performance.now() - begin) / 1000 });
    if (index > 0 && begin + (seconds[index] ?? 0) * 1000 > endMs) {
      console.log(`the others took longer than the last time: no time is left for ${runs.length - index}`);
      break;
    }
    const title = `${index + 1}/${runs.length} ${run.scenario.name}, ${run.case}`;
    const stopShowing = show(() => progressLine(run, position()), `${title}, about ${wordsOf(secondsLeft(position()))} left`);
    const { measured, complaints } = await measure(run, join(directory, String(index)), options, places);
    stopShowing(title);
    console.log([outcomeOf(measured), ...complaints].join('\n  '));
    rows.push(...measured);
    save(rows);
    // Behind it: what has a date is not taken again for long.
    rememberDurations(places.durations, measured, options.isQuick);
  }
  return rows;
}

const showIntervalMs = 1000;
const emptyLine = '\r\x1b[K';

/** Above the one that counts. */
function showLine(line: string): void {
  process.stdout.write(`${process.stdout.isTTY ? emptyLine : ''}${line}\n`);
}

/** A line that counts, where somebody looks; elsewhere one that stays. In the end the outcome can be written behind it. */
function show(lineNow: () => string, lasting: string): (title: string) => void {
  const { stdout } = process;
  if (!stdout.isTTY) {
    stdout.write(`${lasting}: `);
    return () => undefined;
  }
  const write = (line: string) => stdout.write(`${emptyLine}${line.slice(0, stdout.columns - 1)}`);
  write(lineNow());
  const timer = setInterval(() => write(lineNow()), showIntervalMs);
  return (title) => {
    clearInterval(timer);
    write(`${title}: `);
  };
}

function outcomeOf(measured: readonly Measured[]): string {
  const verdicts = measured.map(({ verdict }) => verdict).join(', ');
  const { seconds = 0, stolenShare = 0, stolenAtRestShare, othersShare = 0 } = measured[0]?.taken ?? {};
  const atRest = stolenAtRestShare === undefined ? '' : ` and ${percentOf(stolenAtRestShare)} while no disk worked`;
  const shares = `${percentOf(stolenShare)} taken by the host${atRest}, ${percentOf(othersShare)} by others`;
  return `${verdicts} (${Math.round(seconds)} s, ${shares})`;
}

export function percentOf(share: number): string {
  return `${Math.round(share * 100)} %`;
}

async function measure(run: Run, directory: string, options: Options, places: Places) {
  const figures: Figure[] = [];
  const complaints: string[] = [];
  const endTaking = beginTaking(places.nativeProgram, options.isQuick);
  mkdirSync(directory, { recursive: true });
  const failure = await runChild({
    ...commandOf(run, directory, options, places),
    secondsMax: run.scenario.secondsMax,
    onLine: (line) => {
      const figure = parseFigure(line);
      if (typeof figure !== 'string') figures.push(figure);
      else if (run.scenario.showsLines === true) showLine(line);
      else complaints.push(figure);
    },
  });
  if (failure !== undefined) complaints.push(failure);
  const taken = await endTaking();
  rmSync(directory, { recursive: true, force: true });
  // What its removal gives the disk to do is not for the next case to find.
  if (!options.isQuick) settle(dirname(directory));
  const measured = judge(run, figures, options.isQuick).map(
    // A child that fails after its last figure has shown that something is wrong with all of them.
    (row): Measured => ({ ...row, ...(failure === undefined ? {} : { verdict: 'absent', misses: [failure] }), taken }),
  );
  return { measured, complaints };
}

const restSecondsMax = 10;

/** The answer ends it. */
function beginTaking(nativeProgram: string, isQuick: boolean): () => Promise<Taken> {
  const [begin, disturbance, rest] = [performance.now(), disturbanceMeter(), restMeter()];
  return async () => {
    const taken = { seconds: (performance.now() - begin) / 1000, ...disturbance() };
    // A case that wrote all the time has not shown whether it was the disk or neighbours: busy cores behind it do.
    if (!isQuick && isDisturbedByHostAlone(taken) && rest.share() === undefined) {
      await inEachMode(nativeProgram, ['on'], async () => {
        for (let seconds = 0; seconds < restSecondsMax && rest.share() === undefined; seconds++) await sleep(1000);
      });
    }
    rest.end();
    const stolenAtRestShare = rest.share();
    return stolenAtRestShare === undefined ? taken : { ...taken, stolenAtRestShare };
  };
}

function commandOf(run: Run, directory: string, options: Options, { nativeProgram, cache, programOf }: Places) {
  const { program, name } = run.scenario;
  const { isQuick, spinners, wantsSystemCalls } = options;
  const rest = ['--directory', directory, '--case', run.case, '--spinners', spinners, ...(isQuick ? ['--quick'] : [])];
  return program === 'native'
    ? { file: nativeProgram, args: [name, ...rest] }
    : {
        file: process.execPath,
        args: [
          programOf(`scenarios/${program}`),
          ...['--scenario', name, ...rest, '--native', nativeProgram, '--cache', cache],
          // The native half counts its own in any case.
          ...(wantsSystemCalls ? ['--system-calls'] : []),
        ],
      };
}
