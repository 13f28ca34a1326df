import { type Client, connect } from '@millrace/client';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { metadataVersions } from '../../ts/model/cluster.js';
import { commandsAt } from '../support/cli/command.js';
import { ProcessCluster } from '../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { Client as RawClient } from '../support/gateway/client.js';
import { currentMetricsOf, totalOf } from '../support/metrics.js';
import { killAll } from '../support/node-process.mjs';
import { previousMain, previousRelease } from './previous-release.js';
import { patience, UpgradeLoad } from './upgrade-load.js';

// Upgrades three nodes from the previous release to this one, as docs/operating/upgrading.md describes. The load never pauses,
// and none of its requests may fail. The tests are the steps, and run in order.

type Release = 'previous' | 'current' | 'held';

let cluster: ProcessCluster;
let main: string;
let client: Client;
let load: UpgradeLoad;
const releases = new Map<number, Release>();

removeDirectoriesAfterwards();
beforeAll(async () => {
  main = await previousMain();
  const internalTopics = ['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'];
  cluster = await ProcessCluster.plan(await newDirectory(), {
    options: ['--group-initial-rebalance-delay-ms', '0', ...internalTopics],
    optionsOf: (nodeId) => ['--rack', `rack-${nodeId}`],
  });
  await Promise.all(cluster.nodeIds.map((nodeId) => start(nodeId, 'previous')));
  client = await connect(cluster.gateways);
  await untilHealthy();
  load = await UpgradeLoad.start(cluster, client);
}, 1_800_000);
afterAll(async () => {
  load?.stop();
  await Promise.all([client?.destroy(), killDrivers()]);
  killAll();
});

const cliAt = (...nodeIds: readonly number[]) =>
  commandsAt(nodeIds.map((nodeId) => cluster.addressesOf(nodeId).gateway).join(','));
const untilHealthy = (nodeId = 1) => cliAt(nodeId).out(['cluster', 'status', '--wait']);
const versions = async (nodeId: number) => JSON.parse(await cliAt(nodeId).out(['cluster', 'versions', '--json']));
const controllerId = () => vi.waitUntil(async () => (await client.admin.describeCluster()).controllerId, patience);
const nodesOf = (release: Release) => cluster.nodeIds.filter((nodeId) => releases.get(nodeId) === release);

async function start(nodeId: number, release: Release): Promise<void> {
  const held = { options: ['--metadata-version-max', String(previousRelease.metadataVersion)] };
  await cluster.start(nodeId, { previous: { main }, current: {}, held }[release]);
  releases.set(nodeId, release);
}

/** Stops a node with SIGTERM, and checks that it leads nothing by the time that it closes a client's connection. */
async function stop(nodeId: number): Promise<void> {
  const [host = '', port] = cluster.addressesOf(nodeId).gateway.split(':');
  const connected = await RawClient.open(Number(port), { host });
  const witness = cluster.node((nodeId % 3) + 1);
  const linesCount = witness.log.length;
  const exited = cluster.node(nodeId).kill('SIGTERM');
  await connected.until(() => connected.closed !== undefined);
  const { nodes } = (await (await fetch(`${witness.url}/api/v1/cluster`)).json()) as { nodes: readonly object[] };
  expect(nodes[nodeId - 1]).toMatchObject({ nodeId, leaders: 0 });
  expect(await exited).toBe(0);
  expect(witness.log.slice(linesCount).join('\n')).toContain('node is stopping and has handed over its partitions');
}

/** One step of a rolling restart. The node then leads again, so that each release both leads and follows. */
async function restart(nodeId: number, release: Release, { isWiped = false } = {}): Promise<void> {
  await stop(nodeId);
  await load.progress();
  if (isWiped) cluster.wipe(nodeId);
  await start(nodeId, release);
  await untilHealthy(nodeId);
  await cliAt(nodeId).out(['cluster', 'elect-leaders']);
  await load.progress();
}

/** Changes the metadata through every node, so that each release sends requests to the controller. */
async function administer(prefix: string): Promise<void> {
  for (const nodeId of cluster.nodeIds) {
    const own = await connect(cluster.addressesOf(nodeId).gateway, { directConnections: false });
    const topic = `${prefix}-${nodeId}`;
    await own.admin.createTopic(topic, { partitions: 3, configs: { 'cleanup.policy': 'compact' } });
    await own.admin.alterTopicConfigs(topic, { 'retention.ms': '3600000' });
    const producer = own.producer();
    await Promise.all([0, 1, 2].map((partition) => producer.send({ topic, partition, key: 'key', value: 'value' })));
    expect(await own.admin.listOffsets(topic, 'end')).toMatchObject([0, 1, 2].map(() => ({ offset: 1 })));
    expect((await own.admin.describeCluster()).quorum?.members).toHaveLength(3);
    if (nodeId === 1) await own.admin.deleteTopic(topic);
    await own.close();
  }
}

describe('an upgrade under load', { timeout: 600_000 }, () => {
  test('a node of this release serves under a controller of the previous one, and can be rolled back', async () => {
    await load.progress();
    const first = ((await controllerId()) % 3) + 1;
    await restart(first, 'current');
    await administer('old-controller');
    expect(await cliAt(first).out(['cluster', 'versions'])).toContain(
      `on ${nodesOf('previous')
        .map((nodeId) => `node ${nodeId}`)
        .join(', ')}\n`,
    );
    await restart(first, 'previous');
    await restart(first, 'current');
  });

  test('a node of the previous release serves under a controller of this one, and is refilled after losing its data', async () => {
    const [second = 0, last = 0] = nodesOf('previous');
    await restart(second, 'current');
    await restart(last, 'previous', { isWiped: true });
    expect(await controllerId()).not.toBe(last);
    await administer('new-controller');
  });

  test('features that need the new metadata version are refused with the reason', async () => {
    const { status, stderr } = await cliAt(...nodesOf('current')).run(['cluster', 'rebalance', '--execute']);
    expect({ status, stderr }).toEqual({ status: 1, stderr: expect.stringContaining('see `millrace cluster versions`') });
  });

  test('with metadata-version-max, the last node can be upgraded and still be rolled back', async () => {
    const [last = 0] = nodesOf('previous');
    await restart(last, 'held');
    expect(await versions(last)).toMatchObject({ metadataVersion: previousRelease.metadataVersion });
    await restart(last, 'previous');
  });

  test('the last upgrade raises the metadata version, and Kafka consumers then read from followers', async () => {
    const [last = 0] = nodesOf('previous');
    await restart(last, 'current');
    expect(await versions(last)).toMatchObject({ metadataVersion: metadataVersions.max, unavailableFeatures: [] });
    await administer('upgraded');
    const fetched = async () =>
      totalOf('millrace_gateway_kafka_follower_fetch_bytes_total', await currentMetricsOf(cluster.node(load.nearNodeId).url));
    await expect.poll(fetched, patience).toBeGreaterThan(0);
  });

  test('the previous release then refuses to start, and leaves the data usable', async () => {
    const nodeId = load.nearNodeId;
    await stop(nodeId);
    await expect(start(nodeId, 'previous')).rejects.toThrow(/metadata/);
    await load.progress();
    await start(nodeId, 'current');
    await untilHealthy(nodeId);
    await load.progress();
  });

  test('every acknowledged record and transaction was read once and in order', () => load.finish());
});
