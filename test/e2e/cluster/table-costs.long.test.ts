// What a visitor with two tables, or two streams, costs three secured nodes, counted for topics of 3 and of 96 partitions.

import { once } from 'node:events';
import { type AddressInfo, createConnection, createServer, type Socket } from 'node:net';
import { type Client, connect, text } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { StreamSource } from '@millrace/client/internal/react/stream';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { ProcessCluster } from '../../support/cluster-process.mjs';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { type MeteredCluster, startMeteredCluster } from '../../support/metered-cluster.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll } from '../../support/node-process.mjs';
import { securityOptions } from '../../support/security/secured-node.js';
import { userAuth } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const patience = { timeout: 60_000, interval: 10 };
const topicsOf = (partitions: number) => [`prices-${partitions}`, `orders-${partitions}`];
const sum = (counts: readonly number[]) => counts.reduce((a, b) => a + b, 0);

let cluster: ProcessCluster;
let admin: Client;
let takeCalls: MeteredCluster['takeCalls'];

beforeAll(async () => {
  ({ cluster, takeCalls } = await startMeteredCluster(await securityOptions()));
  admin = await connect(cluster.gateways, { auth: userAuth('admin') });
  const producer = admin.producer();
  for (const partitions of [3, 96])
    for (const topic of topicsOf(partitions)) {
      await admin.admin.createTopic(topic, { partitions, configs: { 'cleanup.policy': 'compact' } });
      const keyOf = (index: number) => `user-${index % 500}/${(index % 5000) % 11}`;
      await Promise.all(Array.from({ length: 20_000 }, (_, index) => producer.send({ topic, key: keyOf(index), value: 'v' })));
    }
  return () => admin.destroy();
}, 180_000);

async function metric(name: string): Promise<number> {
  const { username, password } = userAuth('admin') as { username: string; password: string };
  const all = await Promise.all(
    cluster.nodeIds.map((nodeId) => currentMetricsOf(cluster.node(nodeId).url, `${username}:${password}`)),
  );
  return sum(all.map((metrics) => totalOf(`millrace_gateway_${name}`, metrics)));
}

/** A proxy in front of node 1, which keeps the size of each message from the node. */
async function startCountingProxy() {
  const { hostname: host, port } = new URL(cluster.node(1).url);
  const sockets = new Set<Socket>();
  const sizes: number[] = [];
  const server = createServer({ noDelay: true }, (near) => {
    const far = createConnection({ host, port: Number(port), noDelay: true });
    let [unread, isUpgraded] = [Buffer.alloc(0), false];
    far.on('data', (bytes: Buffer) => {
      unread = Buffer.concat([unread, bytes]);
      if (!isUpgraded && unread.includes('\r\n\r\n'))
        [unread, isUpgraded] = [unread.subarray(unread.indexOf('\r\n\r\n') + 4), true];
      while (isUpgraded && unread.length >= 4) {
        const [start, size] = unread[1] === 126 ? [4, unread.readUInt16BE(2)] : [2, unread[1] as number];
        if (unread.length < start + size) break;
        sizes.push(size);
        unread = unread.subarray(start + size);
      }
    });
    near.pipe(far).pipe(near);
    for (const socket of [near, far]) sockets.add(socket.on('error', () => undefined).on('close', () => near.destroy()));
  });
  await once(server.listen(0, host), 'listening');
  const dropConnections = () => {
    for (const socket of sockets) socket.destroy();
  };
  onTestFinished(() => {
    server.close();
    dropConnections();
  });
  return { address: `${host}:${(server.address() as AddressInfo).port}`, sizes, dropConnections };
}

async function tokenOf(user: number, partitions: number) {
  const readTopics = topicsOf(partitions).map((topic) => ({ topic, keyPrefixes: [`user-${user}/`] }));
  return (await admin.admin.issueToken({ subject: `user-${user}`, readTopics })).token;
}

async function arrive(address: string, token: string, partitions: number) {
  const client = await connect(address, { auth: { token }, directConnections: false, reconnect: { initialMs: 1 } });
  onTestFinished(() => client.destroy());
  const tables = topicsOf(partitions).map((topic) => client.table(topic, { valueDeserializer: text.deserialize }));
  const ready = () => Promise.all(tables.map((table) => table.ready()));
  await ready();
  expect(tables.map(({ size }) => size)).toEqual([10, 10]);
  return { client, tables, ready };
}

/** Opens the newest 50 records of a topic, and the newest 12 of one user. */
async function arriveAtStreams(address: string, user: number, partitions: number) {
  const [prices = '', orders = ''] = topicsOf(partitions);
  const token = streamTokens.get(`${user} ${partitions}`) ?? '';
  const client = await connect(address, { auth: { token }, directConnections: false, reconnect: { initialMs: 1 } });
  onTestFinished(() => client.destroy());
  let onChange: () => void = () => undefined;
  const streams = [
    new StreamSource(client, prices, { from: { last: 50 }, limit: 50 }, () => onChange()),
    new StreamSource(client, orders, { from: { last: 12 }, limit: 12 }, () => onChange()),
  ];
  const until = (status: string) =>
    new Promise<void>((resolve) => {
      onChange = () => void setImmediate(() => streams.every((stream) => stream.read().status === status) && resolve());
    });
  await until('live');
  expect(streams.map((stream) => stream.read().records.length)).toEqual([50, 12]);
  return { client, ready: () => until('stale').then(() => until('live')) };
}

