import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { text as readText } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, text } from '@millrace/client';
import { expect, onTestFinished, test, vi } from 'vitest';
import { kcat } from '../../conformance/kafka-clients.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { killAll, startNode } from '../../support/node-process.mjs';
import { requestPaths } from '../../support/request-path.js';
import { holdOpen } from '../../support/transactions.js';
import { numbered, patience, SmallCluster } from './full-cluster.js';

removeDirectoriesAfterwards();

const linesOf = (output: string) => output.split('\n').filter((line) => line !== '');
const settings = (...pairs: string[]) => pairs.flatMap((pair) => ['-X', pair]);

test.each(requestPaths)(
  'on the %s path, librdkafka keeps its producer epoch and stores each record once while all disks fill and are freed',
  async (path) => {
    const cluster = await SmallCluster.start([], path);
    await cluster.client.admin.createTopic('t', { partitions: 6 });
    // librdkafka has several batches in flight only while they hold fewer than five records.
    const options = settings('enable.idempotence=true', 'batch.num.messages=1', 'sticky.partitioning.linger.ms=0');
    const producer = spawn('kcat', ['-b', cluster.kafka, '-P', '-t', 't', '-d', 'eos', ...options]);
    onTestFinished(() => void producer.kill('SIGKILL'));
    const [log, exited] = [readText(producer.stderr), once(producer, 'exit')];
    const values = numbered(15_000);
    let sentCount = 0;
    const timer = setInterval(() => {
      const burst = values.slice(sentCount, sentCount + 24);
      sentCount += burst.length;
      producer.stdin.write(burst.map((value) => `${value.padEnd(300)}\n`).join(''));
    }, 100);
    onTestFinished(() => clearInterval(timer));
    for (let round = 0; round < 3; round++) {
      await sleep(3000);
      await cluster.fill();
      await sleep(2000);
      await cluster.empty();
    }
    clearInterval(timer);
    producer.stdin.end();
    expect(await exited).toEqual([0, null]);
    const stored = linesOf(await kcat(cluster.kafka, ['-C', '-t', 't', '-e', '-q'])).map((line) => line.trim());
    expect.soft(stored.length - new Set(stored).size, 'duplicates').toBe(0);
    expect.soft(new Set(stored).size).toBe(sentCount);
    expect(linesOf(await log).filter((line) => /bump|ERRSEQ/i.test(line))).toEqual([]);
  },
);

test('when all disks are full to the last byte, the first group drains a topic, and deleting one lets producers in again', async () => {
  const cluster = await SmallCluster.start();
  const { admin } = cluster.client;
  const values = numbered(300);
  await admin.createTopic('t', { partitions: 3 });
  await admin.createTopic('large', { partitions: 1 });
  await cluster.write('t', 3, values);
  await cluster.write('large', 1, Array(50).fill('x'.repeat(500_000)));
  await cluster.fill();
  expect(await cluster.drain('first', 't', values.length)).toEqual(values);
  await admin.deleteTopic('large');
  await expect.poll(() => cluster.fullCount(), patience).toBe(0);
  await cluster.write('t', 3, values);
});

const fillings: Readonly<Record<string, (cluster: SmallCluster) => Promise<void>>> = {
  'another program': (cluster) => cluster.fill(),
  'the logs': async (cluster) => {
    // With one replica each, every disk fills whatever the others do.
    const producer = cluster.client.producer({ onError: () => undefined, deliveryTimeoutMs: 1000 });
    const value = new Uint8Array(500_000);
    for (let round = 0; round < 1000 && (await cluster.fullCount()) < 3; round++) {
      for (const partition of [0, 1, 2]) void producer.write({ topic: 'large', partition, value });
      await sleep(50);
    }
    await producer.close().catch(() => undefined);
    expect(await cluster.fullCount()).toBe(3);
  },
};

test.each(Object.keys(fillings))(
  'on disks filled by %s, transactions end and every kind of group drains a topic, also after restarts',
  async (filling) => {
    const cluster = await SmallCluster.start();
    const { client, processes } = cluster;
    const values = numbered(600);
    await client.admin.createTopic('t', { partitions: 6 });
    await client.admin.createTopic('large', { partitions: 3, replicationFactor: 1 });
    const inEachPartition = (some: readonly string[]) => some.map((value, partition) => ({ topic: 't', partition, value }));
    // Filling the disks can take longer than the default timeout.
    const producer = (transactionalId: string) => client.producer({ transactionalId, transactionTimeoutMs: 300_000 });
    const open = await holdOpen(producer('committed'), inEachPartition(values.slice(0, 6)));
    await holdOpen(producer('aborted'), inEachPartition(Array(6).fill('aborted')));
    await cluster.write('t', 6, values.slice(6));
    await fillings[filling]?.(cluster);

    await open.commit();
    await client.admin.abortTransaction('aborted');
    const drainWithKcat = async (group: string) => {
      const output = await kcat(cluster.kafka, ['-G', group, '-e', '-q', ...settings('auto.offset.reset=earliest'), 't']);
      expect(linesOf(output).sort()).toEqual(values);
      expect(await cluster.committedCount(group)).toBeGreaterThanOrEqual(values.length);
    };
    await drainWithKcat('classic');
    const leaders = async () => (await client.admin.describeTopic('t')).partitions.map(({ leaderEpoch }) => leaderEpoch);
    const settled = await leaders();
    expect(await cluster.drain('sdk', 't', values.length)).toEqual(values);
    const shared = new Set<unknown>();
    const queue = client.queue({ group: 'share', topics: ['t'], from: 'beginning', valueDeserializer: text.deserialize });
    const running = queue.run({ concurrency: 16, eachMessage: ({ value }) => shared.add(value) });
    await expect.poll(() => values.every((value) => shared.has(value)), patience).toBe(true);
    await Promise.all([queue.close(), running]);
    expect(await leaders()).toEqual(settled);

    await processes.node(1).kill('SIGKILL');
    expect(await cluster.drain('without a node', 't', values.length)).toEqual(values);
    await Promise.all([2, 3].map((nodeId) => processes.node(nodeId).kill('SIGKILL')));
    await Promise.all(processes.nodeIds.map((nodeId) => processes.start(nodeId)));
    await drainWithKcat('after a restart');
    expect(await cluster.committedCount('sdk')).toBeGreaterThanOrEqual(values.length);

    await client.admin.deleteRecords('t', 0, 50);
    if (filling === 'another program') await cluster.empty();
    else await client.admin.alterTopicConfigs('large', { 'retention.ms': '1000' });
    const inSyncCounts = async () => (await client.admin.describeTopic('t')).partitions.map((one) => one.inSyncReplicas.length);
    await expect.poll(inSyncCounts, patience).toEqual(Array(6).fill(3));
    await cluster.write('t', 6, values);
  },
);

