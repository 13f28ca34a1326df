import { errorCodeOf } from '../database.js';

/** The error for a record that can never be written, although others can. Any other error fails the task, which then retries. */
export class BadRecordError extends Error {}

/** The SQLSTATEs for a row affected twice, invalid data, a violated constraint, an oversized value and a trigger's RAISE. */
const dataErrorCodes = /^(21|22|23|54000|P0001)/;

export function isCausedByData(error: unknown): boolean {
  return error instanceof BadRecordError || dataErrorCodes.test(errorCodeOf(error));
}
