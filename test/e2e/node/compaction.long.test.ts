import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterAll, expect, test } from 'vitest';
import { runCommand } from '../../support/cli/command.js';
import { CompactedPartition, eagerCleaner, eagerCompaction, patience, updates } from '../../support/compacted-topic.js';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { metricsOf, totalOf } from '../../support/metrics.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterAll(killAll);

test('a node that is killed again and again while it compacts loses no latest value and revives no deleted key', async () => {
  const data = join(await newDirectory(), 'data');
  // The throttle and the small map keep the cleaner in the middle of a pass nearly all the time.
  const slow = ['--log-cleaner-io-max-bytes-per-second', '8MiB', '--log-cleaner-dedupe-buffer-size', '64KiB'];
  const partitions = [0, 1, 2].map((index) => new CompactedPartition('t', index));
  const configs = { ...eagerCompaction, 'segment.bytes': '65536', 'delete.retention.ms': '0' };
  for (let round = 0; round < 12; round++) {
    const node = await startNode(data, [...eagerCleaner, ...slow, '--checkpoint-interval-ms', '100']);
    const client = await connect(node.gateway);
    if (round === 0) await client.admin.createTopic('t', { partitions: partitions.length, configs });
    for (const partition of round === 0 ? [] : partitions) {
      const table = new Map((await partition.read(client)).map((record) => [record.key, record]));
      const live = [...table.values()].filter(({ value }) => value !== null).sort((one, other) => one.offset - other.offset);
      expect(live).toEqual(partition.live);
    }
    const deletions = Array.from({ length: 50 }, (_, index) => ({ key: `key-${2999 - 50 * round - index}`, value: null }));
    const written = [...deletions, ...updates(4000, 3000 - 50 * (round + 1), `round-${round}`)];
    const compression = (['none', 'lz4', 'zstd'] as const)[round % 3] ?? 'none';
    await Promise.all(partitions.map((partition) => partition.write(client, written, { compression, maxBatchSize: 8192 })));
    const passes = async () => totalOf('millrace_cleaner_passes_total', await metricsOf(node.url));
    await expect.poll(passes, patience).toBeGreaterThan(0);
    await sleep(Math.random() * 300);
    await node.kill('SIGKILL');
    await client.destroy();
    expect(node.log.filter((line) => line.includes('cannot compact'))).toEqual([]);
  }
  const node = await startNode(data, eagerCleaner);
  const client = await connect(node.gateway);
  for (const partition of partitions) await expect.poll(() => partition.read(client), patience).toEqual(partition.live);
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  expect(await runCommand(['log', 'verify', data])).toMatchObject({ status: 0 });
}, 230_000);
