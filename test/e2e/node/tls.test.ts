import { X509Certificate } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { ConnectionOptions } from 'node:tls';
import { connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { layout } from '@millrace/protocol/records/header';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { runCommand } from '../../support/cli/command.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, metricsOf, totalOf, valuesBy } from '../../support/metrics.js';
import { killAll, type RunningNode, startFailingNode, startNode } from '../../support/node-process.mjs';
import { connectWithTls, rejectionOf } from '../../support/tls-clients.js';

// One node with plain and TLS listeners side by side. tls.long.test.ts has slow readers and clusters.

removeDirectoriesAfterwards();
afterAll(killAll);

const root = new TestAuthority();
const authority = new TestAuthority('Intermediate', root);
const { ca } = root;
const alice = { ca, ...authority.issue({ subject: 'alice' }) };
let node: RunningNode;
let [files, plain, secured, https] = ['', '', '', ''];

beforeAll(async () => {
  files = await newDirectory();
  node = await startNode(join(files, 'data'), [
    ...['--kafka', '127.0.0.1:0,SSL://127.0.0.1:0', '--kafka-advertised', '127.0.0.1:0,localhost:0'],
    ...['--gateway', '127.0.0.1:0,https://127.0.0.1:0', '--ssl-client-auth', 'required'],
    ...authority.writeFiles(files),
  ]);
  [plain = '', secured = ''] = node.listeners;
  https = node.urls[1] ?? '';
});

const kafkaWith = async (options: ConnectionOptions) => new KafkaSocket(await connectWithTls(secured, options));

async function advertisedTo(client: KafkaSocket): Promise<readonly string[]> {
  const { brokers } = await client.request(metadata, 9, { topics: [] });
  return brokers.map(({ host, port }) => `${host}:${port}`);
}

test.concurrent.for(['TLSv1.2', 'TLSv1.3'] as const)('a Kafka client produces and fetches over %s', async (version) => {
  const client = await kafkaWith({ ...alice, minVersion: version, maxVersion: version });
  await client.request(metadata, 9, { topics: [{ name: version }], allowAutoTopicCreation: true });
  const batch = batchOf(['x'.repeat(300_000)], Date.now());
  const topicData = [{ name: version, partitionData: [{ index: 0, records: batch }] }];
  await client.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
  const topics = [{ topic: version, partitions: [{ partition: 0, fetchOffset: 0, partitionMaxBytes: 1 << 20 }] }];
  const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 1 << 20, topics, forgottenTopicsData: [], rackId: '' };
  const records = (await client.request(fetchApi, 11, request)).responses[0]?.partitions[0]?.records ?? new Uint8Array();
  expect(Buffer.compare(records.subarray(layout.attributes), batch.subarray(layout.attributes))).toBe(0);
  client.close();
});

test.concurrent('each listener advertises its own address', async () => {
  expect(await advertisedTo(await KafkaSocket.open(plain))).toEqual([plain]);
  expect(await advertisedTo(await kafkaWith(alice))).toEqual([secured.replace('127.0.0.1', 'localhost')]);
  for (const url of node.urls) {
    const client = await connect(url, url === https ? { ssl: { ca } } : {});
    expect((await client.admin.describeCluster()).nodes.map(({ gateway }) => gateway)).toEqual([new URL(url).host]);
    await client.close();
  }
});

