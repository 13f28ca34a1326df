import { ok } from '@millrace/common/result';
import { offset } from '@millrace/protocol/offset';
import { BatchPlan, type NewRecord } from '@millrace/protocol/records/build';
import { crc32c } from '@millrace/protocol/records/crc32c';
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import type { RecordView } from './ports.js';
import { decodeIfSmall, decodeRecords, recordSizeMax, truncatedLimits } from './record-views.js';

function pageOf(records: readonly Partial<NewRecord>[], { from = 0, sizeMax = 1 << 20 } = {}) {
  const plan = new BatchPlan(records.map((record) => ({ timestamp: 1, key: null, value: null, ...record })));
  const batch = new Uint8Array(plan.size);
  plan.write(batch, crc32c);
  const decoded = decodeRecords(batch, offset(from), { countMax: 100, sizeMax }, () => ok(undefined));
  if (!decoded.ok) throw new Error(decoded.error.message);
  const { json, next } = decoded.value;
  return { size: json.length, next, records: JSON.parse(Buffer.from(json).toString()) as readonly RecordView[] };
}

test('a page of several records stays within its size, counting escapes, base64 and headers', async () => {
  const bytes = fc.oneof(fc.uint8Array({ maxLength: 300, size: 'max' }), fc.uint8Array({ max: 40, maxLength: 300, size: 'max' }));
  const headers = fc.array(fc.record({ name: bytes, value: fc.option(bytes) }));
  const records = fc.array(fc.record({ key: fc.option(bytes), value: fc.option(bytes), headers }), { minLength: 1 });
  await fc.assert(
    fc.property(records, fc.nat(20_000), (written, sizeMax) => {
      const page = pageOf(written, { sizeMax });
      expect(page.records.length).toBeGreaterThan(0);
      expect(page.next).toBe(page.records.length);
      if (page.records.length > 1) expect(page.size).toBeLessThanOrEqual(sizeMax);
    }),
  );
});

test('a value of the default maximum size is returned whole, even if every byte needs an escape', () => {
  const [record] = pageOf([{ value: new Uint8Array(1 << 20) }]).records;
  expect([record?.value.text?.length, record?.truncated]).toEqual([1 << 20, undefined]);
});

test('a record that is too large only after escaping gets a page of its own and is truncated', () => {
  const records = [{}, { key: Buffer.from('k'), value: new Uint8Array(recordSizeMax / 4) }, {}];
  expect(pageOf(records)).toMatchObject({ next: 1, records: [{ offset: 0 }] });
  const value = { text: '\0'.repeat(truncatedLimits.fieldSize), size: recordSizeMax / 4 };
  expect(pageOf(records, { from: 1 })).toMatchObject({ next: 2, records: [{ truncated: true, key: { text: 'k' }, value }] });
});

test('truncation does not split a character', () => {
  const [record] = pageOf([{ value: Buffer.from('€'.repeat(3 << 20)) }]).records;
  expect(record?.value).toEqual({ text: '€'.repeat(Math.floor(truncatedLimits.fieldSize / 3)), size: 9 << 20 });
});

test('a record with too many empty headers keeps the first ones and reports their number', () => {
  const [record] = pageOf([{ headers: new Array(200_000).fill({ name: new Uint8Array(0), value: null }) }]).records;
  expect(record).toMatchObject({ truncated: true, headersCount: 200_000, headers: { length: truncatedLimits.headersCount } });
});

test('a data thread returns the same page as the pool, or none if that is much work', () => {
  const decode = (valueSizes: readonly number[], countMax: number, headersCount = 0) => {
    const headers = new Array(headersCount).fill({ name: new Uint8Array(), value: null });
    const plan = new BatchPlan(valueSizes.map((size) => ({ timestamp: 1, key: null, value: Buffer.alloc(size, 'x'), headers })));
    const batch = new Uint8Array(plan.size);
    plan.write(batch, crc32c);
    const task = [batch, offset(0), { countMax, sizeMax: 1 << 20 }, () => ok(undefined)] as const;
    const small = decodeIfSmall(...task);
    if (small !== undefined) expect(small).toEqual(decodeRecords(...task));
    return small !== undefined;
  };
  const many = new Array(200).fill(1000);
  expect([decode([100_000], 1), decode(many, 10)]).toEqual([true, true]);
  expect([decode([300_000], 1), decode(many, 200), decode([0], 1, 20_000)]).toEqual([false, false, false]);
});
