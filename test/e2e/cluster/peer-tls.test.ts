import { X509Certificate } from 'node:crypto';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect, text } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { reserveHost } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { eventually } from '../../support/kafka/cluster.js';
import { killAll, type RunningNode, startFailingNode } from '../../support/node-process.mjs';
import { adminOf, initSecure, millrace, startInitialized } from '../../support/security/init.js';
import { connectWithTls } from '../../support/tls-clients.js';
import { startWiretap } from '../../support/wiretap.js';

// A voter and a learner from `millrace init`, with two shards each. All traffic between them passes a wiretap. The tests share
// the cluster and run in order.

let root: string;
let host: string;
let taps: Awaited<ReturnType<typeof startWiretap>>[];
let client: Client;
const nodes: RunningNode[] = [];
const partitions = [0, 1, 2, 3];
const directoryOf = (nodeId: number) => join(root, `node-${nodeId}`);
const portsOf = (nodeId: number) =>
  Object.entries({ kafka: 19100, gateway: 19200, peer: 19300 }).map(([name, base]) => `--${name}-port=${base + nodeId}`);
// Without follower reads, a subscriber's records also cross the network.
const start = (nodeId: number) =>
  startInitialized(
    directoryOf(nodeId),
    '--shards',
    '2',
    '--follower-reads=false',
    '--peer-advertised',
    taps[nodeId - 1]?.address ?? '',
  );

removeDirectoriesAfterwards();
afterAll(async () => {
  await client.close();
  killAll();
  for (const tap of taps) tap.close();
});
beforeAll(async () => {
  [root, host] = await Promise.all([newDirectory(), reserveHost()]);
  taps = await Promise.all([19301, 19302].map((port) => startWiretap({ host, port })));
  await initSecure(directoryOf(1), '--host', host, ...portsOf(1));
  const further = ['--from', directoryOf(1), '--node-id', '2', '--join', taps[0]?.address ?? ''];
  await initSecure(directoryOf(2), '--host', host, ...portsOf(2), ...further);
  nodes.push(...(await Promise.all([1, 2].map(start))));
  const { ca, name: username, secret: password } = adminOf(directoryOf(1));
  client = await connect(`${host}:19201`, { ssl: { ca }, auth: { username, password }, directConnections: false });
});

/** Writes the value to every partition through node 1, and reads it back. Both replicas must acknowledge it. */
async function writeAndRead(value: string): Promise<void> {
  const producer = client.producer();
  await Promise.all(partitions.map((partition) => producer.send({ topic: 'confidential', partition, value })));
  const consumer = client.consumer({ topics: ['confidential'], from: 'beginning', valueDeserializer: text.deserialize });
  const read = new Set<number>();
  for await (const record of consumer) if (record.value === value && read.add(record.partition).size === partitions.length) break;
  await Promise.all([producer.close(), consumer.close()]);
}

async function untilInSync(): Promise<void> {
  await eventually(async () => {
    const described = await client.admin.describeTopic('confidential');
    expect(described.partitions.map(({ inSyncReplicas }) => inSyncReplicas.length)).toEqual(partitions.map(() => 2));
  });
}

test('metadata, replication and proxied requests cross the network encrypted', async () => {
  await client.admin.createTopic('confidential', { partitions: partitions.length, replicationFactor: 2 });
  await untilInSync();
  const described = await client.admin.describeTopic('confidential');
  expect(new Set(described.partitions.map(({ leaderId }) => leaderId))).toEqual(new Set([1, 2]));
  const value = 'classified '.repeat(80_000);
  await writeAndRead(value);
  const seen = Buffer.concat(taps.map((tap) => tap.seen()));
  // Four replicated copies, and two each way through the proxy.
  expect(seen.length).toBeGreaterThan(8 * value.length);
  expect(['MRPP', 'classified', 'confidential', 'storedKey', host].filter((secret) => seen.includes(secret))).toEqual([]);
  expect(nodes.flatMap(({ log }) => log).filter((line) => /bypass|chmod|insecure|link failed/.test(line))).toEqual([]);
});

test('an unauthenticated client on the peer port sees a certificate that names no node or address, and is logged', async () => {
  const socket = await connectWithTls(`${host}:19301`, { rejectUnauthorized: false });
  expect(socket.getPeerX509Certificate()).toMatchObject({ subject: 'CN=peer', subjectAltName: 'DNS:peer.millrace.internal' });
  await eventually(async () => expect(nodes[0]?.log.join()).toContain('presented no certificate'));
  socket.destroy();
});

test('a running node reloads renewed certificates, and a restarted one catches up over new connections', async () => {
  for (const nodeId of [1, 2]) await millrace('certificate', 'renew', '--dir', directoryOf(nodeId), '--from', directoryOf(1));
  const { serialNumber } = new X509Certificate(readFileSync(join(directoryOf(1), 'peer.pem')));
  await nodes[1]?.kill('SIGKILL');
  nodes[1] = await start(2);
  await untilInSync();
  await writeAndRead('after the restart');
  await eventually(async () => {
    const socket = await connectWithTls(`${host}:19301`, { rejectUnauthorized: false });
    const shown = socket.getPeerX509Certificate()?.serialNumber;
    socket.destroy();
    expect(shown).toBe(serialNumber);
  });
});

test('a node does not start with a certificate that other nodes would reject', async () => {
  await initSecure(directoryOf(3));
  copyFileSync(join(directoryOf(3), 'node.pem'), join(directoryOf(3), 'peer.pem'));
  const options = ['--config', join(directoryOf(3), 'millrace.config.json'), '--shards', '1'];
  expect(await startFailingNode(join(directoryOf(3), 'data'), options)).toEqual({
    code: 2,
    log: expect.stringContaining('does not list peer.millrace.internal'),
  });
});
