import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';

// Unreadable metadata must not be treated as empty metadata, or its topics would be deleted as orphans.

removeDirectoriesAfterwards();
afterAll(killAll);

const options = ['--journal', '1MiB'];
const block = 4096;
const journal = 'metadata/journal';
/** Enough changes for the metadata journal to be rewritten from a snapshot. */
const changesCount = 320;

let intactData: string;

beforeAll(async () => {
  intactData = join(await newDirectory(), 'data');
  const node = await startNode(intactData, options);
  const client = await connect(node.gateway);
  await client.admin.createTopic('kept', { partitions: 2 });
  for (let change = 0; change < changesCount; change += 1) {
    await client.admin.alterTopicConfigs('kept', { 'retention.ms': String(3_600_000 + change) });
  }
  expect(statSync(join(intactData, journal)).size).toBeLessThan(changesCount * block);
  await client.admin.createTopic('later');
  for (const topic of ['kept', 'later']) await client.producer().send({ topic, value: topic });
  await client.close();
  expect(await node.kill('SIGTERM')).toBe(0);
});

function flip(file: string, position: number): void {
  const bytes = readFileSync(file);
  bytes[position] = (bytes[position] ?? 0) ^ 0x10;
  writeFileSync(file, bytes);
}

/** Hashes of all partition files, by path. */
function topicsIn(data: string): Readonly<Record<string, string>> {
  const directory = join(data, 'topics');
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const hashes = files.map((entry) => {
    const path = join(entry.parentPath, entry.name);
    return [path.slice(directory.length), createHash('sha256').update(readFileSync(path)).digest('hex')] as const;
  });
  return Object.fromEntries(hashes);
}

/** Reads the record stored in each topic. */
async function valuesIn(address: string): Promise<Readonly<Record<string, string>>> {
  const client = await connect(address);
  const found: Record<string, string> = {};
  for await (const { topic, value } of client.consumer({ topics: ['kept', 'later'], from: 'beginning' })) {
    found[topic] = Buffer.from(value ?? []).toString();
    if (Object.keys(found).length === 2) break;
  }
  await client.close();
  return found;
}

/** Corrupts both copies of an A/B file. */
function flipBothCopies(directory: string, pattern: RegExp): void {
  const names = readdirSync(directory).filter((name) => pattern.test(name));
  expect(names.length).toBeGreaterThan(0);
  for (const name of names) flip(join(directory, name), 40);
}

const corruptions: readonly (readonly [string, (data: string) => void])[] = [
  ['corrupt in its snapshot', (data) => flip(join(data, journal), 100)],
  ['corrupt in its second block', (data) => flip(join(data, journal), block + 100)],
  // The very last block is a commit marker, which only says that the records before it were acknowledged.
  ['corrupt in its last record', (data) => flip(join(data, journal), statSync(join(data, journal)).size - 2 * block + 20)],
  ['truncated to zero bytes', (data) => truncateSync(join(data, journal), 0)],
  ['truncated after its snapshot', (data) => truncateSync(join(data, journal), block)],
  ['gone', (data) => rmSync(join(data, journal))],
  ['intact, but both checkpoints are corrupt,', (data) => flipBothCopies(join(data, 'checkpoint'), /\.[ab]$/)],
  ['intact, but both superblocks are corrupt,', (data) => flipBothCopies(data, /^superblock/)],
];

test.each(corruptions)('anomaly 19: a node whose metadata log is %s fails to start and deletes nothing', async (_, corrupt) => {
  const data = join(await newDirectory(), 'data');
  cpSync(intactData, data, { recursive: true });
  corrupt(data);
  await expect(startNode(data, options)).rejects.toThrow(/"exitCode":11/);
  expect(topicsIn(data)).toEqual(topicsIn(intactData));
});

test('anomaly 19: after a failed start, restoring the metadata brings back all data', async () => {
  const data = join(await newDirectory(), 'data');
  cpSync(intactData, data, { recursive: true });
  flip(join(data, journal), 100);
  await expect(startNode(data, options)).rejects.toThrow(/the metadata log|metadata journal/);
  flip(join(data, journal), 100);
  const node = await startNode(data, options);
  expect(await valuesIn(node.gateway)).toEqual({ kept: 'kept', later: 'later' });
  await node.kill('SIGKILL');
});
