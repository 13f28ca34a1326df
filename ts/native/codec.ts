// The calls into Rust that work on the records of a whole batch: checksums, decompression, recompression, and the checks that a
// produced batch must pass. `RecordProcessor` in ts/model/ports.ts describes each method of `recordWork`.

import { failed, ok, type Result } from '@millrace/common/result';
import type { RecordProcessor } from '../model/ports.js';
import { type Failure, resultOf } from './failure.js';
import { loadAddon } from './load.js';

/** Computes a CRC32C, using hardware instructions where available. */
export function crc32c(bytes: Uint8Array): number {
  return loadAddon().crc32c(bytes);
}

export const recordWork: RecordProcessor = {
  scanCost: (batch, sizeMax, elementsMax) => {
    const cost = loadAddon().scanCost(batch, sizeMax, elementsMax);
    return cost < 0 ? undefined : cost;
  },
  checkHeader: (batch, rules, nowMs) => loadAddon().checkBatchHeader(batch, rules, nowMs),
  rebuildForVisitor: (...args) => {
    const result = loadAddon().rebuildVisitorBatch(...args);
    return 'reason' in result ? failed(result) : ok(result);
  },
  findInvalid: (batch, rules, nowMs, countMax) => resultOf(loadAddon().findInvalidRecords(batch, rules, nowMs, countMax)),
  findInvalidKey: (...args) => loadAddon().findInvalidKey(...args),
  findSchemaUses: (batch, { ofKeys, ofValues }, countMax) =>
    resultOf(loadAddon().findSchemaUses(batch, ofKeys, ofValues, countMax)),
  findWithSchemaIds: (batch, wanted, countMax) => resultOf(loadAddon().findRecordsWithSchemaIds(batch, wanted, countMax)),
  crc32c,
  decompressInto: decompressRecordsInto,
  decompressInPool: async (batch, sizeMax) => {
    const records = await loadAddon().decompressRecordsInPool(batch, sizeMax);
    return records === null ? ok(undefined) : resultOf(records);
  },
  recompress: (batch, { id, level }) => {
    const result = loadAddon().recompressBatch(batch, id, level);
    return result === null ? ok(batch) : resultOf(result);
  },
};

/** Returns the uncompressed records of a whole batch. Fails if they exceed `sizeMax` bytes. */
export function decompressRecords(batch: Uint8Array, sizeMax: number): Result<Uint8Array, Failure> {
  return resultOf(loadAddon().decompressRecords(batch, sizeMax));
}

/** Decompresses the records of a whole batch into `target` and returns the filled part, or `undefined` if they do not fit. */
export function decompressRecordsInto(batch: Uint8Array, target: Uint8Array): Result<Uint8Array | undefined, Failure> {
  const size = resultOf(loadAddon().decompressRecordsInto(batch, target));
  return size.ok ? ok(size.value < 0 ? undefined : target.subarray(0, size.value)) : size;
}
