import { type Client, connect, text } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { SdkLoad } from './sdk-load.js';

// The tests share one cluster, and each continues from the state that the one before has left.

removeDirectoriesAfterwards();

let cluster: ProcessCluster;
let client: Client;
let cli: ReturnType<typeof commandsAt>;
const patience = { timeout: 20_000 };

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory(), { optionsOf: (nodeId) => ['--rack', `r${nodeId}`] });
  client = await connect(cluster.gateways);
  cli = commandsAt(cluster.gateways.join(','), [], runInProcess);
}, 60_000);

afterAll(async () => {
  await client?.destroy();
  killAll();
});

const counts = async () => (await client.admin.describeCluster()).counts;

test('a producer, a consumer and its resume token carry on when their node, which leads a partition, is killed', async () => {
  expect(await client.admin.createTopic('t', { partitions: 3 })).toMatchObject({ replicationFactor: 3, minInSyncReplicas: 2 });
  const load = new SdkLoad(client, 't', 3);
  await load.progress();
  const { partitions, usage } = await client.admin.describeTopic('t');
  expect(partitions.map(({ leaderId }) => leaderId).sort()).toEqual([1, 2, 3]);
  expect(client.nodeId).toBe(1);
  expect(usage.map(({ followers }) => followers.length)).toEqual([2, 2, 2]);
  await cluster.node(1).kill('SIGKILL');
  await load.progress();
  const resumeToken = await load.finish();

  const other = await connect(cluster.node(3).gateway);
  await client.producer().send({ topic: 't', partition: 0, value: 'after' });
  const resumed = other.consumer({ topics: ['t'], resumeToken, valueDeserializer: text.deserialize });
  expect((await resumed[Symbol.asyncIterator]().next()).value).toMatchObject({ value: 'after' });
  await other.close();
});

test('with the first address dead, the commands and the metrics show the fenced node and the shrunken in-sync replicas', async () => {
  await expect.poll(counts, patience).toMatchObject({ underReplicated: 3, underMinIsr: 0, offline: 0 });
  const [status, topic, list, level] = await Promise.all([
    cli.status(),
    cli.out(['topic', 'describe', 't']),
    cli.out(['topic', 'list', '--tsv']),
    cli.run(['cluster', 'log-level']),
  ]);
  expect(status).toMatch(/controller: node [23], in a quorum of 3 voters/);
  expect(status).toMatch(new RegExp(`\\n +1 +down +voter +\\d+ +0 +3 +r1 +\\S+ +${cluster.gateways[0]} `));
  expect(status.match(/\nt +\d +under-replicated +[23] /g)).toHaveLength(3);
  expect(topic.match(/ (2,3|3,2) .* (1:\S+,[23]:0|[23]:0,1:\S+) +under-replicated\n/g)).toHaveLength(3);
  expect(list).toBe('t\t3\t3\tfsync\tunder-replicated\tevents\n');
  expect(level).toMatchObject({ status: 0, stdout: 'info\n', stderr: expect.stringContaining('using the node at') });
  const pages = await Promise.all([2, 3].map((nodeId) => metricsOf(cluster.node(nodeId).url)));
  const sum = (name: string) => pages.reduce((total, page) => total + totalOf(name, page), 0);
  expect([sum('millrace_active_controller'), sum('millrace_under_replicated_partitions')]).toEqual([1, 3]);
});

test('elect-leaders fails while the preferred leader is down, and returns its partition once it has caught up', async () => {
  const early = await cli.run(['cluster', 'elect-leaders', '--topic', 't', '--json']);
  expect([early.status, JSON.parse(early.stdout).results]).toMatchObject([
    1,
    [{ error: { code: 'preferred-leader-not-available' } }],
  ]);
  await cluster.start(1);
  await expect.poll(counts, patience).toMatchObject({ underReplicated: 0, notOnPreferredLeader: 1 });
  expect(await cli.out(['cluster', 'elect-leaders'])).toMatch(/\nt +\d +1 +elected\nelected 1 leader\n$/);
});

test('without a quorum, cluster status says so and names the nodes that are unreachable', async () => {
  await Promise.all([cluster.node(1).kill('SIGKILL'), cluster.node(2).kill('SIGKILL')]);
  await expect.poll(async () => (await client.admin.describeCluster()).controllerId, patience).toBe(0);
  const status = await cli.status();
  expect(status).toContain('controller: none; node 3 cannot reach a majority of the voters');
  expect(status).toMatch(/\n +1 +(unreachable|down) .*\n +2 +(unreachable|down) .*\n +3 +active /);
});
