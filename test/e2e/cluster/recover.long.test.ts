import { randomBytes } from 'node:crypto';
import { cpSync } from 'node:fs';
import { type Client, connect, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import type { ClusterRecoveryReport } from '../../../ts/broker/cluster-recovery.js';
import { runCommand } from '../../support/cli/command.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startFailingNode } from '../../support/node-process.mjs';
import { Ledger } from './ledger.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 60_000, interval: 100 };
const recover = (cluster: ProcessCluster, nodeId: number, ...options: readonly string[]) =>
  runCommand(['cluster', 'recover', '--data', cluster.dataOf(nodeId), ...options]);

async function valuesOf(client: Client, topic: string, partition: number): Promise<readonly (string | null)[]> {
  const values = [];
  for await (const { value } of read(client, { topic, partition, valueDeserializer: text.deserialize })) values.push(value);
  return values;
}

/** Keeps 8 records in flight to each partition of `t`, and notes the value at every acknowledged offset. */
function produceUntilFailure(client: Client, partitionsCount: number): readonly Map<number, string>[] {
  const producer = client.producer();
  let count = 0;
  return Array.from({ length: partitionsCount }, (_, partition) => {
    const acknowledged = new Map<number, string>();
    const send = async () => {
      for (;;) {
        const value = String(count++);
        const { offset = -1 } = await producer.send({ topic: 't', partition, value });
        acknowledged.set(offset, value);
      }
    };
    for (let index = 0; index < 8; index++) send().catch(() => undefined);
    return acknowledged;
  });
}

test('after two of three directories are destroyed under load, the third node has every acknowledged record', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  let client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: 6, configs: { 'min.insync.replicas': '3' } });
  await client.admin.createTopic('single', { partitions: 3, replicationFactor: 1 });
  for (const partition of [0, 1, 2]) await client.producer().send({ topic: 'single', partition, value: 'only copy' });
  const ledger = await Ledger.create(client, 'ledger');
  for (let count = 0; count < 3; count++) await ledger.transfer();
  const { controllerId } = await client.admin.describeCluster();
  const survivor = 1 + (controllerId % 3);
  const lost = cluster.nodeIds.filter((nodeId) => nodeId !== survivor);
  const acknowledged = produceUntilFailure(client, 6);
  await expect.poll(() => Math.min(...acknowledged.map(({ size }) => size)), patience).toBeGreaterThan(300);
  await Promise.all(lost.map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  const [stale = 0] = lost;
  cpSync(cluster.dataOf(stale), `${cluster.dataOf(stale)}.old`, { recursive: true });
  for (const nodeId of lost) cluster.wipe(nodeId);
  expect((await recover(cluster, survivor)).status).toBe(10);
  await cluster.node(survivor).kill('SIGKILL');
  void client.close().catch(() => undefined);

  const dryRun = await recover(cluster, survivor, '--dry-run');
  expect(dryRun.stdout).toMatch(/\nsingle +\d +missing +- +none +all records\n/);
  expect(dryRun.stdout).toContain('Dry run');
  const report = JSON.parse((await recover(cluster, survivor, '--json')).stdout) as ClusterRecoveryReport;
  const copiesOf = (name: string) => report.partitions.filter(({ topic }) => topic === name).map(({ copy }) => copy);
  expect(copiesOf('single').sort()).toEqual(['in-sync', 'missing', 'missing']);
  expect(copiesOf('t')).toEqual(Array(6).fill('in-sync'));

  const verify = async () => {
    for (const [partition, records] of acknowledged.entries()) {
      const values = await valuesOf(client, 't', partition);
      expect([...records].filter(([offset, value]) => values[offset] !== value)).toEqual([]);
    }
    for (const [partition, copy] of copiesOf('single').entries())
      expect(await valuesOf(client, 'single', partition)).toEqual(copy === 'missing' ? [] : ['only copy']);
    expect(await valuesOf(client, 'ledger', 2)).toEqual(['1', '2', '3']);
    expect((await client.admin.fetchOffsets('ledger')).get('ledger')?.get(0)?.offset).toBe(3);
  };
  await cluster.start(survivor);
  client = await connect(cluster.gateways);
  expect(await client.admin.describeCluster()).toMatchObject({ nodes: [{ nodeId: survivor }] });
  expect(client.clusterId).not.toBe(report.formerClusterId);
  await verify();
  const transact = () =>
    client.producer({ transactionalId: 'ledger' }).transaction((tx) => tx.send({ topic: 'ledger', partition: 0, value: 'new' }));
  await transact();
  expect((await client.admin.describeTransaction('ledger')).producerId).toBeGreaterThan(2 ** 32);

  const former = await startFailingNode(`${cluster.dataOf(stale)}.old`, cluster.optionsOf(stale));
  expect(former).toMatchObject({ code: 2, log: expect.stringContaining('which millrace cluster recover has replaced') });

  await Promise.all(lost.map((nodeId) => cluster.start(nodeId)));
  const votersCount = async () => (await client.admin.describeCluster()).quorum?.members.filter(({ isVoter }) => isVoter).length;
  await expect.poll(votersCount, patience).toBe(3);
  const inSyncCounts = async () => {
    const topics = await client.admin.listTopics(['t', 'single', 'ledger', '__consumer_offsets', '__transaction_state']);
    return topics.map(({ partitions }) => Math.min(...partitions.map(({ inSyncReplicas }) => inSyncReplicas.length)));
  };
  await expect.poll(inSyncCounts, patience).toEqual([3, 1, 3, 3, 3]);
  await cluster.node(survivor).kill('SIGKILL');
  await cluster.start(survivor);
  await verify();
  await transact();
  await client.close();
}, 300_000);

test('recovery is refused while the quorum is alive, or could be', async () => {
  const cluster = await ProcessCluster.start(await newDirectory());
  // Once node 3 has stored a record, its disk also says that it is a voter.
  const client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: 1, configs: { 'min.insync.replicas': '3' } });
  await client.producer().send({ topic: 't', partition: 0, value: 'stored' });
  await client.close();
  await cluster.node(3).kill('SIGKILL');
  expect(await recover(cluster, 3)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('the quorum is alive (node 1 at'),
  });
  await cluster.node(2).kill('SIGKILL');
  expect(await recover(cluster, 3)).toMatchObject({ status: 1, stderr: expect.stringContaining('the quorum is not lost') });
  await cluster.start(3);
}, 120_000);

test('a survivor that had fallen behind says from which offset records may be lost, and keeps a large batch', async () => {
  const cluster = await ProcessCluster.start(await newDirectory(), { options: ['--message-size-max', '8MiB'] });
  let client = await connect(cluster.gateways);
  await client.admin.createTopic('t', { partitions: 1, configs: { 'max.message.bytes': String(8 << 20) } });
  const large = randomBytes(2 << 20).toString('hex');
  await client.producer({ maxBatchSize: 8 << 20 }).send({ topic: 't', partition: 0, value: large });
  await cluster.node(3).kill('SIGTERM');
  await client.producer().send({ topic: 't', partition: 0, value: 'lost' });
  await client.close();
  await Promise.all([1, 2].map((nodeId) => cluster.node(nodeId).kill('SIGKILL')));
  expect((await recover(cluster, 3)).stdout).toMatch(/\nt +0 +behind +3 +0-0 +offsets from 1\n/);
  await cluster.start(3);
  client = await connect(cluster.gateways);
  expect((await valuesOf(client, 't', 0)).map((value) => value === large)).toEqual([true]);
  await client.close();
}, 120_000);
