import { expect, test } from 'vitest';
import { increaseSince, meter } from './processes.js';

const counts = (byThread: Readonly<Record<string, number>>) => new Map(Object.entries(byThread));

test('sums per-thread increases across threads that stay, start or exit', () => {
  expect(increaseSince(counts({ 7: 100, 8: 5 }), counts({ 7: 101, 9: 2 }))).toBe(3);
});

test('counts a thread that reuses an id from zero', () => {
  expect(increaseSince(counts({ 7: 100 }), counts({ 7: 0.5 }))).toBe(0.5);
});

test('reports context switches and resident memory for a sleeping process', async () => {
  const spent = meter(process.pid);
  await new Promise((resolve) => setTimeout(resolve, 20));
  const { switches, residentKib } = spent();
  expect(switches).toBeGreaterThan(0);
  expect(residentKib).toBeGreaterThan(1024);
});
