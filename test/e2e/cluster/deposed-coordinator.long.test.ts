import { offsetCommit, offsetFetch } from '@millrace/protocol/kafka/schema/offsets';
import { afterAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { eventually, KafkaCluster } from '../../support/kafka/cluster.js';
import { errorName } from '../../support/kafka/transactions.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a coordinator that was replaced while frozen does not return its outdated offsets as stable', async () => {
  const cluster = await KafkaCluster.start(['--offsets-topic-num-partitions', '3']);
  await cluster.createTopic('orders', [2, 3]);
  const groupId = await cluster.groupCoordinatedBy(1, 'group');
  const pidOf = (nodeId: number) => cluster.processes.node(nodeId).pid;
  const commit = async (nodeId: number, committedOffset: number) => {
    const topics = [{ name: 'orders', partitions: [{ partitionIndex: 0, committedOffset, committedMetadata: '' }] }];
    const response = await cluster.request(
      nodeId,
      offsetCommit,
      { groupId, memberId: '', generationIdOrMemberEpoch: -1, topics },
      9,
    );
    expect(response.topics[0]?.partitions[0]?.errorCode).toBe(0);
  };
  await eventually(() => commit(1, 10));

  await freeze(pidOf(1));
  await eventually(async () => {
    const successor = await cluster.coordinatorOf(groupId, 2);
    expect([2, 3]).toContain(successor);
    await commit(successor ?? 0, 20);
  });
  // With the other nodes frozen, node 1 cannot learn that it was replaced.
  await Promise.all([2, 3].map(pidOf).map(freeze));
  process.kill(pidOf(1), 'SIGCONT');

  const request = { groupId, topics: [{ name: 'orders', partitionIndexes: [0] }], requireStable: true };
  const response = await cluster.request(1, offsetFetch, request, 7).catch((error: Error) => error);
  // The node disconnects its clients once it knows that it is isolated, which may come before the coordinator gives up.
  if (response instanceof Error) return expect(response.message).toBe('the connection is closed');
  const { errorCode, topics } = response;
  expect(topics[0]?.partitions[0]?.committedOffset).not.toBe(10);
  expect(['NOT_COORDINATOR', 'COORDINATOR_NOT_AVAILABLE']).toContain(errorName(errorCode));
});
