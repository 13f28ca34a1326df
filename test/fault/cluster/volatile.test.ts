import { expect, test } from 'vitest';
import { findUnexcusedLosses } from './volatile.mjs';

const acks = [0, 40_000, 41_000, 50_000].map((ackedMs, index) => ({ value: String(index), ackedMs }));

test.each<[string, string, readonly number[], number]>([
  ['the last records before a power cut of all nodes is excused', '03', [42_000], 0],
  ['the same records without such a power cut is reported', '03', [], 2],
  ['an old record is reported', '3', [42_000], 1],
  ['a record before one that survived is reported', '023', [42_000], 1],
  ['a record that was written after the power cut is reported', '012', [42_000], 1],
])('the loss of %s', (_, stored, cutsMs, reportsCount) => {
  expect(findUnexcusedLosses(acks, new Set(stored), cutsMs)).toHaveLength(reportsCount);
});
