// Reads by key through a node without a replica, and through one with. The tests run in order, on one topic.

import { readFileSync, statSync, writeFileSync } from 'node:fs';
import { type Client, connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { ProcessCluster } from '../../support/cluster-process.mjs';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import {
  asText,
  costOf,
  fill,
  indexed,
  indexFiles,
  loadHistory,
  loadTable,
  multiples,
  patience,
} from '../../support/key-index.js';
import { killAll } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

const count = 200_000;
/** A scan would read about 4 MB. */
const costMax = 400_000;
const keyOf = (number: number) =>
  number % 20_000 === 0 ? 'rare' : number % 2 === 1 ? 'busy' : `v${number % 10_000}/${number % 3}`;

let cluster: ProcessCluster;
let topicId: string;
let leader: number;
let follower: number;
let outsider: number;
let client: Client;
let alive = [1, 2, 3];

beforeAll(async () => {
  cluster = await ProcessCluster.start(await newDirectory());
  const first = await connect(cluster.gateways);
  await first.admin.createTopic('t', { partitions: 1, replicationFactor: 2, configs: { 'min.insync.replicas': '1' } });
  const topic = await first.admin.describeTopic('t');
  await first.close();
  topicId = topic.topicId;
  [leader = 0, follower = 0] = topic.partitions[0]?.replicas ?? [];
  outsider = 6 - leader - follower;
  client = await connect(cluster.node(outsider).gateway, { directConnections: false });
  await fill(cluster.kafkaAddresses[0] ?? '', 't', [0, count], keyOf);
  return () => client.destroy();
}, 120_000);

async function search(direction: 'forward' | 'backward') {
  const [admin, offsets] = [adminClient(cluster.node(outsider).gateway), [] as number[]];
  let cursor: string | undefined;
  do {
    const page = await admin.searchRecords({ topic: 't', query: 'key=rare', direction, cursor });
    offsets.push(...page.records.map(({ offset }) => offset));
    cursor = page.cursor;
  } while (cursor !== undefined);
  return offsets;
}

const rare = multiples(20_000, 10);
const reads: Readonly<Record<string, () => Promise<void>>> = {
  get: async () => expect((await client.get('t', 'rare', asText))?.value).toBe('180000'),
  missing: async () => expect(await client.get('t', 'none')).toBeUndefined(),
  table: async () => expect([...(await loadTable(client, 't', 'v2/')).values()].sort()).toEqual(['170002', '180002', '190002']),
  history: async () => expect(await loadHistory(client, 't', count, { filter: { keys: ['rare'] } })).toEqual(rare),
  forward: async () => expect(await search('forward')).toEqual(rare),
  backward: async () => expect(await search('backward')).toEqual([...rare].reverse()),
};

const cost = (work: () => Promise<unknown>) =>
  costOf(
    alive.map((nodeId) => cluster.node(nodeId)),
    work,
  );
const readAll = () => Promise.all(Object.values(reads).map((read) => read()));
const usage = async () => (await client.admin.describeTopic('t')).usage[0];

async function expectCheapReads(): Promise<void> {
  for (const [name, read] of Object.entries(reads)) expect(await cost(read), name).toBeLessThan(costMax);
}

test('the first read by key has every replica indexed, and the index counts in the size of the topic', async () => {
  const size = (await usage())?.size ?? 0;
  expect(indexFiles(cluster.dataOf(leader), topicId)).toEqual([]);
  await readAll();
  for (const nodeId of [leader, follower]) await indexed(cluster.dataOf(nodeId), topicId, count);
  await vi.waitFor(async () => {
    const keyIndexSize = indexFiles(cluster.dataOf(leader), topicId).reduce((sum, path) => sum + statSync(path).size, 0);
    expect(await usage()).toMatchObject({ size: size + keyIndexSize, keyIndexSize });
  }, patience);
  expect(await commandsAt(cluster.node(outsider).gateway, [], runInProcess).out(['topic', 'describe', 't'])).toContain(
    'the key index is on',
  );
  await expectCheapReads();
});

test('one REST request finds all records of a key, and a sampled history skips the records between its points', async () => {
  const response = await fetch(`${cluster.node(outsider).url}/api/v1/topics/t/partitions/0/records?from=0&key=rare`);
  expect(await response.json()).toMatchObject({ records: rare.map((offset) => ({ offset })), next: count, highWatermark: count });
  const chart = async () =>
    expect(await loadHistory(client, 't', count, { filter: { keys: ['busy'] }, sampleMs: 1000 })).toEqual(
      multiples(1000, 200).map((start) => start + 1),
    );
  expect(await costOf([cluster.node(outsider)], chart)).toBeLessThan(10_000);
});

test('reads are right while the index is damaged, and it is built again', async () => {
  const [path = ''] = indexFiles(cluster.dataOf(leader), topicId);
  writeFileSync(path, readFileSync(path).fill(7, 1000));
  await readAll();
  await indexed(cluster.dataOf(leader), topicId, count);
  await expectCheapReads();
});

test('the first reads after a failover use the index', async () => {
  await cluster.node(leader).kill('SIGKILL');
  alive = [follower, outsider];
  await expect.poll(async () => (await client.admin.describeTopic('t')).partitions[0]?.leaderId, patience).toBe(follower);
  await expectCheapReads();
});

test('with key.index=off the files are deleted, also on a node that was down, and reads scan', async () => {
  await client.admin.alterTopicConfigs('t', { 'key.index': 'off' });
  await expect.poll(() => indexFiles(cluster.dataOf(follower), topicId), patience).toEqual([]);
  expect(await cost(readAll)).toBeGreaterThan(25 * costMax);
  await cluster.start(leader);
  await expect
    .poll(() => [leader, follower].flatMap((nodeId) => indexFiles(cluster.dataOf(nodeId), topicId)), patience)
    .toEqual([]);
});

test('with key.index=on the index is built without a read, and returns no deleted record', async () => {
  await client.admin.alterTopicConfigs('t', { 'key.index': 'on' });
  await indexed(cluster.dataOf(follower), topicId, count);
  await client.admin.deleteRecords('t', 0, 180_001);
  expect(await client.get('t', 'rare')).toBeUndefined();
  expect([...(await loadTable(client, 't', 'v2/')).values()].sort()).toEqual(['180002', '190002']);
});

test('a replica that moves to another node is indexed there', async () => {
  const partitions = [{ topic: 't', partition: 0, replicas: [outsider] }];
  await adminClient(cluster.node(outsider).gateway).startReassignments({ partitions });
  // If indexing starts while the replica is being copied, the last few kilobytes are too few for another run.
  await indexed(cluster.dataOf(outsider), topicId, count, 4000);
  await expect.poll(() => indexFiles(cluster.dataOf(follower), topicId), patience).toEqual([]);
  expect([...(await loadTable(client, 't', 'v2/')).values()].sort()).toEqual(['180002', '190002']);
});
