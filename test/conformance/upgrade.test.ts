import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { metadataVersions } from '../../ts/model/cluster.js';
import { commandsAt } from '../support/cli/command.js';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { killDrivers } from '../support/driver.mjs';
import { secureMetricsOf, totalOf } from '../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../support/node-process.mjs';
import { initSecureCluster } from '../support/security/init.js';
import { checkState, type Login, writeState } from '../support/stored-state.js';
import { buildBaselineRelease } from './baseline-release.js';
import { buildNextRelease, nextRelease } from './next-release.js';
import { patience, type SecureCluster, transactionTimeoutMs, UpgradeLoad } from './upgrade-load.js';

// Upgrades three nodes from the baseline release to this code, as docs/operating/upgrading.md describes. They use mutual TLS, logins
// and ACLs. The load never pauses, and none of its requests may fail. The tests are the steps, and run in order.

/** `held` is the next release with `--metadata-version-max`. */
type Release = 'baseline' | 'next' | 'held';

let cluster: SecureCluster;
let mains: { readonly baseline: string; readonly next: string };
let client: Client;
let load: UpgradeLoad;
/** A token from before the upgrade, which may only read the topic `direct`. */
let token: string;
const runs = new Map<number, { readonly release: Release; readonly node: RunningNode }>();
/** The names under which `writeState` has stored something. */
const stateNames: string[] = [];

removeDirectoriesAfterwards();
beforeAll(async () => {
  mains = { baseline: await buildBaselineRelease(), next: await buildNextRelease() };
  cluster = await initSecureCluster([1, 2, 3]);
  writeFileSync(join(cluster.directoryOf(1), 'password'), cluster.login.auth.password);
  await Promise.all(cluster.nodeIds.map((nodeId) => start(nodeId, 'baseline')));
  client = await cluster.connect(cluster.nodeIds);
  await untilHealthy();
  load = await UpgradeLoad.start(cluster, client);
  ({ token } = await client.admin.issueToken({ readTopics: ['direct'], lifetimeMs: 3_600_000 }));
}, 1_800_000);
afterAll(async () => {
  load?.stop();
  await Promise.all([client?.destroy(), killDrivers()]);
  killAll();
});

function cliAt(...nodeIds: readonly number[]) {
  const file = (name: string) => join(cluster.directoryOf(1), name);
  const login = ['--ssl-ca', file('ca.pem'), '--user', 'admin', '--password-file', file('password')];
  return commandsAt(nodeIds.map(cluster.gatewayOf).join(','), login);
}

/** In the next release, this needs the next metadata version. */
const chooseVoters = ['cluster', 'voters', '--count', '3'];
const untilHealthy = (nodeId = 1) => cliAt(nodeId).out(['cluster', 'status', '--wait']);
const versions = async (nodeId: number) => JSON.parse(await cliAt(nodeId).out(['cluster', 'versions', '--json']));
const controllerId = () => vi.waitUntil(async () => (await client.admin.describeCluster()).controllerId, patience);
const nodesOf = (release: Release) => cluster.nodeIds.filter((nodeId) => runs.get(nodeId)?.release === release);
const nodeOf = (nodeId: number) => runs.get(nodeId)?.node as RunningNode;

/** Connects to one node, which then forwards all requests. Logs in as the admin by default. */
const connectThrough = (nodeId: number, auth: Login = cluster.login.auth) =>
  connect(cluster.gatewayOf(nodeId), { ...cluster.login, auth, directConnections: false, connectTimeoutMs: patience.timeout });

async function start(nodeId: number, release: Release): Promise<void> {
  const options = [
    ...['--config', join(cluster.directoryOf(nodeId), 'millrace.config.json'), '--shards', '2', '--rack', `rack-${nodeId}`],
    ...['--offsets-topic-num-partitions', '3', '--transaction-state-log-num-partitions', '3'],
    ...['--group-initial-rebalance-delay-ms', '0', '--transaction-max-timeout-ms', String(transactionTimeoutMs)],
    ...(release === 'held' ? ['--metadata-version-max', String(metadataVersions.max)] : []),
  ];
  runs.set(nodeId, {
    release,
    node: await startNode(cluster.dataOf(nodeId), options, { main: release === 'baseline' ? mains.baseline : mains.next }),
  });
}

/** Stops a node with SIGTERM, and checks that it leads nothing by the time that it closes a client's connection. */
async function stop(nodeId: number): Promise<void> {
  const connected = await connectThrough(nodeId);
  const disconnected = new Promise((resolve) => connected.onConnectionChange(resolve));
  const witnessId = (nodeId % 3) + 1;
  const linesCount = nodeOf(witnessId).log.length;
  const exited = nodeOf(nodeId).kill('SIGTERM');
  await disconnected;
  const { nodes } = await adminClient(`https://${cluster.gatewayOf(witnessId)}`, cluster.login).describeCluster({
    includeTopics: false,
  });
  await connected.destroy();
  expect(nodes[nodeId - 1]).toMatchObject({ nodeId, leaders: 0 });
  expect(await exited).toBe(0);
  expect(nodeOf(witnessId).log.slice(linesCount).join('\n')).toContain('node is stopping and has handed over its partitions');
}

