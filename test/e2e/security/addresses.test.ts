// One node from `millrace init --secure`, with an admin listener, a trusted proxy and small limits.

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { authenticate } from '../../support/kafka/sasl.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode } from '../../support/node-process.mjs';
import { getFrom, socketFrom, tlsFrom, upgradeHeaders } from '../../support/security/from-address.js';
import { adminOf, initSecure, startInitialized } from '../../support/security/init.js';
import { authorization } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const [perAddressMax, totalMax, proxy] = [8, 24, '127.0.9.1'];
const soon = { timeout: 30_000 };
let node: RunningNode;
let directory: string;
let adminUrl: string;
let auth: { readonly username: string; readonly password: string };

beforeAll(async () => {
  const host = await reserveHost();
  directory = join(await newDirectory(), 'node');
  await initSecure(directory, '--host', host, '--kafka-port', '19111', '--gateway-port', '19211', '--admin-port', '19311');
  const limits = ['--connections-per-address-max', `${perAddressMax}`, '--connections-max', `${totalMax}`];
  node = await startInitialized(directory, ...limits, '--trusted-proxies', '127.0.9.0/24,10.9.0.0/16');
  adminUrl = `https://${host}:19311`;
  auth = { username: 'admin', password: adminOf(directory).secret };
});

const times = <T>(count: number, make: () => Promise<T>) => Promise.all(Array.from({ length: count }, make));
const countOf = (status: number, replies: readonly { status: number }[]) =>
  replies.filter((each) => each.status === status).length;

async function sdkOn(url: string) {
  const client = await connect(url, { auth, ssl: { ca: adminOf(directory).ca } });
  onTestFinished(() => client.close());
  return client;
}

async function kafkaLogin(from: string, token?: string) {
  const client = new KafkaSocket(await tlsFrom(from, node.kafka));
  return authenticate(
    client,
    token ? { mechanism: 'OAUTHBEARER', secret: token } : { mechanism: 'PLAIN', ...adminOf(directory) },
  );
}

test('the connections of one address count together on all listeners and threads, and other addresses are served', async () => {
  const attacker = '127.0.8.1';
  await times(2, () => tlsFrom(attacker, node.kafka));
  await times(2, () => tlsFrom(attacker, node.url));
  expect(countOf(200, await times(2, () => getFrom(attacker, `${node.url}/healthz`)))).toBe(2);
  const webSockets = await times(10, () => getFrom(attacker, `${node.url}/v1`, upgradeHeaders));
  expect(countOf(101, webSockets)).toBe(2);
  const silent = await Promise.all([node.url, node.kafka].map((url) => socketFrom(attacker, url)));
  await expect.poll(() => silent.every((socket) => socket.resume().closed), soon).toBe(true);

  expect((await getFrom('127.0.8.2', `${node.url}/readyz`)).status).toBe(200);
  expect((await kafkaLogin('127.0.8.2')).errorCode).toBe(0);
  const { text } = await getFrom(attacker, `${adminUrl}/metrics`, authorization(auth));
  expect(text).toMatch(/websocket_connections_rejected_total\{[^}]*too-many-per-address[^}]*\} [1-9]/);
  await expect.poll(() => node.log.filter((line) => line.includes('has too many connections')).length, soon).toBe(1);

  webSockets.find(({ status }) => status === 101)?.close();
  await expect.poll(async () => (await getFrom(attacker, `${node.url}/healthz`)).status, soon).toBe(200);
});

test("a trusted proxy's clients are limited one by one, and the proxy is not", async () => {
  const upgrade = (forwarded: string) => getFrom(proxy, `${node.url}/v1`, { ...upgradeHeaders, 'x-forwarded-for': forwarded });
  let index = 0;
  const replies = await times(perAddressMax + 2, () => upgrade(`192.0.2.${index++}, [2001:db8::${index}]:4711, 10.9.1.1`));
  expect([countOf(101, replies), countOf(503, replies)]).toEqual([perAddressMax, 2]);
  expect((await getFrom(proxy, `${node.url}/healthz`, { 'x-forwarded-for': '2001:db8::ff' })).status).toBe(503);
  expect((await upgrade('2001:db8:0:1::1')).status).toBe(101);
  expect((await getFrom(proxy, `${node.url}/healthz`)).status).toBe(200);
});

