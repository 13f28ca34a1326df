import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { NumberSet, noFindings, RecordCheck, valueLayout } from './records.js';
import { defaultWorkload, type Workload } from './workload.js';

test('a NumberSet agrees with a plain set for any order of arrival', async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(30), { maxLength: 80, size: 'max' }), fc.nat(35), (numbers, limit) => {
      const [set, model] = [new NumberSet(), new Set<number>()];
      for (const number of numbers) {
        const isHighest = [...model].every((other) => other < number);
        expect(set.add(number)).toBe(model.has(number) ? 'repeated' : isHighest ? 'ascending' : 'late');
        model.add(number);
      }
      const below = Array.from({ length: Math.min(limit, set.end) }, (_, number) => number);
      expect(set.missingBelow(limit)).toBe(below.filter((number) => !model.has(number)).length);
    }),
  );
});

test('a NumberSet still counts the gaps that it no longer stores', () => {
  const set = new NumberSet();
  for (let number = 1; number < 50_000; number += 2) set.add(number);
  expect(set.missingBelow(set.end)).toBe(25_000);
  expect(set.firstMissing).toBeGreaterThan(0);
});

/**
 * Checks deliveries of one sequence, given as [number, offset] or as a number with a new offset. Five records were acknowledged.
 */
function findingsOf(
  deliveries: readonly (number | [number, number])[],
  changes: Partial<Workload> = {},
  id = 0,
  removedCount = 0,
) {
  const workload = { ...defaultWorkload, partitions: 2, recordSize: 24, ...changes };
  const check = new RecordCheck(workload, { topic: 0, lanes: [0] });
  for (const [index, delivery] of deliveries.entries()) {
    const [number, offset] = typeof delivery === 'number' ? [delivery, index] : delivery;
    const view = new DataView(new ArrayBuffer(24));
    view.setUint32(valueLayout.sequenceId, id, true);
    view.setFloat64(valueLayout.number, number, true);
    check.add(view, 0, 24, 0, offset);
  }
  return check.result(
    { sent: Float64Array.of(7, 0), acknowledged: Float64Array.of(5, 0) },
    new Map([[0, { id: 0, count: removedCount, end: removedCount }]]),
  ).findings;
}

test.each([
  ['every record in order', [0, 1, 2, 3, 4], {}],
  ['one of two records that were sent but not acknowledged', [0, 1, 2, 3, 4, 6], {}],
  ['all but the first record', [1, 2, 3, 4], { lost: 1 }],
  ['all but the last two', [0, 1, 2], { undelivered: 2 }],
  ['a record twice', [0, 1, 2, 3, 4, 4], { duplicated: 1 }],
  ['two records swapped', [0, 2, 1, 3, 4], { reordered: 1 }],
  ['one record twice and another never', [0, 1, 1, 3, 4], { lost: 1, duplicated: 1 }],
  ['a record that was never sent', [0, 1, 2, 3, 4, 7], { unexpected: 1 }],
])('the findings of a consumer that receives %s', (_, numbers, expected) => {
  expect(findingsOf(numbers)).toEqual({ ...noFindings(), ...expected });
});

test.each([
  [[2, 3, 4], {}],
  [[0, 1, 2, 4], { lost: 1 }],
  [[3, 4], { lost: 1 }],
  [[], { undelivered: 3 }],
])('a consumer that receives %j may miss only records 0 and 1, which the log no longer has', (numbers, expected) => {
  expect(findingsOf(numbers, {}, 0, 2)).toEqual({ ...noFindings(), ...expected });
});

test('a record of a lane that the consumer did not subscribe to is unexpected', () => {
  expect(findingsOf([0], {}, 1)).toMatchObject({ unexpected: 1, undelivered: 5 });
});

test('a queue may reorder and redeliver, but a record at two offsets is a duplicate', () => {
  const queue = { delivery: 'queue' } as const;
  expect(findingsOf([4, 0, 2, 1, 3, [4, 0]], queue)).toEqual(noFindings());
  expect(findingsOf([4, 0, 2, 1, 4], queue)).toEqual({ ...noFindings(), duplicated: 1, undelivered: 1 });
});
