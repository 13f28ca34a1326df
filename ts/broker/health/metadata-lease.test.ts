import { expect, test } from 'vitest';
import { MetadataLease } from './metadata-lease.js';

function leaseOf(durationMs: number) {
  const state = { nowMs: 0, commitIndex: 0 as number | undefined, appliedIndex: 0, changes: [] as boolean[] };
  let timer = { delayMs: 0, callback: () => undefined as unknown };
  const after = (delayMs: number, callback: () => void) => {
    timer = { delayMs, callback };
    return () => undefined;
  };
  const lease = new MetadataLease(durationMs, {
    clock: { monotonicMs: () => state.nowMs, after },
    commitIndex: async () => state.commitIndex,
    appliedIndex: () => state.appliedIndex,
    onRenewed: () => undefined,
    onExpiryChanged: (isExpired) => state.changes.push(isExpired),
  });
  lease.start();
  const advanceTo = async (endMs: number) => {
    while (state.nowMs < endMs) {
      state.nowMs += timer.delayMs;
      timer.callback();
      await Promise.resolve();
    }
  };
  return { lease, state, advanceTo };
}

test('the lease lasts while the controller responds, and expires without it', async () => {
  const { lease, state, advanceTo } = leaseOf(4000);
  await advanceTo(10_000);
  expect([lease.remainingMs, state.changes]).toEqual([4000, []]);
  state.commitIndex = undefined;
  await advanceTo(15_000);
  expect([lease.remainingMs, state.changes]).toEqual([-1000, [true]]);
});

test('a node that reaches the controller but has not caught up gets no lease, and later one that counts from its question', async () => {
  const { lease, state, advanceTo } = leaseOf(4000);
  state.commitIndex = 7;
  await advanceTo(6000);
  expect([lease.remainingMs, state.changes]).toEqual([-2000, [true]]);
  Object.assign(state, { appliedIndex: 7, commitIndex: 8 });
  await advanceTo(7000);
  // Entry 7 was the newest at 1000 ms.
  expect(lease.remainingMs).toBe(-2000);
  state.appliedIndex = 8;
  await advanceTo(8000);
  expect([lease.remainingMs, state.changes]).toEqual([4000, [true, false]]);
});
