import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode, startNode } from '../support/node-process.mjs';
import {
  createTopic,
  headerOf,
  kcat,
  kcatRead,
  newNode,
  runKcat,
  spawnKcat,
  waitingFetches,
  webSocketBatches,
} from './kafka-clients.js';

// kcat, which is built on librdkafka. It infers features from the broker's API versions, so uncompressed batches despite -z
// mean that the broker advertised too few.

removeDirectoriesAfterwards();

let node: RunningNode;

beforeAll(async () => {
  node = await newNode(['--message-size-max', '32MiB', '--group-min-session-timeout-ms', '1000']);
});

afterAll(killAll);

const compressible = 'x'.repeat(2000);

test.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'])('%s: keys, headers and values round-trip', async (codec) => {
  const topic = `codec-${codec}`;
  // Linger so that the records share a batch. librdkafka leaves a batch uncompressed if compression would not shrink it.
  const produce = [
    '-P',
    '-t',
    topic,
    '-z',
    codec,
    '-X',
    'linger.ms=200',
    '-K:',
    '-H',
    'a=first',
    '-H',
    'a=second',
    '-H',
    'größe=五千',
  ];
  await kcat(node.kafka, produce, `key:value\nключ:значение\n:${compressible}\n`);
  const headers = ['a', 'first', 'a', 'second', 'größe', '五千'];
  expect(await kcatRead(node.kafka, topic)).toMatchObject([
    { offset: 0, headers, key: 'key', payload: 'value' },
    { offset: 1, headers, key: 'ключ', payload: 'значение' },
    { offset: 2, headers, key: '', payload: compressible },
  ]);
  const [batch] = await webSocketBatches(node.gateway, topic);
  expect(batch && headerOf(batch).compression).toBe(codec);
});

test('an idempotent producer writes batches with a producer id and sequence numbers', async () => {
  await createTopic(node.gateway, 'idempotent');
  const produce = ['-P', '-t', 'idempotent', '-X', 'enable.idempotence=true', '-X', 'batch.num.messages=10'];
  await kcat(node.kafka, produce, 'line\n'.repeat(100));
  const headers = (await webSocketBatches(node.gateway, 'idempotent')).map(headerOf);
  expect(headers.every(({ hasProducer, baseSequence, baseOffset }) => hasProducer && baseSequence === baseOffset)).toBe(true);
  expect(headers.reduce((sum, { recordsCount }) => sum + recordsCount, 0)).toBe(100);
});

test('tombstones and absent keys are null, not empty', async () => {
  await kcat(node.kafka, ['-P', '-t', 'nulls', '-Z', '-K:'], 'deleted:\n:no key\n');
  await kcat(node.kafka, ['-P', '-t', 'nulls', '-K:'], 'empty:\n');
  expect(await kcatRead(node.kafka, 'nulls')).toMatchObject([
    { key: 'deleted', payload: null },
    { key: null, payload: 'no key' },
    { key: 'empty', payload: '' },
  ]);
});

test('accepts a 10 MiB message only if the topic allows it', async () => {
  const size = 10 << 20;
  const path = join(await newDirectory(), 'large');
  const message = randomBytes(size);
  await writeFile(path, message.toString('base64').slice(0, size));
  const produce = ['-P', '-p', '0', '-X', 'message.max.bytes=16000000'];
  await createTopic(node.gateway, 'large', { 'max.message.bytes': String(12 << 20) });
  await createTopic(node.gateway, 'usual');
  await kcat(node.kafka, [...produce, '-t', 'large', path]);
  const read = await kcat(node.kafka, ['-C', '-t', 'large', '-e', '-q', '-D', '']);
  expect(read === message.toString('base64').slice(0, size)).toBe(true);
  const rejected = await runKcat(node.kafka, [...produce, '-t', 'usual', path]);
  expect(rejected).toMatchObject({ code: 1, errors: expect.stringContaining('Message size too large') });
});

