import { expect, test } from 'vitest';
import { isReadOnlyEpoch } from '../../model/read-only.js';
import { addPartitions, alterTopic } from './alter-topic.js';
import { TestCluster, testDefaults } from './cluster.fixture.js';

const alter = ({ image }: TestCluster, config: string, value: boolean) =>
  alterTopic(image, { name: 't', set: { [config]: String(value) }, reset: [] });

test.each([1, 3])('leader epochs follow read.only through growth, restarts and an outage of %i nodes', (nodesCount) => {
  const cluster = new TestCluster(nodesCount);
  const nodes = [...cluster.image.nodes.keys()];
  const modes = () => cluster.partitions('t').map(({ leaderEpoch }) => isReadOnlyEpoch(leaderEpoch));
  cluster.create('t', { partitions: 1, configs: { 'read.only': 'true', durability: 'buffered' } });
  cluster.commit(addPartitions(cluster.image, { name: 't', partitions: 2 }, testDefaults));
  for (const nodeId of nodes) cluster.start(nodeId);
  expect(modes()).toEqual([true, true]);
  expect(cluster.image.byName.get('t')?.settings.durability).toBe('fsync');
  cluster.fence(...nodes);
  cluster.commit(alter(cluster, 'read.only', false));
  expect(modes()).toEqual([false, false]);
  expect(cluster.image.byName.get('t')?.settings.durability).toBe('buffered');
});

test('a topic that has no read-only epochs left stays writable', () => {
  const cluster = new TestCluster(1);
  cluster.create('t');
  for (let change = 0; change < 2 * 255; change++) cluster.commit(alter(cluster, 'read.only', change % 2 === 0));
  expect(alter(cluster, 'read.only', true)).toMatchObject({ error: { error: 'invalid-config' } });
});
