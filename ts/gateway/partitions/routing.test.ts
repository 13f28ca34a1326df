import type { TopicId } from '@millrace/protocol/ids';
import { produceRulesOf } from '@millrace/protocol/produce-rules';
import { expect, test } from 'vitest';
import type { ClusterView, TopicRoute } from '../../model/ports.js';
import { Routing } from './routing.js';
import type { ShardCalls } from './shard-calls.js';

const topicId = '0'.repeat(32) as TopicId;
const route = (partition: number, shard: number, handle: number) => ({
  topicId,
  partition,
  shard,
  handle,
  leaderEpoch: 1,
  leader: 1,
  replicas: [1],
  isr: [1],
  elr: [],
});
const topic: TopicRoute = {
  topicId,
  name: 't',
  durability: 'fsync',
  batchSizeMax: 1,
  isLogAppendTime: false,
  rules: produceRulesOf({}, {}),
  minInSyncReplicas: 1,
  partitions: [
    route(0, 0, 7),
    route(1, 0, -1),
    route(2, 9, 8),
    { ...route(3, 0, -1), offlineReason: { error: 'disk-full' } as const },
    { ...route(4, 0, -1), leader: 2 },
    { ...route(5, 0, -1), leader: 0 },
  ],
};
const view = { nodeId: 1, topic: (name: string) => (name === 't' ? topic : undefined) } as ClusterView;
const shard = {} as ShardCalls;
const routing = new Routing({ view, onChange: () => undefined }, [shard]);

test('resolves a partition to its route and shard', () => {
  expect(routing.find('t', 0)).toEqual({ ok: true, value: { topic, route: topic.partitions[0], calls: shard } });
});

test.each([
  ['u', 0, 'unknown-topic'],
  ['t', 6, 'unknown-partition'],
  ['t', 3, 'disk-full'],
  ['t', 1, 'leader-not-available'],
  ['t', 4, 'not-leader'],
  ['t', 5, 'leader-not-available'],
  ['t', 2, 'not-leader'],
])('lookup of %s-%i fails with %s', (name, partition, error) => {
  expect(routing.find(name, partition)).toMatchObject({ ok: false, error: { error } });
});

test('looks up an unknown partition without scanning the existing ones', () => {
  let accesses = 0;
  const partitions = new Proxy(topic.partitions, {
    get: (all, key) => {
      accesses += 1;
      return Reflect.get(all, key);
    },
  });
  expect(routing.findInTopic({ ...topic, partitions }, 2_000_000)).toMatchObject({
    ok: false,
    error: { error: 'unknown-partition' },
  });
  expect(accesses).toBe(1);
});