test.each(['1', '2'])(
  'with min.insync.replicas=%s, a group reads every acknowledged record of a topic that has filled the disks',
  async (min) => {
    const cluster = await SmallCluster.start();
    const { client } = cluster;
    await client.admin.createTopic('t', { partitions: 6, configs: { 'min.insync.replicas': min } });
    const producer = client.producer({ deliveryTimeoutMs: 10_000 });
    const acknowledged: string[] = [];
    const values = numbered(2000);
    const writeUntilRejected = async (partition: number) => {
      for (let key = values.pop(); key !== undefined; key = values.pop()) {
        await producer.send({ topic: 't', partition, key, value: new Uint8Array(200_000) });
        acknowledged.push(key);
      }
    };
    await Promise.allSettled([0, 1, 2, 3, 4, 5].map(writeUntilRejected));
    expect(await cluster.fullCount()).toBeGreaterThanOrEqual(4 - Number(min));
    const output = await kcat(cluster.kafka, [
      '-G',
      'g',
      '-e',
      '-q',
      '-f',
      '%k\\n',
      ...settings('auto.offset.reset=earliest'),
      't',
    ]);
    const read = new Set(linesOf(output));
    expect(acknowledged.filter((key) => !read.has(key))).toEqual([]);
    expect(await cluster.committedCount('g')).toBe(read.size);
    await client.admin.alterTopicConfigs('t', { 'retention.ms': '1000' });
    await expect.poll(() => cluster.fullCount(), patience).toBe(0);
    await cluster.write('t', 6, numbered(6));
  },
);

// With the longer backoff, the commits use up the reserve between two passes.
test.each(['500', '15000'])(
  'on full disks with a cleaner backoff of %s ms, commits that are larger than the reserve together and hundreds of metadata changes succeed',
  async (backoffMs) => {
    const cluster = await SmallCluster.start(['--log-cleaner-backoff-ms', backoffMs]);
    const { admin } = cluster.client;
    await admin.createTopic('t', { partitions: 16 });
    await cluster.fill();
    // Each commit takes about 4 KiB, and the reserve holds 9 MiB.
    const group = 'g'.repeat(200);
    for (let offset = 0; offset < 3000; offset++) {
      const offsets = Array.from({ length: 16 }, (_, partition) => ({ topic: 't', partition, offset }));
      // A commit fails with a retriable error while it waits for the next part of the reserve.
      await vi.waitFor(() => admin.commitOffsets(group, offsets), patience);
      if (offset % 8 === 0) await admin.alterTopicConfigs('t', { 'retention.bytes': String(2 ** 30 + offset) });
    }
    expect(await cluster.fullCount()).toBe(3);
  },
);

test('a node whose metadata finds no space at all exits with a code after which systemd restarts it', async () => {
  const disk = new FaultyDisk(96);
  onTestFinished(async () => {
    killAll();
    await disk.remove();
  });
  const start = () => startNode(join(disk.path, 'data'), ['--journal', '8MiB', '--shards', '1']);
  const node = await start();
  const client = await connect(node.gateway);
  await client.admin.createTopic('t');
  // As if another program had taken every reserve that the node released.
  for (const name of readdirSync(join(disk.path, 'data'))) if (name.startsWith('reserve')) rmSync(join(disk.path, 'data', name));
  disk.fill();
  const changeUntilExit = async () => {
    for (let size = 1; size < 1000; size++) await client.admin.alterTopicConfigs('t', { 'retention.bytes': String(size << 20) });
  };
  await expect(changeUntilExit()).rejects.toMatchObject({ code: 'connection-lost' });
  expect(await node.exited).toBe(1);
  expect(node.log.join('\n')).toContain('free up disk space');
  await client.destroy();
  disk.empty();
  const again = await connect((await start()).gateway);
  expect((await again.admin.describeTopic('t')).partitions).toHaveLength(1);
  await again.close();
});
