import { expect, test } from 'vitest';
import { TestCluster } from './cluster.fixture.js';
import { discardDamaged, handOverDamaged } from './repair-replica.js';

/** A partition that node 1 leads. */
function partitionOn(replicas: number[]) {
  const cluster = new TestCluster(3);
  const topicId = cluster.create('t', { assignments: [replicas] });
  const request = (nodeId: number, source: number) => ({ ...cluster.run(nodeId), topicId, partition: 0, source });
  const attempt = (command: typeof discardDamaged) => (nodeId: number, source: number) => {
    const decision = command(cluster.image, request(nodeId, source));
    if (decision.ok) cluster.commit(decision);
    return decision.ok;
  };
  const state = () => cluster.partitions('t')[0];
  return { cluster, request, state, discard: attempt(discardDamaged), handOver: attempt(handOverDamaged) };
}

test('a discarded follower is no candidate, and its leader gets a new epoch', () => {
  const { discard, state } = partitionOn([1, 2, 3]);
  expect(discard(3, 1)).toBe(true);
  expect(state()).toMatchObject({ leader: 1, leaderEpoch: 1, isr: [1, 2], elr: [], emptied: [3] });
});

test('a replica is discarded only while its source leads, so two cannot rely on each other', () => {
  const { discard, handOver, state } = partitionOn([1, 2]);
  expect([discard(1, 1), discard(1, 2), handOver(2, 1)]).toEqual([false, false, false]);
  expect([handOver(1, 2), discard(2, 1), discard(1, 2), handOver(2, 1)]).toEqual([true, false, true, false]);
  expect(state()).toMatchObject({ leader: 2, isr: [2], emptied: [1], uncleanEpoch: -1 });
});

test('a follower is not discarded while the ISR needs it and another replica could still catch up', () => {
  const { cluster, discard, handOver } = partitionOn([1, 2, 3]);
  cluster.fence(3);
  expect([handOver(1, 3), discard(2, 1), discard(3, 1)]).toEqual([false, false, true]);
});

test('a request from an earlier run of the node is refused', () => {
  const { cluster, request } = partitionOn([1, 2, 3]);
  const stale = request(3, 1);
  cluster.start(3);
  expect(discardDamaged(cluster.image, stale).ok).toBe(false);
});
