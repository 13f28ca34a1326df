import { describe, expect, test } from 'vitest';
import type { ConfigChange } from '../../model/config/topic-changes.js';
import { emptyImage } from '../metadata/image.js';
import { encodeRecords } from '../metadata/records/record.js';
import { nextStart, TestCluster } from './cluster.fixture.js';
import { type NodeRegistration, registerNode } from './register-node.js';
import { alterTopicDefaults } from './topic-defaults.js';

test('each registration gets a higher broker epoch, and a repeated one changes nothing', () => {
  const cluster = new TestCluster(2);
  const registration = JSON.parse(JSON.stringify(nextStart(cluster.image, 1))) as NodeRegistration;
  expect(cluster.commit(registerNode(cluster.image, registration))).toEqual({ brokerEpoch: 3 });
  cluster.fence(1);
  expect(registerNode(cluster.image, registration)).toEqual({ ok: true, value: { records: [], response: { brokerEpoch: 3 } } });
});

test.each([1, 2])('rejects start count %i after 2 from the same directory, which must be an old copy', (startCount) => {
  const cluster = new TestCluster(2);
  cluster.start(1);
  expect(registerNode(cluster.image, { ...nextStart(cluster.image, 1), startCount })).toMatchObject({
    error: { error: 'invalid-request', message: expect.stringContaining('old copy') },
  });
});

test.each<Partial<NodeRegistration>>([
  { nodeId: 0 },
  { nodeId: 2 ** 32 },
  { startCount: 1.5 },
  { shardsCount: 0 },
  { metadataVersions: { min: 2, max: 1 } },
  { topicDefaults: { 'retention.ms': { value: '1', given: [{ name: 'log.retention.hours', value: 'long' }] } } },
])('rejects a registration with %j', (fields) => {
  expect(registerNode(emptyImage, { ...nextStart(emptyImage, 1), ...fields })).toMatchObject({
    error: { error: 'invalid-request' },
  });
});

test('a rolling upgrade raises the metadata version only after the last node, and then keeps older releases out', () => {
  const supporting = (min: number, max: number) => ({ metadataVersions: { min, max } });
  const cluster = new TestCluster(3, () => supporting(1, 1));
  const register = (min: number, max: number) =>
    registerNode(cluster.image, { ...nextStart(cluster.image, 3), ...supporting(min, max) });
  cluster.fence(3);
  for (const nodeId of [1, 2]) cluster.start(nodeId, supporting(1, 2));
  expect(cluster.image.metadataVersion).toBe(1);
  expect(register(2, 3)).toMatchObject({ error: { error: 'unsupported-version' } });
  cluster.commit(register(1, 3));
  expect(cluster.image.metadataVersion).toBe(2);
  expect(register(1, 1)).toMatchObject({
    error: { error: 'unsupported-version', message: expect.stringMatching(/metadata version 2.*upgrade this node/) },
  });
});

test('restarting a single node with 10,000 partitions writes a few hundred bytes', () => {
  const cluster = new TestCluster(1);
  cluster.create('t', { partitions: 10_000 });
  const decision = registerNode(cluster.image, nextStart(cluster.image, 1));
  expect(decision.ok && encodeRecords(decision.value.records).length).toBeLessThan(300);
  cluster.commit(decision);
  expect(new Set(cluster.partitions('t').map(({ leaderEpoch }) => leaderEpoch))).toEqual(new Set([1]));
});

describe('topic defaults', () => {
  function clusterWithTopic() {
    const cluster = new TestCluster(2);
    cluster.create('t');
    cluster.create('own', { configs: { 'retention.ms': '1' } });
    const retention = (name = 't') => cluster.image.byName.get(name)?.settings.retentionMs;
    const alter = (change: Partial<ConfigChange>) => alterTopicDefaults(cluster.image, { set: {}, reset: [], ...change });
    return { cluster, retention, alter };
  }

  test('a registration applies only the settings that the node has changed', () => {
    const { cluster, retention } = clusterWithTopic();
    cluster.startWith(1, { 'log.retention.ms': '5' });
    cluster.startWith(3, {});
    expect(retention()).toBe(5);
    cluster.startWith(2, { 'log.retention.minutes': '1' });
    cluster.startWith(1, { 'log.retention.ms': '5' });
    expect([retention(), retention('own')]).toEqual([60_000, 1]);
  });

  test('a setting that one node drops stays in force until no node has it', () => {
    const { cluster, retention } = clusterWithTopic();
    for (const nodeId of [1, 2]) cluster.startWith(nodeId, { 'log.retention.ms': '-1' });
    cluster.startWith(1, {});
    expect(retention()).toBe(-1);
    cluster.startWith(2, {});
    expect(retention()).toBe(604_800_000);
  });

  test('a dynamic default overrides static ones in any unit, survives restarts, and can be reset', () => {
    const { cluster, retention, alter } = clusterWithTopic();
    cluster.commit(alter({ set: { 'log.retention.hours': ' 1' } }));
    cluster.startWith(1, { 'log.retention.ms': '5' });
    expect([retention(), retention('own')]).toEqual([3_600_000, 1]);
    expect(cluster.image.topicDefaults['retention.ms']?.given).toEqual([
      { name: 'log.retention.hours', value: '1', isDynamic: true },
      { name: 'log.retention.ms', value: '5' },
    ]);
    expect(cluster.image.byName.get('t')?.configs).toEqual({});
    expect(alter({ set: { 'log.retention.hours': '1' } })).toMatchObject({ value: { records: [] } });
    cluster.commit(alter({ reset: ['log.retention.hours'] }));
    expect(retention()).toBe(5);
  });

  test('list operations start from the effective default, and resetsOthers drops the rest', () => {
    const { cluster, alter } = clusterWithTopic();
    cluster.commit(alter({ append: { 'log.cleanup.policy': ['compact', 'delete'] } }));
    expect(cluster.image.dynamicSettings).toEqual({ 'log.cleanup.policy': 'delete,compact' });
    cluster.commit(alter({ subtract: { 'log.cleanup.policy': ['delete'] } }));
    expect(cluster.image.dynamicSettings).toEqual({ 'log.cleanup.policy': 'compact' });
    cluster.commit(alter({ set: { 'log.roll.ms': '9' }, resetsOthers: true }));
    expect(cluster.image.dynamicSettings).toEqual({ 'log.roll.ms': '9' });
  });

  test.each<Partial<ConfigChange>>([
    { set: { 'retention.ms': '5' } },
    { set: { 'num.partitions': '5' } },
    { reset: ['constructor'] },
    { set: { 'log.retention.ms': '0' } },
    { set: { 'log.retention.ms': '5' }, reset: ['log.retention.ms'] },
    { append: { 'log.retention.ms': ['5'] } },
    { set: { 'log.cleaner.min.compaction.lag.ms': '5', 'log.cleaner.max.compaction.lag.ms': '4' } },
  ])('rejects the change %j', (change) => {
    expect(clusterWithTopic().alter(change)).toMatchObject({ error: { error: 'invalid-config' } });
  });
});
