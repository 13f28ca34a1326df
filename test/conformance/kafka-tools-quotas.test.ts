import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { connect } from '@millrace/client';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { removeDirectoriesAfterwards } from '../support/directory.js';
import { metricsOf, totalOf } from '../support/metrics.js';
import { killAll, type RunningNode } from '../support/node-process.mjs';
import { createTopic, kcat, newNode } from './kafka-clients.js';
import { KafkaTools, killKafkaTools } from './kafka-tools.js';

// Quotas with security off, set with kafka-configs and the CLI, and obeyed by real clients.

removeDirectoriesAfterwards();
afterAll(killAll);
afterAll(killKafkaTools);

let node: RunningNode;
let tools: KafkaTools;

beforeAll(async () => {
  node = await newNode(['--shards', '2', '--quota-window-num', '2']);
  tools = new KafkaTools(node.kafka);
});

const configs = (...args: readonly string[]) => tools.expectSuccess('kafka-configs', args);
const quota = async (...args: readonly string[]) =>
  (await promisify(execFile)(process.execPath, ['dist/cli/main.js', 'quota', ...args, '--bootstrap', node.gateway])).stdout;
const throttles = async (name: string) => totalOf('millrace_gateway_quota_throttles_total', await metricsOf(node.url), name);

test('kafka-configs and millrace quota set, show and remove the same quotas', async () => {
  const entity = ['--entity-type', 'users', '--entity-name', 'ann', '--entity-type', 'clients', '--entity-default'];
  await configs('--alter', ...entity, '--add-config', 'producer_byte_rate=1024,request_percentage=12.5');
  await configs('--alter', '--entity-type', 'ips', '--entity-name', '10.0.0.1', '--add-config', 'connection_creation_rate=5');
  await configs('--alter', ...entity, '--delete-config', 'producer_byte_rate');
  expect(await quota('list', '--tsv')).toBe(
    '-\t-\t10.0.0.1\tconnection_creation_rate\t5\nann\t<default>\t-\trequest_percentage\t12.5\n',
  );
  await quota('set', '--for-user', 'bob', '--consumer-byte-rate', '2KiB', '--max-connections', '3');
  expect(await configs('--describe', '--entity-type', 'users')).toMatch(/'bob' are .*consumer_byte_rate=2048\.0/);
  await quota('set', '--for-user', 'bob', '--remove', 'all');
  expect(await quota('list')).not.toContain('bob');
});

test("Java's producer and librdkafka's consumer are throttled, and lose nothing", async () => {
  await createTopic(node.gateway, 'metered', {}, 4);
  await configs(
    '--alter',
    '--entity-type',
    'clients',
    '--entity-default',
    '--add-config',
    'producer_byte_rate=200000,consumer_byte_rate=200000',
  );
  const load = ['--topic', 'metered', '--num-records', '2000', '--record-size', '1000', '--throughput', '-1', '--print-metrics'];
  const report = await tools.expectSuccess('kafka-producer-perf-test', load);
  expect(report).toMatch(/^2000 records sent/m);
  expect(Number(/produce-throttle-time-max\S* +: (\S+)/.exec(report)?.[1])).toBeGreaterThan(0);
  const lines = await kcat(node.kafka, ['-C', '-t', 'metered', '-c', '2000', '-q', '-f', '%p %o\\n']);
  expect(new Set(lines.trim().split('\n')).size).toBe(2000);
  expect(await throttles('consumer')).toBeGreaterThan(0);
});

test("the SDK's producer keeps its order through held and rejected requests, and its consumer gets every record", async () => {
  await createTopic(node.gateway, 'pushed');
  await quota('set', '--for-client-id', 'sdk', '--producer-byte-rate', '200000', '--consumer-byte-rate', '1000000');
  const client = await connect(node.gateway, { clientId: 'sdk' });
  const [producer, count, before] = [client.producer(), 3000, await throttles('producer')];
  for (let index = 0; index < count; index++) await producer.write({ topic: 'pushed', value: String(index).padEnd(1000) });
  await producer.flush();
  expect(await throttles('producer')).toBeGreaterThan(before);
  const indexes: number[] = [];
  for await (const { value } of client.consumer({ topics: ['pushed'], from: 'beginning' }))
    if (indexes.push(Number(Buffer.from(value ?? []).toString())) === count) break;
  expect(indexes).toEqual([...Array(count).keys()]);
  await client.close();
});
