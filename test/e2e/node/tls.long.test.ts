import { once } from 'node:events';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { metadata } from '@millrace/protocol/kafka/schema/03-metadata';
import { findCoordinator } from '@millrace/protocol/kafka/schema/group-admin';
import { layout } from '@millrace/protocol/records/header';
import { afterEach, expect, test } from 'vitest';
import { TestAuthority } from '../../support/certificates.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { Client } from '../../support/gateway/client.js';
import { batchOf } from '../../support/gateway/test-gateway.js';
import { connectTo, KafkaSocket } from '../../support/kafka/socket.js';
import { currentMetricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { onPath, type RequestPath } from '../../support/request-path.js';
import { connectWithTls, rejectionOf } from '../../support/tls-clients.js';

// TLS with slow readers, floods of connections, shutdowns and several nodes.

removeDirectoriesAfterwards();
afterEach(killAll);

const authority = new TestAuthority();
const { ca } = authority;
const topic = 'large';
const count = 200;
const startedMs = Date.now();
const textOf = (number: number) => `${number}:${String.fromCharCode(97 + (number % 26)).repeat(100_000)}`;

const securedNode = (...options: readonly string[]) => securedNodeOn('fast', options);

async function securedNodeOn(path: RequestPath, options: readonly string[]) {
  const directory = await newDirectory();
  const listeners = ['--kafka', 'SSL://127.0.0.1:0', '--gateway', '127.0.0.1:0,https://127.0.0.1:0'];
  const node = await startNode(
    join(directory, 'data'),
    [...listeners, ...authority.writeFiles(directory), ...options],
    onPath(path),
  );
  const https = node.urls[1] ?? '';
  const openKafka = async () => new KafkaSocket(await connectWithTls(node.kafka, { ca }));
  return { node, https, openKafka, openWebSocket: () => Client.open(Number(new URL(https).port), { tls: { ca } }) };
}

/** Reads the whole topic, and lets the node's socket fill up before each response. */
async function fetchSlowly(client: KafkaSocket): Promise<void> {
  for (let next = 0; next < count;) {
    const topics = [{ topic, partitions: [{ partition: 0, fetchOffset: next, partitionMaxBytes: 4 << 20 }] }];
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 4 << 20, topics, forgottenTopicsData: [], rackId: '' };
    client.socket.pause();
    const [response] = await Promise.all([client.request(fetchApi, 11, request), sleep(30).then(() => client.socket.resume())]);
    const records = response.responses[0]?.partitions[0]?.records ?? new Uint8Array();
    expect(records.length).toBeGreaterThan(0);
    for (let at = 0; at < records.length; next++) {
      const sent = batchOf([textOf(next)], startedMs);
      expect(Buffer.compare(records.subarray(at + layout.attributes, at + sent.length), sent.subarray(layout.attributes))).toBe(
        0,
      );
      at += sent.length;
    }
  }
}

test.each([
  ['fast', '1'],
  ['fast', '3'],
  ['slow', '3'],
] as const)(
  'on the %s path with --shards %s, slow readers get every byte from memory and from files',
  { timeout: 120_000 },
  async (path, shards) => {
    // The least memory, so that most of the 20 MB have left the partition's ring.
    const storage = ['--memory', shards === '1' ? '64MiB' : '96MiB', '--journal', '8MiB', '--socket-send-buffer-bytes', '128KiB'];
    const { node, openKafka, openWebSocket } = await securedNodeOn(path, [...storage, '--shards', shards]);
    const [kafka, live] = [await openKafka(), await openWebSocket()];
    await live.request({ createTopic: { name: topic, partitions: 1, configs: { 'segment.bytes': String(4 << 20) } } });
    const subscribe = { subscriptionId: 1, topic, credit: 1 << 30, start: { beginning: {} } };
    await live.request({ subscribe });
    live.socket.pause();
    for (let number = 0; number < count; number++) {
      const topicData = [{ name: topic, partitionData: [{ index: 0, records: batchOf([textOf(number)], startedMs) }] }];
      await kafka.request(produce, 9, { acks: -1, timeoutMs: 10_000, topicData });
      if (number === 50) live.socket.resume();
    }
    await fetchSlowly(kafka);
    await fetchSlowly(kafka);
    const late = await openWebSocket();
    await late.request({ subscribe });
    for (const reader of [live, late]) {
      await reader.until(() => reader.records.length === count || reader.closed !== undefined);
      expect(reader.records.filter(({ value }, number) => value === textOf(number))).toHaveLength(count);
    }
    const metrics = await currentMetricsOf(node.url);
    // The slow path copies the records of a Kafka fetch.
    if (path === 'fast') expect(totalOf('millrace_gateway_kafka_zero_copy_bytes_total', metrics)).toBeGreaterThan(5_000_000);
    expect(totalOf('millrace_gateway_websocket_zero_copy_bytes_total', metrics)).toBeGreaterThan(0);
    expect(await node.kill('SIGTERM')).toBe(0);
    await late.until(() => late.closed !== undefined);
    // The close code for a shutdown.
    expect(late.closed?.code).toBe(4006);
  },
);

