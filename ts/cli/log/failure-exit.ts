import type { ExitReason } from '../../model/exit-codes.js';
import type { Failure } from '../../native/failure.js';
import type { Terminal } from '../command.js';

const reasons: Readonly<Partial<Record<Failure['code'], ExitReason>>> = {
  'in-use': 'directoryInUse',
  corrupt: 'corruption',
  'wrong-setting': 'wrongUsage',
};

/** Prints a failure and returns the exit reason for it. */
export function failWith(terminal: Terminal, subject: string, failure: Failure): ExitReason {
  terminal.error(`millrace: ${subject}: ${failure.message}\n`);
  return reasons[failure.code] ?? 'failed';
}
