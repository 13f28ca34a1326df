// Untrusted clients try to fill a node from `millrace init --secure`. It has few file descriptors, which makes its pools small.

import type { Socket } from 'node:net';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { authenticate } from '../../support/kafka/sasl.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { getFrom, socketFrom, tlsFrom, upgradeHeaders } from '../../support/security/from-address.js';
import { adminOf, initSecure } from '../../support/security/init.js';
import { authorization, errorNamesIn, logIn } from '../../support/security/web-clients.js';

removeDirectoriesAfterwards();
afterAll(killAll);

const [honest, proxy, clientsMax] = ['127.0.7.1', '127.0.9.1', 40];
let node: RunningNode;
let directory: string;
let backend: Awaited<ReturnType<typeof connectAsAdmin>>;

const adminAuth = () => ({ username: 'admin', password: adminOf(directory).secret });
const connectAsAdmin = () => connect(node.url, { auth: adminAuth(), ssl: { ca: adminOf(directory).ca } });

beforeAll(async () => {
  directory = join(await newDirectory(), 'node');
  await initSecure(directory, '--host', await reserveHost(), '--kafka-port', '19113', '--gateway-port', '19213');
  const options = `--shards 1 --connections-max ${clientsMax} --trusted-proxies ${proxy} --login-timeout-ms 60000`.split(' ');
  node = await startNode(join(directory, 'data'), ['--config', join(directory, 'millrace.config.json'), ...options], {
    filesMax: 512,
  });
  backend = await connectAsAdmin();
  return () => backend.close();
});

const tokenOf = async (subject: string) => (await backend.admin.issueToken({ subject, readTopics: ['news'] })).token;

/** Logs a visitor in, and returns its errors. */
async function visit(localAddress: string): Promise<readonly string[]> {
  const client = await logIn(node.url, { token: await tokenOf(localAddress) }, { ca: adminOf(directory).ca, localAddress });
  onTestFinished(() => client.close());
  return client.closed === undefined ? [] : ['closed', ...errorNamesIn(client.messages)];
}

async function evictedCount(): Promise<number> {
  const { status, text } = await getFrom(honest, `${node.url}/metrics`, authorization(adminAuth()));
  expect(status).toBe(200);
  return [...text.matchAll(/reason="evicted"[^}]*\} (\d+)/g)].reduce((sum, [, count]) => sum + Number(count), 0);
}

async function expectUsersToConnect(kafka: Socket): Promise<void> {
  expect((await authenticate(new KafkaSocket(kafka), { mechanism: 'PLAIN', ...adminOf(directory) })).errorCode).toBe(0);
  await (await connectAsAdmin()).close();
}

const slowBody = 'POST /api/v1/topics HTTP/1.1\r\nhost: 127.0.0.1\r\ncontent-length: 99999\r\n\r\n{';
const floods: Record<string, (from: string) => Promise<unknown>> = {
  'silent connections to the gateway': (from) => socketFrom(from, node.url),
  'TLS connections to the Kafka port': (from) => tlsFrom(from, node.kafka),
  'WebSockets without Hello': (from) => getFrom(from, `${node.url}/v1`, upgradeHeaders),
  'WebSockets through a proxy': (from) => getFrom(proxy, `${node.url}/v1`, { ...upgradeHeaders, 'x-forwarded-for': from }),
  'unfinished HTTP bodies': async (from) => (await tlsFrom(from, node.url)).write(slowBody),
  'idle HTTP connections': (from) => getFrom(from, `${node.url}/healthz`),
  "visitors' idle HTTP connections": async (from) =>
    getFrom(from, `${node.url}/api/v1/identity`, authorization({ token: await tokenOf(from) })),
};

test.each(Object.entries(floods))('%s replace each other, and lock out no client', async (name, open) => {
  const before = await evictedCount();
  const slowClient = await tlsFrom(honest, node.kafka);
  const count = name.includes('silent') ? 400 : name.includes('WebSockets') ? 210 : 130;
  for (let index = 0; index < count; index++) await open(`127.0.8.${1 + (index % 20)}`).catch(() => undefined);
  await expectUsersToConnect(slowClient);
  await expectUsersToConnect(await tlsFrom(honest, node.kafka));
  expect(await visit(honest)).toEqual([]);
  expect(await evictedCount()).toBeGreaterThan(before);
  await expect.poll(() => node.log.join('\n')).toContain('to make room');
});

test('visitors leave a reserve for Kafka clients and backends', async () => {
  for (let index = 1; index < clientsMax; index++) await visit(`127.0.6.${index}`);
  expect(await visit(honest)).toEqual(['closed', 'overloaded']);
  const second = await connectAsAdmin();
  onTestFinished(() => second.close());
  const kafka = new KafkaSocket(await tlsFrom(honest, node.kafka));
  expect((await authenticate(kafka, { mechanism: 'PLAIN', ...adminOf(directory) })).errorCode).toBe(0);
});
