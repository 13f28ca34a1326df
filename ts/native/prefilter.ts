import { filterLimits } from '@millrace/protocol/record-filter';
import { decodedSizeMax, type RecordQuery } from '@millrace/protocol/record-query';
import { loadAddon } from './load.js';

/**
 * Returns one byte for each of a batch's records, which is 0 if the query need not test it. Returns null if it need test none.
 */
export function prefilter(
  records: Uint8Array,
  count: number,
  { run, isField }: NonNullable<RecordQuery['required']>,
): Uint8Array | null {
  return loadAddon().prefilterRecords(records, count, run, isField, decodedSizeMax, filterLimits.recordHeadersMax);
}
