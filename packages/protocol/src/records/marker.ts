// Transaction markers: control batches whose single record ends a producer's transaction in one partition. The layout is drawn
// in native/src/protocol/records/marker.rs.

import { BatchPlan } from './build.js';
import type { Crc32c } from './crc32c.js';
import { attributeBits, type BatchHeader, recordsOf } from './header.js';
import { iterateRecords } from './iterate.js';

export interface ProducerIdentity {
  readonly producerId: number;
  readonly producerEpoch: number;
}

/** Ends a producer's transaction in one partition. */
export interface TransactionMarker extends ProducerIdentity {
  readonly coordinatorEpoch: number;
  readonly isCommit: boolean;
  /** From version 2 on, a marker ends only a transaction of an older producer epoch (KIP-1228). */
  readonly transactionVersion: number;
  /** When the coordinator decided. It is the timestamp of all the transaction's markers, by which a backup matches them. */
  readonly decidedMs?: number;
}

type Outcome = Pick<TransactionMarker, 'isCommit' | 'coordinatorEpoch'>;

export function encodeMarker(
  marker: Omit<TransactionMarker, 'transactionVersion'>,
  timestamp: number,
  crc32c: Crc32c,
): Uint8Array {
  const value = new Uint8Array(6);
  new DataView(value.buffer).setInt32(2, marker.coordinatorEpoch);
  const plan = new BatchPlan([{ timestamp, key: Uint8Array.of(0, 0, 0, marker.isCommit ? 1 : 0), value }]);
  const batch = new Uint8Array(plan.size);
  const attributes = attributeBits.transactional | attributeBits.control;
  plan.write(batch, crc32c, { producerId: BigInt(marker.producerId), producerEpoch: marker.producerEpoch, attributes });
  return batch;
}

/** Returns undefined for data, for other kinds of control batch, and for a marker that compaction has emptied. */
export function decodeMarker(header: BatchHeader, batch: Uint8Array): Outcome | undefined {
  if (!header.isControl || header.compression !== 'none') return undefined;
  const [record] = iterateRecords(header, recordsOf(batch, header));
  if (record?.ok !== true) return undefined;
  const { key, value } = record.value;
  if (key?.[2] !== 0 || (key[3] !== 0 && key[3] !== 1) || value === null || value.length < 6) return undefined;
  return { isCommit: key[3] === 1, coordinatorEpoch: new DataView(value.buffer, value.byteOffset).getInt32(2) };
}
