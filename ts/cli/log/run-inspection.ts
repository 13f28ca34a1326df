// What `millrace log dump` and `millrace log verify` share. An "inspection" reads a stopped node's files as recovery would, but
// changes nothing. A "torn tail" is an incomplete last write, which recovery would cut off.

import { existsSync } from 'node:fs';
import { resolve } from 'node:path';
import { failed, type Result } from '@millrace/common/result';
import type { ExitReason } from '../../model/exit-codes.js';
import type { Failure, Inspection, InspectionWatch } from '../../native/inspection.js';
import { withProgress } from '../client/progress.js';
import { failWith, interruptSignal, type Terminal } from '../command.js';
import { requestedDirectories } from '../settings.js';

const mebibyte = 2 ** 20;
const exitReasons: Readonly<Partial<Record<Failure['code'], ExitReason>>> = {
  'in-use': 'directoryInUse',
  corrupt: 'corruption',
  'wrong-setting': 'wrongUsage',
};

/** Inspects a whole log while showing progress. Ctrl-C cancels it. On failure, prints the error and returns the exit reason. */
export async function runInspection(
  terminal: Terminal,
  path: string,
  startInspection: (watch: InspectionWatch) => Promise<Result<Inspection, Failure>>,
): Promise<Result<Inspection, ExitReason>> {
  const signal = interruptSignal(terminal);
  let count = 0;
  const onRead = (size: number) => {
    count = Math.floor(size / mebibyte);
  };
  const snapshot = () => ({ count });
  const opened = await withProgress(terminal, 'MiB', snapshot, () => startInspection({ signal, onRead }));
  if (opened.ok) return opened;
  const { code, message } = opened.error;
  if (code === 'cancelled') return failed(failWith(terminal, `stopped by Ctrl-C; ${count} MiB checked`, 'interrupted'));
  return failed(failWith(terminal, `${path}: ${message}`, exitReasons[code]));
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
