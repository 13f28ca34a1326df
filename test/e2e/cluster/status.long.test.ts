import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { commandsAt, waitForOutput } from '../../support/cli/command.js';
import { ProcessCluster, reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { initSecure, millrace, startInitialized } from '../../support/security/init.js';
import { securityOptions } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';

// What operators and their scripts see of a node that is in trouble.

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 60_000, interval: 100 };
const admin = userAuth('admin');

test('a secured node without a quorum shows its status to those who may see it and serves nothing else, also after a restart', async () => {
  const options = [...(await securityOptions()), '--security-max-isolation-ms', '2000'];
  const cluster = await ProcessCluster.start(await newDirectory(), { options });
  const { url, gateway } = cluster.node(1);
  const statusOf = async (auth: Parameters<typeof rest>[1], request: string) => (await rest(url, auth, request)).status;
  const cli = (...args: readonly string[]) => {
    vi.stubEnv('MILLRACE_PASSWORD', (admin as { readonly password: string }).password);
    return millrace(...args, '--bootstrap', gateway, '--user', 'admin').finally(vi.unstubAllEnvs);
  };
  const expectOnlyStatus = async (reason: string) => {
    expect((await rest(url, admin, 'GET /metrics')).body).toMatch(/millrace_controller_known 0\n[\s\S]*millrace_ready 0\n/);
    expect(await rest(url, admin, 'GET /readyz')).toEqual({ status: 503, body: expect.stringContaining(reason) });
    await expect(cli('cluster', 'status')).rejects.toThrow(
      new RegExp(`3 nodes[\\s\\S]*controller: none[\\s\\S]*unreachable[\\s\\S]*${reason}`),
    );
    await expect(cli('topic', 'list')).rejects.toThrow(`the node at ${gateway} is not ready;`);
    expect(await statusOf(undefined, 'GET /healthz')).toBe(200);
    expect((await rest(url, undefined, 'GET /readyz')).body).not.toContain('nodes 1');
    for (const path of ['/metrics', '/api/v1/cluster', '/api/v1/node'])
      expect([await statusOf(undefined, `GET ${path}`), await statusOf(userAuth('alice'), `GET ${path}`)]).toEqual([401, 403]);
    for (const request of ['GET /api/v1/topics', 'GET /api/v1/users', 'POST /api/v1/tokens', 'GET /registry/subjects'])
      expect(await statusOf(admin, request)).toBe(503);
    expect(errorNamesIn((await logIn(gateway, admin)).messages)).toEqual(['no-controller']);
  };
  await expect.poll(() => statusOf(userAuth('alice'), 'GET /metrics'), patience).toBe(403);
  await Promise.all([2, 3].map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  await expect.poll(() => statusOf(admin, 'GET /api/v1/topics'), patience).toBe(503);
  await expect
    .poll(async () => (await rest(url, admin, 'GET /api/v1/cluster')).body, patience)
    .toMatchObject({ controllerId: 0 });
  await expectOnlyStatus('security.max.isolation.ms');

  await cluster.node(1).kill('SIGKILL');
  const started = cluster.start(1);
  await expect.poll(() => statusOf(undefined, 'GET /healthz'), patience).toBe(200);
  await expectOnlyStatus('waiting for the cluster: a majority of the voters');
  await Promise.all([started, cluster.start(2)]);
  await expect.poll(() => statusOf(admin, 'GET /api/v1/topics'), patience).toBe(200);
}, 180_000);

test('a node that waits for its founders reports that over TLS', async () => {
  const host = await reserveHost();
  const directory = join(await newDirectory(), 'node');
  const ports = ['--kafka-port=19101', '--gateway-port=19201', '--peer-port=19301'];
  await initSecure(directory, '--host', host, ...ports, '--quorum', `1@${host}:19301,2@${host}:19302,3@${host}:19303`);
  startInitialized(directory, '--shards', '1').catch(() => undefined);
  const status = () =>
    millrace('cluster', 'status', '--bootstrap', `https://${host}:19201`, '--ssl-ca', join(directory, 'ca.pem')).catch(String);
  await expect.poll(status, patience).toContain('is not ready; the node is starting; its log has the details');
}, 120_000);

test('status --wait waits for a node to listen and for all founders, and a lone founder is not told to recover', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--journal', '8MiB', '--shards', '1'] });
  const cli = commandsAt(cluster.addressesOf(1).gateway);
  const { child, result } = cli.start(['cluster', 'status', '--wait']);
  onTestFinished(() => void child.kill());
  await waitForOutput(child.stderr, /nothing is listening/);
  const first = cluster.start(1);
  await expect.poll(() => cli.status(), patience).toContain('start the other nodes in --quorum');
  expect(await cli.status()).not.toMatch(/recover|elect-leaders/);
  expect(await cli.run(['cluster', 'status', '--wait', '--timeout', '1'])).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/stopped waiting after 1 s: .*start the other nodes/),
  });
  await Promise.all([first, cluster.start(2), cluster.start(3)]);
  expect(await result).toMatchObject({ status: 0, stdout: expect.stringMatching(/^health: healthy\n.*3 nodes.* 3 voters/s) });
  const wrongPort = await commandsAt(cluster.addressesOf(1).kafka).run(['cluster', 'status', '--wait']);
  expect(wrongPort).toMatchObject({ status: 1, stderr: expect.stringContaining('is a Kafka port') });
});