test.concurrent.for([
  ['no certificate', { ca }, /CERTIFICATE_REQUIRED/],
  ['no certificate in TLS 1.2', { ca, maxVersion: 'TLSv1.2' }, /ALERT/],
  ['an expired certificate', { ca, ...authority.issue({ expiresAtMs: Date.now() - 1000 }) }, /CERTIFICATE_EXPIRED/],
  ['a certificate from another authority', { ca, ...new TestAuthority('Other').issue() }, /UNKNOWN_CA/],
  ['a certificate from an impostor with the name of the authority', { ca, ...new TestAuthority().issue() }, /ALERT/],
  ['TLS 1.1', { ...alice, minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1', ciphers: 'DEFAULT@SECLEVEL=0' }, /ALERT/],
  ['only ciphers without forward secrecy', { ...alice, maxVersion: 'TLSv1.2', ciphers: 'AES128-GCM-SHA256' }, /ALERT/],
] as const)('a client with %s gets an alert', async ([, options, code]) => {
  expect(await rejectionOf(secured, options)).toMatch(code);
});

test.concurrent('the CLI verifies the certificate, and neither it nor the SDK falls back to a plain connection', async () => {
  const address = new URL(https).host;
  await expect(connect(node.url, { ssl: { ca } })).rejects.toThrow(/does not use TLS/);
  const list = (...options: string[]) => runCommand(['topic', 'list', ...options]);
  expect(await list('-b', address, '--ssl-ca', join(files, 'ca.pem'))).toMatchObject({ status: 0, stderr: '' });
  expect(await list('-b', https)).toMatchObject({ status: 1, stderr: expect.stringMatching(/certificate.*--ssl-ca/) });
  expect(await list('-b', address)).toMatchObject({ status: 1, stderr: expect.stringContaining(`--bootstrap ${https}`) });
});

test.concurrent('a node whose key does not match its certificate does not start, and does not log the key', async () => {
  const [directory, { key }] = [await newDirectory(), authority.issue()];
  const { code, log } = await startFailingNode(directory, authority.writeFiles(directory, { ...authority.issue(), key }));
  expect([code, log]).toEqual([2, expect.stringContaining('the private key does not belong to the first certificate')]);
  expect(log).not.toContain(key.split('\n')[1]);
});

test('failed handshakes are counted', async () => {
  const rejected = valuesBy('reason', 'millrace_gateway_kafka_connections_rejected_total', await currentMetricsOf(node.url));
  expect(rejected).toEqual({ 'tls-handshake': 7 });
});

test('changed files apply to new connections, unusable or expired ones change nothing, and no connection is dropped', async () => {
  const serialsInUse = async (options: ConnectionOptions) => {
    const sockets = await Promise.all(
      [secured, https].flatMap((to) => Array.from({ length: 6 }, () => connectWithTls(to, options))),
    );
    const serials = new Set(sockets.map((socket) => socket.getPeerCertificate().serialNumber));
    for (const socket of sockets) socket.destroy();
    return [...serials];
  };
  const gauge = async (name: string) => totalOf(`millrace_tls_${name}`, await metricsOf(node.url));
  const [established, before] = [await kafkaWith(alice), await serialsInUse(alice)];
  const successor = new TestAuthority('Successor');
  const renewed = successor.issue({ expiresAtMs: Date.UTC(2049, 0, 1) });
  writeFileSync(join(files, 'cert.pem'), renewed.cert);
  await expect.poll(() => gauge('reload_failed'), { timeout: 10_000 }).toBe(1);
  expect(await serialsInUse(alice)).toEqual(before);
  successor.writeFiles(files, renewed);
  await expect.poll(() => gauge('certificate_expiry_timestamp_seconds'), { timeout: 10_000 }).toBe(Date.UTC(2049, 0, 1) / 1000);
  expect(await serialsInUse({ ca: successor.ca, ...successor.issue() })).toEqual([
    new X509Certificate(renewed.cert).serialNumber,
  ]);
  expect(await rejectionOf(secured, { ...alice, ca: successor.ca })).toMatch(/UNKNOWN_CA/);
  expect(await advertisedTo(established)).toHaveLength(1);

  // As from an old backup.
  successor.writeFiles(files, successor.issue({ expiresAtMs: Date.now() - 1000 }));
  await expect.poll(() => gauge('reload_failed')).toBe(1);
  expect(await serialsInUse({ ca: successor.ca, ...successor.issue() })).toEqual([
    new X509Certificate(renewed.cert).serialNumber,
  ]);
});
