import { concatBytes } from '@millrace/common/bytes';
import { offset } from '@millrace/protocol/offset';
import { batchOf } from '@millrace/protocol/records/build';
import { layout } from '@millrace/protocol/records/header';
import { expect, test } from 'vitest';
import { Cursor } from './cursor.js';

const highWatermark = 100;

/** One record for each character. With a larger `span`, it looks as if compaction had removed the others. */
function batch(base: number, values: string, span = values.length): Uint8Array {
  const records = [...values].map((value) => ({ timestamp: 1, key: null, value: Buffer.from(value) }));
  const bytes = batchOf(records, { baseOffset: offset(base), leaderEpoch: 5 });
  new DataView(bytes.buffer, bytes.byteOffset).setInt32(layout.lastOffsetDelta, span - 1);
  return bytes;
}

/** Has copied offsets 0 to 2, and has then found a new leader. */
function reconnected(logStart = 0): Cursor {
  const cursor = new Cursor({ offset: 0 });
  cursor.accept(batch(0, 'abc'), highWatermark);
  cursor.validate(logStart, { leaderEpoch: 5, endOffset: 3 });
  return cursor;
}

test.each([
  ['is unchanged', [batch(0, 'abc')]],
  ['has lost records to compaction', [batch(0, 'a', 3)]],
  ['was removed by compaction', []],
])('copying continues after the last batch if that %s', (_, again) => {
  const cursor = reconnected();
  expect(cursor.fetchOffset).toBe(2);
  const next = batch(3, 'de');
  expect(cursor.accept(concatBytes([...again, next]), highWatermark)).toMatchObject({ from: 3, batches: next, hasGaps: false });
  expect(cursor.fetchOffset).toBe(5);
});

test.each([
  ['other bytes', batch(0, 'abx')],
  ['another start', batch(1, 'b', 2)],
  ['another end', batch(0, 'a', 4)],
])('a last batch with %s stops the partition, also after an empty response', (_, again) => {
  const cursor = reconnected();
  expect(cursor.accept(new Uint8Array(0), highWatermark)).toBeUndefined();
  expect(() => cursor.accept(again, highWatermark)).toThrow(/truncated and written again/);
});

test('a leader epoch that ends early is a truncation, whose common end is known only for the same epoch', () => {
  const stopping = (commonEnd: number | undefined) =>
    expect.objectContaining({ stop: expect.objectContaining({ reason: 'truncated', commonEnd }) });
  expect(() => reconnected().validate(0, { leaderEpoch: 5, endOffset: 2 })).toThrow(stopping(2));
  expect(() => reconnected().validate(0, { leaderEpoch: 4, endOffset: 2 })).toThrow(stopping(undefined));
});

test('an offset out of range is a truncation, unless the log start explains it', () => {
  const cursor = reconnected();
  cursor.markOutOfRange();
  expect(() => cursor.validate(0, undefined)).toThrow(/truncated/);
  expect(() => cursor.validate(4, undefined)).toThrow(/deleted offsets 3 to 3/);
  cursor.validate(3, undefined);
  expect(cursor.fetchOffset).toBe(3);
});

test('a partial batch at the end of a response is left for the next fetch', () => {
  const [whole, cut] = [batch(7, 'a'), batch(8, 'b')];
  for (let size = 0; size < cut.length; size++) {
    const accepted = reconnected(3).accept(concatBytes([whole, cut.subarray(0, size)]), highWatermark);
    expect(accepted).toMatchObject({ batches: whole, hasGaps: true, next: { offset: 8, leaderEpoch: 5 } });
  }
});

test('overlapping or malformed batches do not move the position', () => {
  const cursor = reconnected(3);
  expect(() => cursor.accept(concatBytes([batch(3, 'ab'), batch(4, 'c')]), highWatermark)).toThrow(/offset 4 after offset 4/);
  expect(() => cursor.accept(concatBytes([batch(3, 'a'), new Uint8Array(80)]), highWatermark)).toThrow(/record format 2/);
  expect(cursor.fetchOffset).toBe(3);
});
