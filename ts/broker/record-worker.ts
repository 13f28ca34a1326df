import type { DecodedRecords } from '../gateway/http/ports.js';
import { decodeRecords } from '../gateway/http/record-views.js';
import type { Failure } from '../model/ports.js';
import { failed, type Result } from '../model/result.js';
import { decompressRecords } from '../native/codec.js';
import type { DecodeTask } from './record-pool.js';

/** The task that a `RecordPool` thread runs. */
export function decode({ batches, from, limits }: DecodeTask): Result<DecodedRecords, Failure> {
  return decodeRecords(batches, from, limits, (batch, sizeMax) => {
    const records = decompressRecords(batch, sizeMax);
    return records.ok ? records : failed<Failure>({ error: 'corrupt-log', message: records.error.message });
  });
}
