import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import type { ClusterStatus } from '@millrace/protocol/admin/cluster-status';
import { afterEach, expect, test, vi } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { ProcessCluster, reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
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
