import { cpSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { startFailingNode } from '../../support/node-process.mjs';
import {
  data,
  disk,
  expectEverythingAfterRestart,
  expectKept,
  node,
  options,
  sdk,
  startAgain,
  useNodeOnFaultyDisk,
} from './failing.js';
import { numbersIn } from './records.js';

removeDirectoriesAfterwards();
useNodeOnFaultyDisk();

test('when only the journal device fails, topic changes are rejected and reads continue', async () => {
  await sdk.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  // Everything else, including the metadata, is on a working disk.
  const rest = join(await newDirectory(), 'data');
  cpSync(data, rest, { recursive: true });
  rmSync(join(rest, 'journal'), { recursive: true });
  symlinkSync(join(data, 'journal'), join(rest, 'journal'));
  await startAgain(rest);
  disk.fail();
  const failure = { code: 'storage-failed', retriable: false };
  const send = () => sdk.producer().send({ topic: 'kept', partition: 0, value: '2000000' });
  await expect(send()).rejects.toThrow(/the journal failed: EIO/);
  await expect(sdk.admin.alterTopicConfigs('kept', { durability: 'buffered' })).rejects.toMatchObject(failure);
  expectKept(await numbersIn(node.gateway, 'kept'));
  await expect(send()).rejects.toMatchObject(failure);
});

test('when the device is unreadable, reads of stored data fail with a storage error and other clients are unaffected', async () => {
  await sdk.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  // After the restart the rings are empty, so reads have to go to the disk.
  const metadataSize = () => statSync(join(data, 'metadata/journal')).size;
  const before = metadataSize();
  await startAgain(data);
  // Wait for the vote, the startup record and the commit marker, one block each. After that no metadata write is pending.
  await expect.poll(metadataSize, { timeout: 10_000 }).toBe(before + 3 * 4096);
  for (const name of readdirSync(join(data, 'topics'), { recursive: true, encoding: 'utf8' })) {
    if (name.endsWith('.log')) disk.dropFromCache(join(data, 'topics', name));
  }
  disk.fail();
  const failure = { code: 'storage-failed', reason: 'kept-0: EIO: i/o error' };
  await expect(numbersIn(node.gateway, 'kept')).rejects.toMatchObject(failure);
  const consumer = sdk.consumer({ topics: ['kept'], from: 'end' });
  await consumer.ready();
  await consumer.close();
  await node.kill('SIGKILL');
  await disk.replace();
  await expectEverythingAfterRestart();
});

test('starting on a failed device exits with code 12 and names the file', async () => {
  await sdk.close();
  await node.kill('SIGKILL');
  // Drop all files from the page cache, so that recovery has to read from the failed device.
  for (const name of readdirSync(data, { recursive: true, encoding: 'utf8' })) {
    const path = join(data, name);
    if (statSync(path).isFile()) disk.dropFromCache(path);
  }
  disk.fail();
  const start = await startFailingNode(data, options);
  expect([start.code, start.log]).toEqual([12, expect.stringMatching(new RegExp(`${data}/[^ ]*.*(I|i)nput/output error`))]);
  await disk.replace();
  await expectEverythingAfterRestart();
});
