import { expect, test } from 'vitest';
import { TestCluster, testDefaults } from '../commands/cluster.fixture.js';
import { reassignPartitions } from '../commands/reassign-partitions.js';
import { CatchUp } from './catch-up.js';

function withWipedNode() {
  const cluster = new TestCluster(3);
  cluster.create('t', {
    assignments: [
      [1, 2, 3],
      [2, 3, 1],
    ],
  });
  cluster.create('pair', { assignments: [[2, 3]] });
  cluster.wipe(3);
  return cluster;
}

test('a wiped node is behind until each replica has been in sync, and never again afterwards', () => {
  const cluster = withWipedNode();
  const catchUp = new CatchUp(3, () => false);
  expect(catchUp.count(cluster.image)).toBe(3);
  cluster.setIsr('t', [1, 2, 3], 0);
  cluster.setIsr('pair', [2, 3]);
  expect(catchUp.count(cluster.image)).toBe(1);
  cluster.setIsr('t', [2, 3, 1], 1);
  expect(catchUp.count(cluster.image)).toBe(0);
  cluster.setIsr('t', [1, 2], 0);
  expect(catchUp.count(cluster.image)).toBe(0);
});

test('offline partitions and replicas that could not be opened do not count', () => {
  const cluster = withWipedNode();
  cluster.fence(2);
  expect(new CatchUp(3, () => false).count(cluster.image)).toBe(2);
  expect(new CatchUp(3, ({ partition }) => partition === 1).count(cluster.image)).toBe(1);
});

test('a replica that a reassignment is adding does not count', () => {
  const cluster = new TestCluster(3);
  cluster.create('t', { assignments: [[1, 2]] });
  const partitions = [{ topic: 't', partition: 0, replicas: [1, 3] }];
  cluster.commit(reassignPartitions(cluster.image, { partitions }, testDefaults));
  cluster.start(3);
  expect([cluster.partitions('t')[0]?.replicas, new CatchUp(3, () => false).count(cluster.image)]).toEqual([[1, 3, 2], 0]);
});