type Visitor = { readonly client: Client; ready(): Promise<unknown> };
const streamTokens = new Map<string, string>();

/** The least of each count among 30 visitors, one at a time. The others include the work of some timer. */
async function costsWith(partitions: number, kind: 'tables' | 'streams') {
  const proxy = await startCountingProxy();
  const costs: Record<string, number> = {};
  // Each meter is slow enough to let a timer into the other's window, so they take turns.
  const count = async <T>(name: string, user: number, work: () => Promise<T>): Promise<T> => {
    const requestsBefore = user % 2 === 0 ? await metric('proxy_requests_total') : undefined;
    if (requestsBefore === undefined) await takeCalls();
    proxy.sizes.length = 0;
    const result = await work();
    const counts = {
      frames: proxy.sizes.length,
      bytes: sum(proxy.sizes),
      ...(requestsBefore === undefined
        ? { calls: await takeCalls() }
        : { 'requests to other nodes': (await metric('proxy_requests_total')) - requestsBefore }),
      cursors: await metric('subscriptions'),
    };
    for (const [kind, value] of Object.entries(counts))
      costs[`${name}: ${kind}`] = Math.min(value, costs[`${name}: ${kind}`] ?? value);
    return result;
  };
  for (let user = 100; user < 130; user++) {
    const token = await tokenOf(user, partitions);
    const [prices = '', orders = ''] = topicsOf(partitions);
    const historyTopics = [prices, { topic: orders, keyPrefixes: [`user-${user}/`] }];
    streamTokens.set(`${user} ${partitions}`, (await admin.admin.issueToken({ subject: `user-${user}`, historyTopics })).token);
    const visitor = await count<Visitor>('arrival', user, () =>
      kind === 'tables' ? arrive(proxy.address, token, partitions) : arriveAtStreams(proxy.address, user, partitions),
    );
    await count('resume', user, () => {
      proxy.dropConnections();
      return visitor.ready();
    });
    await visitor.client.close();
  }
  return costs;
}

const kinds = ['tables', 'streams'] as const;

test.for(kinds)('with %s, an arrival and a resume cost no more with 96 partitions than with 3', async (kind, { annotate }) => {
  const [few, many] = [await costsWith(3, kind), await costsWith(96, kind)];
  await annotate(JSON.stringify({ few, many }));
  // One call or one byte for each partition of each table would add 186. A row of partition 0 is two bytes shorter.
  // The load of a stream has each partition's offset, in up to three bytes.
  const allowed: Record<string, number> = { calls: 90, bytes: kind === 'tables' ? 60 : 60 + 2 * 93 * 3 };
  for (const [name, count] of Object.entries(few)) {
    expect(count, name).toBeGreaterThan(0);
    expect(many[name], name).toBeLessThanOrEqual(count + (allowed[name.split(': ')[1] as string] ?? 0));
  }
});

test('when every partition gets a new leader, no code runs for a table and no row is sent again', async () => {
  const proxy = await startCountingProxy();
  const users = Array.from({ length: 30 }, (_, index) => 200 + index);
  const visitors = await Promise.all(users.map(async (user) => arrive(proxy.address, await tokenOf(user, 96), 96)));
  const routes = async () =>
    (await admin.admin.listTopics(topicsOf(96))).flatMap(({ name, partitions }) =>
      partitions.map((each) => ({ ...each, topic: name })),
    );
  const before = await routes();
  await takeCalls();
  proxy.sizes.length = 0;

  const partitions = before.map(({ topic, partition, replicas }) => ({
    topic,
    partition,
    replicas: [...replicas.slice(1), replicas[0] ?? 0],
  }));
  await adminClient(cluster.node(1).url, { auth: userAuth('admin') }).startReassignments({ partitions });
  const unchangedCount = async () => {
    await admin.admin.electLeaders();
    return (await routes()).filter(({ leaderId }, index) => leaderId === before[index]?.leaderId).length;
  };
  await expect.poll(unchangedCount, { ...patience, interval: 500 }).toBe(0);
  const producer = admin.producer();
  await Promise.all(users.map((user) => producer.send({ topic: 'orders-96', key: `user-${user}/new`, value: 'v' })));
  await expect
    .poll(() => visitors.map(({ tables }) => `${tables[1]?.size} ${tables[1]?.status}`), patience)
    .toEqual(users.map(() => '11 live'));

  expect(await takeCalls(/^ts\/gateway\/(tables\/table|subscriptions\/subscription)\.ts/)).toBe(0);
  // A table's ten rows take more than 200 bytes.
  expect(proxy.sizes.filter((size) => size > 100)).toEqual([]);
});
