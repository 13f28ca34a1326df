import { cpSync, rmSync, statSync, truncateSync } from 'node:fs';
import { join } from 'node:path';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { killAll, startNode } from '../../support/node-process.mjs';
import { block, expectFailedStart, flip, journal, options, writeIntactData } from './damaged-metadata.js';

// Unreadable metadata must not be treated as empty metadata, or its topics would be deleted as orphans.

removeDirectoriesAfterwards();
afterAll(killAll);

let intactData: string;

beforeAll(async () => {
  intactData = await writeIntactData();
});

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

test.each<[string, (data: string) => void]>([
  // The very last block is a commit marker, which only says that the records before it were acknowledged.
  ['corrupt in its last record', (data) => flip(join(data, journal), statSync(join(data, journal)).size - 2 * block + 20)],
  ['truncated to zero bytes', (data) => truncateSync(join(data, journal), 0)],
  ['gone', (data) => rmSync(join(data, journal))],
])('anomaly 19: a node whose metadata log is %s fails to start and deletes nothing', (_, corrupt) =>
  expectFailedStart(intactData, corrupt),
);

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
