// Anomalies 17 to 19 of docs/internals/testing.md, on three real nodes.

import { readdirSync, renameSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { afterEach, describe, expect, test } from 'vitest';
import { CompactedPartition, eagerCleaner, eagerCompaction, updates } from '../../support/compacted-topic.js';
import { removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll } from '../../support/node-process.mjs';
import { DamagedCluster, flip, patience } from './damaged-cluster.js';
import { SdkLoad } from './sdk-load.js';

const timeout = 300_000;
const noScrub = ['--log-scrub-interval-ms', '0'];
const leaderReads = '--follower-reads=false';
const smallSegments = { 'segment.bytes': String(1 << 20) };
let cluster: DamagedCluster;

removeDirectoriesAfterwards();
afterEach(async () => {
  await cluster.client.destroy();
  killAll();
});

/** Starts the cluster with topics of 30 batches each, and returns their logs. */
async function startWith<Topic extends string>(topics: readonly Topic[], options = noScrub): Promise<Record<Topic, Buffer>> {
  cluster = await DamagedCluster.start(options);
  for (const topic of topics) await cluster.createTopic(topic);
  await Promise.all(topics.map((topic) => cluster.write(topic, 30)));
  return Object.fromEntries(topics.map((topic) => [topic, cluster.logOf(1, topic)])) as Record<Topic, Buffer>;
}

const untilMetric = (nodeId: number, name: string, value: number) =>
  expect.poll(() => cluster.metric(nodeId, name), patience).toBe(value);

describe('anomaly 17: flipped bits', { timeout }, () => {
  test('with default settings, the background scrub repairs a follower that no client reads', async () => {
    const { t } = await startWith(['t'], []);
    flip(cluster.firstSegmentOf(3, 't'), 8000);
    await untilMetric(3, 'repaired_replicas_total', 1);
    await cluster.expectHealed('t', t);
    expect(await cluster.metric(3, 'damaged_replicas')).toBe(0);
  });

  test('replicas with different damage repair each other in a requested scrub', async () => {
    const { t } = await startWith(['t']);
    for (const nodeId of [1, 2, 3]) flip(cluster.firstSegmentOf(nodeId, 't'), 8000 * nodeId);
    const { status, stdout } = await cluster.command('scrub', '--start', '--wait');
    expect(stdout).toMatch(/\n( +[123] +idle +.* ago +0 +1\n){3}$/);
    expect(status).toBe(0);
    await cluster.expectHealed('t', t);
  });

  test('the reads of consumers and of an empty follower find damage on the leader, and get only intact batches', async () => {
    const logs = await startWith(['sdk', 'kafka', 'follower'], [...noScrub, leaderReads]);
    await cluster.restart(1, () => {
      for (const topic of Object.keys(logs)) flip(cluster.firstSegmentOf(1, topic), 100);
    });
    await cluster.expectAllRead('sdk');
    expect(await cluster.fetch('kafka', 0)).toEqual({ errorCode: kafkaErrors.KAFKA_STORAGE_ERROR.code, batches: Buffer.of() });
    await untilMetric(1, 'repaired_replicas_total', 2);
    expect((await cluster.fetch('kafka', 0)).batches.equals(logs.kafka)).toBe(true);

    await cluster.restart(3, () => cluster.nodes.wipe(3));
    await untilMetric(1, 'repaired_replicas_total', 3);
    for (const [topic, log] of Object.entries(logs)) await cluster.expectHealed(topic, log);
    expect(await cluster.metric(3, 'damage_found_total')).toBe(0);
  });

  test('a consumer that reads from a damaged follower gets every record, and the follower is repaired', async () => {
    const { t } = await startWith(['t']);
    await cluster.restart(3, () => flip(cluster.firstSegmentOf(3, 't'), 8000));
    const client = await connect(cluster.nodes.node(3).gateway);
    const isRepairedAfterRead = () => cluster.expectAllRead('t', client).then(() => cluster.metric(3, 'repaired_replicas_total'));
    await expect.poll(isRepairedAfterRead, patience).toBe(1);
    await client.close();
    await cluster.expectHealed('t', t);
  });

  test('damaged indexes cause neither a wrong read nor a repair', async () => {
    await startWith([]);
    await cluster.createTopic('t', smallSegments);
    await cluster.write('t', 300, 10_000);
    await cluster.restart(1, () => {
      const indexes = cluster.filesOf(1, 't', '.index');
      expect(indexes.length).toBeGreaterThan(1);
      for (const index of indexes) flip(index, 40);
    });
    for (const offset of [50, 150, 250]) expect((await cluster.fetch('t', offset)).batches.readBigInt64BE()).toBe(BigInt(offset));
    await cluster.expectAllRead('t');
    expect(await cluster.metric(1, 'damage_found_total')).toBe(0);
  });

  test('a batch that is damaged on every replica is reported, and nothing is deleted', async () => {
    const { t } = await startWith(['t']);
    await cluster.restart(1);
    for (const nodeId of [1, 2, 3]) flip(cluster.firstSegmentOf(nodeId, 't'), 100);
    const damaged = cluster.logOf(1, 't');
    const { status, stdout } = await cluster.command('scrub', '--start', '--wait');
    expect(status).toBe(1);
    expect(stdout.match(/^t +0 +[123] +0 +waiting for another replica/gm)).toHaveLength(3);
    expect((await cluster.command('status')).stdout).toMatch(/^t +0 +1 +0 +waiting for another replica/m);
    expect(await cluster.metric(1, 'damaged_replicas')).toBe(1);
    expect([1, 2, 3].filter((nodeId) => cluster.logOf(nodeId, 't').equals(damaged))).toHaveLength(3);
    expect((await cluster.fetch('t', 0)).errorCode).toBe(kafkaErrors.KAFKA_STORAGE_ERROR.code);
    expect((await cluster.fetch('t', 1)).batches.equals(t.subarray(t.length / 30))).toBe(true);

    flip(cluster.firstSegmentOf(2, 't'), 100);
    await cluster.expectHealed('t', t);
    for (const nodeId of [1, 2, 3]) await untilMetric(nodeId, 'damaged_replicas', 0);
  });

  test('in a compacted log, a flipped bit is repaired in place and a lost segment by a new copy', async () => {
    await startWith([], [...noScrub, leaderReads, ...eagerCleaner]);
    await cluster.createTopic('t', eagerCompaction);
    const partition = new CompactedPartition('t');
    await partition.write(cluster.client, updates(40, 1000), { maxBatchSize: 512 });
    await partition.untilCompacted(cluster.client);
    await cluster.restart(1, () => flip(cluster.firstSegmentOf(1, 't'), 100));
    expect(await partition.read(cluster.client)).toEqual(partition.latest);
    await untilMetric(1, 'repaired_replicas_total', 1);

    await partition.write(cluster.client, updates(300, 40, 'second'), { maxBatchSize: 2048 });
    await partition.untilCompacted(cluster.client);
    await cluster.restart(1, () => truncateSync(cluster.firstSegmentOf(1, 't'), 0));
    await untilMetric(1, 'replaced_replicas_total', 1);
    await cluster.restart(1);
    expect(await partition.read(cluster.client)).toEqual(partition.latest);
    expect((await cluster.command('scrub', '--start', '--wait')).status).toBe(0);
  });
});

describe('anomaly 18: lost files and ends of files', { timeout }, () => {
  test('two of three nodes start with short or missing segments, and get them back', async () => {
    await startWith([]);
    await cluster.createTopic('t', smallSegments);
    await cluster.write('t', 300, 10_000);
    const log = cluster.logOf(1, 't');
    await Promise.all([1, 2].map((nodeId) => cluster.nodes.node(nodeId).kill('SIGTERM')));
    for (const nodeId of [1, 2]) {
      const segments = cluster.filesOf(nodeId, 't');
      rmSync(segments[nodeId - 1] ?? '');
      truncateSync(segments.at(-1) ?? '', 5000 * nodeId);
    }
    await Promise.all([1, 2].map((nodeId) => cluster.nodes.start(nodeId)));
    await cluster.expectHealed('t', log);
    await cluster.write('t', 10);
    await cluster.expectAllRead('t');
  });

  test('a replica that has lost its identity file or its directory is copied again', async () => {
    const logs = await startWith(['identity', 'directory']);
    await cluster.restart(1, () => {
      flip(join(cluster.directoryOf(1, 'identity'), 'identity'), 10);
      rmSync(cluster.directoryOf(1, 'directory'), { recursive: true });
    });
    await untilMetric(1, 'replaced_replicas_total', 2);
    for (const [topic, log] of Object.entries(logs)) await cluster.expectHealed(topic, log);
    await cluster.restart(1);
    expect(await cluster.metric(1, 'damage_found_total')).toBe(0);
  });

  test('a leader whose segment is deleted under load hands over and is copied again, and no request fails', async () => {
    await startWith([], [...noScrub, '--checkpoint-interval-ms', '1000']);
    await cluster.createTopic('t', { 'segment.ms': '200' });
    const load = new SdkLoad(cluster.client, 't', 1);
    await expect.poll(() => cluster.filesOf(1, 't').length, patience).toBeGreaterThan(2);
    // A checkpoint that has yet to sync the segment would create its file again, which is then repaired in place. The next one
    // that is counted may have begun before the segment was sealed.
    const checkpointsCount = () => cluster.metric(1, 'shard_checkpoints_total');
    await expect.poll(checkpointsCount, patience).toBeGreaterThan((await checkpointsCount()) + 2);
    rmSync(cluster.firstSegmentOf(1, 't'));
    const { status, stdout } = await cluster.command('scrub', '--start', '--wait');
    expect(status, stdout).toBe(0);
    expect(await cluster.metric(1, 'replaced_replicas_total')).toBe(1);
    await cluster.untilInSync('t');
    await load.progress();
    await load.finish();
    const sizes = () => new Set([1, 2, 3].map((nodeId) => cluster.logOf(nodeId, 't').toString('hex'))).size;
    await expect.poll(sizes, patience).toBe(1);
  });
});

describe('anomaly 19: damaged metadata on one node', { timeout }, () => {
  const filesIn = (directory: string, pattern: RegExp) => {
    const path = join(cluster.nodes.dataOf(1), directory);
    return readdirSync(path).flatMap((name) => (pattern.test(name) ? join(path, name) : []));
  };
  const flipping = (directory: string, pattern: RegExp) => () => {
    expect(filesIn(directory, pattern)).not.toEqual([]);
    for (const file of filesIn(directory, pattern)) flip(file, 40);
  };
  const truncating = (directory: string, pattern: RegExp) => () => {
    for (const file of filesIn(directory, pattern)) truncateSync(file, Math.min(20, statSync(file).size));
  };

  test('one damaged copy of the superblock does not matter', async () => {
    const { t } = await startWith(['t']);
    await cluster.restart(1, flipping('.', /^superblock\.a$/));
    await cluster.expectHealed('t', t);
  });

  test.each([
    ['all checkpoints are damaged', flipping('checkpoint', /\.[ab]$/)],
    ['the journals are truncated', truncating('journal', /./)],
  ])('if %s, the node starts and copies its replicas again', async (_, damage) => {
    const { t } = await startWith(['t']);
    await cluster.restart(1, damage);
    await untilMetric(1, 'damaged_replicas', 0);
    await cluster.expectHealed('t', t);
    expect(await cluster.metric(1, 'replaced_replicas_total')).toBeGreaterThan(0);
    expect(await cluster.metric(1, 'dropped_record_files')).toBe(0);
  });

  test.each([
    ['the metadata log has a flipped bit', flipping('metadata', /^journal$/), 'refill'],
    ['the metadata log is truncated', truncating('metadata', /^journal$/), 'refill'],
    ['both superblocks are damaged', flipping('.', /^superblock/), 'refill'],
    ['the journals are missing', () => filesIn('journal', /./).map((file) => rmSync(file)), 'quarantine'],
  ])('if %s, the node deletes nothing, the others serve, and its advice restores it', async (_, damage, remedy) => {
    const { t } = await startWith(['t']);
    await cluster.nodes.node(1).kill('SIGTERM');
    damage();
    await expect(cluster.nodes.start(1)).rejects.toThrow(/^(?=.*"exitCode":11)(?=.*move the data directory aside)/s);
    expect(cluster.logOf(1, 't').equals(t)).toBe(true);
    await cluster.write('t', 5);

    if (remedy === 'quarantine') cluster.options.push('--quarantine-corrupt');
    else renameSync(cluster.nodes.dataOf(1), `${cluster.nodes.dataOf(1)}.damaged`);
    await cluster.nodes.start(1);
    await cluster.untilInSync('t');
    cluster.options.length = 0;
    await cluster.restart(1);
    await cluster.expectHealed('t', cluster.logOf(2, 't'));
  });
});
