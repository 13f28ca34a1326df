import { connect } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterAll, expect, test, vi } from 'vitest';
import { SdkLoad } from '../e2e/cluster/sdk-load.js';
import { commandsAt } from '../support/cli/command.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { killAll } from '../support/node-process.mjs';
import { openJava } from './java.js';

removeDirectoriesAfterwards();
afterAll(killDrivers);
afterAll(killAll);

const patience = { timeout: 90_000, interval: 100 };

test('1 -> 3 -> 5 -> 3 nodes under load, with the controller killed in mid-move: no request fails and nothing is lost', async () => {
  const options = ['--offsets-topic-num-partitions', '3', '--group-initial-rebalance-delay-ms', '0'];
  const cluster = await ProcessCluster.plan(await newDirectory(), { size: 5, votersCount: 1, options });
  await cluster.start(1);
  const cli = commandsAt(cluster.gateways.join());
  const client = await connect(cluster.gateways);
  const { admin } = client;
  await admin.createTopic('t', { partitions: 10 });
  await admin.createTopic('numbers', { partitions: 1 });
  // The Java client knows only node 1, which is removed under it.
  const java = await openJava('KafkaClient', cluster.addressesOf(1).kafka);
  await java.call('join', { member: 'reader', group: 'readers', topic: 'numbers', sessionMs: 30_000 });
  await java.call('begin', { topic: 'numbers' });
  const load = new SdkLoad(client, 't', 10);
  const readByJava = async () => new Set((await java.call<{ values: string[] }>('member', { member: 'reader' })).values);
  const progress = async () => {
    await load.progress();
    const acked = await java.call<number>('acked');
    await expect.poll(async () => (await readByJava()).has(String(acked + 1)), patience).toBe(true);
  };
  const voters = async () => (await admin.describeCluster()).quorum?.members.flatMap((each) => (each.isVoter ? each.nodeId : []));
  await progress();

  await Promise.all([2, 3].map((nodeId) => cluster.start(nodeId)));
  await expect.poll(voters, patience).toEqual([1, 2, 3]);
  for (const topic of ['t', 'numbers']) await cli.out(['topic', 'alter', topic, '--replication-factor', '3']);
  const inSyncCounts = async () =>
    (await admin.listTopics(['__consumer_offsets']))[0]?.partitions.map(({ inSyncReplicas }) => inSyncReplicas.length);
  await expect.poll(inSyncCounts, patience).toEqual([3, 3, 3]);
  expect(await cli.run(['cluster', 'drain', '1'])).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('replication factor of 3'),
  });
  await progress();

  await Promise.all([4, 5].map((nodeId) => cluster.start(nodeId)));
  await cli.out(['cluster', 'rebalance', '--execute']);
  await progress();

  // The throttle is below the producers' rate, so these moves cannot complete before the controller is killed.
  await cli.out(['cluster', 'drain', '1', '--throttle', '1', '--no-wait']);
  await expect.poll(voters, patience).not.toContain(1);
  const moving = async () => (await admin.listTopics(['t']))[0]?.partitions.filter(({ replicas }) => replicas.length > 3).length;
  await expect.poll(moving, patience).toBeGreaterThan(0);
  const otherController = async () => {
    const { controllerId } = await admin.describeCluster();
    return controllerId > 1 && controllerId;
  };
  const controllerId = await vi.waitUntil(otherController, patience);
  await cluster.node(controllerId).kill('SIGKILL');
  await progress();
  expect(await moving()).toBeGreaterThan(0);
  await cluster.start(controllerId);
  expect(await cli.out(['cluster', 'drain', '1', '--throttle', '0'])).toContain('node 1 is drained');
  expect(await cli.status()).toMatch(/\n +1 +drained +learner +\d+ +0 +0 /);
  expect(await cli.out(['cluster', 'remove', '1'])).toContain('node 1 is removed');
  expect(await cluster.node(1).exited).toBe(0);
  await progress();

  // The second node to leave is a voter that has died.
  await expect.poll(async () => (await admin.describeCluster()).counts.underReplicated, patience).toBe(0);
  await cluster.node(2).kill('SIGKILL');
  const stateOfSecond = async () => (await admin.describeCluster()).nodes.find(({ nodeId }) => nodeId === 2)?.state;
  await expect.poll(stateOfSecond, patience).toBe('fenced');
  expect(await cli.out(['cluster', 'remove', '2'])).toContain('node 2 is removed');
  await expect.poll(voters, patience).toEqual([3, 4, 5]);
  await expect(cluster.start(2)).rejects.toThrow('node 2 was removed from the cluster');
  await progress();

  await load.finish();
  // A batch that is sent again after a failover can be acknowledged after later ones.
  const acks = (await java.call<readonly (readonly [number, number])[]>('end')).toSorted(([a], [b]) => a - b);
  expect(acks.filter(([number, offset], index) => number !== index || offset !== index)).toEqual([]);
  await expect.poll(async () => (await readByJava()).size, patience).toBe(acks.length);
  const stored = [];
  for await (const { value } of read(client, { topic: 'numbers', partition: 0 })) stored.push(Number(Buffer.from(value ?? [])));
  expect(stored).toEqual(acks.map(([number]) => number));
  expect((await admin.describeCluster()).nodes.map(({ replicas }) => replicas)).toEqual([14, 14, 14]);
  await client.close();
}, 290_000);
