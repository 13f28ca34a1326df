import { ok } from '@millrace/common/result';
import { offset, type ReadEpoch, withRead } from '@millrace/protocol/offset';
import { expect, test, vi } from 'vitest';
import type { RoutedPartition } from './routing.js';
import { findStartWithin } from './start.js';

// The reader has offsets 0 to 98 from epoch 1, and the rest from epoch 2. The log of epoch 3 has epoch 1 up to offset 105.
test.for([
  { next: 120, uncleanEpoch: 3, resumed: 99 },
  { next: 105, uncleanEpoch: 3, resumed: 99 },
  { next: 101, uncleanEpoch: 3, resumed: 99 },
  // Compaction can remove all batches of an epoch.
  { next: 101, uncleanEpoch: 2, resumed: 101 },
])('a reader at $next of a missing epoch resumes at $resumed after an unclean election in epoch $uncleanEpoch', (given) => {
  const route = { partition: 0, leaderEpoch: 3, replicas: [1, 2], uncleanEpoch: given.uncleanEpoch };
  const calls = {
    share: (_key: string, _start: unknown, done: (result: unknown) => void) => done(ok({ leaderEpoch: 1, end: 105 })),
  };
  const routed = { topic: { partitions: [route] }, route, calls } as unknown as RoutedPartition;
  let epochs: readonly ReadEpoch[] = [];
  for (let at = 0; at < given.next; at++) epochs = withRead(epochs, at, at < 99 ? 1 : 2);
  const position = { topicId: undefined, offset: offset(given.next), leaderEpoch: 2, epochs };
  const [end, done] = [offset(200), vi.fn()];
  const log = { logStart: offset(0), highWatermark: end, lastStable: end, logEnd: end, isHighWatermarkKnown: true };
  findStartWithin({ routed, start: { at: 'position', position }, checkView: () => undefined }, log, done);
  expect(done.mock.calls).toMatchObject([[{ value: { offset: given.resumed } }]]);
});
