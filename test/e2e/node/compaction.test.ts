import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Client, connect } from '@millrace/client';
import { adminClient } from '@millrace/client/admin';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { commandsAt } from '../../support/cli/command.js';
import { runInProcess } from '../../support/cli/in-process.js';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience, updates } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';

// The log cleaner on one node with two shards. The tests share the node, and the last two restart it.

removeDirectoriesAfterwards();

let data: string;
let node: RunningNode;
let client: Client;
const held = { 'min.compaction.lag.ms': '3600000' };
const release = (topic: string) => client.admin.alterTopicConfigs(topic, { 'min.compaction.lag.ms': '0' });
const metric = async (name: string) => totalOf(`millrace_cleaner_${name}`, await metricsOf(node.url));

async function start(options: readonly string[]): Promise<void> {
  node = await startNode(data, ['--shards', '2', ...eagerCleaner, ...options]);
  client = await connect(node.gateway);
}

async function create(topic: string, configs: Readonly<Record<string, string>> = {}): Promise<CompactedPartition> {
  await client.admin.createTopic(topic, { configs: { ...eagerCompaction, ...configs } });
  return new CompactedPartition(topic);
}

async function segmentsOf(topic: string): Promise<readonly string[]> {
  const { topicId } = await client.admin.describeTopic(topic);
  const folders = readdirSync(join(data, 'topics')).filter((name) => name.startsWith(topicId.replaceAll('-', '')));
  const folder = join(data, 'topics', folders[0] ?? '');
  return readdirSync(folder).flatMap((name) => (name.endsWith('.log') ? join(folder, name) : []));
}

beforeAll(async () => {
  data = join(await newDirectory(), 'data');
  await start(['--log-cleaner-dedupe-buffer-size', '64KiB']);
});

afterAll(async () => {
  await client?.destroy();
  killAll();
});

test('with every codec and on every shard, exactly the last record of each key stays, at its offset', async () => {
  const codecs = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const;
  await client.admin.createTopic('codecs', { partitions: codecs.length, configs: eagerCompaction });
  const check = async (compression: (typeof codecs)[number], index: number) => {
    const partition = new CompactedPartition('codecs', index);
    await partition.write(client, [...updates(300, 100), { key: 'key-7', value: null }], { compression, maxBatchSize: 4096 });
    await partition.untilCompacted(client);
    expect(await partition.read(client)).toEqual(partition.latest);
  };
  await Promise.all(codecs.map(check));
  expect(await metric('removed_records_total')).toBe(5 * 201);
  const described = await commandsAt(node.gateway, [], runInProcess).out(['topic', 'describe', 'codecs']);
  expect(described).toMatch(/compacted to +uncompacted\n.* 301 +0 B\n/);
});

test('a tombstone leaves an idle log after delete.retention.ms', async () => {
  const partition = await create('deleted', { 'delete.retention.ms': '100' });
  await partition.write(client, [...updates(20, 5), { key: 'key-1', value: null }, { key: 'last', value: 'stays' }]);
  await expect.poll(() => partition.read(client), patience).toEqual(partition.live);
});

test('a segment with more keys than the key map holds is compacted in several passes', async () => {
  const partition = await create('many-keys', { ...held, 'segment.ms': '604800000' });
  await partition.write(client, updates(6000, 4000, 'v', 1));
  await client.admin.alterTopicConfigs('many-keys', { 'segment.ms': '50', 'min.compaction.lag.ms': '0' });
  await partition.untilCompacted(client);
  expect(await partition.read(client)).toEqual(partition.latest);
  expect(await metric('full_key_maps_total')).toBeGreaterThan(2);
});

test('max.compaction.lag.ms compacts a log that is neither dirty enough nor due to roll, and drops old keyless records', async () => {
  const configs = { 'cleanup.policy': 'delete', 'min.cleanable.dirty.ratio': '1', 'segment.ms': '604800000' };
  const partition = await create('converted', configs);
  await client.producer().send({ topic: 'converted', value: 'no key' });
  await partition.write(client, updates(20, 5));
  await client.admin.alterTopicConfigs('converted', { 'cleanup.policy': 'compact', 'max.compaction.lag.ms': '50' });
  await partition.untilCompacted(client);
  expect(await partition.read(client)).toEqual(partition.latest);
});

