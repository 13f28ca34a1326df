// Writes a data directory, and damages copies of its metadata.

import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { expect } from 'vitest';
import { newDirectory } from '../../support/directory.js';
import { startNode } from '../../support/node-process.mjs';

/** The node's options. One shard is enough, because the main thread reads the metadata. */
export const options = ['--journal', '1MiB', '--shards', '1'];
export const block = 4096;
export const journal = 'metadata/journal';
/** The number of metadata changes to make: enough for the metadata journal to be rewritten from a snapshot. */
const changesCount = 320;

/** Returns the data directory of a node that has stopped cleanly, with two topics and a rewritten metadata journal. */
export async function writeIntactData(): Promise<string> {
  const intactData = join(await newDirectory(), 'data');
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
  return intactData;
}

export function flip(file: string, position: number): void {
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

/** Corrupts a copy of the directory, and checks that a node refuses the copy and leaves its topics as they are. */
export async function expectFailedStart(intactData: string, corrupt: (data: string) => void): Promise<void> {
  const data = join(await newDirectory(), 'data');
  cpSync(intactData, data, { recursive: true });
  corrupt(data);
  await expect(startNode(data, options)).rejects.toThrow(/"exitCode":11/);
  expect(topicsIn(data)).toEqual(topicsIn(intactData));
}
