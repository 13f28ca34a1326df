// Speeds up the search of a topic for the records that match a query. Most queries have a piece of text that every match must
// contain. Rust looks for that text in a whole batch, so that JavaScript decodes and tests only the records that could match.

import { filterLimits } from '@millrace/protocol/record-filter';
import { decodedSizeMax, type RecordQuery } from '@millrace/protocol/record-query';
import { loadAddon } from './load.js';

/** Returns one byte for each of a batch's records, which is 0 if that record is ruled out. Returns null if all are. */
export function prefilter(
  records: Uint8Array,
  count: number,
  { run, isField }: NonNullable<RecordQuery['required']>,
): Uint8Array | null {
  return loadAddon().prefilterRecords(records, count, run, isField, decodedSizeMax, filterLimits.recordHeadersMax);
}
