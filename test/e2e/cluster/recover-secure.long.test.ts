// Follows docs/operating/recovery.md on four nodes from `millrace init --secure`, whose config files never change.

import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, text } from '@millrace/client';
import { read } from '@millrace/client/low-level';
import { afterEach, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { countersSchema } from '../../support/order-schemas.js';
import { initSecureCluster, millrace } from '../../support/security/init.js';
import { Ledger } from './ledger.js';

removeDirectoriesAfterwards();
afterEach(killAll);

const patience = { timeout: 120_000, interval: 200 };
const partitions = [0, 1, 2, 3, 4, 5, 6, 7];
const numbers = (count: number) => Array.from({ length: count }, (_, index) => String(index));

async function valuesOf(client: Client, topic: string, partition: number): Promise<readonly (string | null)[]> {
  const values = [];
  for await (const { value } of read(client, { topic, partition, valueDeserializer: text.deserialize })) values.push(value);
  return values;
}

async function fill(client: Client, topic: string, count: number): Promise<void> {
  const producer = client.producer();
  await Promise.all(partitions.flatMap((partition) => numbers(count).map((value) => producer.send({ topic, partition, value }))));
}

const inSyncCount = async (client: Client, topics: readonly string[]) =>
  Math.min(
    ...(await client.admin.listTopics(topics)).flatMap(({ partitions }) =>
      partitions.map(({ inSyncReplicas }) => inSyncReplicas.length),
    ),
  );

test.for([
  { name: 'on the surviving voter', voter: 3, requesting: [3], isLearnerStale: false },
  { name: 'on a learner that had stopped earlier', voter: 2, requesting: [4], isLearnerStale: true },
  { name: 'on both survivors', voter: 1, requesting: [1, 4], isLearnerStale: false },
])(
  'two wiped voters of four nodes cost no record, offset, transaction or schema if recovery is requested $name',
  { timeout: 600_000 },
  async ({ voter, requesting, isLearnerStale }) => {
    const cluster = await initSecureCluster();
    const { nodeIds } = cluster;
    const survivors = [voter, 4];
    const lost = nodeIds.filter((nodeId) => !survivors.includes(nodeId));
    const nodes = await Promise.all(nodeIds.map((nodeId) => cluster.start(nodeId)));
    let client = await cluster.connect([voter]);
    await client.admin.createTopic('t', { partitions: partitions.length });
    const ledger = await Ledger.create(client, 'ledger');
    await ledger.transfer();
    const schemaId = await cluster.registry([voter]).register('counters', countersSchema('a'));
    const replicated = ['t', 'ledger', '__consumer_offsets', '__transaction_state', '__schemas'];
    await expect.poll(() => inSyncCount(client, replicated), patience).toBe(3);
    await fill(client, 't', 100);
    for (const number of numbers(20))
      await client.admin.commitOffsets(`group-${number}`, [{ topic: 't', partition: 0, offset: Number(number) }]);
    for (let count = 0; count < 2; count++) await ledger.transfer();
    await expect.poll(() => inSyncCount(client, replicated), patience).toBe(3);
    if (isLearnerStale) await nodes[3]?.kill('SIGKILL');
    await expect.poll(() => inSyncCount(client, ['t']), patience).toBe(isLearnerStale ? 2 : 3);
    await client.admin.createTopic('late', { partitions: partitions.length });
    await fill(client, 'late', 5);
    await expect.poll(() => inSyncCount(client, ['late']), patience).toBe(3);
    await Promise.all(nodes.map((node) => node.kill('SIGKILL')));
    void client.close().catch(() => undefined);
    for (const nodeId of lost) rmSync(cluster.dataOf(nodeId), { recursive: true });

    for (const nodeId of requesting) {
      const recover = (...options: readonly string[]) =>
        millrace('cluster', 'recover', '--data', cluster.dataOf(nodeId), ...options);
      const report = await recover('--gone', lost.join(), '--dry-run');
      expect(report).toMatch(/\n0 of \d+ partitions may have lost acknowledged records/);
      expect(existsSync(join(cluster.dataOf(nodeId), 'recover.json'))).toBe(false);
      expect(await recover()).toContain('Recovery is requested');
    }
    const restarted = await Promise.all(survivors.map((nodeId) => cluster.start(nodeId)));
    const verify = async (through: readonly number[]) => {
      client = await cluster.connect(through);
      for (const partition of partitions) {
        expect(await valuesOf(client, 't', partition)).toEqual(numbers(100));
        expect(await valuesOf(client, 'late', partition)).toEqual(numbers(5));
      }
      for (const number of numbers(20))
        expect((await client.admin.fetchOffsets(`group-${number}`)).get('t')?.get(0)?.offset).toBe(Number(number));
      for (const partition of [0, 1, 2]) expect(await valuesOf(client, 'ledger', partition)).toEqual(['1', '2', '3']);
      expect((await client.admin.fetchOffsets('ledger')).get('ledger')?.get(0)?.offset).toBe(3);
      expect(await client.admin.describeTransaction('ledger')).toBeDefined();
      expect(await cluster.registry(through).getVersion('counters')).toMatchObject({ id: schemaId });
    };
    await verify(survivors);
    expect(survivors.filter((nodeId) => existsSync(join(cluster.dataOf(nodeId), 'recover.json')))).toEqual([]);

    // One wiped node gets the documented option, and the other only its usual command.
    await Promise.all(
      lost.map((nodeId, index) => cluster.start(nodeId, ...(index === 0 ? ['--join', cluster.peerOf(voter)] : []))),
    );
    const votersCount = async () =>
      (await client.admin.describeCluster()).quorum?.members.filter(({ isVoter }) => isVoter).length;
    await expect.poll(votersCount, patience).toBe(3);
    await expect.poll(() => inSyncCount(client, [...replicated, 'late']), patience).toBe(3);
    await client.close();
    await restarted[0]?.kill('SIGKILL');
    await verify([...lost, 4]);
    await client.close();
  },
);
