import { cpSync, readdirSync, rmSync, statSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, type Client as Sdk } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { fetch as fetchApi } from '@millrace/protocol/kafka/schema/01-fetch';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../../support/directory.js';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { Client } from '../../support/gateway/client.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startFailingNode, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { numbersIn, Writer } from './records.js';

const options = ['--journal', '8MiB', '--shards', '1'];

removeDirectoriesAfterwards();

let disk: FaultyDisk;
let data: string;
let node: RunningNode;
let sdk: Sdk;
let writer: Writer;

beforeEach(async () => {
  disk = new FaultyDisk(96);
  data = join(disk.path, 'data');
  node = await startNode(data, options);
  sdk = await connect(node.gateway);
  writer = await new Writer(sdk, 'kept').create();
  await writer.writeAll(320);
});

afterEach(async () => {
  await sdk.close().catch(() => undefined);
  killAll();
  await disk.remove();
});

/** Expects the log directory to be offline: writes are rejected with the reason, and acknowledged data is still served. */
async function expectOffline(why: RegExp): Promise<void> {
  const failure = { code: 60, retry: 0, text: expect.stringMatching(why) };
  const client = await Client.open(Number(node.gateway.split(':')[1]));
  expect(await client.produce('kept', batchOf(['one more']))).toMatchObject({ error: failure });
  expect(await client.request({ createTopic: { name: 'new' } })).toMatchObject({ body: 'error', error: failure });
  client.close();
  const ready = await fetch(`${node.url}/readyz`);
  expect([ready.status, await ready.text()]).toEqual([503, expect.stringMatching(why)]);
  const metrics = await (await fetch(`${node.url}/metrics`)).text();
  expect(metrics).toContain('millrace_shard_log_directory_offline{shard="0"} 1\n');
  expect(metrics).toContain('millrace_produce_blocked{reason="storage-failed"} 1\n');
  await expectKafkaRejection(why);
  expect(node.log.join('\n')).toMatch(/log directory failed and is now offline; writes are rejected, reads continue/);
  expectKept(await numbersIn(node.gateway, 'kept'));
}

async function expectKafkaRejection(why: RegExp): Promise<void> {
  const kafka = await KafkaSocket.open(node.kafka);
  const topicData = [{ name: 'kept', partitionData: [{ index: 0, records: batchOf(['one more']) }] }];
  const { responses } = await kafka.request(produce, 9, { acks: 1, timeoutMs: 10_000, topicData });
  const rejected = { errorCode: kafkaErrors.KAFKA_STORAGE_ERROR.code, baseOffset: -1, errorMessage: expect.stringMatching(why) };
  expect(responses[0]?.partitionResponses).toMatchObject([rejected]);
  kafka.close();
}

/** Expects a produce after the failure to be rejected with an error that says nothing was written. */
async function expectDefiniteRejection(why: RegExp): Promise<void> {
  const rejected = sdk.producer().send({ topic: 'kept', partition: 0, value: '2000000' });
  const error = { name: 'StorageError', code: 'storage-failed', retriable: false, reason: expect.stringMatching(why) };
  await expect(rejected).rejects.toMatchObject({
    ...error,
    hint: expect.stringMatching(/nothing was written.* restarted/),
  });
}

/**
 * Expects all acknowledged records in order. Other records may appear only if they were sent without a response, and only
 * once.
 */
function expectKept(found: readonly (readonly number[])[]): void {
  for (const [partition, numbers] of found.entries()) {
    const acknowledged = new Set(writer.acknowledged[partition]);
    expect(numbers.filter((number) => acknowledged.has(number))).toEqual(writer.acknowledged[partition]);
    expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
  }
}

/** Restarts the node on a working disk and expects all acknowledged data to be there. */
async function expectEverythingAfterRestart(): Promise<void> {
  node = await startNode(data, options);
  expectKept(await numbersIn(node.gateway, 'kept'));
  const client = await connect(node.gateway);
  await client.producer().send({ topic: 'kept', partition: 0, value: '1000000' });
  await client.close();
  expect((await numbersIn(node.gateway, 'kept'))[0]?.at(-1)).toBe(1_000_000);
  expect(await node.kill('SIGTERM')).toBe(0);
}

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

test('when only the journal device fails, topic changes are rejected and reads continue', async () => {
  await sdk.close();
  expect(await node.kill('SIGTERM')).toBe(0);
  // Everything else, including the metadata, is on a working disk.
  const rest = join(await newDirectory(), 'data');
  cpSync(data, rest, { recursive: true });
  rmSync(join(rest, 'journal'), { recursive: true });
  symlinkSync(join(data, 'journal'), join(rest, 'journal'));
  node = await startNode(rest, options);
  sdk = await connect(node.gateway);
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
  node = await startNode(data, options);
  sdk = await connect(node.gateway);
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
  node = await startNode(rest, options);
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
