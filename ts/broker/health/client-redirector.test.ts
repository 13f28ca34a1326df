import { expect, test } from 'vitest';
import { ClientRedirector, hasReplicatedPartition } from './client-redirector.js';

test('clients are disconnected repeatedly, and only while the node is isolated', () => {
  const timers = new Set<{ readonly delayMs: number; readonly callback: () => void }>();
  const after = (delayMs: number, callback: () => void) => {
    const timer = { delayMs, callback };
    timers.add(timer);
    return () => void timers.delete(timer);
  };
  let disconnectsCount = 0;
  const redirector = new ClientRedirector({ after }, () => disconnectsCount++);
  redirector.setIsolated(true);
  for (const delayMsMin of [500, 1000, 2000, 4000, 5000, 5000, 5000]) {
    const [timer] = timers;
    expect(timer?.delayMs).toBeGreaterThanOrEqual(delayMsMin);
    expect(timer?.delayMs).toBeLessThanOrEqual(10_000);
    timers.clear();
    timer?.callback();
  }
  redirector.setIsolated(false);
  expect([disconnectsCount, timers.size]).toEqual([7, 0]);
});

test('clients are redirected if any partition can get another leader, whichever node leads it', () => {
  const imageOf = (replicas: number[]) => ({ topics: new Map([['t', { partitions: [{ leader: 2, replicas }] }]]) }) as never;
  expect([[2], [2, 3]].map((replicas) => hasReplicatedPartition(imageOf(replicas)))).toEqual([false, true]);
});
