import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { killAll } from '../../support/node-process.mjs';
import { SdkLoad } from './sdk-load.js';

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let client: Client;
const patience = { timeout: 30_000 };

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory());
  client = await connect(cluster.gateways);
}, 60_000);

afterAll(async () => {
  await client?.destroy();
  killAll();
});

async function untilHealthy(): Promise<void> {
  const health = async () => {
    const { nodes, unhealthy } = await client.admin.describeCluster();
    return [nodes.map(({ state }) => state), unhealthy];
  };
  await expect.poll(health, patience).toEqual([['active', 'active', 'active'], []]);
}

test('no request fails during a rolling restart', { timeout: 120_000 }, async () => {
  await client.admin.createTopic('rolling', { partitions: 3 });
  const load = new SdkLoad(client, 'rolling', 3);
  // Each round restarts the client's node. That need not be the next one, because a client passes over a slow or isolated node.
  for (const left = new Set<number>(cluster.nodeIds); left.size > 0;) {
    await load.progress();
    const nodeId = client.nodeId ?? 0;
    expect(cluster.nodeIds).toContain(nodeId);
    left.delete(nodeId);
    const stopped = cluster.node(nodeId).kill('SIGTERM');
    for (let index = 0; index < 10; index++) {
      await client.admin.alterTopicConfigs('rolling', { 'retention.ms': String(3_600_000 + index) });
      expect(await client.admin.listOffsets('rolling', 'end')).toMatchObject([0, 1, 2].map(() => ({ error: undefined })));
    }
    expect(await stopped).toBe(0);
    await load.progress();
    expect(client.nodeId).not.toBe(nodeId);
    await cluster.start(nodeId);
    await untilHealthy();
  }
  await load.finish();
});

test('a client and the commands leave a frozen node, and its late writes add no duplicates', { timeout: 120_000 }, async () => {
  await client.admin.createTopic('frozen', { partitions: 3 });
  const load = new SdkLoad(client, 'frozen', 3);
  await load.progress();
  const frozenId = client.nodeId ?? 0;
  const { pid, gateway } = cluster.node(frozenId);
  await freeze(pid);
  await load.progress();
  expect(client.nodeId).not.toBe(frozenId);
  const status = await commandsAt([gateway, ...cluster.gateways].join(',')).status('--json');
  expect(JSON.parse(status).nodes[frozenId - 1]).toMatchObject({ state: 'fenced' });
  process.kill(pid, 'SIGCONT');
  await untilHealthy();
  await load.progress();
  await load.finish();
});

test('an offline partition is described, and an unclean election warns and brings it back', { timeout: 120_000 }, async () => {
  const cli = commandsAt(cluster.gateways.join(','));
  const { partitions } = await client.admin.createTopic('pair', {
    partitions: 1,
    replicationFactor: 2,
    configs: { 'min.insync.replicas': '1' },
  });
  const [first = 0, second = 0] = partitions[0]?.replicas ?? [];
  const partition = async () => (await client.admin.listTopics(['pair']))[0]?.partitions[0];
  await cluster.node(second).kill('SIGKILL');
  await expect.poll(partition, patience).toMatchObject({ inSyncReplicas: [first] });
  await client.producer().send({ topic: 'pair', value: 'only on the first replica' });
  await cluster.node(first).kill('SIGKILL');
  await cluster.start(second);
  await expect.poll(partition, patience).toMatchObject({ health: 'offline', leaderId: 0 });
  expect(await cli.out(['topic', 'describe', 'pair'])).toMatch(/\n +0 +- .* offline\n/);
  const reason = `its running replicas lack records; waits for node ${first} or an unclean election`;
  await expect.poll(() => cli.status(), patience).toContain(reason);
  const { status, stdout, stderr } = await cli.run(['cluster', 'elect-leaders', '--unclean', '--topic', 'pair']);
  expect({ status, stderr }).toEqual({ status: 0, stderr: expect.stringContaining('lost for good') });
  expect(stdout).toMatch(new RegExp(`\\npair +0 +${second} +elected\\n`));
});