test('upgrades that race on several threads for the last places of an address get 101 or 503, and are never just closed', async () => {
  for (let round = 0; round < 25; round++) {
    const headers = { ...upgradeHeaders, 'x-forwarded-for': `192.0.2.${100 + round}` };
    const sockets = await times(perAddressMax + 4, () => tlsFrom(proxy, node.url));
    const head = Object.entries({ host: new URL(node.url).host, ...headers }).map(([name, value]) => `${name}: ${value}\r\n`);
    const replies = sockets.map((socket) => Promise.race([once(socket, 'data'), once(socket, 'close')]));
    for (const socket of sockets) socket.write(`GET /v1 HTTP/1.1\r\n${head.join('')}\r\n`);
    const statuses = (await Promise.all(replies)).map(([data]) => String(data).split(' ')[1]);
    expect(statuses.filter((status) => status !== '101' && status !== '503')).toEqual([]);
    await Promise.all(sockets.map((socket) => socket.closed || once(socket.end(), 'close')));
  }
});

test('ACLs see the address that a trusted proxy forwards, and not one that a client claims', async () => {
  const { admin } = await sdkOn(adminUrl);
  await admin.createTopic('local');
  const pattern = { resourceType: 'topic', patternType: 'literal', resourceName: 'local' } as const;
  await admin.createAcls([
    { ...pattern, principal: 'User:ANONYMOUS', host: '192.0.2.50', operation: 'describe', permission: 'allow' },
  ]);
  const statusFor = async (from: string, forwarded: string | string[]) =>
    (await getFrom(from, `${node.url}/api/v1/topics/local`, { 'x-forwarded-for': forwarded })).status;
  await expect.poll(() => statusFor(proxy, '192.0.2.50'), soon).toBe(200);
  expect(await statusFor(proxy, ['192.0.2.50', '192.0.2.51'])).toBe(401);
  expect(await statusFor(proxy, '192.0.2.50, unknown')).toBe(401);
  expect(await statusFor('127.0.8.3', '192.0.2.50')).toBe(401);
});

test('with an admin listener, the public port serves applications and refuses administration', async () => {
  const statusesAt = async (url: string, paths: readonly string[]) => {
    const statuses = [];
    for (const [index, path] of paths.entries())
      statuses.push((await getFrom(`127.0.7.${index + 1}`, url + path, authorization(auth))).status);
    return [...new Set(statuses)];
  };
  const administration = ['/', '/metrics', '/openapi.json', '/api/v1/users', '/api/v1/cluster', '/api/v1/groups'];
  expect(await statusesAt(node.url, administration)).toEqual([403]);
  expect(await statusesAt(adminUrl, administration)).toEqual([200]);
  expect(await statusesAt(node.url, ['/readyz', '/sdk.js', '/zstd.wasm', '/api/v1/topics'])).toEqual([200]);

  const application = await sdkOn(node.url);
  await application.admin.ensureTopic('orders', { partitions: 1 });
  await expect(application.admin.listUsers()).rejects.toThrow('admin-gateway (https, port 19311)');
  await expect(application.admin.deleteTopic('orders')).rejects.toThrow('serves only applications');
  const { nodes } = await (await sdkOn(adminUrl)).admin.describeCluster();
  expect(nodes.map(({ gateway }) => `https://${gateway}`)).toEqual([adminUrl]);
  expect(readFileSync(join(directory, 'admin.env'), 'utf8')).toContain(adminUrl);
});

test('a token with a scope logs in on a Kafka listener only if it was issued for that', async () => {
  const { admin } = await sdkOn(node.url);
  const loginWith = async (options: object) => kafkaLogin('127.0.8.4', (await admin.issueToken(options)).token);
  expect((await loginWith({ readTopics: ['orders'] })).errorMessage).toContain('works only on the gateway');
  expect((await loginWith({ readTopics: ['orders'], allowKafka: true })).errorCode).toBe(0);
  expect((await loginWith({})).errorCode).toBe(0);
});

test('quota list shows the default quotas that init has set', async () => {
  const { admin } = await sdkOn(adminUrl);
  const values = { request_percentage: 50, max_connections: 8000 };
  expect(await admin.listQuotas()).toEqual([{ entity: { user: null }, values, isNodeDefault: true }]);
});

test('the admin listener is reachable while many addresses fill the public port', async () => {
  for (let index = 1; index <= totalMax; index++) await kafkaLogin(`127.0.6.${index}`).catch(() => undefined);
  expect((await getFrom('127.0.6.99', `${node.url}/v1`, upgradeHeaders)).status).toBe(503);
  expect(await (await sdkOn(adminUrl)).admin.listUsers()).toHaveLength(1);
});
