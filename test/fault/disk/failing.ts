import { join } from 'node:path';
import { connect, type Client as Sdk } from '@millrace/client';
import { kafkaErrors } from '@millrace/protocol/kafka/error-codes';
import { produce } from '@millrace/protocol/kafka/schema/00-produce';
import { afterEach, beforeEach, expect } from 'vitest';
import { FaultyDisk } from '../../support/faulty-disk.mjs';
import { Client } from '../../support/gateway/client.js';
import { KafkaSocket } from '../../support/kafka/socket.js';
import { killAll, type RunningNode, startNode } from '../../support/node-process.mjs';
import { batchOf } from '../../support/store.js';
import { numbersIn, Writer } from './records.js';

export const options = ['--journal', '8MiB', '--shards', '1'];

export let disk: FaultyDisk;
export let data: string;
export let node: RunningNode;
export let sdk: Sdk;
export let writer: Writer;

/** Gives each test of the calling file a new `disk` and a `node` on it, to which `writer` has written 320 records. */
export function useNodeOnFaultyDisk(): void {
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
}

/** Replaces `node`, which must have stopped, with a new process on a data directory, and connects `sdk` to it. */
export async function startAgain(directory: string): Promise<void> {
  node = await startNode(directory, options);
  sdk = await connect(node.gateway);
}

/** Expects the log directory to be offline: writes are rejected with the reason, and acknowledged data is still served. */
export async function expectOffline(why: RegExp): Promise<void> {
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
export async function expectDefiniteRejection(why: RegExp): Promise<void> {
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
export function expectKept(found: readonly (readonly number[])[]): void {
  for (const [partition, numbers] of found.entries()) {
    const acknowledged = new Set(writer.acknowledged[partition]);
    expect(numbers.filter((number) => acknowledged.has(number))).toEqual(writer.acknowledged[partition]);
    expect(numbers).toEqual([...new Set(numbers)].sort((a, b) => a - b));
  }
}

/** Restarts the node on a working disk and expects all acknowledged data to be there. */
export async function expectEverythingAfterRestart(): Promise<void> {
  node = await startNode(data, options);
  expectKept(await numbersIn(node.gateway, 'kept'));
  const client = await connect(node.gateway);
  await client.producer().send({ topic: 'kept', partition: 0, value: '1000000' });
  await client.close();
  expect((await numbersIn(node.gateway, 'kept'))[0]?.at(-1)).toBe(1_000_000);
  expect(await node.kill('SIGTERM')).toBe(0);
}
