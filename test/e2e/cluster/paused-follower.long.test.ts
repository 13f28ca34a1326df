import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterEach, expect, onTestFinished, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { KafkaCluster, untilSettled } from '../../support/kafka/cluster.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

test('a paused follower leaves the ISR, unless min.insync.replicas or a majority needs it, and rejoins', async ({ annotate }) => {
  // Neither timeout can remove the follower during this test.
  const cluster = await KafkaCluster.start(['--broker-session-timeout-ms', '300000', '--replica-lag-time-max-ms', '300000']);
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
