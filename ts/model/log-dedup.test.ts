import { expect, test } from 'vitest';
import { LogDeduplicator } from './log-dedup.js';

const minute = 60_000;

test('logs a persistent problem when it starts, when it changes, and once an hour', () => {
  let now = 0;
  const dedup = new LogDeduplicator({ monotonicMs: () => now });
  const isNew = (text: string, key = 'a') => dedup.isNew(key, text);
  expect([isNew('x'), isNew('x'), isNew('x', 'b'), isNew('y'), isNew('y')]).toEqual([true, false, true, true, false]);
  now = 59 * minute;
  expect([isNew('y'), isNew('x', 'b'), isNew('x', 'c')]).toEqual([false, false, true]);
  now = 60 * minute;
  expect([isNew('y'), isNew('x', 'b'), isNew('x', 'c'), isNew('y')]).toEqual([true, true, false, false]);
});

test('logs a problem again when it recurs after recovery', () => {
  const dedup = new LogDeduplicator({ monotonicMs: () => 0 });
  expect(dedup.isNew('a', 'x')).toBe(true);
  dedup.forget('a');
  expect(dedup.isNew('a', 'x')).toBe(true);
});
