import { once } from 'node:events';
import { readdir, readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { newDirectory, removeDirectoriesAfterwards } from '../support/directory.js';
import { killAll, type RunningNode, startNode } from '../support/node-process.mjs';
import { createTopic, kcat } from './kafka-clients.js';
import { type KafkaTool, KafkaTools, killKafkaTools, spawnKafkaTool } from './kafka-tools.js';

// Kafka's verification and inspection tools must give the same results against Millrace as against Kafka.

removeDirectoriesAfterwards();

let data: string;
let node: RunningNode;
let tools: KafkaTools;

beforeAll(async () => {
  data = join(await newDirectory(), 'data');
  node = await startNode(data, ['--group-initial-rebalance-delay-ms', '0']);
  tools = new KafkaTools(node.kafka);
  await createTopic(node.gateway, 'checked');
  await kcat(node.kafka, ['-P', '-t', 'checked', '-K:', '-H', 'name=value', '-z', 'gzip'], 'one:first\ntwo:second\n');
  await kcat(node.kafka, ['-e', '-q', '-X', 'auto.offset.reset=earliest', '-G', 'checkers', 'checked']);
});

afterAll(killAll);
afterAll(killKafkaTools);

test('passes Kafka’s ClientCompatibilityTest', async () => {
  const features = [
    'offsets-for-times',
    'cluster-id',
    'create-topics',
    'describe-acls',
    'describe-configs',
    'idempotent-producer',
  ];
  const args = [...features.flatMap((each) => [`--${each}-supported`, 'true']), '--expect-record-too-large-exception', 'false'];
  const found = await tools.expectSuccess('client-compatibility-test', [
    '--topic',
    'compatible',
    '--num-cluster-nodes',
    '1',
    ...args,
  ]);
  expect(found).toContain('SUCCESS.');
});

test('kafka-e2e-latency', async () => {
  const args = ['--topic', 'timed', '--num-records', '20', '--producer-acks', 'all', '--record-size', '100'];
  expect(await tools.expectSuccess('kafka-e2e-latency', args)).toContain('Avg latency');
});

/** Runs a tool that does not exit by itself until it prints a match, and then stops it with SIGTERM. */
async function runUntilPrinted(tool: KafkaTool, args: readonly string[], expected: RegExp): Promise<void> {
  const child = await spawnKafkaTool(tool, node.kafka, args);
  const closed = once(child, 'close');
  const chunks: Buffer[] = [];
  child.stdout.on('data', (chunk) => chunks.push(chunk));
  await expect.poll(() => Buffer.concat(chunks).toString(), { timeout: 40_000 }).toMatch(expected);
  child.kill();
  await closed;
}

test('kafka-replica-verification reports no lag for the single replica and exits on SIGTERM', async () => {
  const args = ['--topics-include', 'checked', '--report-interval-ms', '100'];
  await runUntilPrinted('kafka-replica-verification', args, /max lag is 0 for partition checked-0 at offset 2/);
});

test.for([
  ['Offsets', /"group":"checkers","topic":"checked","partition":0\}\},"value":\{"version":\d,"data":\{"offset":2,/],
  ['GroupMetadata', /"group":"checkers"\}\},"value":\{"version":\d,"data":\{"protocolType":"consumer"/],
] as const)('kafka-console-consumer decodes __consumer_offsets with Kafka’s %sMessageFormatter', async ([name, expected]) => {
  const formatter = ['--formatter', `org.apache.kafka.tools.consumer.${name}MessageFormatter`];
  await runUntilPrinted('kafka-console-consumer', ['--topic', '__consumer_offsets', '--from-beginning', ...formatter], expected);
});

test('lists no share groups on a node without any, and no client metrics or Streams groups, which are unsupported', async () => {
  for (const tool of ['kafka-client-metrics', 'kafka-share-groups', 'kafka-streams-groups'] as const)
    expect((await tools.expectSuccess(tool, ['--list'])).trim()).toBe('');
  const alterArgs = ['--alter', '--name', 'any', '--interval', '1000', '--metrics', 'org.apache'];
  expect(await tools.expectFailure('kafka-client-metrics', alterArgs)).toMatch(/Unsupported config resource type/);
});

test('kafka-dump-log reads records, committed offsets and transactions from the segments of a stopped node', async () => {
  const records = ['--topic', 'checked', '--num-records', '1', '--record-size', '1', '--throughput', '-1'];
  await tools.expectSuccess('kafka-producer-perf-test', [...records, '--transactional-id', 'dumped-id']);
  await node.kill('SIGTERM');
  const files = (await readdir(data, { recursive: true }))
    .filter((name) => name.endsWith('.log'))
    .map((name) => join(data, name));
  /** Dumps all segment files that contain the given text. */
  const dumped = async (needle: string, ...args: readonly string[]) => {
    const texts = await Promise.all(files.map(async (file) => [file, await readFile(file, 'latin1')] as const));
    const chosen = texts.filter(([, text]) => text.includes(needle)).map(([file]) => file);
    return tools.expectSuccess('kafka-dump-log', [...args, '--files', chosen.join(',')]);
  };
  expect(await dumped('checkers', '--offsets-decoder')).toContain('"group":"checkers","topic":"checked"');
  expect(await dumped('dumped-id', '--transaction-log-decoder')).toMatch(
    /"transactionalId":"dumped-id".*"producerEpoch":1,.*"transactionStatus":"PrepareCommit",.*"topic":"checked".*"clientTransactionVersion":2/,
  );
  expect(await tools.expectSuccess('kafka-dump-log', ['--print-data-log', '--files', files.join(',')])).toMatch(
    /key: two payload: second/,
  );
});
