import { once } from 'node:events';
import { createConnection } from 'node:net';
import { connect } from '@millrace/client';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { afterEach, expect, test } from 'vitest';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { freeze } from '../../support/freeze.js';
import { eventually } from '../../support/kafka/cluster.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll } from '../../support/node-process.mjs';
import { securityOptions, startSecuredNode } from '../../support/security/secured-node.js';
import { errorNamesIn, logIn, rest, userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const refusal = /start this node with --security-enable/;
const admin = userAuth('admin');

test('a founder without security does not start if the others have it', async () => {
  const secured = await securityOptions();
  const optionsOf = (nodeId: number) => ['--shards', '1', ...(nodeId === 1 ? [] : secured)];
  const cluster = await ProcessCluster.plan(await newDirectory(), { optionsOf });
  await Promise.all([expect(cluster.start(1)).rejects.toThrow(refusal), cluster.start(2), cluster.start(3)]);
});

test('a secured node that waits for its cluster does not tell unauthenticated clients about the other nodes', async () => {
  const cluster = await ProcessCluster.plan(await newDirectory(), { votersCount: 1, options: await securityOptions() });
  cluster.start(2).catch(() => undefined);
  const url = `http://${cluster.addressesOf(2).gateway}`;
  await eventually(async () =>
    expect(await rest(url, undefined, 'GET /readyz')).toEqual({
      status: 503,
      body: expect.stringContaining('its log has the details'),
    }),
  );
});

test('security is turned on node by node, and off only on purpose; differences between the nodes are reported', async () => {
  const secured = await securityOptions();
  const options = new Map<number, readonly string[]>();
  const optionsOf = (nodeId: number) => ['--shards', '1', ...(options.get(nodeId) ?? [])];
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 2, votersCount: 1, optionsOf });
  const restart = async (nodeId: number, given: readonly string[]) => {
    await cluster.node(nodeId).kill('SIGTERM');
    options.set(nodeId, given);
    return cluster.start(nodeId);
  };
  const logs = (nodeId: number, text: RegExp) => eventually(async () => expect(cluster.node(nodeId).log.join()).toMatch(text));
  const gauge = async () => {
    const { body } = await rest(cluster.node(1).url, admin, 'GET /metrics');
    return /^millrace_cluster_security_settings_differ (\d)/m.exec(String(body))?.[1];
  };

  await restart(1, secured);
  for (const nodeId of [1, 2]) await logs(nodeId, /security is off on node 2, which serves every client/);
  expect(await gauge()).toBe('1');
  await restart(2, [...secured, '--allow-everyone-if-no-acl-found']);
  for (const nodeId of [1, 2]) await logs(nodeId, /allow.everyone.if.no.acl.found differs between nodes 1 and 2/);
  await restart(2, secured);
  await eventually(async () => expect(await gauge()).toBe('0'));

  await expect(restart(2, [])).rejects.toThrow(refusal);
  await restart(2, ['--security-turn-off']);
  // The last secured node is protected by its own record, and a start that was refused does not erase that.
  for (const _ of [1, 2]) await expect(restart(1, [])).rejects.toThrow(refusal);
  await restart(1, ['--security-turn-off']);
  const { url } = await restart(2, []);
  expect(await rest(url, undefined, 'GET /api/v1/topics')).toMatchObject({ status: 200 });
}, 120_000);

test('a node that is cut off for too long serves no client, and then none that was revoked meanwhile', async () => {
  const secured = [...(await securityOptions()), '--allow-everyone-if-no-acl-found', '--security-max-isolation-ms', '4000'];
  const cluster = await ProcessCluster.start(await newDirectory(), { size: 2, votersCount: 1, options: secured });
  const [controller, node] = [cluster.node(1), cluster.node(2)];
  const client = await connect(node.gateway, { auth: admin });
  await client.admin.createTopic('prices');
  const reader = await logIn(node.gateway, userAuth('alice'));
  await reader.request({ subscribe: { subscriptionId: 1, topic: 'prices', credit: 1 << 20 } });
  const askForTopics = (socket: KafkaSocket) => socket.request(metadata, 12, { topics: null });
  const kafka = await KafkaSocket.open(node.kafka);
  await askForTopics(kafka);

  await freeze(controller.pid);
  await eventually(async () => expect(reader.closed).toBeDefined());
  expect(errorNamesIn(reader.messages)).toEqual(['no-controller']);
  await eventually(() => expect(askForTopics(kafka)).rejects.toThrow());
  await expect(KafkaSocket.open(node.kafka).then(askForTopics)).rejects.toThrow();
  expect(errorNamesIn((await logIn(node.gateway, userAuth('alice'))).messages)).toEqual(['no-controller']);
  for (const path of ['/api/v1/topics', '/readyz'])
    expect(await rest(node.url, admin, `GET ${path}`)).toMatchObject({ status: 503 });
  expect(await rest(node.url, undefined, 'GET /healthz')).toMatchObject({ status: 200 });
  await eventually(async () => expect(node.log.join()).toContain('security.max.isolation.ms'));

  await freeze(node.pid);
  process.kill(controller.pid, 'SIGCONT');
  await eventually(async () =>
    expect(await rest(controller.url, admin, 'DELETE /api/v1/users/alice')).toMatchObject({ status: 200 }),
  );
  process.kill(node.pid, 'SIGCONT');
  let status = 503;
  await eventually(async () => {
    status = (await rest(node.url, userAuth('alice'), 'GET /api/v1/topics')).status;
    expect(status).not.toBe(503);
  });
  expect(status).toBe(401);
  // The SDK has kept trying.
  await client.admin.createTopic('later');
  client.destroy();
  await eventually(async () => void (await KafkaSocket.open(node.kafka).then(askForTopics)));
}, 120_000);

test('an unauthenticated client cannot make the node receive a large message over WebSocket', async () => {
  const node = await startSecuredNode(['--login-timeout-ms', '1000', '--shards', '1']);
  const { hostname: host, port } = new URL(node.url);
  const socket = createConnection({ host, port: Number(port) }).on('error', () => undefined);
  const headers = [
    `host: ${node.gateway}`,
    'connection: upgrade',
    'upgrade: websocket',
    'sec-websocket-version: 13',
    'sec-websocket-protocol: millrace.v1',
    `sec-websocket-key: ${Buffer.alloc(16).toString('base64')}`,
  ];
  socket.write(`GET /v1 HTTP/1.1\r\n${headers.join('\r\n')}\r\n\r\n`);
  expect(String(await once(socket, 'data'))).toContain('101 Switching');
  const chunks: Buffer[] = [];
  socket.on('data', (chunk: Buffer) => chunks.push(chunk));
  // A masked binary frame of 1 MiB. A node that received all of it would name its size in the error.
  socket.write(Buffer.concat([Buffer.from('82ff000000000010000000000000', 'hex'), Buffer.alloc(1 << 20)]));
  await eventually(async () => expect(socket.destroyed).toBe(true));
  expect(String(Buffer.concat(chunks))).not.toContain(String(1 << 20));
});
