import { expect, test } from 'vitest';
import type { MirrorPorts } from '../ports.js';
import type { Change } from '../store.js';
import { finishPromotion } from './promotion.js';

test('a forced promotion includes the selected copies of a deleted mirror of its source, and no others', async () => {
  const mirror = { name: 'east', id: 'new', sourceClusterId: 'east', topics: 'orders.*', source: {}, state: 'promoting' };
  const copies = [
    { topic: 'orders' },
    { topic: 'payments' },
    { topic: 'orders-of-another-source', sourceClusterId: 'west' },
    { topic: 'orders-of-another-mirror', mirrorId: 'other' },
  ].map((each) => ({ mirrorId: 'deleted', mode: 'link', sourceClusterId: 'east', topicId: 'id', startOffsets: [0], ...each }));
  const changes: Change[] = [];
  const writable: string[] = [];
  const store = {
    mirrors: () => [mirror, { ...mirror, id: 'other' }],
    copies: () => copies,
    copy: (_: string, topic: string) => copies.find((copy) => copy.topic === topic),
    stateOf: () => mirror.state,
    update: async (decide: () => Change[]) => changes.push(...decide()),
    releaseSettings: async () => undefined,
  };
  const admin = {
    listOffsets: async () => [{ offset: 7 }],
    listOpenTransactions: async () => [],
    alterTopicConfigs: async (topic: string) => writable.push(topic),
  };
  const view = { nodes: [], topic: () => ({ topicId: 'id' }), configsOf: () => ({ 'read.only': 'true' }) };
  const log = { info: () => undefined };

  await finishPromotion({ mirror, store, client: { admin }, cluster: { view }, log } as unknown as MirrorPorts);

  expect(writable).toEqual(['orders']);
  expect(changes).toMatchObject([
    ['copy/east/orders', { mirrorId: 'new', cutOverOffsets: [7] }],
    ['mirror/east', { state: 'promoted' }],
  ]);
});