/** One step of a rolling restart. The node then leads again, so that each release both leads and follows. */
async function restart(nodeId: number, release: Release, ending: 'stopped' | 'wiped' | 'killed' = 'stopped'): Promise<void> {
  await (ending === 'killed' ? nodeOf(nodeId).kill('SIGKILL') : stop(nodeId));
  await load.progress();
  if (ending === 'wiped') rmSync(cluster.dataOf(nodeId), { recursive: true });
  await start(nodeId, release);
  await untilHealthy(nodeId);
  await cliAt(nodeId).out(['cluster', 'elect-leaders']);
  await load.progress();
}

/** Checks, through every node, everything that `administer` has stored so far, and the token. */
async function checkStored(): Promise<void> {
  for (const nodeId of cluster.nodeIds) {
    await checkState((auth) => connectThrough(nodeId, auth), cluster.registry([nodeId]), stateNames);
    const visitor = await connectThrough(nodeId, { token });
    expect(await visitor.admin.listOffsets('direct', 'beginning')).toHaveLength(3);
    await expect(visitor.admin.listOffsets('proxied', 'beginning')).rejects.toThrow(/not authorized/);
    await visitor.close();
  }
  for (const name of stateNames) expect(await client.admin.describeTransaction(name)).toMatchObject({ state: 'CompleteAbort' });
}

/** Changes the metadata through every node, so that each release sends requests to the controller. */
async function administer(prefix: string): Promise<void> {
  for (const nodeId of cluster.nodeIds) {
    const own = await connectThrough(nodeId);
    const topic = `${prefix}-${nodeId}`;
    await own.admin.createTopic(topic, { partitions: 3, configs: { 'cleanup.policy': 'compact' } });
    await own.admin.alterTopicConfigs(topic, { 'retention.ms': '3600000' });
    const producer = own.producer();
    await Promise.all([0, 1, 2].map((partition) => producer.send({ topic, partition, key: 'key', value: 'value' })));
    expect(await own.admin.listOffsets(topic, 'end')).toMatchObject([0, 1, 2].map(() => ({ offset: 1 })));
    expect((await own.admin.describeCluster()).quorum?.members).toHaveLength(3);
    if (nodeId === 1) await own.admin.deleteTopic(topic);
    await writeState(own, cluster.registry([nodeId]), `${topic}-state`);
    stateNames.push(`${topic}-state`);
    await own.close();
  }
  await checkStored();
}

describe('an upgrade under load', { timeout: 600_000 }, () => {
  test('a node of the next release serves under a controller of the baseline, and can be rolled back', async () => {
    await load.progress();
    await administer('before');
    const first = ((await controllerId()) % 3) + 1;
    await restart(first, 'next');
    await administer('old-controller');
    expect(await cliAt(first).out(['cluster', 'versions'])).toContain(
      `on ${nodesOf('baseline')
        .map((nodeId) => `node ${nodeId}`)
        .join(', ')}\n`,
    );
    await restart(first, 'baseline');
    await restart(first, 'next');
  });

  test('a node of the baseline serves under a controller of the next one, and is refilled after losing its data', async () => {
    const [second = 0, last = 0] = nodesOf('baseline');
    await restart(second, 'next', 'killed');
    await restart(last, 'baseline', 'wiped');
    expect(await controllerId()).not.toBe(last);
    await administer('new-controller');
  });

  test('a change that needs the new metadata version is refused with the reason', async () => {
    const { status, stderr } = await cliAt(...nodesOf('next')).run(chooseVoters);
    expect({ status, stderr }).toEqual({ status: 1, stderr: expect.stringContaining('see `millrace cluster versions`') });
  });

  test('with metadata-version-max, the last node can be upgraded and still be rolled back', async () => {
    const [last = 0] = nodesOf('baseline');
    await restart(last, 'held');
    expect(await versions(last)).toMatchObject({ metadataVersion: metadataVersions.max });
    await restart(last, 'baseline');
    await checkStored();
  });

  test('the last upgrade raises the metadata version, and Kafka consumers still read from followers', async () => {
    const [last = 0] = nodesOf('baseline');
    await restart(last, 'next');
    expect(await versions(last)).toMatchObject({
      metadataVersion: nextRelease.metadataVersion,
      nodes: cluster.nodeIds.map(() => ({ version: nextRelease.version })),
    });
    await administer('upgraded');
    const fetched = async () =>
      totalOf(
        'millrace_gateway_kafka_follower_fetch_bytes_total',
        await secureMetricsOf(cluster.gatewayOf(load.nearNodeId), cluster.login),
      );
    await expect.poll(fetched, patience).toBeGreaterThan(0);
  });

  test('the change that needs the new metadata version then works', async () => {
    await cliAt(1).out(chooseVoters);
  });

  test('the baseline then refuses to start, and leaves the data usable', async () => {
    const nodeId = load.nearNodeId;
    await stop(nodeId);
    await expect(start(nodeId, 'baseline')).rejects.toThrow(/metadata/);
    await load.progress();
    await start(nodeId, 'next');
    await untilHealthy(nodeId);
    await load.progress();
  });

  test('every acknowledged record and transaction was read once and in order', () => load.finish());

  test('users, ACLs, offsets and all other state survive a restart of the whole cluster', async () => {
    await Promise.all(cluster.nodeIds.map((nodeId) => nodeOf(nodeId).kill('SIGKILL')));
    await Promise.all(cluster.nodeIds.map((nodeId) => start(nodeId, 'next')));
    await untilHealthy();
    await checkStored();
  });
});
