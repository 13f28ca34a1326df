// Decodes the batches of a coordinator's internal topic, such as `__consumer_offsets`, into records and transaction markers. A
// coordinator loads its state from them (ts/shard/internal-log.ts), and a restore reads a backup's group offsets from them.

import { failed, ok, type Result } from '@millrace/common/result';
import type { Failure } from '@millrace/protocol/errors';
import { BatchHeader, recordsOf } from '@millrace/protocol/records/header';
import { iterateRecords } from '@millrace/protocol/records/iterate';
import { decodeMarker } from '@millrace/protocol/records/marker';
import type { LogMarker, LogRecord } from './groups/group-ports.js';

/** Consecutive records, and the marker that follows them, if any. */
export interface RecordRun {
  readonly records: LogRecord[];
  marker?: LogMarker;
}

/** Decodes what lies at or after offset `from` in consecutive whole batches. Keys and values are views of `bytes`. */
export function recordsFrom(bytes: Uint8Array, from: number): Result<readonly RecordRun[], Failure> {
  let run: RecordRun = { records: [] };
  const runs = [run];
  for (let at = 0; at < bytes.length;) {
    const batch = bytes.subarray(at);
    const parsed = BatchHeader.parse(batch);
    if (!parsed.ok) return unreadable(parsed.error);
    const header = parsed.value;
    at += header.size;
    const producerId = Number(header.producerId);
    const marker = decodeMarker(header, batch);
    if (marker !== undefined) {
      run.marker = { offset: header.baseOffset, producerId, producerEpoch: header.producerEpoch, isCommit: marker.isCommit };
      run = { records: [] };
      runs.push(run);
    }
    if (header.isControl) continue;
    if (header.compression !== 'none') return unreadable(`unexpected batch compression ${header.compression ?? 'unknown'}`);
    for (const read of iterateRecords(header, recordsOf(batch, header))) {
      if (!read.ok) return unreadable(read.error);
      const { offset, timestamp, key, value } = read.value;
      // Every record of a coordinator has a key, which says what it is about. One without a key cannot be applied.
      if (offset < from || key === null) continue;
      const record = { key, value: value ?? undefined, timestampMs: timestamp, offset };
      run.records.push(header.isTransactional ? { ...record, producerId } : record);
    }
  }
  return ok(runs);
}

function unreadable(problem: string): Result<never, Failure> {
  return failed({ error: 'corrupt-log', message: `failed to read the internal topic: ${problem}` });
}