test('a record without a key is rejected over WebSocket, with every codec, and over REST, and nothing is stored', async () => {
  await create('keyed', { 'record.validation': 'header' });
  for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
    const sent = client.producer({ compression }).send({ topic: 'keyed', value: 'x'.repeat(500) });
    await expect(sent).rejects.toMatchObject({ code: 'invalid-batch', message: expect.stringContaining('has no key') });
  }
  const body = JSON.stringify({ records: [{ key: 'a', value: 'b' }, { value: 'c' }] });
  const headers = { 'content-type': 'application/json' };
  const response = await fetch(`${node.url}/api/v1/topics/keyed/records`, { method: 'POST', headers, body });
  expect([response.status, await response.text()]).toEqual([400, expect.stringContaining('has no key')]);
  expect((await client.admin.describeTopic('keyed')).usage).toMatchObject([{ highWatermark: 0 }]);
});

test('a corrupt batch makes only its partition uncleanable, with a log line and a metric', async () => {
  const [damaged, healthy] = await Promise.all([create('damaged', held), create('healthy', held)]);
  await Promise.all([damaged, healthy].map((partition) => partition.write(client, updates(20, 5))));
  const [segment = ''] = await segmentsOf('damaged');
  await expect.poll(() => readFileSync(segment).includes('value-19'), patience).toBe(true);
  writeFileSync(segment, readFileSync(segment, 'latin1').replace('value-19', 'VALUE-19'), { encoding: 'latin1', flag: 'r+' });
  await release('damaged');
  await expect.poll(() => damaged.state(client), patience).toMatchObject({ cleanedOffset: 0, isUncleanable: true });
  await release('healthy');
  await healthy.untilCompacted(client);
  await damaged.write(client, updates(1, 1));
  expect(await metric('uncleanable_partitions')).toBe(1);
  const lines = node.log.filter((line) => line.includes('cannot compact a partition')).map((line) => JSON.parse(line));
  expect(lines).toMatchObject([{ topic: 'damaged', partition: 0, problem: expect.stringContaining(segment) }]);
  await client.admin.deleteTopic('damaged');
  await expect.poll(() => metric('uncleanable_partitions'), patience).toBe(0);
});

test('progress survives a restart, and deleting the topic or stopping the node ends a throttled pass', async () => {
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  // At this rate a pass over 100 KB takes days.
  await start(['--log-cleaner-io-max-bytes-per-second', '1']);
  const before = new CompactedPartition('many-keys');
  await expect.poll(() => before.state(client), patience).toMatchObject({ cleanedOffset: 6000, dirtySize: 0 });
  for (const topic of ['first', 'second']) {
    await (await create(topic)).write(client, updates(100, 5, 'v', 1000));
    // With one thread, the second topic's pass can only start once the first has ended.
    const [segment = ''] = await segmentsOf(topic);
    await expect.poll(() => isOpenReadOnly(node.pid, segment), patience).toBe(true);
    if (topic === 'first') await client.admin.deleteTopic(topic);
  }
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(node.log.filter((line) => line.includes('cannot compact'))).toEqual([]);
});

test("lifting the cleaner's limit at run time lets a throttled pass complete", async () => {
  await start(['--log-cleaner-io-max-bytes-per-second', '1']);
  const partition = new CompactedPartition('second');
  const [segment = ''] = await segmentsOf('second');
  await expect.poll(() => isOpenReadOnly(node.pid, segment), patience).toBe(true);
  await adminClient(node.url).alterSettings({ set: { 'log.cleaner.io.max.bytes.per.second': 'unlimited' } });
  await expect.poll(() => partition.state(client), patience).toMatchObject({ dirtySize: 0 });
});

/** Only the cleaner opens a segment read-only, as long as no consumer has read it. */
function isOpenReadOnly(pid: number, path: string): boolean {
  const inode = statSync(path).ino;
  return readdirSync(`/proc/${pid}/fdinfo`).some((descriptor) => {
    try {
      const [, flags = '', ino] =
        /flags:\s+(\d+)[\s\S]*?ino:\s+(\d+)/.exec(readFileSync(`/proc/${pid}/fdinfo/${descriptor}`, 'utf8')) ?? [];
      return Number(ino) === inode && (Number.parseInt(flags, 8) & 3) === 0;
    } catch {
      // The descriptor was closed meanwhile.
      return false;
    }
  });
}
