import type { Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import type { DecodedRecords } from '../gateway/http/ports.js';
import { decodeRecords, decompressedSizeMax } from '../gateway/http/record-views.js';
import { decompressRecordsInto } from '../native/codec.js';
import type { DecodeTask } from './record-pool.js';

/** The only decompression buffer. Its pages become resident as batches fill them, and are freed when the idle thread stops. */
const decompressed = new Uint8Array(decompressedSizeMax);

/** The task that the `RecordPool` thread runs. */
export function decode({ batches, from, limits }: DecodeTask): Result<DecodedRecords, Failure> {
  return decodeRecords(batches, from, limits, (batch) => decompressRecordsInto(batch, decompressed));
}
