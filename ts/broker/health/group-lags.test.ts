import type { TopicId } from '@millrace/protocol/ids';
import { expect, test } from 'vitest';
import { GroupLags } from './group-lags.js';

const [orders, bills] = ['1', '2'] as unknown as readonly [TopicId, TopicId];
const ids = new Map([
  ['orders', orders],
  ['bills', bills],
]);

/** Node 1 is in sync for all partitions but the last. */
function topicOf(name: string) {
  const topicId = ids.get(name);
  return topicId && { topicId, partitions: [{ isr: [1] }, { isr: [2, 1] }, { isr: [2] }] };
}

const committed = (group: string, topic: string, ...offsets: readonly number[]) => {
  return { group, topic, topicId: ids.get(topic), isIdle: false, offsets: Float64Array.from(offsets) };
};

test('computes lag from the commits of one thread and the end offsets that other threads report', () => {
  const lags = new GroupLags(1, topicOf);
  const commits = [
    committed('late', 'orders', 0, 10, 1, 3),
    committed('ahead', 'orders', 0, 101),
    committed('late', 'bills', 0, 0),
    committed('late', 'deleted', 0, 0),
  ];
  const first = { commits, ends: [] };
  expect(lags.compute([first])).toEqual({ lags: [], committed: [orders, bills] });
  const second = { commits: [], ends: [{ topicId: orders, ends: [1, 5] }] };
  const withEnds = { ...first, ends: [{ topicId: orders, ends: [0, 100] }] };
  expect(lags.compute([withEnds, second]).lags).toEqual([
    { group: 'late', topic: 'orders', lag: 90 + 2 },
    { group: 'ahead', topic: 'orders', lag: 0 },
  ]);
});

test('omits a series if this node does not know the end of one of its partitions, or the offsets belong to a deleted topic', () => {
  const lags = new GroupLags(1, topicOf);
  const commits = [
    committed('partly-elsewhere', 'orders', 0, 10, 1, 3),
    committed('out-of-sync', 'orders', 0, 10, 2, 3),
    committed('here', 'orders', 0, 10),
    { ...committed('outdated', 'orders', 0, 10), topicId: bills },
  ];
  const ends = [{ topicId: orders, ends: [0, 100, 2, 4] }];
  expect(lags.compute([{ commits, ends }]).lags).toEqual([{ group: 'here', topic: 'orders', lag: 90 }]);
});
