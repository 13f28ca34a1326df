import { cpSync, readdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import {
  data,
  disk,
  expectDefiniteRejection,
  expectEverythingAfterRestart,
  expectOffline,
  node,
  sdk,
  startAgain,
  useNodeOnFaultyDisk,
  writer,
} from './failing.js';

removeDirectoriesAfterwards();
useNodeOnFaultyDisk();

test('after a device failure, writes are rejected with the reason and all acknowledged data survives a restart', async () => {
  // Either write can hit the failure first: the journal's, or a direct I/O write to a segment.
  const why = /the (journal|segment) failed: EIO: i\/o error/;
  const writing = writer.write(1_000_000);
  await sleep(50);
  disk.fail();
  // The requests must fail immediately, not after their timeouts.
  const failures = await writing;
  expect(failures.length).toBeGreaterThan(0);
  // The outcome of any write in flight at that moment is unknown. The rest were not written.
  for (const { code, reason } of failures) {
    expect(['delivery-uncertain', 'storage-failed']).toContain(code);
    expect(reason).toMatch(why);
  }
  await expectDefiniteRejection(why);
  await expectOffline(why);
  await node.kill('SIGKILL');
  await disk.replace();
  await expectEverythingAfterRestart();
});

test('when a thin-provisioned device fails segment writes, the journal recovers what the page cache lost', async () => {
  disk.exhaustBackingStore();
  for (const { code, reason } of await writer.write(1_000_000)) {
    expect(['delivery-uncertain', 'storage-failed']).toContain(code);
    expect(reason).toMatch(/the segment failed: /);
  }
  await expectDefiniteRejection(/the segment failed: /);
  await expectOffline(/the segment failed: /);
  // The exit code reports that the shutdown was not clean.
  expect(await node.kill('SIGTERM')).toBe(1);
  disk.freeBackingStore();
  await disk.replace();
  await expectEverythingAfterRestart();
});

test('when the device fails during memory-mapped read-ahead, the reader gets a storage error and the node keeps running', async () => {
  await sdk.admin.createTopic('long', { partitions: 1 });
  const producer = sdk.producer();
  for (let count = 0; count < 48; count++) await producer.send({ topic: 'long', value: new Uint8Array(500_000) });
  await sdk.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  // Only the segments are on the failing device.
  const rest = join(await newDirectory(), 'data');
  cpSync(data, rest, { recursive: true, filter: (path) => path !== join(data, 'topics') });
  symlinkSync(join(data, 'topics'), join(rest, 'topics'));
  await startAgain(rest);
  for (const name of readdirSync(join(data, 'topics'), { recursive: true, encoding: 'utf8' })) {
    if (name.endsWith('.log')) disk.dropFromCache(join(data, 'topics', name));
  }
  const kafka = await KafkaSocket.open(node.kafka);
  const codes: (number | undefined)[] = [];
  for (let fetchOffset = 0; fetchOffset < 48 && !codes.some((code) => code !== 0); fetchOffset++) {
    if (fetchOffset === 6) disk.fail();
    const topics = [{ topic: 'long', partitions: [{ partition: 0, fetchOffset, partitionMaxBytes: 600_000 }] }];
    const request = { maxWaitMs: 0, minBytes: 1, maxBytes: 600_000, topics, forgottenTopicsData: [], rackId: '' };
    codes.push((await kafka.request(fetchApi, 11, request)).responses[0]?.partitions[0]?.errorCode);
  }
  kafka.close();
  expect(codes.length).toBeGreaterThan(8);
  expect(codes.at(-1)).toBe(kafkaErrors.KAFKA_STORAGE_ERROR.code);
  expect((await fetch(`${node.url}/healthz`)).status).toBe(200);
});

test('when the metadata device fails, a command that cannot be persisted stops the node with exit code 12', async () => {
  disk.fail();
  await expect(sdk.admin.deleteTopic('kept')).rejects.toThrow();
  expect(await node.exited).toBe(12);
  await disk.replace();
  await expectEverythingAfterRestart();
});