test.each(['none', 'gzip', 'snappy', 'lz4', 'zstd'])('%s: a compacted topic rejects records without a key', async (codec) => {
  const topic = `compacted-${codec}`;
  await createTopic(node.gateway, topic, { 'cleanup.policy': 'compact' });
  const produce = ['-P', '-t', topic, '-z', codec, '-X', 'linger.ms=200'];
  const rejected = await runKcat(node.kafka, produce, `${compressible}\n${compressible}\n`);
  expect(rejected).toMatchObject({ code: 1, errors: expect.stringContaining('failed to validate record') });
  await kcat(node.kafka, [...produce, '-K:'], `key:${compressible}\nother:${compressible}\n`);
  const read = await kcatRead(node.kafka, topic);
  expect(read.map(({ offset, key }) => ({ offset, key }))).toEqual([
    { offset: 0, key: 'key' },
    { offset: 1, key: 'other' },
  ]);
  const [batch] = await webSocketBatches(node.gateway, topic);
  expect(headerOf(batch ?? new Uint8Array(0)).compression).toBe(codec);
});

test('a group commits its offsets and resumes from them', async () => {
  await createTopic(node.gateway, 'grouped', {}, 2);
  const produceToBoth = (first: string, second: string) =>
    Promise.all([first, second].map((line, at) => kcat(node.kafka, ['-P', '-t', 'grouped', '-p', `${at}`], `${line}\n`)));
  const read = async () => {
    const settings = ['-X', 'auto.offset.reset=earliest', '-X', 'fetch.wait.max.ms=10'];
    const lines = await kcat(node.kafka, ['-e', '-q', ...settings, '-G', 'group', 'grouped']);
    return lines.trim().split('\n').sort();
  };
  await produceToBoth('a', 'b');
  expect(await read()).toEqual(['a', 'b']);
  await produceToBoth('c', 'd');
  expect(await read()).toEqual(['c', 'd']);
});

test('the remaining member takes over the partitions of a member that leaves or whose session expires', async () => {
  await createTopic(node.gateway, 'shared', {}, 2);
  const settings = ['session.timeout.ms=2000', 'heartbeat.interval.ms=200', 'auto.offset.reset=earliest', 'fetch.wait.max.ms=10'];
  const join = () => {
    const member = spawnKcat(node.kafka, [
      '-u',
      '-f',
      '%s\\n',
      ...settings.flatMap((each) => ['-X', each]),
      '-G',
      'shared',
      'shared',
    ]);
    let stderr = '';
    member.stderr.on('data', (chunk) => {
      stderr += chunk;
    });
    const lines = createInterface({ input: member.stdout })[Symbol.asyncIterator]();
    const assigned = () => stderr.split('\n').findLast((line) => line.includes('assigned: '));
    return { member, assigned, next: async () => (await lines.next()).value };
  };
  const both = /assigned: shared \[\d\], shared \[\d\]/;
  const one = /assigned: shared \[\d\]\s*$/;
  const pollOptions = { timeout: 30_000 };
  const stays = join();
  await expect.poll(stays.assigned, pollOptions).toMatch(both);
  for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
    const leaver = join();
    await expect.poll(leaver.assigned, pollOptions).toMatch(one);
    await expect.poll(stays.assigned, pollOptions).toMatch(one);
    // Wait for it to exit, because until then it could still consume the new records.
    const gone = once(leaver.member, 'close');
    leaver.member.kill(signal);
    await gone;
    for (const partition of [0, 1])
      await kcat(node.kafka, ['-P', '-t', 'shared', '-p', `${partition}`], `${signal} ${partition}\n`);
    expect([await stays.next(), await stays.next()].sort()).toEqual([`${signal} 0`, `${signal} 1`]);
    await expect.poll(stays.assigned, pollOptions).toMatch(both);
  }
  stays.member.kill('SIGKILL');
});

test('reaches the end of an empty topic at once, from any start position', async () => {
  await createTopic(node.gateway, 'empty', {}, 3);
  for (const from of ['beginning', 'end', 's@1']) expect(await kcatRead(node.kafka, 'empty', from)).toEqual([]);
});

test('waits on an empty topic and receives a record produced later', async () => {
  await createTopic(node.gateway, 'awaited');
  await expect.poll(() => waitingFetches(node), { timeout: 10_000 }).toBe(0);
  const from = (offset: string) => runKcat(node.kafka, ['-C', '-t', 'awaited', '-o', offset, '-c', '1', '-q']);
  const readers = [from('beginning'), from('end')];
  await expect.poll(() => waitingFetches(node), { timeout: 10_000 }).toBe(readers.length);
  await sleep(1000);
  await kcat(node.kafka, ['-P', '-t', 'awaited'], 'came\n');
  expect(await Promise.all(readers)).toMatchObject(readers.map(() => ({ code: 0, out: 'came\n' })));
});

