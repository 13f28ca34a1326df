// Helpers for the errors of the native addon, which returns a `Failure` as a value instead of throwing it, and reports a failed
// system call by its errno.

import { constants } from 'node:os';
import { getSystemErrorMap } from 'node:util';
import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from './generated/addon.js';

export type { Failure };

/**
 * Converts a native return value to a `Result`. Failures are recognised by their `code`, which no other object of the
 * binding has.
 */
export function resultOf<T extends object | string | number>(value: T | Failure): Result<T, Failure> {
  return isFailure(value) ? failed(value) : ok(value);
}

/** For native calls that return an error message in place of their value. */
export function orThrow<T>(result: T | string): T {
  if (typeof result === 'string') throw new Error(result);
  return result;
}

function isFailure(value: unknown): value is Failure {
  return typeof value === 'object' && value !== null && 'code' in value;
}

/** Formats an errno, for example "ENOSPC: no space left on device". */
export function errnoText(errno: number): string {
  const known = getSystemErrorMap().get(-errno);
  return known === undefined ? `error ${errno}` : `${known[0]}: ${known[1]}`;
}

/** Whether the process or the system has too many open files. This may be temporary. */
export function isOutOfFiles(errno: number): boolean {
  return errno === constants.errno.EMFILE || errno === constants.errno.ENFILE;
}

/** Whether the disk or quota is full. Unlike other disk errors, this can clear by itself. */
export function isNoSpace(errno: number): boolean {
  return errno === constants.errno.ENOSPC || errno === constants.errno.EDQUOT;
}
