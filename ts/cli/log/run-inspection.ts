import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import type { Result } from '@millrace/common/result';
import type { ExitReason } from '../../model/exit-codes.js';
import type { Failure, Inspection, InspectionWatch } from '../../native/inspection.js';
import { Progress } from '../client/progress.js';
import type { Terminal } from '../command.js';
import { requestedDirectories } from '../settings.js';
import { failWith } from './failure-exit.js';

const mebibyte = 2 ** 20;

/** Inspects a whole log while showing progress. Ctrl-C cancels it. On failure, prints the error and returns the exit reason. */
export async function runInspection(
  terminal: Terminal,
  path: string,
  startInspection: (watch: InspectionWatch) => Promise<Result<Inspection, Failure>>,
): Promise<Result<Inspection, ExitReason>> {
  const startedAt = performance.now();
  const abortController = new AbortController();
  let readSize = 0;
  terminal.onInterrupt(() => abortController.abort());
  const count = () => Math.floor(readSize / mebibyte);
  const now = () => ({ count: count(), elapsedMs: performance.now() - startedAt, part: undefined });
  const progress = new Progress(terminal, now, { unit: 'MiB' });
  const onRead = (size: number) => {
    readSize = size;
  };
  const opened = await startInspection({ signal: abortController.signal, onRead }).finally(() => progress.end());
  if (opened.ok) return opened;
  if (opened.error.code !== 'cancelled') return { ok: false, error: failWith(terminal, path, opened.error) };
  terminal.error(`millrace: stopped by Ctrl-C; ${count()} MiB checked\n`);
  return { ok: false, error: 'interrupted' };
}

/**
 * Runs `inspect` on each of a node's data directories, or on the one file or directory that has this name. A damaged drive does
 * not keep the others from being inspected. Returns the first outcome that is worse than a torn tail.
 */
export async function inspectEach(
  list: string,
  inspect: (path: string, isOneOfSeveral: boolean) => Promise<ExitReason>,
): Promise<ExitReason> {
  const paths = list.includes(',') && !existsSync(list) ? requestedDirectories(list) : [list];
  let worst: ExitReason = 'done';
  for (const path of paths) {
    const reason = await inspect(resolve(path), paths.length > 1);
    if (reason === 'interrupted') return reason;
    if (worst === 'done' || (worst === 'tornTail' && reason !== 'done')) worst = reason;
  }
  return worst;
}