test('seeks by offset, relative to the end and by timestamp', async () => {
  const client = await connect(node.gateway);
  const producer = client.producer();
  for (const timestamp of [1000, 2000, 3000, 4000]) {
    await producer.send({ topic: 'seeks', timestamp, value: String(timestamp) });
  }
  await client.close();
  const values = async (from: string) => (await kcatRead(node.kafka, 'seeks', from)).map(({ payload }) => payload);
  expect(await values('1')).toEqual(['2000', '3000', '4000']);
  expect(await values('-1')).toEqual(['4000']);
  expect(await values('s@2500')).toEqual(['3000', '4000']);
  expect(await values('s@4001')).toEqual([]);
  expect(await kcat(node.kafka, ['-Q', '-t', 'seeks:0:2000'])).toContain('seeks [0] offset 1');
});

test('-L lists brokers, topics, partitions and leaders', async () => {
  await createTopic(node.gateway, 'listed', {}, 3);
  const { brokers, topics } = JSON.parse(await kcat(node.kafka, ['-L', '-J', '-t', 'listed']));
  expect(brokers).toEqual([{ id: 1, name: node.kafka }]);
  const partitions = [0, 1, 2].map((partition) => ({ partition, leader: 1, replicas: [{ id: 1 }], isrs: [{ id: 1 }] }));
  expect(topics).toEqual([{ topic: 'listed', partitions }]);
});

test('producing creates an unknown topic, or fails with an unknown topic error if auto-creation is disabled', async () => {
  await kcat(node.kafka, ['-P', '-t', 'made'], 'made\n');
  expect(await kcatRead(node.kafka, 'made')).toMatchObject([{ payload: 'made' }]);
  const strict = await newNode(['--auto-create-topics-enable', 'false']);
  const unknown = { code: 1, errors: expect.stringContaining('Unknown topic or partition') };
  expect(await runKcat(strict.kafka, ['-C', '-t', 'none', '-e'])).toMatchObject(unknown);
  expect(await runKcat(strict.kafka, ['-P', '-t', 'none', '-X', 'topic.metadata.propagation.max.ms=0'], 'x\n')).toMatchObject({
    code: 1,
    errors: expect.stringContaining('Unknown topic'),
  });
  await strict.kill('SIGKILL');
});

test('a producer, a consumer and a group member continue when the node restarts after kill -9', async () => {
  const data = join(await newDirectory(), 'data');
  const first = await startNode(data);
  const retryArgs = ['-E', '-u', '-q', '-X', 'reconnect.backoff.max.ms=200'];
  const produce = ['-P', '-t', 'resumed', ...retryArgs];
  await kcat(first.kafka, produce, 'before\n');
  const reader = linesOf(first.kafka, ['-C', '-t', 'resumed', ...retryArgs]);
  const member = linesOf(first.kafka, ['-G', 'members', '-X', 'auto.offset.reset=earliest', ...retryArgs, 'resumed']);
  const both = async () => [await reader.next(), await member.next()];
  expect(await both()).toEqual(['before', 'before']);
  await first.kill('SIGKILL');
  const producing = kcat(first.kafka, produce, 'meanwhile\n');
  const second = await startNode(data, ['--kafka', first.kafka]);
  await producing;
  expect(await both()).toEqual(['meanwhile', 'meanwhile']);
  await kcat(second.kafka, produce, 'after\n');
  expect(await both()).toEqual(['after', 'after']);
  reader.end();
  member.end();
  await second.kill('SIGKILL');
});

/**
 * Reads the output lines of a long-running kcat. Repeated lines are skipped, because a group may redeliver an uncommitted
 * record.
 */
function linesOf(kafka: string, args: readonly string[]) {
  const child = spawnKcat(kafka, args);
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  let last: string | undefined;
  const next = async (): Promise<string | undefined> => {
    const { value } = await lines.next();
    if (value === last) return next();
    last = value;
    return value;
  };
  return { next, end: () => child.kill('SIGKILL') };
}
