import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

/** Neither timeout can remove a follower during a test. */
const noTimeouts = ['--broker-session-timeout-ms', '300000', '--replica-lag-time-max-ms', '300000'];

test('with replica.stall.time.max.ms, a paused follower leaves the ISR, unless min.insync.replicas or a majority needs it', async ({
  annotate,
}) => {
  const cluster = await KafkaCluster.start([...noTimeouts, '--replica-stall-time-max-ms', '100']);
  const client = await connect(cluster.processes.gateways);
  const { controllerId } = await client.admin.describeCluster().finally(() => client.destroy());
  const [leader, paused] = [(controllerId % 3) + 1, ((controllerId + 1) % 3) + 1];
  const replicas = [leader, paused, controllerId];
  await cluster.createTopic('default', replicas);
  await cluster.createTopic('needs-all', replicas, { 'min.insync.replicas': '3' });
  await cluster.createTopic('two-replicas', [leader, paused], { 'min.insync.replicas': '1' });
  const topics = ['default', 'needs-all', 'two-replicas'];
  const isrOf = async (topic: string) => (await cluster.partitionOf(topic, leader))?.isrNodes;
  const writer = await connect(cluster.processes.node(leader).gateway);
  onTestFinished(() => writer.destroy());
  const producers = topics.map((topic) => ({ topic, producer: writer.producer() }));
  for (const { topic, producer } of producers) await producer.send({ topic, value: 'before' });
  await cluster.untilPartition('default', { isrNodes: replicas });

  const { pid } = cluster.processes.node(paused);
  await freeze(pid);
  const [startMs, acknowledged] = [performance.now(), [] as string[]];
  const sends = Promise.allSettled(
    producers.map(({ topic, producer }) => producer.send({ topic, value: 'paused' }).then(() => acknowledged.push(topic))),
  );
  await expect.poll(() => acknowledged, untilSettled).toContain('default');
  await annotate(`the write took ${Math.round(performance.now() - startMs)} ms`);
  // Leaves time for a wrong removal from the other topics.
  await sleep(2000);
  expect(await Promise.all(topics.map(isrOf))).toEqual([[leader, controllerId], replicas, [leader, paused]]);
  expect(acknowledged).toEqual(['default']);

  process.kill(pid, 'SIGCONT');
  expect(await sends).toMatchObject(topics.map(() => ({ status: 'fulfilled' })));
  await expect.poll(() => isrOf('default'), untilSettled).toEqual(replicas);
});

test('by default, a node that loses power just before the others can restart all partitions with either of them', async () => {
  const cluster = await KafkaCluster.start(noTimeouts);
  const { processes } = cluster;
  const finder = await connect(processes.gateways);
  const { controllerId } = await finder.admin.describeCluster().finally(() => finder.destroy());
  const first = (controllerId % 3) + 1;
  const client = await connect(processes.node(controllerId).gateway);
  onTestFinished(() => client.destroy());
  await client.admin.createTopic('orders', { partitions: 6 });
  const partitions = [0, 1, 2, 3, 4, 5];
  const producer = client.producer();
  const write = (value: string) => partitions.map((partition) => producer.send({ topic: 'orders', partition, value }));
  await Promise.all(write('before'));

  // A frozen process keeps its connections open, as a host without power seems to.
  await freeze(processes.node(first).pid);
  void Promise.allSettled(write('during'));
  await sleep(1000);
  await Promise.all(processes.nodeIds.map((nodeId) => processes.node(nodeId).kill('SIGKILL')));
  await Promise.all([first, controllerId].map((nodeId) => processes.start(nodeId)));

  // With one surviving in-sync replica, a partition would wait for five minutes.
  const reader = await connect(processes.node(controllerId).gateway);
  onTestFinished(() => reader.destroy());
  const leaders = async () => (await reader.admin.describeTopic('orders')).partitions.map(({ leaderId }) => leaderId);
  await expect.poll(leaders, { timeout: 90_000 }).toEqual(partitions.map(() => expect.toBeOneOf([first, controllerId])));
  const after = reader.producer();
  const acks = await Promise.all(partitions.map((partition) => after.send({ topic: 'orders', partition, value: 'after' })));
  for (const { offset } of acks) expect(offset).toBeGreaterThan(0);
});