test('status --wait does not end while a node with a controller waits for the other nodes in --quorum', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { options: ['--shards', '1'] });
  await (await startNode(cluster.dataOf(1), ['--shards', '1'])).kill('SIGTERM');
  cluster.start(1).catch(() => undefined);
  const cli = commandsAt(cluster.addressesOf(1).gateway);
  await expect.poll(() => cli.status(), patience).toMatch(/controller: node 1.*have not joined yet: 2, 3/s);
  expect(await cli.run(['cluster', 'status', '--wait', '--timeout', '1'])).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/stopped waiting .*have not joined yet: 2, 3/),
  });
});

test('the status suggests an election only while there is a controller', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--journal', '8MiB', '--shards', '1'] });
  const cli = commandsAt(cluster.node(1).gateway);
  await cli.out(['topic', 'create', 't', '--partitions', '3', '--replication-factor', '1']);
  await cluster.node(3).kill('SIGKILL');
  await expect.poll(() => cli.status(), patience).toContain('elect-leaders');
  await cluster.node(2).kill('SIGKILL');
  await expect.poll(() => cli.status(), patience).toMatch(/controller: none.*cluster recover/s);
  expect(await cli.status()).not.toContain('elect-leaders');
});

test('a wiped node is ready only when its replicas are in sync, although a partition is offline', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 4, votersCount: 3 });
  const client = await connect(cluster.gateways);
  await client.admin.createTopic('large', { partitions: 8, replicationFactor: 4 });
  await client.admin.createTopic('pairs', { partitions: 12, replicationFactor: 2, configs: { 'min.insync.replicas': '1' } });
  const producer = client.producer({ compression: 'none' });
  const value = randomBytes(500_000);
  for (let index = 0; index < 200; index++) await producer.send({ topic: 'large', partition: index % 8, value });
  await client.close();
  await cluster.node(3).kill('SIGTERM');
  await cluster.node(4).kill('SIGTERM');
  cluster.wipe(3);

  const { url } = cluster.node(3);
  const started = cluster.start(3).then(() => fetch(`${url}/readyz`));
  await expect.poll(async () => (await fetch(`${url}/readyz`)).status, { ...patience, interval: 10 }).toBe(200);
  const { body } = await rest(url, undefined, 'GET /api/v1/cluster');
  const { unhealthy, counts } = body as ClusterStatus;
  const behind = unhealthy.filter((each) => each.leaderId !== 0 && each.replicas.includes(3) && !each.inSyncReplicas.includes(3));
  expect([behind, counts.offline > 0, (await started).status]).toEqual([[], true, 200]);
}, 180_000);

test('the status says how long a partition still waits for its other replica', { timeout: 180_000 }, async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--journal', '8MiB', '--shards', '1'] });
  const client = await connect(cluster.gateways);
  const { partitions } = await client.admin.createTopic('t', { partitions: 1, replicationFactor: 2 });
  const [first = 0, second = 0] = partitions[0]?.replicas ?? [];
  await Promise.all([client.destroy(), ...[first, second].map((nodeId) => cluster.node(nodeId).kill('SIGKILL'))]);
  await cluster.start(first);
  await expect
    .poll(() => commandsAt(cluster.node(first).gateway).status(), patience)
    .toMatch(new RegExp(`\\nt +0 +offline .* have crashed; waits \\d min \\d+ s more for node ${second}\\n`));
});
