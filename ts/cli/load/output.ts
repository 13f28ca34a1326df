// What `millrace load` prints while it runs, and afterwards.

import { accessSync, constants, statSync, writeFileSync } from 'node:fs';
import { dirname, resolve } from 'node:path';
import { messageOf } from '@millrace/common/result';
import { loadPage } from '../../load/html/page.js';
import { type LoadTestOptions, runLoadTest } from '../../load/load-test.js';
import { hasFindings, type LoadResult, msText, percentText } from '../../load/result.js';
import type { RunProgress } from '../../load/run.js';
import {
  eventsTable,
  factsOf,
  latencyTable,
  nodesTable,
  notesOf,
  problemsOf,
  secondsText,
  type Table,
  warningsOf,
} from '../../load/summary.js';
import { countText, workloadText } from '../../load/workload.js';
import type { ExitReason } from '../../model/exit-codes.js';
import { columns, printable } from '../client/columns.js';
import { clearLine } from '../client/progress.js';
import type { Terminal } from '../command.js';
import { UsageError } from '../usage-error.js';

/** How often progress is printed if stderr is not a terminal, as in a CI log. */
const logIntervalSeconds = 5;

/** Returns a signal that Ctrl-C, SIGTERM and SIGHUP abort, so that the test can delete its topics. */
export function interruption(terminal: Terminal): AbortSignal {
  const interrupted = new AbortController();
  const interrupt = () => {
    if (interrupted.signal.aborted) return;
    terminal.error(`${terminal.isStderrTty ? clearLine : ''}millrace: stopping, and deleting the test's topics\n`);
    interrupted.abort(new Error('it was interrupted'));
  };
  terminal.onInterrupt(interrupt);
  for (const signal of ['SIGTERM', 'SIGHUP']) process.once(signal, interrupt);
  return interrupted.signal;
}

/**
 * Runs a test with its progress on stderr, and ends its threads. If it cannot run, this prints the reason and returns undefined.
 */
export async function runWithProgress(options: LoadTestOptions, terminal: Terminal): Promise<LoadResult | undefined> {
  const clear = terminal.isStderrTty ? clearLine : '';
  const onStatus = (text: string) => terminal.error(`${clear}millrace: ${printable(text)}\n`);
  let loggedPeriod = 0;
  let hadStall = false;
  const onProgress = (progress: RunProgress) => {
    const period = Math.floor(progress.seconds / logIntervalSeconds);
    const hasStall = progress.stallSeconds !== undefined;
    if (terminal.isStderrTty) terminal.error(`${clear}${progressText(progress)}`);
    else if (period > loggedPeriod || hasStall !== hadStall) terminal.error(`${progressText(progress)}\n`);
    loggedPeriod = period;
    hadStall = hasStall;
  };
  onStatus(workloadText(options.workload));
  try {
    return await runLoadTest({ ...options, onStatus, onProgress });
  } catch (error) {
    onStatus(options.signal?.aborted ? 'stopped before any load was measured' : messageOf(error));
    return undefined;
  } finally {
    terminal.error(clear);
    await options.threads.terminate();
  }
}

/** The line fits into 80 columns, because a line that wraps cannot be overwritten. */
function progressText(progress: RunProgress): string {
  const { phase, seconds, acknowledgedRate, deliveredRate, acknowledgementP99Ms, endToEndP99Ms } = progress;
  const { readShare, stallSeconds } = progress;
  const time = `${Math.floor(seconds)} s ${phase}`;
  if (readShare !== undefined) return `${time}: ${percentText(readShare)} of the records`;
  const side = (name: string, rate: number, p99Ms?: number) =>
    `${name} ${countText(rate)}/s${p99Ms === undefined ? '' : ` p99 ${msText(p99Ms)}`}`;
  if (stallSeconds !== undefined) {
    const rates = `${side('acks', acknowledgedRate)}, ${side('reads', deliveredRate)}`;
    return `${time}: stalled for ${secondsText(stallSeconds)}, ${rates}`;
  }
  return `${time}: ${side('acks', acknowledgedRate, acknowledgementP99Ms)}, ${side('reads', deliveredRate, endToEndP99Ms)}`;
}

export function tableText([header, ...rows]: Table): string {
  return rows.length === 0 ? '' : `${columns(header, rows)}\n`;
}

export function resultText(result: LoadResult): string {
  const facts = factsOf(result).map(([name, text]) => `${name.padEnd(12)}  ${printable(text)}\n`);
  const remarks = [...notesOf(result), ...warningsOf(result)].map((text) => `${printable(text)}\n`);
  const tables = [latencyTable, nodesTable, eventsTable].map((tableOf) => tableText(tableOf(result)));
  return `${facts.join('')}\n${tables.join('')}${remarks.join('')}`.replace(/\n\n$/, '\n');
}

/** Prints the reasons why a test has failed, and returns the exit reason for the most serious one. */
export function verdictOf(result: LoadResult, terminal: Terminal): ExitReason {
  for (const problem of problemsOf(result)) terminal.error(`millrace: ${printable(problem)}\n`);
  if (hasFindings(result)) return 'recordCheckFailed';
  if (result.failure !== undefined) return 'failed';
  return result.missedThresholds.length > 0 ? 'thresholdMissed' : 'done';
}

/** JSON with fractions rounded to five significant digits. */
export function jsonText(value: unknown): string {
  const rounded = (_: string, each: unknown) =>
    typeof each === 'number' && !Number.isInteger(each) ? Number(each.toPrecision(5)) : each;
  return `${JSON.stringify(value, rounded)}\n`;
}

/** Checks that a file can be written, so that a long test is not run in vain. */
export function checkWritable(file: string): void {
  try {
    const existing = statSync(file, { throwIfNoEntry: false });
    if (existing?.isDirectory()) throw new Error('it is a directory');
    accessSync(existing === undefined ? dirname(resolve(file)) : file, constants.W_OK);
  } catch (error) {
    throw new UsageError(`cannot write ${file}: ${messageOf(error)}`);
  }
}

export function writePage(file: string, results: readonly LoadResult[], terminal: Terminal): void {
  writeFileSync(file, loadPage(results));
  terminal.error(`millrace: wrote ${file}\n`);
}