test('a client connects while more silent connections are open than may be in a handshake', async () => {
  const { node, openKafka } = await securedNode('--shards', '1', '--ssl-handshake-timeout-ms', '600000');
  const silent = await Promise.all(Array.from({ length: 600 }, () => connectTo(node.kafka)));
  const { brokers } = await (await openKafka()).request(metadata, 9, { topics: [] });
  expect(brokers).toHaveLength(1);
  expect(await node.kill('SIGTERM')).toBe(0);
  for (const socket of silent) socket.destroy();
});

test('a connection that never finishes its handshake is closed, on both kinds of listener', async () => {
  const { node, https } = await securedNode('--ssl-handshake-timeout-ms', '200');
  for (const address of [node.kafka, new URL(https).host]) {
    const socket = await connectTo(address);
    socket.resume().write(Buffer.of(22, 3, 1, 1, 0));
    await once(socket, 'close');
  }
  await expect.poll(() => node.log.filter((line) => line.includes('the handshake timed out'))).toHaveLength(2);
});

test('the SDK does not connect to a node whose certificate it cannot verify', async () => {
  const { https } = await securedNode();
  for (const ssl of [true, { ca: new TestAuthority().ca }, { ca, servername: 'elsewhere.example' }])
    await expect(connect(https, { ssl, connectTimeoutMs: 2000 })).rejects.toThrow(/certificate/);
  await expect(connect(https, { ssl: { cert: 'not PEM' } })).rejects.toThrow(/cannot use the certificates/);
  await expect(connect(https, { ssl: { ca: 'ca.pem' } })).rejects.toThrow('not its path');
  await expect(connect(https, { connectTimeoutMs: 2000 })).rejects.toThrow('ssl: { ca }');
  await expect(connect(https.replace('https', 'http'), { connectTimeoutMs: 2000 })).rejects.toThrow('wss://');
});

test('with TLS 1.2 disabled and https requiring certificates, only a TLS 1.3 client with one is served', async () => {
  const { https } = await securedNode('--ssl-enabled-protocols', 'TLSv1.3', '--listener-name-https-ssl-client-auth', 'required');
  const ssl = { ca, ...authority.issue() };
  expect(await rejectionOf(https, { ...ssl, maxVersion: 'TLSv1.2' })).toMatch(/PROTOCOL_VERSION/);
  expect(await rejectionOf(https, { ca })).toMatch(/CERTIFICATE_REQUIRED/);
  await (await connect(https, { ssl })).close();
});

test('an https client that half-closes gets what a plain one gets, and the node closes too', async () => {
  const { node, https } = await securedNode('--http-server', 'node');
  for (const socket of [await connectTo(node.gateway), await connectWithTls(https, { ca })]) {
    socket.end('GET /healthz HTTP/1.1\r\nhost: localhost\r\n\r\n');
    const [[response]] = await Promise.all([once(socket, 'data'), once(socket, 'close')]);
    expect(String(response)).toContain('200 OK');
  }
});

test('in a cluster, clients get the addresses of their own kind of listener, in whatever order each node has them', async () => {
  const directory = await newDirectory();
  const cluster = await ProcessCluster.plan(directory);
  const [host = ''] = cluster.addressesOf(1).kafka.split(':');
  const tls = authority.writeFiles(directory, authority.issue({ hosts: [host] }));
  const securedOf = (nodeId: number) => ({ kafka: `${host}:${19400 + nodeId}`, gateway: `${host}:${19500 + nodeId}` });
  const nodes = cluster.nodeIds.map((nodeId) => {
    const [plain, secured] = [cluster.addressesOf(nodeId), securedOf(nodeId)];
    const both = (...addresses: string[]) => (nodeId === 2 ? addresses.reverse() : addresses).join(',');
    const listeners = {
      [plain.kafka]: both(plain.kafka, `SSL://${secured.kafka}`),
      [plain.gateway]: both(plain.gateway, `https://${secured.gateway}`),
    };
    return startNode(cluster.dataOf(nodeId), [...cluster.optionsOf(nodeId).map((option) => listeners[option] ?? option), ...tls]);
  });
  await Promise.all(nodes);
  for (const addressesOf of [securedOf, (nodeId: number) => cluster.addressesOf(nodeId)]) {
    const isTls = addressesOf === securedOf;
    const [{ kafka, gateway }, all] = [addressesOf(2), cluster.nodeIds.map(addressesOf)];
    const socket = isTls ? new KafkaSocket(await connectWithTls(kafka, { ca })) : await KafkaSocket.open(kafka);
    const brokers = async () => (await socket.request(metadata, 9, { topics: [] })).brokers.map(({ port }) => `${host}:${port}`);
    await expect.poll(brokers, { timeout: 20_000 }).toEqual(all.map((each) => each.kafka));
    const coordinator = async () => `${host}:${(await socket.request(findCoordinator, 3, { key: 'g', keyType: 0 })).port}`;
    await expect.poll(coordinator, { timeout: 20_000 }).toBeOneOf(all.map((each) => each.kafka));
    const client = await connect(gateway, { ssl: isTls && { ca } });
    expect((await client.admin.describeCluster()).nodes.map((node) => node.gateway)).toEqual(all.map((each) => each.gateway));
    await client.admin.createTopic(`tls-${isTls}`, { partitions: 3 });
    const producer = client.producer();
    await Promise.all([0, 1, 2].map((partition) => producer.send({ topic: `tls-${isTls}`, partition, value: 'x' })));
    await client.close();
  }
}, 120_000);
