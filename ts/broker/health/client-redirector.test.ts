import { expect, test } from 'vitest';
import type { Image } from '../../cluster/metadata/image.js';
import { ClientRedirector, leadsReplicatedPartition } from './client-redirector.js';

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
  for (const delayMsMin of [500, 1000, 2000]) {
    const [timer] = timers;
    expect(timer?.delayMs).toBeGreaterThanOrEqual(delayMsMin);
    timers.clear();
    timer?.callback();
  }
  redirector.setIsolated(false);
  expect([disconnectsCount, timers.size]).toEqual([3, 0]);
});

test('only a leader with other replicas may have been replaced', () => {
  const partitions = [
    { leader: 1, replicas: [1] },
    { leader: 2, replicas: [2, 1] },
  ];
  const image = { topics: new Map([['id', { partitions }]]) } as unknown as Image;
  expect([1, 2].map((nodeId) => leadsReplicatedPartition(image, nodeId))).toEqual([false, true]);
});
