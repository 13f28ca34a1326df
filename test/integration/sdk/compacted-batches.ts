import { crc32c } from '@millrace/protocol/records/crc32c';
import { attributeBits, layout, magic } from '@millrace/protocol/records/header';
import { putVarint } from '@millrace/protocol/records/varint';
import type { ModelPartition } from './model-log.js';

export interface KeptRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly timestamp?: number;
}

interface Shape {
  readonly attributes?: number;
  readonly firstTimestamp?: number;
}

function varint(value: number): readonly number[] {
  const cursor = { bytes: new Uint8Array(10), position: 0, end: 10 };
  putVarint(cursor, value);
  return [...cursor.bytes.subarray(0, cursor.position)];
}

const field = (text: string | null) => (text === null ? varint(-1) : [...varint(text.length), ...Buffer.from(text)]);

/** Stores a batch that spans the offsets from `base` to `next`, but holds only `records`, as one does after compaction. */
export function storeBatch(
  partition: ModelPartition,
  [base, next]: readonly [number, number],
  records: readonly KeptRecord[],
  { attributes = 0, firstTimestamp = 1000 }: Shape = {},
): void {
  const encoded = records.flatMap(({ offset, key, value, timestamp = 1000 }) => {
    const body = [0, ...varint(timestamp - firstTimestamp), ...varint(offset - base), ...field(key), ...field(value), 0];
    return [...varint(body.length), ...body];
  });
  const bytes = Uint8Array.from([...new Uint8Array(layout.headerSize), ...encoded]);
  const view = new DataView(bytes.buffer);
  view.setBigInt64(layout.baseOffset, BigInt(base));
  view.setInt32(layout.length, bytes.length - layout.prefixSize);
  view.setInt32(layout.leaderEpoch, partition.leaderEpoch);
  view.setInt8(layout.magic, magic);
  view.setInt16(layout.attributes, attributes);
  view.setInt32(layout.lastOffsetDelta, next - base - 1);
  view.setBigInt64(layout.firstTimestamp, BigInt(firstTimestamp));
  view.setInt32(layout.recordsCount, records.length);
  view.setUint32(layout.crc, crc32c(bytes.subarray(layout.attributes)));
  partition.batches.push({ base, next, leaderEpoch: partition.leaderEpoch, maxTimestamp: 0, bytes });
}

export function storeMarker(partition: ModelPartition, offset: number): void {
  const attributes = attributeBits.control | attributeBits.transactional;
  storeBatch(partition, [offset, offset + 1], [{ offset, key: 'marker', value: 'commit' }], { attributes });
}
