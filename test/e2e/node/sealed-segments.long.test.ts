import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, connect } from '@millrace/client';
import { afterEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

removeDirectoriesAfterwards();
afterEach(killAll);

const segmentMs = 200;
const options = ['--journal', '64MiB'];

/** For each sealed segment of the only partition, the disk space allocated beyond its size. */
function extraAllocatedOfSealed(data: string): readonly number[] {
  const [partition = ''] = readdirSync(join(data, 'topics'));
  const directory = join(data, 'topics', partition);
  const logs = readdirSync(directory).filter((name) => name.endsWith('.log'));
  return logs.slice(0, -1).map((name) => {
    const { size, blocks } = statSync(join(directory, name));
    return blocks * 512 - size;
  });
}

/** Allowance for file system overhead. */
const overheadMax = 64 << 10;

/** Writes `count` segments of several megabytes each, then starts a new active segment. */
async function writeSegments(client: Client, count: number): Promise<void> {
  const producer = client.producer();
  const value = 'x'.repeat(100_000);
  for (let segment = 0; segment < count; segment += 1) {
    await Promise.all(Array.from({ length: 30 }, () => producer.send({ topic: 'hourly', value })));
    await sleep(segmentMs);
  }
  await producer.send({ topic: 'hourly', value: 'young' });
}

test('a sealed segment releases its preallocated space, after a clean stop and after a kill', async () => {
  const data = join(await newDirectory(), 'data');
  const first = await startNode(data, options);
  const client = await connect(first.gateway);
  await client.admin.createTopic('hourly', { partitions: 1, configs: { 'segment.ms': String(segmentMs) } });
  await writeSegments(client, 2);
  await client.close();
  expect(await first.kill('SIGTERM')).toBe(0);
  const stopped = extraAllocatedOfSealed(data);
  expect(stopped.length).toBeGreaterThanOrEqual(2);
  expect(Math.max(...stopped)).toBeLessThan(overheadMax);

  const second = await startNode(data, options);
  const secondClient = await connect(second.gateway);
  await writeSegments(secondClient, 2);
  await secondClient.close();
  await second.kill('SIGKILL');
  const third = await startNode(data, options);
  const killed = extraAllocatedOfSealed(data);
  expect(killed.length).toBeGreaterThan(stopped.length);
  expect(Math.max(...killed)).toBeLessThan(overheadMax);
  expect(await third.kill('SIGTERM')).toBe(0);
});
