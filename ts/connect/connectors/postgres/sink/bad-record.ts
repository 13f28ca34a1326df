import { errorCodeOf } from '../database.js';

/** One record can never be written, while others can. Any other error fails the task, so that the record is tried again. */
export class BadRecordError extends Error {}

/** The SQLSTATEs for a row affected twice, invalid data, a violated constraint, an oversized value and a trigger's RAISE. */
const dataErrorCodes = /^(21|22|23|54000|P0001)/;

export function isCausedByData(error: unknown): boolean {
  return error instanceof BadRecordError || dataErrorCodes.test(errorCodeOf(error));
}
